"""Makes a pipeline agree with its settings."""
import json
import re
import shlex
from collections.abc import Callable, Collection
from dataclasses import replace
from functools import cache

from . import defaults
from .checks import CheckRow, list_refusals
from .document import Node
from .guards import Column, State, Table, list_rules
from .options import (NOT_ALTERED, Options, as_list, drop_nulls, find_changes, find_table_changes, make_resets, merge,
                      omit, qualify_tables, show)
from .patterns import list_matching, split_option
from .permission import digest_secret
from .places import find_member, find_place, run_at
from .problems import Problem, format_message, log, raise_all
from .session import Session, SqlProblem
from .settings import Pipeline, Settings, find_config_file
from .steps import quote_yaml
from .translation import read_connector, translate

# The keys of the memory, by the variables of the first version
OPTIONS, CONNECTOR = "RELAY_OPTIONS", "RELAY_CONNECTOR"
FACTS = OPTIONS, CONNECTOR, "connector_digest", "has_own_include", "held", "takes_no_offset"

# The extension writes these options in, and a successor inherits them.
INHERITED = "continue_source", "source_defaults"

# The first translation of a connector decides on these options for good.
OF_TAKEOVER = "snapshot", "auto_repair", "compression"

NOT_IN_PREREQUISITE_STATE = "55000"

OWN_NAMES = re.compile(r"transactional ids|topic .*[.]progress")

# While "apply" changes the source's patterns, a pipeline's "exclude" ends with a "hold", which keeps new tables back
# and begins with one of these comments. The notes at the source lack the memory, but they have the hold.
HOLD, HOLD_OF_FOLLOWER = "(?#until applied)", "(?#until applied; include is from the source)"

LIST_SENT_NAMES = """
SELECT concat(nspname, '.', relname) FROM kafka.pipeline_tables JOIN pg_class c ON c.oid = "table"
    JOIN pg_namespace n ON n.oid = relnamespace
WHERE pipeline = %s"""

LIST_COLUMNS = "SELECT attname FROM pg_attribute WHERE attrelid = to_regclass(%s) AND attnum > 0"

# The nearest names come first.
LIST_NEAR_TABLES = """
SELECT format('%%I.%%I', nspname, relname) FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace,
    parse_ident(lower(%s), false) typed, LATERAL (SELECT lower(nspname), lower(relname)) l (schema, name)
WHERE relkind IN ('r', 'p') AND nspname !~ '^(pg_|kafka_relay_|(kafka|information_schema)$)'
    AND (schema = typed[1] OR kafka.is_near(typed[1], schema)) AND (name = typed[2] OR kafka.is_near(typed[2], name))
ORDER BY name <> typed[2], schema <> typed[1], relispartition, abs(length(name) - length(typed[2])), 1"""

LIST_SENT_COLUMNS = """
SELECT "table"::text, "column", sent_as, mask, pattern,
    CASE sent_as WHEN 'clear' THEN 'Infinity' ELSE kafka.rank_mask(coalesce(mask, '"omit"'))::float8 END
FROM kafka.pipeline_columns WHERE pipeline = %s"""

# The options that hide rows or columns, which a table has kept from when it was sent. add_table() would drop them.
FIND_KEPT_SELECTION = """
SELECT jsonb_object_agg(key, value) FROM kafka.pipeline_table t JOIN kafka.pipeline USING (pipeline_id),
    jsonb_each(t.options)
WHERE name = %s AND "table" = %s::regclass AND key IN ('columns', 'where', 'operations') AND value <> '"unknown"'
"""

FIND_RULE = """
SELECT min(number) FROM unnest(%s::text[]) WITH ORDINALITY r (pattern, number),
    pg_class c JOIN pg_namespace n ON n.oid = relnamespace
WHERE c.oid = to_regclass(%s) AND concat(nspname, '.', relname) ~* ('^(?:' || pattern || ')$')"""


def recall_pipeline(session: Session, name: str, is_main: bool) -> Options:
    """is_main: the pipeline has the relay's name"""
    memory = session.recall()
    return memory if is_main else dict(memory.get("pipelines", {}).get(name, {}))


def split_hold(exclude: str | list[str] | None) -> tuple[str | list[str] | None, str]:
    """Returns a pipeline's "exclude" without its hold, and that hold or else ""."""
    if isinstance(exclude, list) and exclude and exclude[-1].startswith((HOLD, HOLD_OF_FOLLOWER)):
        return exclude[:-1], exclude[-1]
    return exclude, ""


def read_state(session: Session, name: str) -> State:
    state = State(session.fetch("SELECT options FROM kafka.pipeline WHERE name = %s", name) or {})
    for table, kept, *facts in session.run(
            'SELECT "table"::text, kafka.list_kept_masks(pipeline, "table"), topic, key, filter '
            "FROM kafka.pipeline_tables WHERE pipeline = %s ORDER BY 1", name):
        state.tables[table], state.kept_masks[table] = Table(*facts), kept
    for table, column, *facts in session.run(LIST_SENT_COLUMNS, name):
        if table in state.tables:
            state.tables[table].columns[column] = Column(*facts)
    for table, options, kept in session.run(
            'SELECT "table"::text, t.options, kafka.list_kept_masks(name, "table") FROM kafka.pipeline_table t '
            "JOIN kafka.pipeline USING (pipeline_id) WHERE name = %s AND dropped_at IS NULL ORDER BY 1", name):
        state.table_options[table] = options
        state.kept_masks[table] = kept
    state.snapshots = set(session.fetch_list(
        'SELECT "table"::regclass::text FROM kafka.snapshot JOIN kafka.pipeline USING (pipeline_id) '
        "WHERE name = %s AND finished_at IS NULL AND NOT cancelled", name))
    state.warnings = {version: (kind, reason) for version, kind, reason in session.run(
        "SELECT w.ctid::text, kind, reason FROM kafka.warning w JOIN kafka.pipeline USING (pipeline_id) "
        "WHERE name = %s AND NOT dismissed", name)}
    return state


class PipelineStep:
    def __init__(self, session: Session, settings: Settings, wanted: Pipeline) -> None:
        self.session, self.wanted, self.name = session, wanted, wanted.name
        self.is_main = wanted.name == settings.relay.name
        self.source_patterns = [settings.relay.include], as_list(settings.relay.exclude or None)
        self.kafka_nulls = [name for name, given in settings.kafka.items() if given.value is None]
        self.leaving: Collection[str] = ()  # in a trial, the copies that the source's new patterns will remove
        self.first_options: Options = {}  # of a connector, only for create_pipeline()
        is_own = session.fetch("SELECT rolsuper FROM kafka.pipeline JOIN pg_roles r ON r.oid = owner WHERE name = %s",
                               self.name)

        # The patterns would give all copies to the pipeline of another role.
        if is_own is False:
            raise Problem(f'pipeline "{self.name}" belongs to a role that is not a superuser',
                          hint="Choose another name, or drop that pipeline.")
        self.exists = bool(is_own)
        memory = recall_pipeline(session, self.name, self.is_main)
        self.memory: Options = {key: memory.get(key) if self.exists else None for key in FACTS}
        if self.exists and wanted.connector and self.memory[CONNECTOR] is None:
            raise Problem(f'pipeline "{self.name}" was created without "connector"',
                          hint='Remove "connector" or RELAY_CONNECTOR, or drop the pipeline.')

    @property
    def options(self) -> Options:
        options = drop_nulls(merge(self.wanted.defaults, merge(self.memory[CONNECTOR] or {}, self.wanted.given)))
        return options | ({"tables": drop_nulls(options["tables"])} if isinstance(options.get("tables"), dict) else {})

    @property
    def earlier(self) -> Options:
        # Version 1.4 has remembered the names without their schema.
        return qualify_tables(self.memory[OPTIONS] or {}, OPTIONS)

    def remember(self, facts: Options) -> None:
        if self.is_main:
            self.session.remember(self.memory | facts)
        else:
            others = self.session.recall().get("pipelines", {})
            self.session.remember({"pipelines": others | {self.name: drop_nulls(self.memory | facts)}})

    def remember_options(self) -> None:
        self.remember({OPTIONS: self.options, "held": None,
                       "has_own_include": "include" in self.wanted.given or None})

    def find_table_node(self, name: str) -> Node:
        tables = find_member(self.wanted.node, "tables") or self.wanted.node
        return find_member(tables, name) or self.wanted.node

    def run_check(self, options: Options) -> list[CheckRow]:
        return [CheckRow(*row) for row in self.session.run(
            "SELECT * FROM kafka.check_with_kinds('events', %s, options => %s)", self.name, options)]

    def find_lacks(self, rows: list[CheckRow], is_heir: Callable[[], bool]) -> list[Problem]:
        """A pipeline that continues a lost one gets that one's transactional ids and progress topic.

        So it needs no ACLs for new ones. Nor may the log propose to grant the lost ones, which on a clone of the source
        are those of production.
        """
        lacks = [str(row) for row in rows
                 if row.state == "missing" and not (OWN_NAMES.fullmatch(row.item) and is_heir())]
        return [Problem(f'pipeline "{self.name}" could not start', "\n".join(lacks))] if lacks else []

    def check_new(self, options: Options, is_early: bool = False) -> list[CheckRow]:
        """is_early: the options are those of choose_early_options(), so the others are judged without their tables"""
        slips = list_refusals(self.session, self.wanted, self.options if is_early else options,
                              not (is_early and self.wanted.connector))
        rows = [self.locate_row(row, options) if row.refuses_options() else row
                for row in self.run_check(options) if all(row.found != slip.found for slip in slips)]
        if not slips and isinstance(options.get("tables"), dict) and any(row.state == "missing" for row in rows):
            rows += [CheckRow(f"table {name}", "missing", "the relay has no copy of it", hint,
                              place=self.find_table_node(name).place)
                     for name in options["tables"] if (hint := self.propose_table(name))]
        return rows + slips

    def locate_row(self, row: CheckRow, options: Options) -> CheckRow:
        return replace(row, place=find_place(self.wanted.node, options, lambda part: row in self.run_check(part)))

    def propose_table(self, name: str) -> str | None:
        """Returns the hint for a name in "tables" that the relay lacks, if a table's name is near it."""
        near = [] if self.find_table(name) else self.session.fetch_list(LIST_NEAR_TABLES, name)
        return f"Perhaps you meant {quote_yaml(near[0])}." if near else None

    def is_heir(self) -> bool:
        return bool(self.session.run(
            "SELECT 1 FROM kafka.relay_heir h WHERE name = %s AND kafka.relay_awaits(h)", self.name))

    def choose_early_options(self) -> Options:
        """Returns what can be checked without tables. The user's options alone may need those of the connector."""
        return {} if self.wanted.connector else omit(self.options, ["tables", "continue_source", "start_slot"])

    def translate_connector(self) -> str:
        """Returns the translation with its notes.

        The result depends on the connector's slot and tables. So the pipeline keeps it until the connector changes,
        also when the setting is removed.
        """
        translation = translate(self.session, self.wanted,
                                lambda options: drop_nulls(merge(options, self.wanted.given)))
        translated = translation.options
        lasting = omit(translated, ["start_slot", "continue_source"])

        # A lost pipeline has taken over already, and the new one inherits its position.
        if ("start_slot" in translated or "continue_source" not in self.wanted.given) and self.session.run(
                "SELECT 1 FROM kafka.relay_list_lost(%s, 'pipeline') WHERE is_current AND note ? 'continue_source'",
                self.name):
            translated = lasting
        self.memory |= {CONNECTOR: lasting, "connector_digest": digest_secret(read_connector(self.wanted))}
        self.first_options = omit(translated, lasting)
        return f"{translation.notes}\n{json.dumps(translated)}"

    def follow_connector(self) -> None:
        """Translates a changed connector again, as a new volume would."""
        digest, former = digest_secret(read_connector(self.wanted)), self.memory[CONNECTOR]
        if self.memory["connector_digest"] not in (None, digest):
            self.translate_connector()
            self.memory[CONNECTOR] = drop_nulls(self.memory[CONNECTOR] | {key: former.get(key) for key in OF_TAKEOVER})
        self.memory["connector_digest"] = digest

    def follow_moved_masks(self, tables: Options) -> Options:
        """For "recreate": replaces the masks of columns that were renamed or dropped while the pipeline ran."""
        followed = dict(tables)
        for table, note in self.session.recall().get("moved_masks", {}).get(self.name, {}).items():
            given, columns = (tables.get(table) or {}).get("mask"), self.session.fetch_list(LIST_COLUMNS, table)
            if isinstance(given, dict) and (stale := [column for column, mask in note["former"].items()
                                                      if given.get(column) == mask and column not in columns]):
                followed[table] = tables[table] | {"mask": note["present"] | omit(given, stale)}
        return followed

    def choose_first_options(self) -> Options:
        """Returns the options for create_pipeline(), and for its trial.

        An adopted slot has changes of the tables that the lost relay has failed to exclude (RelayStep.create). The
        memory doesn't get their pattern, or it would count as one that the settings have lost.
        """
        options, pattern = self.first_options | self.options, self.session.recall().get("exclude_of_backlog")
        if pattern and "include" in options and pattern not in as_list(options.get("exclude")):
            options["exclude"] = [*split_option(options.get("exclude")), pattern]
        if isinstance(options.get("tables"), dict):
            options["tables"] = self.follow_moved_masks(options["tables"])
        return options

    def takes_offset(self) -> bool:
        """A new pipeline must be translated already. An heir has the lost pipeline's position, and needs no offset."""
        if self.exists:
            return not self.memory["takes_no_offset"]
        return "start_slot" in self.choose_first_options() or bool(self.session.run(
            "SELECT 1 FROM kafka.relay_list_lost(%s, 'pipeline') WHERE is_current", self.name))

    def check_offset(self) -> None:
        """Refuses an offset that the pipeline would ignore."""
        if self.wanted.offset and not self.takes_offset():
            raise Problem(
                f'pipeline "{self.name}" can\'t begin at "start_offset", because it takes over no slot of a connector',
                "Only a pipeline that has waited while the connector ran has the changes after the offset. An empty "
                "volume loses such a pipeline, and a connector with slot.drop.on.stop drops its slot when it stops.",
                'Remove "start_offset" or RELAY_CONNECTOR_OFFSET, and apply the settings. The changes between the '
                "connector's stop and the pipeline's start are not sent. Then make the topics equal to the tables, "
                "which deletes the keys that only a topic has: "
                + shlex.join(["kafka-relay", "repair", self.name, "--delete-stale"]))

    def create(self) -> None:
        if self.wanted.connector:
            notes = self.translate_connector()
            log(format_message("NOTICE", f'the connector of pipeline "{self.name}" is translated.\n{notes}'))
            rows = self.check_new(self.choose_first_options())
            log_ending_messages(rows)
            raise_all(self.find_lacks(rows, self.is_heir))
            self.memory["takes_no_offset"] = not self.takes_offset() or None
        self.check_offset()

        # An heir keeps what these settings have meant to the lost pipeline's release (kafka.convert_options).
        nulls = [*omit(self.wanted.given, drop_nulls(self.wanted.given)), *self.kafka_nulls]
        self.session.run("SELECT set_config('kafka_relay.container', %s::text, false)",
                         {"has_file": bool(find_config_file()), "nulls": nulls})

        # The memory comes first, because the call can't be a part of its transaction.
        self.remember_options()
        self.session.run("CALL kafka.create_pipeline(%s, 'events', options => %s)", self.name,
                         self.choose_first_options())

    def find_table(self, name: str) -> str | None:
        found: str | None = self.session.fetch("SELECT to_regclass(%s)::text", name)
        return found

    def may_be_copied(self, table: str) -> bool:
        name = self.session.fetch("SELECT array_to_string(parse_ident(%s), '.')", table)
        return bool(list_matching(self.session, [name], *self.source_patterns))

    def list_tables(self) -> list[tuple[str, Options, Options | None]]:
        """Returns each table's name with its earlier and its wanted options. Those that have left come first."""
        earlier, wanted = self.earlier.get("tables", {}), self.options.get("tables", {})
        if not isinstance(wanted, dict):
            raise Problem(f'{self.wanted.node.place}: "tables" must have the name of each table with its options')
        return [(name, earlier.get(name) or {}, wanted.get(name)) for name in [*omit(earlier, wanted), *wanted]]

    def find_changes(self, before: State) -> Options:
        earlier, wanted = omit(self.earlier, NOT_ALTERED), omit(self.options, NOT_ALTERED)
        held: Options = self.memory["held"] or {}
        return held | find_changes(defaults.omit_unnamed_defaults(earlier, wanted), wanted,
                                   defaults.complete_stored(before.options) | held)

    def find_table_changes(self, table: str, earlier: Options, wanted: Options, state: State) -> Options:
        columns = state.tables[table].columns if table in state.tables else {}
        return find_table_changes(earlier, wanted, state.table_options.get(table, {}), state.kept_masks.get(table, []),
                                  columns)

    def alter(self, before: State, awaits_tables: bool = False) -> list[str]:
        """Changes the options, and returns a line for each. The caller provides the transaction.

        The pipeline gets its patterns together with the options of tables. So a table that a new pattern adds is never
        sent without its masks. Until its copy has arrived, this step fails.
        """
        if self.wanted.connector and not awaits_tables:
            self.follow_connector()
        changes = self.find_changes(before)
        if changes:
            run_at(self.session, self.wanted.node, changes, "SELECT kafka.alter_pipeline(%s, %s)", self.name)
        lines = [f"{key}: {show(value)}" for key, value in changes.items()]
        state = read_state(self.session, self.name) if changes else before
        has_new_patterns = "include" in changes or "exclude" in changes
        list_held_back = cache(self.list_held_back)
        for name, earlier, wanted in self.list_tables():
            table, node = self.find_table(name), self.find_table_node(name)

            # A derived table joins when "tables" names it, as it would in a new pipeline.
            is_new_entry = wanted is not None and wanted != self.earlier.get("tables", {}).get(name)
            if is_new_entry and table and table not in state.tables and table in list_held_back():
                kept = self.session.fetch(FIND_KEPT_SELECTION, self.name, table) or {}
                run_at(self.session, node, kept | (wanted or {}), "SELECT kafka.add_table(%s, %s::regclass, %s)",
                       self.name, table)
                continue

            # A file may go on naming a table that the source has dropped, unless new patterns could bring it back.
            is_stale = wanted == earlier and (
                table is not None or not has_new_patterns or not self.may_be_copied(name))
            if table not in state.tables and (wanted is None or is_stale):
                continue
            if table is None and awaits_tables:
                of_table = omit(self.options, NOT_ALTERED) | {"tables": {name: wanted}}
                raise_all([row.to_problem() for row in list_refusals(self.session, self.wanted, of_table, True)])
                continue
            if table is None or table in self.leaving and wanted is not None and not is_stale:
                raise Problem(f"{node.place} names the table {name}, of which the relay has no copy",
                              hint=self.propose_table(name) or 'If the source lacks the table, or the patterns don\'t '
                                                               'match it, remove it from "tables".')
            changes = self.find_table_changes(table, earlier, wanted or {}, state)
            lines += [f"{key} of table {table}: {show(value)}" for key, value in changes.items()]
            self.alter_table(table, node, changes, state)
        return lines

    def list_held_back(self) -> set[str]:
        """Returns the derived tables that no pattern sends. The check asks Kafka too, so it is slow."""
        return {row.item.removeprefix("table ") for row in self.run_check({}) if row.kind == "held_back"}

    def alter_table(self, table: str, node: Node, changes: Options, state: State) -> None:
        # set_table() only adds masks.
        if isinstance(masks := changes.get("mask"), dict):
            present = state.table_options.get(table, {}).get("mask", {})
            if lifted := list(omit(present, [*masks, *state.kept_masks.get(table, [])])):
                self.session.run("SELECT kafka.unmask(%s, %s::regclass, %s::text[])", self.name, table, lifted)
            if not masks:
                changes = omit(changes, ["mask"])
        if changes:
            run_at(self.session, node, changes, "SELECT kafka.set_table(%s, %s::regclass, %s)", self.name, table)

    def hold_back_new_tables(self, relay: Options, keyless: dict[str, str]) -> None:
        """Keeps the tables that the relay is about to copy out of the pipeline, until alter() gives them their options.

        relay: its row with the present patterns.
        keyless: the copies that will join because they get a replica identity, with their names
        """
        state = read_state(self.session, self.name)
        present, joining = state.options, omit(keyless, state.tables).values()
        if self.memory["held"] or "include" not in present:
            return
        new_tables = "|".join(filter(None, [f"(?!(?:{relay['include']})$).*", relay["exclude"],
                                            *map(re.escape, joining)]))
        hold = HOLD_OF_FOLLOWER if present["include"] == relay["include"] else HOLD

        # With the relay's present patterns a pipeline takes no new table anyway.
        if joining or (present["include"], present.get("exclude")) != (relay["include"], relay["exclude"]):
            # A renamed table or a partition may be sent although the relay's patterns don't match its name.
            strays = list_matching(self.session, self.session.fetch_list(LIST_SENT_NAMES, self.name), [new_tables])
            hold += f"(?!(?:{'|'.join(map(re.escape, strays))})$)(?:{new_tables})"
        with self.session.transaction(), self.session.collect_warnings():
            self.session.run("SELECT kafka.alter_pipeline(%s, %s)", self.name,
                             {"exclude": [*split_option(present.get("exclude")), hold]})
            self.remember({"held": {"exclude": present.get("exclude")}})

    def find_rule_options(self, table: str) -> Options:
        """Returns what the first matching rule of table_rules gives a table."""
        rules = list_rules(self.options, "table_rules")
        number = self.session.fetch(FIND_RULE, [rule["pattern"] for rule in rules], table) if rules else None
        return rules[number - 1]["options"] if number else {}

    def read_old_defaults(self) -> Options:
        """Returns the defaults of an earlier release that the pipeline keeps, and that the file doesn't name."""
        return omit(self.session.fetch("SELECT old_defaults FROM kafka.pipeline WHERE name = %s", self.name) or {},
                    self.options)

    def list_set_by_sql(self, state: State) -> list[str]:
        """Returns the options that the file doesn't have, or has with another value. SQL may have reset one."""
        wanted = self.options
        present = make_resets(omit(wanted, NOT_ALTERED)) | defaults.complete_stored(state.options)
        unchosen = [*INHERITED, *self.read_old_defaults()]
        lines = [f"{key}: {show(value)}" for key, value in omit(present, unchosen).items()
                 if value != wanted.get(key, defaults.OF_PIPELINE.get(key))]
        of_tables = {self.find_table(name): options for name, options in wanted.get("tables", {}).items()}
        for table, options in state.table_options.items():
            given = merge(self.find_rule_options(table), of_tables.get(table, {}))
            present = make_resets(of_tables.get(table, {})) | options
            lines += [f"{key} of table {table}: {show(value)}" for key, value in omit(present, ["mask"]).items()
                      if value != given.get(key)]
            lines += [f'mask of column "{column}" of table {table}: {show(mask)}'
                      for column, mask in omit(options.get("mask", {}), state.kept_masks[table]).items()
                      if mask != (given.get("mask") or {}).get(column)]
        lines += [f'kept mask of column "{column}" of table {table}: {show(mask)}'
                  for table, masks in state.kept_masks.items() for column, mask in masks.items()
                  if mask != (of_tables.get(table, {}).get("mask") or {}).get(column)]
        return lines

    def has_failed(self) -> bool:
        """A pipeline that was paused after its failure doesn't count, because only the user ends a pause."""
        return bool(self.session.fetch("SELECT state = 'failed' AND enabled FROM kafka.pipelines WHERE pipeline = %s",
                                       self.name))

    def awaits_offset(self) -> bool:
        return bool(self.session.run("SELECT 1 FROM kafka.takeover JOIN kafka.pipeline USING (pipeline_id) "
                                     "WHERE name = %s AND start_lsn = '0/0'", self.name))

    def check_takeover(self) -> list[Problem]:
        rows = self.run_check({})
        log_ending_messages(rows)
        of_keys = [row for row in rows if row.item.startswith("keys")]
        return self.find_lacks(of_keys, self.is_heir) if self.wanted.offset else []

    def give_offset(self) -> None:
        try:
            self.session.run("SELECT kafka.alter_pipeline(%s, %s)", self.name, {"start_offset": self.wanted.offset})
        except SqlProblem as problem:
            if problem.sqlstate == NOT_IN_PREREQUISITE_STATE and problem.hint:
                problem.hint += (
                    "\nWith an empty volume the pipeline begins to wait anew. So if changed settings would lose the "
                    "volume, give a new offset to the running container instead: kafka-relay sql \"SELECT "
                    f"kafka.alter_pipeline('{self.name}', jsonb_build_object('start_offset', '$(cat offset.json)'))\"")
            raise

    def finish(self) -> None:
        # Whoever has corrected the cause of a failure applies the settings again. Other states need a decision.
        if self.has_failed():
            self.session.run("CALL kafka.resume(%s)", self.name)

        # The start that has created the pipeline may have ended before it has noted the earliest offset.
        self.session.run("SELECT kafka.relay_note_start(%s)", self.name)
        if self.awaits_offset():
            for problem in self.check_takeover():
                raise problem
            if self.wanted.offset:
                self.give_offset()


def log_ending_messages(rows: list[CheckRow]) -> None:
    """Warns that the messages of a connector would end."""
    for row in rows:
        if row.item.startswith("messages in topic "):
            log(format_message("WARNING", str(row)))
