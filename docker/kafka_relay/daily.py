"""The subcommands for a pipeline's daily work. Each is one call of the extension, which also judges the arguments."""
from argparse import Namespace
from collections.abc import Iterator
from contextlib import contextmanager

from .login import read_login
from .notes import await_note, list_noted_pauses
from .problems import BadUsage, Problem, say
from .progress import show_progress
from .session import Facts, Session
from .terminal import DIFFERS, UNPROVED, confirm, print_json, shorten

COUNTS = ("matching", "missing", "different", "stale", "expired", "unsettled", "foreign_records", "damaged_records",
          "repaired", "deleted")

# "pause" waits this long until the source has a note of it.
NOTE_SECONDS = 30

# The view also has the results of earlier calls, and those of auto_repair for other tables.
LIST_RESULTS = f"""
SELECT pipeline, "table", topic, result, reason, {", ".join(COUNTS)}, examples FROM kafka.verifications
WHERE pipeline = %s AND finished_at >= %s AND (NOT automatic OR "table" = %s::regclass IS NOT FALSE)
ORDER BY "table"::text"""

LIST_OUTBOXES = """
SELECT name, member::text FROM kafka.pipeline_table t JOIN kafka.pipeline USING (pipeline_id),
    LATERAL (SELECT "table" UNION SELECT relid FROM pg_partition_tree("table")) m (member)
WHERE t.options ->> 'route' = 'outbox'"""

LIST_TABLES = """
SELECT format('%%s, to %%s', "table", coalesce(topic, 'the topics of an outbox')) FROM kafka.pipeline_tables
WHERE pipeline = %s AND "table" = %s::regclass IS NOT FALSE ORDER BY 1"""

LIST_WARNINGS = """
SELECT "table"::oid::text, kind, reason FROM kafka.warnings
WHERE pipeline = %s AND "table" = %s::regclass IS NOT FALSE AND kind = %s::text IS NOT FALSE ORDER BY 3"""


@contextmanager
def open_session() -> Iterator[Session]:
    with Session(read_login()) as session:
        if not session.has_extension():
            raise Problem("the settings have never been applied", hint='"kafka-relay plan" shows what is missing.')
        yield session


def list_pipeline_names(session: Session) -> list[str]:
    return session.fetch_list("SELECT name FROM kafka.pipeline ORDER BY 1")


def check_pipeline(session: Session, name: str) -> None:
    if name not in (names := list_pipeline_names(session)):
        raise Problem(f'pipeline "{name}" does not exist',
                      hint=f"The pipelines are: {', '.join(names)}." if names else None)


def find_table(session: Session, arguments: Namespace) -> str | None:
    """Checks the arguments PIPELINE and TABLE, and returns the table's qualified name. None stands for all tables."""
    check_pipeline(session, arguments.pipeline)
    name: str | None = arguments.table

    # A warning names a dropped table by its OID.
    if name is None or name.isdecimal():
        return name
    name = name if session.fetch("SELECT cardinality(parse_ident(%s))", name) > 1 else f"public.{name}"
    table: str | None = session.fetch("SELECT to_regclass(%s)::text", name)
    if table is None:
        raise Problem(f"the relay has no table {name}",
                      hint="""Write the name as in SQL, such as orders, crm.users or '"Orders"'.""")
    return table


def list_lost_rules(session: Session, pipeline: str, table: str | None) -> list[str]:
    return [reason for _, _, reason in session.run(LIST_WARNINGS, pipeline, table, "rule_lost")]


def describe_sending(session: Session, pipeline: str, table: str | None, rows: str) -> list[str]:
    tables = session.fetch_list(LIST_TABLES, pipeline, table) or ([table] if table else [])
    lines = [f'Pipeline "{pipeline}" will send {rows}:', *shorten(tables)]
    if lost := list_lost_rules(session, pipeline, table):
        lines += ["These rows reveal columns that a rule has hidden so far:", *shorten(lost)]
    return lines


def compare(session: Session, call: str, pipeline: str, table: str | None, *values: object) -> list[Facts]:
    start = session.fetch("SELECT clock_timestamp()")
    with show_progress(f'comparing pipeline "{pipeline}"'):
        session.run(call, pipeline, table, *values)
    return session.fetch_objects(LIST_RESULTS, pipeline, start, table)


def print_results(results: list[Facts]) -> None:
    for each in results:
        counts = ", ".join(f"{each[name]} {name.replace('_', ' ')}" for name in COUNTS if each[name])
        print(f'pipeline "{each["pipeline"]}", table {each["table"]}: {each["result"]}'
              + (f" ({counts})" if counts else "") + (f"\n  {each['reason']}" if each["reason"] else ""))


def judge_results(session: Session, results: list[Facts]) -> int:
    """An outbox can never be compared, so it doesn't count. A comparison of no other table proves nothing."""
    outboxes = set(session.run(LIST_OUTBOXES))
    verdicts = {each["result"] for each in results if (each["pipeline"], each["table"]) not in outboxes}
    return DIFFERS if "different" in verdicts else 0 if verdicts == {"equal"} else UNPROVED


def verify(arguments: Namespace) -> int:
    with open_session() as session:
        table = find_table(session, arguments) if arguments.pipeline else None
        pipelines = [arguments.pipeline] if arguments.pipeline else list_pipeline_names(session)
        results = [result for pipeline in pipelines
                   for result in compare(session, "CALL kafka.verify(%s, %s::regclass)", pipeline, table)]
        status = judge_results(session, results)
    if not results:
        say("there is no table to compare.")
    if arguments.json:
        print_json({"equal": status == 0, "tables": results})
    else:
        print_results(results)
    return status


def repair(arguments: Namespace) -> int:
    with open_session() as session:
        table = find_table(session, arguments)
        kinds = "missing, different or expired" if arguments.expired else "missing or different"
        effects = describe_sending(session, arguments.pipeline, table,
                                   f"each row of these tables that is {kinds} in its topic, which may be all rows")
        if arguments.delete_stale:
            effects.append("It will also delete the keys that only a topic has. Consumers then delete these rows, "
                           'which may exist nowhere else. "kafka-relay verify" counts them as stale.')
        confirm(effects, arguments.yes)
        procedure = "repair_expired" if arguments.expired else "repair"
        results = compare(session, f"CALL kafka.{procedure}(%s, %s::regclass, %s)", arguments.pipeline, table,
                          arguments.delete_stale)
        print_results(results)
        return judge_results(session, results)


def resync(arguments: Namespace) -> None:
    if arguments.where and not arguments.table:
        raise BadUsage("--where needs a table.")
    with open_session() as session:
        table = find_table(session, arguments)
        rows = f"the rows with {arguments.where} again" if arguments.where else "all rows of these tables again"
        confirm(describe_sending(session, arguments.pipeline, table, rows), arguments.yes)
        if arguments.where:
            with show_progress("sending the rows"):
                session.run("CALL kafka.resync_where(%s, %s::regclass, %s)", arguments.pipeline, table, arguments.where)
        else:
            session.run("SELECT kafka.resync(%s, %s::regclass)", arguments.pipeline, table)
    print(f'Pipeline "{arguments.pipeline}" sends the rows again. "kafka-relay status" shows its progress.')


def rebuild(arguments: Namespace) -> None:
    with open_session() as session:
        table = find_table(session, arguments)
        effects = [*describe_sending(session, arguments.pipeline, table, "all rows of this table again"),
                   "It will then remove all older records of the topic, "
                   + ("even if a consumer group has yet to read them." if arguments.force else
                      "when the consumer groups have read them."),
                   "It can't see consumers that keep their offsets elsewhere, such as Spark."]
        if arguments.delete_archived:
            effects.append("It will also delete the rows that only the topic has, which may exist nowhere else.")
        confirm(effects, arguments.yes)
        with show_progress("rebuilding"):
            session.run("CALL kafka.rebuild(%s, %s::regclass, %s, %s)", arguments.pipeline, table,
                        arguments.delete_archived, arguments.force)
    print(f"The topic of table {table} is rebuilt.")


def pause(arguments: Namespace) -> None:
    with open_session() as session:
        check_pipeline(session, arguments.pipeline)
        with show_progress("pausing"):
            session.run("CALL kafka.pause(%s)", arguments.pipeline)
        await_note(session, arguments.pipeline, "paused", list_noted_pauses, NOTE_SECONDS)
    print(f'Pipeline "{arguments.pipeline}" is paused, and WAL piles up until you run "kafka-relay resume '
          f'{arguments.pipeline}".')


def resume(arguments: Namespace) -> None:
    with open_session() as session:
        check_pipeline(session, arguments.pipeline)
        if session.fetch("SELECT uuid IS NULL FROM kafka.pipelines WHERE pipeline = %s", arguments.pipeline):
            confirm(["This pipeline was restored or cloned into this database, so it will start as a new one.",
                     *describe_sending(session, arguments.pipeline, None, "these tables, perhaps with all rows")],
                    arguments.yes)
        with show_progress("resuming"):
            session.run("CALL kafka.resume(%s)", arguments.pipeline)
    print(f'Pipeline "{arguments.pipeline}" is resumed.')


def dismiss(arguments: Namespace) -> None:
    """Dismisses the warnings one by one, so that a rule_lost that has come after the question stays."""
    call = "SELECT kafka.dismiss_warnings(%s, %s::regclass, %s)"
    with open_session() as session:
        table = find_table(session, arguments)
        warnings = session.run(LIST_WARNINGS, arguments.pipeline, table, arguments.kind)
        if lost := [reason for _, kind, reason in warnings if kind == "rule_lost"]:
            confirm(["No rule hides these columns any more:", *shorten(lost),
                     "Without the warning rule_lost, automatic repairs may send their values of all rows in clear."],
                    arguments.yes)

        # The extension refuses a mistyped kind.
        with session.transaction(rolls_back=True):
            session.run(call, arguments.pipeline, table, arguments.kind)
        with session.transaction():
            count = sum(session.fetch(call, arguments.pipeline, oid, kind) for oid, kind, _ in warnings)
    print(f"Dismissed warnings: {count}")
