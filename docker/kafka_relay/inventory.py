"""Asks a source's catalog for all that "init" needs.

The transaction is read-only. Its queries read only catalogs that every role may read, and lock no table of the user.
"""
import re
from dataclasses import dataclass, field
from pathlib import Path
from urllib.parse import quote, urlencode

import psycopg
from psycopg import pq
from psycopg.rows import class_row, tuple_row

from .jdbc import convert_jdbc_url
from .options import omit
from .preview import FIND_IDENTITY, IS_COPIED, MAY_BE_SENT
from .problems import Problem

PASSWORD_VARIABLE = "SOURCE_PASSWORD"
ADDRESS = "host", "port", "user", "dbname"
URL_HINT = (f"Write it as in postgresql://relay@db.example/shop, and put the password into {PASSWORD_VARIABLE}, where "
            "it needs no escapes.")

PIN_SETTINGS = """
SET TRANSACTION READ ONLY; SET LOCAL search_path = pg_catalog, pg_temp; SET LOCAL statement_timeout = '1min';
SET LOCAL lock_timeout = '2s'; SET LOCAL jit = off; SET LOCAL standard_conforming_strings = on;
SET LOCAL quote_all_identifiers = off"""

# pg_partition_tree() and pg_relation_size() would lock tables. A key counts as in choose_publication() of
# src/relay/at_source.
LIST_TABLES = f"""
WITH RECURSIVE roots AS (
    SELECT c.*, nspname, nspowner FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
    WHERE relkind IN ('r', 'p', 'f', 'm') AND NOT relispartition
        AND nspname !~ '^(pg_|kafka_relay_|information_schema$)'
        AND concat(nspname, '.', relname) ~* ('^(?:' || %(include)s || ')$')
), tree (root, id) AS (
    SELECT oid, oid FROM roots
    UNION ALL
    SELECT root, inhrelid FROM tree JOIN pg_inherits ON inhparent = id JOIN pg_class c ON c.oid = inhrelid
    WHERE relispartition
), parts AS (
    SELECT root, relkind, reltuples, key, relreplident = 'f' OR is_usable IS TRUE AS has_identity, relreplident,
        format('%%s.%%I', relnamespace::regnamespace, relname) AS name
    FROM tree JOIN pg_class c ON c.oid = id, LATERAL (
        SELECT array_agg(attname::text), bool_and(indimmediate AND indisvalid AND {IS_COPIED})
            FILTER (WHERE relreplident <> 'n' AND indexrelid = chosen)
        FROM (SELECT (SELECT indexrelid FROM ({FIND_IDENTITY}) i)) b (chosen), pg_index
            JOIN pg_attribute ON attrelid = indrelid AND attnum = ANY (indkey[:indnkeyatts - 1])
        WHERE indrelid = id AND (indisprimary OR indexrelid = chosen)) k (key, is_usable)
), totals AS (
    SELECT root, sum(reltuples) FILTER (WHERE relkind = 'r' AND reltuples >= 0) AS rows,
        bool_and(has_identity) FILTER (WHERE relkind = 'r') AS has_identity, json_agg(key) AS keys,
        array_agg(name ORDER BY name) FILTER (WHERE relkind = 'r' AND relreplident <> 'f') AS without_old_rows
    FROM parts GROUP BY root
), type_names (id, name, has_modifier) AS (
    SELECT oid, CASE typtype WHEN 'e' THEN 'enum' WHEN 'c' THEN 'composite' ELSE typname END::text, false
    FROM pg_type WHERE typtype <> 'd' AND typcategory <> 'A'
    UNION ALL
    SELECT oid, concat(name, CASE WHEN typtype <> 'd' THEN '[]' END), has_modifier OR typtypmod >= 0
    FROM type_names JOIN pg_type
        ON id = CASE WHEN typtype = 'd' THEN typbasetype WHEN typcategory = 'A' THEN typelem END
), typed AS (
    SELECT attrelid, bool_or(NOT attnotnull) AS has_nullable, json_object_agg(attname,
        CASE WHEN name = 'numeric' AND (has_modifier OR atttypmod >= 0) THEN 'numeric(p,s)'
            WHEN name = 'bit' AND atttypmod > 1 THEN 'bit(n)' ELSE name END
        ORDER BY attnum) AS types, array_agg(attname::text ORDER BY attnum) FILTER (WHERE attnotnull) AS not_null
    FROM roots JOIN pg_attribute ON attrelid = oid JOIN type_names ON id = atttypid
    WHERE attnum > 0 AND {MAY_BE_SENT} GROUP BY attrelid)
SELECT nspname AS schema, relname AS name, format('%%I.%%I', nspname, relname) AS qualified, relkind AS kind,
    relpersistence = 'u' AS is_unlogged, rows::bigint, has_identity IS NOT FALSE AS has_identity,
    ARRAY(SELECT DISTINCT json_array_elements_text(key) FROM json_array_elements(keys) key
        WHERE json_typeof(key) = 'array') AS key,
    (SELECT extname FROM pg_depend JOIN pg_extension e ON e.oid = refobjid
        WHERE classid = 'pg_class'::regclass AND objid = r.oid AND deptype = 'e') AS extension,
    pg_get_userbyid(nspowner) ~ '^(supabase_|(rds|cloudsql)admin$)' OR EXISTS (SELECT FROM pg_depend
        WHERE classid = 'pg_namespace'::regclass AND objid = relnamespace AND deptype = 'e') AS is_internal,
    (SELECT coalesce(json_object_agg(attname, typcategory ORDER BY attnum), '{{}}')
        FROM pg_attribute JOIN pg_type t ON t.oid = atttypid
        WHERE attrelid = r.oid AND attnum > 0 AND {MAY_BE_SENT}) AS columns,
    ARRAY(SELECT attname::text FROM pg_attribute
        WHERE attrelid = r.oid AND NOT {IS_COPIED} AND NOT attisdropped ORDER BY attnum) AS generated,
    coalesce(types, '{{}}') AS types, has_nullable IS TRUE AS has_nullable,
    coalesce(without_old_rows, '{{}}') AS without_old_rows, coalesce(not_null, '{{}}') AS not_null,
    ARRAY(SELECT attname::text
        FROM pg_class c, LATERAL ({FIND_IDENTITY}) i, unnest(indkey[:indnkeyatts - 1]) WITH ORDINALITY k (number, place)
            JOIN pg_attribute ON attrelid = r.oid AND attnum = number
        WHERE c.oid = r.oid ORDER BY place) AS record_key
FROM roots r JOIN totals ON root = r.oid LEFT JOIN typed ON typed.attrelid = r.oid
ORDER BY nspname, relname"""

# A relay can't use a publication with publish_via_partition_root.
FIND_PUBLICATION = """
SELECT pubname, CASE WHEN NOT puballtables THEN ARRAY(
    SELECT format('%%I.%%I', nspname, relname) FROM pg_get_publication_tables(pubname) t
        JOIN pg_class c ON c.oid = coalesce(pg_partition_root(t.relid), t.relid)
        JOIN pg_namespace n ON n.oid = relnamespace) END
FROM pg_publication WHERE pubname = %s AND NOT pubviaroot"""

LIST_RELAYS = """
SELECT substring(slot_name FROM '^kafka_relay_(.*)') FROM pg_replication_slots WHERE slot_name ~ '^kafka_relay_'"""


@dataclass
class Table:
    schema: str
    name: str
    qualified: str
    kind: str
    is_unlogged: bool
    rows: int | None  # None: the source has no estimate
    has_identity: bool
    key: list[str]  # the columns of its primary key and its replica identity, and those of its partitions
    extension: str | None
    is_internal: bool  # its schema belongs to an extension or to the provider
    columns: dict[str, str]  # with the categories of their types
    generated: list[str]
    types: dict[str, str] = field(default_factory=dict)  # as int4, enum[] or composite; a domain is its base type
    has_nullable: bool = True
    without_old_rows: list[str] = field(default_factory=list)  # it or its partitions, unless their identity is FULL
    not_null: list[str] = field(default_factory=list)
    record_key: list[str] = field(default_factory=list)  # its replica identity, or else its primary key
    secrets: list[str] = field(default_factory=list)  # the columns that look like secrets; "init" fills it in


@dataclass
class Source:
    url: str  # has variables in place of secrets
    database: str
    variables: list[str]  # those of the URL
    needs_password: bool
    ca: Path | None
    tables: list[Table]
    relays: list[str]
    publication: str | None = None  # of the connector, if a relay can use it
    published: list[str] | None = None  # the tables of that publication; None: it has all


def parse_url(url: str) -> tuple[dict[str, str], list[str]]:
    """Returns the parameters, and the names of the secret ones. libpq's messages may quote a malformed password."""
    try:
        options = [option for option in pq.Conninfo.parse(convert_jdbc_url(url, "the URL", False).encode())
                   if option.val]
        parameters = {option.keyword.decode(): (option.val or b"").decode() for option in options}
    except (psycopg.Error, UnicodeError):
        raise Problem("the URL is malformed, or has a parameter that libpq doesn't know", hint=URL_HINT) from None

    # libpq takes the rest of a password with @ or / for a part of the address.
    if re.match(r"[a-z:-]+://[^@/]*[@/][^?]*@", url) or not re.fullmatch(r"[\d,]*", parameters.get("port", "")):
        raise Problem("the URL is malformed", hint=URL_HINT)
    return parameters, [option.keyword.decode() for option in options
                        if option.dispchar == b"*" or option.keyword.startswith(b"scram_")]


def format_url(parameters: dict[str, str]) -> str:
    """A socket's folder, an address of IPv6 and several hosts stand among the parameters."""
    rest, address = dict(parameters), ""
    if re.fullmatch(r"[\w.-]+", rest.get("host", ""), re.ASCII) and "," not in rest.get("port", ""):
        address = rest.pop("host") + (f":{rest.pop('port')}" if "port" in rest else "")
    user, database = (quote(rest.pop(name), safe="") for name in ("user", "dbname"))
    query = urlencode(rest, safe="/,", quote_via=quote)
    return f"postgresql://{user}@{address}/{database}" + (f"?{query}" if query else "")


def read_catalog(connection: psycopg.Connection[tuple[str]], source: Source, include: str, is_takeover: bool,
                 publication: str | None) -> None:
    arguments = {"include": include, "generated": not is_takeover, "computed": True, "takes_index": not is_takeover}
    try:
        connection.execute(PIN_SETTINGS)
        source.tables = connection.cursor(row_factory=class_row(Table)).execute(LIST_TABLES, arguments).fetchall()
        source.relays = [name for name, in connection.execute(LIST_RELAYS)]
        if publication and (found := connection.cursor(row_factory=tuple_row).execute(
                FIND_PUBLICATION, [publication]).fetchone()):
            source.publication, source.published = found
    except psycopg.Error as error:
        raise Problem("the source's tables could not be listed", error.diag.message_primary or str(error)) from None


def inspect_source(url: str, password: str, include: str, is_takeover: bool, publication: str | None) -> Source:
    """password: counts unless the URL has one. libpq also looks at its variables and its password file.

    publication: the one that the connector reads
    """
    parameters, secrets = parse_url(url)
    login = {"connect_timeout": "10", "application_name": "kafka-relay init"} | (
        {"password": password} if password else {}) | parameters | {"client_encoding": "UTF8"}
    try:
        connection = psycopg.connect(psycopg.conninfo.make_conninfo(**login))
    except psycopg.Error as error:
        raise Problem("could not connect to the source", str(error).strip(),
                      None if "password" in login else f"If it needs a password, set {PASSWORD_VARIABLE}.") from None
    with connection:
        # The relay has neither this shell's variables of libpq nor this user's name.
        info = connection.info
        found = {name: value for name, value in info.get_parameters().items()
                 if name in (*ADDRESS, "sslmode", "sslrootcert")}
        parameters = {"user": info.user, "dbname": info.dbname} | found | parameters
        needs_password = connection.pgconn.used_password or "password" in parameters
        variables = {name: f"SOURCE_{name.upper()}" for name in secrets if name != "password"}
        has_ca = parameters.get("sslrootcert", "system") != "system" and Path(parameters["sslrootcert"]).is_file()
        ca = Path(parameters.pop("sslrootcert")).absolute() if has_ca else None
        url = format_url(omit(parameters, [*secrets, "passfile", "service"]))
        for name, variable in variables.items():
            url += f"{'&' if '?' in url else '?'}{name}=${{{variable}}}"
        source = Source(url, parameters["dbname"], list(variables.values()), needs_password, ca, [], [])
        read_catalog(connection, source, include, is_takeover, publication)
    return source
