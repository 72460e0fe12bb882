"""Finds the applied patterns that were to hide something and match nothing, also single words of their groups."""
from .options import Options, drop_nulls
from .patterns import review_patterns, split_option
from .pipeline import recall_pipeline
from .problems import Problem, log
from .rules import LIST_COLUMN_NAMES, LIST_TABLE_NAMES, list_column_patterns, list_table_patterns
from .session import Facts, Session

LIST_TABLES = """
SELECT nspname || '.' || relname FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
WHERE relkind IN ('r', 'p') AND nspname !~ '^(pg_|kafka_relay_|(kafka|information_schema)$)'
    AND (NOT relispartition OR %s)"""

LIST_SOURCE_TABLES = """
SELECT jsonb_array_elements_text(
    kafka.relay_list_source(r.name, subconninfo, coalesce(r.options ->> 'login', 'password'), false) -> 'tables')
FROM kafka.relay r JOIN pg_subscription ON subname = 'kafka_relay_' || r.name
    AND subdbid = (SELECT oid FROM pg_database WHERE datname = current_database())"""

LIST_SENT = 'SELECT "table"::text, topic IS NULL FROM kafka.pipeline_tables WHERE pipeline = %s'


def review(session: Session, item: str, patterns: list[str], names: list[str]) -> list[Facts]:
    return [{"reason": row["finding"], "hint": row["hint"]} for row in review_patterns(session, item, patterns, names)]


def list_options(session: Session) -> dict[str, Options]:
    """Leaves out the pattern by which "apply" holds new tables back (PipelineStep.hold_back_new_tables)."""
    relay = session.fetch("SELECT name FROM kafka.relay")
    return {name: drop_nulls(options | (recall_pipeline(session, name, name == relay).get("held") or {}))
            for name, options in session.run("SELECT name, options FROM kafka.pipeline ORDER BY 1")}


def review_pipeline_excludes(session: Session) -> list[Facts]:
    """The extension passes over the source's patterns, because the relay has no copies of those tables."""
    return [{"pipeline": name} | finding for name, options in list_options(session).items() if "exclude" in options
            for finding in review(session, "option exclude", split_option(options["exclude"]),
                                  session.fetch_list(LIST_TABLES, options.get("partitions") == "leaf"))]


def review_source_exclude(session: Session) -> list[Facts]:
    """Only the source knows the tables that the relay excludes. Its outage must not fail the command."""
    session.run("SET statement_timeout = '3s'")
    try:
        if exclude := session.fetch("SELECT exclude FROM kafka.relay"):
            return [{"pipeline": None} | finding for finding in
                    review(session, "argument exclude", [exclude], session.fetch_list(LIST_SOURCE_TABLES))]
    except Problem as problem:
        log(str(problem))
    return []


def review_rules(session: Session) -> list[Facts]:
    findings: list[Facts] = []
    for name, options in list_options(session).items():
        for option, patterns in ("column_rules", list_column_patterns(options)), (
                "table_rules", list_table_patterns(options)):
            if not patterns:
                continue
            is_outbox: dict[str, bool] = dict(session.run(LIST_SENT, name))
            if option == "column_rules":
                names = session.fetch_list(LIST_COLUMN_NAMES, [each for each in is_outbox if not is_outbox[each]], name)
            else:
                names = session.fetch_list(LIST_TABLE_NAMES, list(is_outbox))
            findings += [{"pipeline": name, "option": option} | finding
                         for finding in review(session, f"option {option}", patterns, names)]
    return findings
