"""Asks the source's catalog for its tables, and creates stand-ins for those of which the relay has no copies yet.

The stand-ins exist only in a plan's transaction. They let the extension say what it would send. No row is read.
"""
from dataclasses import dataclass
from functools import cached_property

import psycopg
from psycopg import sql

from .problems import Problem
from .session import Session
from .settings import Relay, Settings

# IS_COPIED and IS_FITTING are the conditions of is_copied() and find_best_index() of src/relay/at_source.
IS_COPIED = """(attgenerated = ''
    OR attgenerated = 's' AND %(generated)s AND current_setting('server_version_num')::int >= 180000)"""

# From an older source the relay computes a stored generated column, unless the source refuses its expression. That
# shows only once the source is prepared, so the column must get its masks as if it were sent.
MAY_BE_SENT = f"({IS_COPIED} OR attgenerated = 's' AND %(generated)s AND %(computed)s)"

IS_FITTING = f"""indisunique AND indisvalid AND indimmediate AND indpred IS NULL AND indkey[:indnkeyatts - 1] <@ ARRAY(
    SELECT attnum FROM pg_attribute WHERE attrelid = indrelid AND attnotnull AND {IS_COPIED})"""

# The index that is the replica identity of the table c, or that the relay will make so
FIND_IDENTITY = f"""SELECT * FROM pg_index WHERE indrelid = c.oid
    AND (CASE c.relreplident WHEN 'i' THEN indisreplident ELSE indisprimary END
        OR %(takes_index)s AND c.relkind = 'r' AND c.relreplident IN ('d', 'i') AND {IS_FITTING})
    ORDER BY NOT indisreplident, NOT indisprimary, indnkeyatts, indexrelid LIMIT 1"""

# OWNERS_CODE stands for src/relay/queries/owners_code.sql.
LIST_TABLES = f"""
SELECT n.nspname, c.relname, format('%%I.%%I', n.nspname, c.relname),
    (SELECT sum(reltuples)::bigint FROM pg_class p WHERE relkind = 'r' AND reltuples >= 0
        AND p.oid = ANY (c.oid || ARRAY(SELECT relid::oid FROM pg_partition_tree(c.oid)))),
    (SELECT json_agg(json_build_array(attname, coalesce(nullif(typbasetype, 0), t.oid)::bigint) ORDER BY attnum)
        FROM pg_attribute JOIN pg_type t ON t.oid = atttypid
        WHERE attrelid = c.oid AND attnum > 0 AND {MAY_BE_SENT}),
    ARRAY(SELECT attname::text
        FROM ({FIND_IDENTITY}) i, unnest(indkey[:indnkeyatts - 1]) WITH ORDINALITY k (number, place)
            JOIN pg_attribute ON attrelid = c.oid AND attnum = number
        ORDER BY place),
    c.relreplident = 'f',
    ARRAY(SELECT DISTINCT attname::text FROM pg_partition_tree(c.oid) JOIN pg_partitioned_table ON partrelid = relid
        CROSS JOIN unnest(partattrs) number LEFT JOIN pg_attribute ON attrelid = relid AND attnum = number),
    CASE WHEN c.relispartition THEN r.oid::regclass::text END,
    CASE WHEN r.relkind = 'f' THEN 'foreign tables' WHEN r.relkind = 'm' THEN 'materialized views'
        WHEN r.relpersistence = 'u' THEN 'unlogged tables'
        WHEN EXISTS (SELECT FROM pg_depend WHERE classid = 'pg_class'::regclass AND objid = r.oid AND deptype = 'e')
        THEN 'tables of extensions' END,
    ARRAY(SELECT quote_ident(attname) FROM pg_attribute WHERE attrelid = c.oid AND NOT {IS_COPIED} ORDER BY attnum),
    ARRAY(SELECT relid::text FROM pg_partition_tree(c.oid) JOIN pg_class p ON p.oid = relid
        WHERE relkind = 'f' OR relkind = 'r' AND relpersistence = 'u' ORDER BY 1),
    (SELECT sum(p.relpages + coalesce(t.relpages, 0)) * current_setting('block_size')::int
        FROM pg_class p LEFT JOIN pg_class t ON t.oid = p.reltoastrelid
        WHERE p.relkind = 'r' AND p.oid = ANY (c.oid || ARRAY(SELECT relid::oid FROM pg_partition_tree(c.oid)))
            AND NOT EXISTS (SELECT FROM pg_index WHERE indrelid = p.oid AND {IS_FITTING})),
    NOT %(trusts_owners)s AND EXISTS (
        SELECT FROM unnest(c.oid || ARRAY(SELECT relid::oid FROM pg_partition_tree(c.oid))) wanted (id)
        WHERE (SELECT relkind = 'r' AND NOT pg_has_role(relowner, 'USAGE') FROM pg_class WHERE oid = wanted.id)
            AND EXISTS (SELECT FROM pg_index WHERE indrelid = wanted.id AND {IS_FITTING}) AND EXISTS (OWNERS_CODE))
FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
    JOIN pg_class r ON r.oid = CASE WHEN c.relispartition THEN pg_partition_root(c.oid)::oid ELSE c.oid END
    JOIN pg_namespace rn ON rn.oid = r.relnamespace, concat(rn.nspname, '.', r.relname) name
WHERE c.relkind IN ('r', 'p', 'f', 'm') AND (NOT c.relispartition OR c.relkind = 'r' AND c.relpersistence = 'p'
        AND (%(with_leaves)s OR NOT EXISTS (SELECT FROM pg_index WHERE indrelid = r.oid AND indisprimary)))
    AND rn.nspname !~ '^(pg_|kafka_relay_|(information_schema|kafka|repack)$)'
    AND name ~* ('^(?:' || %(include)s || ')$') AND name ~* ('^(?:' || nullif(%(exclude)s, '') || ')$') IS NOT TRUE
ORDER BY 3"""

AUTO_BYTES = 100 << 20  # as in kafka.relay_choose_stored()


@dataclass
class SourceTable:
    schema: str
    name: str
    qualified: str
    rows: int | None  # None: the source has no estimate
    columns: list[tuple[str, int]] | None  # with the OIDs of their types
    key: list[str]
    has_full_identity: bool
    partitioned_by: list[str | None]  # on all levels; None stands for an expression
    root: str | None  # of a partition
    left_out_as: str | None  # the kind of relations that no relay copies, if this is one of them
    generated_columns: list[str]
    left_out_partitions: list[str]
    bytes_without_ranges: int | None  # an estimate; None: a unique index lets the relay read all rows at the source
    has_owners_code: bool  # an index could run code of the table's owner, so the relay's role won't read it by ranges


def list_source_tables(conninfo: str, relay: Relay, with_leaves: bool, owners_code: str) -> list[SourceTable]:
    try:
        with psycopg.connect(conninfo, connect_timeout=10, client_encoding="UTF8") as connection:
            connection.execute("SET TRANSACTION READ ONLY; SET LOCAL search_path = pg_catalog, pg_temp; "
                               "SET LOCAL statement_timeout = '30s'; SET LOCAL lock_timeout = '2s'; "
                               "SET LOCAL jit = off")
            rows = connection.execute(LIST_TABLES.replace("OWNERS_CODE", owners_code), {
                "trusts_owners": relay.options.get("trust_table_owners") is True,
                "with_leaves": with_leaves, "include": relay.include, "exclude": relay.exclude,
                "generated": relay.options.get("generated_columns") is not False,
                "computed": relay.options.get("computed_columns") is not False,
                "takes_index": "publication" not in relay.options and all(
                    relay.options.get(key) is not False for key in ("set_replica_identity", "event_triggers"))})
            return [SourceTable(*row) for row in rows]
    except psycopg.Error as error:
        # libpq's own messages may quote a part of a malformed password.
        raise Problem("the source's tables could not be listed, so the plan lacks new tables and numbers of rows",
                      error.diag.message_primary) from None


def create_stand_in(session: Session, table: SourceTable, relay: Relay, types: dict[int, str], is_root: bool) -> None:
    """A column is text unless it has one of these types. Its partition key tells whether keys span partitions."""
    name, columns = sql.Identifier(table.schema, table.name), dict(table.columns or [])
    parts = [sql.SQL("{} {}").format(sql.Identifier(column), sql.Identifier(types.get(oid, "text")))
             for column, oid in columns.items()]
    has_key = bool(table.key) and set(table.key) <= set(columns)
    if has_key:
        parts.append(sql.SQL("PRIMARY KEY ({})").format(sql.SQL(", ").join(map(sql.Identifier, table.key))))
    partitioning = sql.Composed([])
    if is_root:
        plain = [column for column in columns if column in table.partitioned_by]
        partitioning = sql.SQL("PARTITION BY HASH ({})").format(
            sql.SQL(", ").join(map(sql.Identifier, plain)) if len(plain) == len(table.partitioned_by)
            else sql.SQL("({} IS NULL)").format(sql.Identifier(next(iter(columns)))))
    session.run(sql.SQL("CREATE SCHEMA IF NOT EXISTS {}; CREATE TABLE {} ({}) {}").format(
        sql.Identifier(table.schema), name, sql.SQL(", ").join(parts), partitioning))
    if table.has_full_identity or not has_key and relay.options.get("set_replica_identity"):
        session.run(sql.SQL("ALTER TABLE {} REPLICA IDENTITY FULL").format(name))


def create_stand_ins(session: Session, tables: list[SourceTable], relay: Relay, with_leaves: bool) -> None:
    """PostgreSQL's own types have the same OIDs in all servers.

    If a partitioned table has no primary key, the replica identities of its partitions decide whether it is sent. One
    partition of each kind suffices for that.
    """
    types: dict[int, str] = dict(session.run(
        "SELECT oid::bigint, typname FROM pg_type WHERE oid < 10000 AND typtype IN ('b', 'r', 'm')"))
    by_root: dict[str | None, list[SourceTable]] = {}
    for table in tables:
        if not table.left_out_as and not session.fetch("SELECT to_regclass(%s)", table.qualified):
            by_root.setdefault(table.root, []).append(table)
    for table in by_root.get(None, []):
        leaves = by_root.get(table.qualified, [])
        if not with_leaves:
            leaves = list({(tuple(leaf.key), leaf.has_full_identity): leaf for leaf in reversed(leaves)}.values())
        create_stand_in(session, table, relay, types, bool(leaves or table.partitioned_by and not table.key))
        for number, leaf in enumerate(leaves):
            create_stand_in(session, leaf, relay, types, is_root=False)
            session.run(sql.SQL("ALTER TABLE {} ATTACH PARTITION {} FOR VALUES WITH (MODULUS {}, REMAINDER {})").format(
                sql.Identifier(table.schema, table.name), sql.Identifier(leaf.schema, leaf.name), len(leaves), number))


class Preview:
    def __init__(self, session: Session, settings: Settings, conninfo: str) -> None:
        self.session, self.relay, self.conninfo = session, settings.relay, conninfo
        self.with_leaves = any(each.given.get("partitions") == "leaf" for each in settings.pipelines) or bool(
            session.run("SELECT 1 FROM kafka.pipeline WHERE options ->> 'partitions' = 'leaf'"))
        self.failure: Problem | None = None

    @cached_property
    def tables(self) -> dict[str, SourceTable]:
        """Returns what the relay's patterns match. The source is asked once, and only if somebody needs the answer."""
        owners_code = str(self.session.fetch("SELECT kafka.relay_get_code_query()"))
        try:
            return {each.qualified: each
                    for each in list_source_tables(self.conninfo, self.relay, self.with_leaves, owners_code)}
        except Problem as problem:
            self.failure = problem
            return {}

    @cached_property
    def keyless(self) -> set[str]:
        """Returns the tables that lack a replica identity, or have such a partition."""
        return {name for each in self.tables.values() for name in (each.qualified, each.root or each.qualified)
                if not (each.key or each.has_full_identity or each.partitioned_by)}

    def list_unreadable(self, store: str | bool) -> dict[str, SourceTable]:
        """Returns the tables whose existing rows the relay will neither store nor be able to read, with their roots."""
        sizes = {name: each.bytes_without_ranges for name, each in self.tables.items()
                 if each.bytes_without_ranges is not None and not each.left_out_as}
        room = AUTO_BYTES if self.session.fetch("SELECT kafka.relay_is_auto(%s -> 'store')", {"store": store}) else 0
        unstored = set()
        for table in (self.tables[name] for name in sorted(sizes, key=sizes.__getitem__)):
            if not table.root and not self.session.fetch("SELECT kafka.relay_matches_store(%s -> 'store', %s)",
                                                         {"store": store}, vars(table)):
                room -= sizes[table.qualified]
                if room <= 0:
                    unstored.add(table.qualified)
        return {name: self.tables[root] for name in sizes if (root := self.tables[name].root or name) in unstored}

    def list_withheld(self, store: str | bool) -> set[str]:
        """Returns the tables that the relay won't read because of code of their owners, and won't store either."""
        return {name for name, each in self.tables.items() if each.has_owners_code and not self.session.fetch(
            "SELECT kafka.relay_is_auto(s) OR kafka.relay_matches_store(s, %s) FROM jsonb_extract_path(%s, 'store') s",
            vars(self.tables.get(each.root or name, each)), {"store": store})}

    def add_tables(self) -> bool:
        """Returns whether the caller's transaction now has all tables that the relay will have."""
        try:
            with self.session.transaction():
                # With this setting the extension's hints take the stand-ins for copies of the source's tables.
                self.session.run("SET LOCAL kafka_relay.creates_copy = on")
                create_stand_ins(self.session, list(self.tables.values()), self.relay, self.with_leaves)
        except Problem as problem:
            # The relay creates its copies in another way, so this doesn't foretell a failure.
            self.failure = Problem("the plan lacks the new tables, because it could not try them", problem.message)
        return not self.failure
