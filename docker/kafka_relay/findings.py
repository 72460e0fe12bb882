"""Reads the tables and warnings for "status", and the fields by which each remedy is chosen.

The number of queries doesn't grow with the tables, and none reaches the source.
"""
from collections import defaultdict
from dataclasses import asdict

from . import state_remedies
from .session import Facts, Session
from .state_remedies import Copy
from .steps import Step
from .warning_remedies import Warned, choose_remedy

# Pairs each copy with itself, and with each ancestor whose topic may get its rows.
WITH_SENDERS = """
WITH RECURSIVE line (member, oid) AS (
    SELECT "table"::oid, "table"::oid FROM kafka.relay_table
    UNION SELECT member, inhparent FROM line JOIN pg_inherits ON inhrelid = oid),
senders AS (SELECT member, oid FROM line JOIN pg_class USING (oid) WHERE oid = member OR relkind = 'p'
    OR oid IN (SELECT "table"::oid FROM kafka.pipeline_table WHERE options ->> 'children' = 'true'))"""

# The order puts the copy that needs the most attention last.
LIST_COPIES = f"""{WITH_SENDERS}
SELECT a.oid, state, reason, hint, inserts_only,
    CASE WHEN is_supplied AND NOT coalesce(has_ranges, coalesce(primary_key, identity_index) IS NOT NULL)
        THEN member END,
    CASE WHEN obstacle_hint IS NOT NULL THEN ARRAY(
        SELECT CASE WHEN e.name IS NULL OR installed_version = default_version
                THEN format('CREATE DOMAIN %I.%I AS text', 'kafka_relay_' || relay, t ->> 'name')
            WHEN installed_version IS NOT NULL THEN format('ALTER EXTENSION %I UPDATE', e.name)
            ELSE format('CREATE EXTENSION %I SCHEMA public CASCADE', e.name) END
        FROM jsonb_array_elements(kafka.relay_list_missing_types(description)) t
            LEFT JOIN pg_available_extensions e ON e.name = t ->> 'extension' GROUP BY 1) END
FROM kafka.relay_tables JOIN kafka.relay_table USING ("table") JOIN senders a ON member = "table"::oid
ORDER BY state = 'not_copied', state <> 'streaming', "table" DESC"""

LIST_SNAPSHOTS = f"""{WITH_SENDERS}
SELECT pipeline, a.oid, (ARRAY['done', 'cancelled', 'waiting', 'running'])[max(rank)]
FROM (SELECT name, "table", 1 + cancelled::int FROM kafka.snapshot JOIN kafka.pipeline USING (pipeline_id)
    UNION ALL SELECT pipeline, "table", 3 + (blocks_done IS NOT NULL)::int FROM kafka.stat_progress_snapshots
    ) s (pipeline, "table", rank) JOIN senders a ON member = "table"::oid
GROUP BY 1, 2"""

LIST_SENT = 'SELECT pipeline, "table"::oid, "table"::text, topic, key FROM kafka.pipeline_tables'

# Each table and kind has the row that the view kafka.warnings shows.
LIST_WARNINGS = """
SELECT p.name AS pipeline, w."table"::bigint AS oid, kind, reason, hint,
    w."table"::regclass::text AS "table", w.remedy, nspname || '.' || c.relname AS name,
    coalesce(t.options, '{}') AS options, coalesce(p.options ->> 'topic_prefix', p.name) AS topic_prefix,
    kafka.is_healing(w.pipeline_id, w."table", kind) AS is_healing,
    EXISTS (SELECT FROM pg_foreign_table WHERE ftrelid = member) AS is_foreign,
    EXISTS (SELECT FROM kafka.copy_request r
        WHERE (r.pipeline_id, r."table", r.kind) = (w.pipeline_id, member, 'topic')) AS lacks_topic,
    ARRAY(SELECT "column" FROM kafka.column_event e WHERE (e.pipeline_id, e."table") = (w.pipeline_id, w."table")
        AND event = CASE kind WHEN 'hidden_name' THEN 'warned_of_name' ELSE 'warned_of_kept' END
        ORDER BY 1) AS kept_columns,
    w.traits & 10 IS NOT DISTINCT FROM 2 AS lacks_column -- TK_TRAIT_OF_COLUMN without TK_TRAIT_QUOTES_RULE
FROM (SELECT DISTINCT ON (pipeline_id, "table", kind) * FROM kafka.warning WHERE NOT dismissed
        ORDER BY pipeline_id, "table", kind, latest DESC) w JOIN kafka.pipeline p USING (pipeline_id)
    LEFT JOIN kafka.pipeline_table t ON (t.pipeline_id, t."table"::oid) = (w.pipeline_id, w."table")
    LEFT JOIN (pg_class c JOIN pg_namespace n ON n.oid = relnamespace) ON w."table" = c.oid"""

LIST_REBUILDS = """
SELECT pipeline, "table", phase, rows_read AS rows_done FROM kafka.stat_progress_verify WHERE command = 'rebuild'
ORDER BY pipeline"""

LIST_HIDDEN = """
SELECT pipeline, "table"::oid, "column", decided_by FROM kafka.pipeline_columns
WHERE sent_as NOT IN ('clear', 'hash') AND decided_by IN ('mask', 'column_rules', 'hidden_name')"""

LIST_STORES = "SELECT copy, kafka.relay_extend_store(copy) #>> '{}' FROM unnest(%s::oid[]) copy"


def to_json(steps: list[Step]) -> list[Facts]:
    return [asdict(step) for step in steps]


def add_state_remedies(session: Session, relay: Facts | None, pipelines: list[Facts]) -> None:
    for each in [relay, *pipelines] if relay else pipelines:
        each["remedy"] = to_json(state_remedies.list_steps(session, each["cause"], each["name"]))


def read_copies(session: Session) -> dict[int, Copy]:
    """A partitioned table has the state of its worst partition, and the lacks of all."""
    copies: dict[int, Copy] = defaultdict(Copy)
    for oid, state, reason, hint, inserts_only, unranged, statements in session.run(LIST_COPIES):
        known = copies[oid]
        copies[oid] = Copy(state, reason, hint, statements or known.type_statements,
                           inserts_only or known.inserts_only, unranged or known.unranged)
    return copies


class Tables:
    def __init__(self, session: Session) -> None:
        self.session = session
        self.copies = read_copies(session)
        self.sent = {(pipeline, oid): facts for pipeline, oid, *facts in session.run(LIST_SENT)}
        self.rebuilds = session.fetch_objects(LIST_REBUILDS)
        rows = session.fetch_objects(LIST_WARNINGS)
        self.warned = [(row.pop("reason"), self.describe(row)) for row in rows]
        self.warned.sort(key=lambda pair: (pair[1].pipeline, pair[1].table, pair[1].kind))

    def describe(self, row: Facts) -> Warned:
        sent = self.sent.get((row["pipeline"], row["oid"]))
        _, topic, key = sent or (None, None, None)
        is_rebuilding = (row["pipeline"], row["table"]) in ((each["pipeline"], each["table"]) for each in self.rebuilds)
        return Warned(**row, is_sent=sent is not None, topic=topic, key=key, copy=self.copies[row["oid"]],
                      is_rebuilding=is_rebuilding)

    def add_rare_facts(self) -> None:
        """These cost too much to read them for each warning."""
        unsent = {(w.pipeline, w.oid): w for _, w in self.warned if w.kind == "not_sent" and w.is_sent}
        for pipeline, oid, column, option in self.session.run(LIST_HIDDEN) if unsent else []:
            if (w := unsent.get((pipeline, oid))) and column in (w.key or []):
                w.hidden_key[column] = option
        unread = [w for _, w in self.warned if w.copy.unranged and w.remedy not in ("own", "dismiss")]
        stores: dict[int | None, str] = dict(self.session.run(LIST_STORES, [w.copy.unranged for w in unread]))
        for w in unread:
            w.store = stores[w.copy.unranged]

    def list_warnings(self) -> list[Facts]:
        self.add_rare_facts()
        return [{"pipeline": w.pipeline, "table": w.table, "kind": w.kind, "reason": reason, "hint": w.hint,
                 "remedy": to_json(choose_remedy(w))} for reason, w in self.warned]

    def list_tables(self) -> list[Facts]:
        """Returns the sent tables, and those that have a warning because they aren't sent."""
        snapshots = {(pipeline, oid): state for pipeline, oid, state in self.session.run(LIST_SNAPSHOTS)}
        names = {place: (table, topic) for place, (table, topic, _) in self.sent.items()}
        kinds = defaultdict(list)
        for _, w in self.warned:
            names.setdefault((w.pipeline, w.oid), (w.table, None))
            kinds[w.pipeline, w.oid].append(w.kind)
        tables = []
        for (pipeline, oid), (table, topic) in names.items():
            copy, is_sent = self.copies[oid], (pipeline, oid) in self.sent
            snapshot = snapshots.get((pipeline, oid))
            if copy.state == "not_copied" and snapshot == "done":  # The snapshot of an empty copy ends at once.
                snapshot = None
            tables.append({"pipeline": pipeline, "table": table, "sent": is_sent, "topic": topic,
                           "snapshot": snapshot, "state": copy.state,
                           "reason": None if copy.state == "streaming" else copy.reason,
                           "remedy": to_json(state_remedies.OF_COPY[copy.state](copy)),
                           "warnings": kinds[pipeline, oid]})
        return sorted(tables, key=lambda each: (each["pipeline"], each["table"]))
