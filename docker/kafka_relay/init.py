"""kafka-relay init: prints a first file for a source."""
import json
import os
import re
from argparse import Namespace
from contextlib import suppress
from pathlib import Path

import javaproperties
from psycopg.conninfo import make_conninfo

from .connector import convert_connector, find_publication
from .draft import Draft
from .inventory import PASSWORD_VARIABLE, Source, Table, inspect_source
from .problems import BadUsage, Problem, say
from .properties import read_lines
from .scratch import open_scratch_session
from .sinks import find_sink
from .texts import read_text

MAX_NAME = 40

LIST_SECRETS = """
SELECT number, "column" FROM unnest(%s::int[], %s::text[], %s::text[], %s::text[]) c (number, name, "column", category)
WHERE kafka.looks_secret(name, "column", category::"char")"""

# A connector's properties database.*, with libpq's names
CONNECTOR_LOGIN = {"hostname": "host"} | {name: name for name in (
    "port", "user", "password", "dbname", "sslmode", "sslrootcert", "sslcert", "sslkey", "sslpassword")}


def choose_name(given: str | None, source: Source) -> str:
    """A relay adopts the slot of its name, so a name that the source has already must be the user's own choice."""
    name = given or re.sub("[^a-z0-9]+", "_", source.database.lower()).strip("_")[:MAX_NAME] or "relay"
    if name in source.relays and not given:
        raise Problem(f'the source already has a relay "{name}"', "A second relay of that name would adopt its slot.",
                      "Choose another name by --name.")
    if name in source.relays:
        say(f'WARNING: the source already has a relay "{name}", whose slot a relay with this file would adopt.')
    return name


def find_connector_login(connector: str) -> dict[str, str]:
    """Returns libpq's parameters for the database of a connector, which is JSON or properties by now."""
    objects: list[dict[str, object]] = []
    with suppress(ValueError, RecursionError):
        if connector.lstrip().startswith(("{", "[")):
            json.loads(connector, object_hook=objects.append)
        else:
            objects = [{line.key.removeprefix("debezium.source."): line.value.strip()
                        for line in read_lines(connector) if isinstance(line, javaproperties.KeyValue)}]
    logins = [{ours: str(each[f"database.{theirs}"]) for theirs, ours in CONNECTOR_LOGIN.items()
               if each.get(f"database.{theirs}")} for each in objects if "database.hostname" in each]
    login = logins[0] if len(logins) == 1 else {}

    # Only the connector's own process can resolve a ${...}.
    if "${" in login.get("password", "") or os.environ.get(PASSWORD_VARIABLE):
        login.pop("password", None)
    if not {"host", "user", "dbname"} <= set(login) or any("${" in value for value in login.values()):
        raise Problem("the connector's file does not spell out the host, user and name of one database",
                      hint="Give the source's URL too, as in postgresql://relay@db.example/shop.")
    return login


def guess_secrets(tables: list[Table], settings: list[str]) -> None:
    """Asks the extension, as the option omit_secrets does. The source lacks it, so a temporary server answers."""
    columns = [(number, table.name, *column) for number, table in enumerate(tables) for column in table.columns.items()]
    if columns:
        with open_scratch_session([word for setting in settings for word in ("-c", setting)]) as session:
            for number, column in session.run(LIST_SECRETS, *map(list, zip(*columns, strict=True))):
                tables[number].secrets.append(column)


def print_first_file(arguments: Namespace) -> None:
    if arguments.name and not re.fullmatch(f"[a-z0-9_]{{1,{MAX_NAME}}}", arguments.name):
        raise BadUsage(f"--name takes up to {MAX_NAME} lower case letters, digits and underscores.")
    if not arguments.url and not arguments.connector:
        arguments.parser.error("give the source's URL, or --connector")
    if arguments.sink and arguments.connector:
        raise BadUsage("--sink can't be used with --connector, whose consumers must get the same records as before.")
    sink = find_sink(arguments.sink) if arguments.sink else None

    # A relative path would depend on where the user saves the output.
    path = Path(arguments.connector).absolute() if arguments.connector else None
    connector = convert_connector(read_text(path, "the connector's file"), path.name,
                                  arguments.name or "") if path else ""
    url = arguments.url or make_conninfo(**find_connector_login(connector))
    source = inspect_source(url, os.environ.get(PASSWORD_VARIABLE, ""), arguments.include or ".*", bool(path),
                            find_publication(connector))
    guess_secrets(source.tables, arguments.settings)
    draft = Draft(source, choose_name(arguments.name, source), arguments.include, arguments.brokers,
                  str(path) if path else None, sink)
    if not draft.copied and not draft.outboxes:
        raise Problem(f'database "{source.database}" has no table that a relay can send'
                      + " and that --include matches" * bool(arguments.include), "\n".join(draft.left_out[:20]),
                      r"A pattern is for the whole of schema.table, as in 'public\..*'." if arguments.include else
                      "Name the application's database at the end of the URL.")
    print(*draft.list_lines(), sep="\n", flush=True)
    for line in draft.summarize():
        say(line)
