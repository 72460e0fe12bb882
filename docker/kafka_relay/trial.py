"""Makes a file's changes in a transaction that is rolled back, and notes what they do and what speaks against them."""
import re
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field

from . import capacity, defaults
from .checks import CheckRow
from .cluster import Cluster
from .excludes import Excludes
from .guards import (
    Keys,
    State,
    Table,
    find_late_masks,
    list_rules,
    object_to_change,
    object_to_joining,
    warn_of_late_masks,
)
from .heirs import Review, Verdict, has_lost_address, is_continuing, list_awaited, list_lacking, object_to_lacking
from .lost_relay import LostRelay
from .notes import list_noted_drops
from .options import Options, omit
from .patterns import is_patterns, split_option
from .permission import Objection, Permission, conceal
from .pipeline import OPTIONS, PipelineStep, read_state
from .preview import Preview
from .problems import Problem
from .relay import RelayStep, check_options
from .rules import LIST_TABLE_NAMES, has_clear_rule, list_column_patterns, object_to_new_rules
from .session import Session, SqlProblem
from .settings import Settings
from .translation import check_connector

# Only the creation of a topic uses these options.
TOPIC_OPTIONS = "topic_partitions", "topic_replication_factor", "compact_topics", "topic_config"

LIST_MATCHING = """
SELECT given FROM unnest(%s::text[]) given
    JOIN pg_class c ON c.oid = coalesce(pg_partition_root(to_regclass(given)), to_regclass(given))
    JOIN pg_namespace n ON n.oid = relnamespace
WHERE EXISTS (SELECT FROM unnest(%s::text[]) pattern WHERE concat(nspname, '.', relname) ~* ('^(?:' || pattern || ')$'))
"""

LIST_REPAIRABLE = """
SELECT DISTINCT "table"::regclass::text FROM kafka.warning w JOIN kafka.pipeline USING (pipeline_id)
WHERE name = %s AND NOT dismissed AND remedy IN ('resync', 'repair', 'delete_stale', 'delete_stale_and_expired')
    AND w.ctid::text <> ALL (%s::text[]) ORDER BY 1"""


@dataclass
class Outcome:
    """What the file does to one pipeline."""

    step: PipelineStep
    before: State
    after: State | None = None  # None: it can't be known yet
    is_heir: bool = False
    joining: dict[str, Table] = field(default_factory=dict)  # to be compared with what other pipelines hide
    changes: list[str] = field(default_factory=list)
    rows: list[CheckRow] = field(default_factory=list)
    warnings: list[Problem] = field(default_factory=list)
    set_by_sql: list[str] = field(default_factory=list)
    old_defaults: Options = field(default_factory=dict)  # those that stay, and that the file doesn't name
    repaired: list[str] = field(default_factory=list)  # the tables that give auto_repair new work
    verdict: Verdict | None = None  # of an heir that needs a review

    def changes_topic_options(self) -> bool:
        before, after = ({(table, key): options[key] for key in TOPIC_OPTIONS
                          for table, options in [(None, state.options), *state.table_options.items()] if key in options}
                         for state in (self.before, self.after or self.before))
        return any(before.get(place) != value for place, value in after.items())

    def has_slip(self) -> bool:
        return any(row.state == "missing" and row.item.startswith(("options", "table", "pipeline"))
                   for row in self.rows)

    def list_planned_tables(self, states: tuple[str, ...] = ("ok",)) -> list[str]:
        return list(dict.fromkeys(row.item.removeprefix("table ") for row in self.rows
                                  if row.item.startswith("table ") and row.state in states
                                  and row.kind != "held_back"))


def list_planned_outboxes(step: PipelineStep, planned: list[str]) -> list[str]:
    given = {step.find_table(name): options for name, options in step.options.get("tables", {}).items()}
    return [table for table in planned
            if (step.find_rule_options(table) | given.get(table, {})).get("route") == "outbox"]


def read_keys(session: Session, name: str, state: State) -> None:
    state.keys = {table: Keys(*digests) for table, *digests in session.run(
        'SELECT "table"::text, key, partition_by FROM kafka.published_keys(%s)', name)}
    state.written_topics = dict(session.run("SELECT topic, partitions FROM kafka.written_topic "
                                            "JOIN kafka.pipeline USING (pipeline_id) WHERE name = %s", name))


def alter_pipeline(outcome: Outcome, awaits_tables: bool) -> list[Objection]:
    """Changes an existing pipeline in the caller's transaction, and returns what speaks against that.

    An heir has sent nothing yet, so it is compared with the lost pipeline instead of with itself.
    """
    step, before = outcome.step, outcome.before
    read_keys(step.session, step.name, before)
    with step.session.collect_warnings() as outcome.warnings:
        outcome.changes = step.alter(before, awaits_tables)
    review = Review(step) if Review.is_due(step, bool(outcome.changes)) else None
    after = outcome.after = read_state(step.session, step.name)
    read_keys(step.session, step.name, after)
    before.options |= step.memory["held"] or {}
    if review:
        outcome.verdict = review.judge(after)
        before = outcome.before = outcome.verdict.lost
    outcome.warnings += warn_of_late_masks(step.name, before, after)
    found = [] if review else object_to_change(before, after, step.session.split_pattern)

    # A pipeline without a memory was created by SQL, which has chosen its tables.
    if ((step.memory["has_own_include"] or step.memory[OPTIONS] is None) and "include" not in step.wanted.given
            and after.options.get("include") != before.options.get("include")):
        found.append(Objection("include_lost", (), before.options.get("include"), after.options.get("include"),
                               'its "include" is gone, so it would send all tables of the source'))
    objections = [each.in_pipeline(step.name) for each in found]
    objections += outcome.verdict.objections if outcome.verdict else []
    if awaits_tables:
        return objections
    outcome.joining = omit(after.tables, before.tables)
    outboxes = [name for name, table in after.tables.items() if table.topic is None]
    return objections + object_to_new_rules(step, before.options, list(after.tables), outboxes, after)


def preview_pipeline(step: PipelineStep, options: Options, planned: list[str]) -> State:
    """Creates a pipeline in the caller's transaction, where it needs snapshots and can't have outboxes. Its state is
    corrected for both.

    planned: the tables that kafka.check() has found for it
    """
    session, tables = step.session, options.get("tables", {})
    outboxes = [name for name, given in tables.items() if given.get("route") == "outbox"]
    patterns = [*map(re.escape, session.fetch_list(LIST_TABLE_NAMES, outboxes)),
                *(rule["pattern"] for rule in list_rules(options, "table_rules")
                  if rule["options"].get("route") == "outbox")]
    if patterns and "include" in options:
        options = options | {"exclude": split_option(options.get("exclude")) + patterns}
    session.run("CALL kafka.create_pipeline(%s, 'events', options => %s)", step.name,
                options | {"tables": omit(tables, outboxes), "snapshot": "initial"})
    state = read_state(session, step.name)
    state.options["snapshot"] = defaults.complete_stored(options)["snapshot"]
    state.tables |= {name: Table(None, None, None) for name in planned if patterns and name not in state.tables}
    return state


def assume_identity(session: Session, table: str) -> None:
    """Treats a copy as if the source had given its table a replica identity. A unique index there becomes the key."""
    has_index = session.fetch("UPDATE kafka.relay_table SET inserts_only = false WHERE \"table\" = %s::regclass "
                              "RETURNING description ->> 'spare_index' IS NOT NULL", table)
    session.run(f"SET LOCAL kafka_relay.alters_copy = on; ALTER TABLE {table} REPLICA IDENTITY FULL; "
                "RESET kafka_relay.alters_copy")
    if has_index:
        session.run("DELETE FROM kafka.warning WHERE \"table\" = %s::regclass AND kind = 'no_key'", table)


class Trial:
    def __init__(self, session: Session, settings: Settings, conninfo: str | None = None) -> None:
        """conninfo: reaches the source without the files in the volume"""
        self.session, self.settings = session, settings
        self.cluster = Cluster(session, settings)
        self.relay = RelayStep(session, settings)
        self.relay.check_identity()
        self.conninfo = conninfo or self.relay.conninfo
        self.source_conninfo = self.relay.conninfo if self.relay.keeps_address else self.conninfo
        self.preview = Preview(session, settings, self.source_conninfo)
        self.awaits_tables = self.relay.expects_tables()  # until there are stand-ins
        self.problems = check_options(session, settings.relay)
        self.has_valid_relay = not self.problems
        self.leaving = self.relay.list_leaving(also_unsent=True) if self.has_valid_relay else {}  # a trial keeps them
        self.objections: list[Objection] = []
        self.lost: LostRelay | None = None  # until its slot is adopted
        self.dropped: list[str] = []  # the file's pipelines that the lost relay has dropped
        self.is_removed = False  # by the container that this one replaces
        self.warnings: list[Problem] = []  # for a plan; "apply" gets them from the extension
        self.outcomes = [Outcome(step := PipelineStep(session, settings, wanted), read_state(session, step.name))
                         for wanted in settings.pipelines]
        named = [wanted.name for wanted in settings.pipelines]
        self.unnamed: list[str] = session.fetch_list(
            "SELECT name FROM kafka.pipeline WHERE name <> ALL (%s) UNION "
            "SELECT name FROM kafka.relay_heir h WHERE name <> ALL (%s) AND kafka.relay_awaits(h) ORDER BY 1",
            named, named)

        # The changes of the source and of Kafka's settings reach these pipelines too.
        self.before_of_unnamed = {name: read_state(session, name) for name in self.unnamed}
        self.effects_on_unnamed: dict[str, tuple[State, list[str]]] = {}  # the new state, and the repaired tables

    @contextmanager
    def note_problem(self, place: str | None = None) -> Iterator[None]:
        """place: for an error of the server that has none yet"""
        try:
            yield
        except Problem as problem:
            self.problems.append(problem.at(place) if place and isinstance(problem, SqlProblem) else problem)

    def run(self, is_whole: bool = False) -> None:
        """is_whole: also finds what "apply" meets only later, at the source and in the tables to come"""
        self.check_capacity()
        has_source = self.has_valid_relay and self.check_relay(is_whole)

        # Kafka isn't asked with a part of its settings, which may lack TLS.
        self.problems += self.cluster.problems
        if not self.cluster.problems:
            self.objections += self.cluster.list_objections()
            with self.note_problem(), self.session.transaction(rolls_back=True), self.session.collect_warnings():
                self.cluster.apply()
                self.check_cluster()
                self.try_pipelines(is_whole)
        if has_source or self.has_valid_relay and is_whole and self.preview.tables:
            self.check_excludes()

    def judge(self, permission: Permission) -> list[Problem]:
        """Returns the refusal, if any."""
        for outcome in self.outcomes:
            if outcome.verdict:
                outcome.verdict.look_up_offers(permission)
        return permission.judge(self.objections)

    def lacks_kafka(self) -> bool:
        return any((row.item, row.state) == ("Kafka", "missing") for outcome in self.outcomes for row in outcome.rows)

    def check_relay(self, is_whole: bool) -> bool:
        """Returns whether the source has passed."""
        with self.note_problem():
            self.objections += self.relay.list_objections()
            self.objections += self.relay.object_to_url(self.conninfo)
            self.lost = self.relay.find_lost(self.conninfo)
            if self.lost:
                self.objections += self.lost.list_objections()
                self.omit_dropped(list_noted_drops(self.lost.notes))
            else:
                self.is_removed = self.relay.was_removed(self.conninfo)
            if is_whole:
                check = self.relay.check_change if self.relay.row else self.relay.check_source
                self.warnings += check(self.source_conninfo)
            return True
        return False

    def omit_dropped(self, names: list[str]) -> None:
        self.dropped = [each.step.name for each in self.outcomes if each.step.name in names]
        self.outcomes = [each for each in self.outcomes if each.step.name not in names]

    def try_pipelines(self, is_whole: bool) -> None:
        if self.awaits_tables and is_whole and self.has_valid_relay:
            self.awaits_tables = not self.preview.add_tables()
        for table in self.relay.list_gaining_identity():
            assume_identity(self.session, table)
        for outcome in self.outcomes:
            outcome.step.leaving = self.leaving
            with self.note_problem(outcome.step.wanted.node.place), self.session.transaction(rolls_back=True):
                if not outcome.step.exists:
                    self.try_new_pipeline(outcome, self.awaits_tables, is_whole)
                    continue
                outcome.step.check_offset()
                self.objections += alter_pipeline(outcome, self.awaits_tables)
                after = outcome.after or outcome.before
                outcome.set_by_sql = outcome.step.list_set_by_sql(after)
                outcome.old_defaults = outcome.step.read_old_defaults()
                outcome.repaired = self.list_repaired(outcome.step.name, outcome.before, after)
                if outcome.step.name in self.cluster.moving:
                    outcome.rows = outcome.step.run_check({})
                    self.problems += outcome.step.find_lacks(
                        [row for row in outcome.rows if row.item.startswith(("topic", "transaction"))], lambda: False)
                elif is_whole and (outcome.changes or after.tables.keys() != outcome.before.tables.keys()):
                    outcome.rows = outcome.step.run_check({})
                elif is_whole:
                    outcome.rows = [row for row in outcome.step.run_check({})
                                    if row.item in ("erasure", "existing topics") or row.kind == "held_back"]
        self.compare_pipelines()
        self.objections += map(object_to_lacking, list_lacking(self.session, self.settings))

    def list_repaired(self, name: str, before: State, after: State) -> list[str]:
        """A table that becomes stored can get the repair that it has been waiting for.

        The extension acts on a late mask only at COMMIT, which a trial never reaches.
        """
        old, new = (defaults.complete_stored(state.options)["auto_repair"] for state in (before, after))
        known = list(before.warnings) if old in (new, "all") and "store" not in self.relay.find_changes() else []
        if new == "off":
            return []
        return sorted({*self.session.fetch_list(LIST_REPAIRABLE, name, known), *dict(find_late_masks(before, after))})

    def check_excludes(self) -> None:
        """The patterns are judged before the relay copies a table that they were to exclude.

        After another problem, an error here would mostly repeat that one, such as an invalid pattern.
        """
        excludes = Excludes(self.relay, self.source_conninfo, any(outcome.is_heir for outcome in self.outcomes))
        with suppress(Problem) if self.problems else self.note_problem():
            excludes.check_source()
            for outcome in self.outcomes:
                if all(is_patterns(outcome.step.options.get(key)) for key in ("include", "exclude")):
                    excludes.check_pipeline(outcome.step, outcome.before.options)
        self.objections += excludes.objections
        self.warnings += excludes.warnings

    def compare_pipelines(self) -> None:
        """A table that joins a pipeline must not show what a pipeline that exists hides, and goes on hiding."""
        states = {name: (state := read_state(self.session, name), state) for name in self.unnamed}
        self.effects_on_unnamed = {name: (after, self.list_repaired(name, self.before_of_unnamed[name], after))
                                   for name, (after, _) in states.items()}
        states |= {each.step.name: (each.before, each.after or each.before) for each in self.outcomes
                   if each.step.exists}
        for outcome in self.outcomes:
            joining = omit(outcome.joining, self.leaving)
            for other, (before, after) in omit(states, [outcome.step.name]).items() if joining else ():
                excluded = list(joining)
                for state, option in (after, "include"), (after, "exclude"), (before, "exclude"):
                    excluded = self.session.fetch_list(LIST_MATCHING, excluded, split_option(state.options.get(option)))
                self.objections += [
                    each.in_pipeline(outcome.step.name, is_late=True)
                    for each in object_to_joining(joining, other, before.tables | after.tables, excluded)]

    def check_capacity(self) -> None:
        if not all(outcome.step.exists for outcome in self.outcomes):
            limits = self.session.run("SELECT name, setting::int FROM pg_settings WHERE name = ANY (%s)",
                                      list(capacity.NEEDED_BESIDES))
            self.problems += capacity.find_lacks(dict(limits), len(self.outcomes) + len(self.unnamed))

    def check_cluster(self) -> None:
        """A mistyped address or password would stop the pipelines that run."""
        if any(outcome.step.exists for outcome in self.outcomes) and self.cluster.list_changes():
            lacks = [str(CheckRow(*row)) for row in self.session.run(
                "SELECT * FROM kafka.check('events') WHERE state = 'missing' "
                "AND item IN ('Kafka', 'librdkafka', 'schema registry')")]
            if lacks:
                self.problems.append(Problem('the new settings below "kafka" don\'t work', "\n".join(lacks)))
                return
        with self.note_problem(), self.session.transaction():
            self.objections += self.cluster.judge_moves()

    def try_new_pipeline(self, outcome: Outcome, awaits_tables: bool, shows_new: bool) -> None:
        step = outcome.step
        with self.note_problem():
            outcome.is_heir = step.is_heir() or self.relay.will_adopt(self.conninfo)
        if self.unnamed and not outcome.is_heir:
            lacked = ", ".join(f'"{name}"' for name in self.unnamed)
            self.objections.append(Objection(
                "pipeline_replaced", (), self.unnamed, conceal(step.wanted.given),
                f'pipeline "{step.name}" would be created, while the file lacks {lacked}', step.name))
        is_early = awaits_tables or bool(step.wanted.connector) and self.relay.expects_tables()
        if step.wanted.connector and not is_early:
            step.translate_connector()
        elif not outcome.is_heir:  # an heir may need the translation of an older image
            self.problems += check_connector(self.session, step.wanted)
        options = step.choose_early_options() if is_early else step.choose_first_options()
        if not self.relay.row:
            options = omit(options, ["continue_source", "start_slot"])
        outcome.rows = step.check_new(options, is_early)
        self.problems += step.find_lacks(outcome.rows, lambda: outcome.is_heir)
        if is_early or outcome.has_slip():
            return
        if outcome.is_heir:
            return
        planned = outcome.list_planned_tables(("ok", "warning"))
        if list_awaited(self.session) and not has_lost_address(self.session):
            self.objections.append(Objection(
                "pipeline_beside_heirs", (), None, conceal(step.wanted.given), f'pipeline "{step.name}" would be '
                "created, although the lost relay did not have it, and the source may be a clone", step.name,
                is_late=True))

        # It is created, and compared with the heirs, when these have sent the changes in the slot.
        if is_continuing(self.session):
            return
        step.check_offset()

        # The pipelines of the first file may differ on purpose, also if a restart comes between their creations.
        is_compared = bool(self.relay.row) and step.name not in self.relay.memory.get("first_pipelines", [])
        preview = None
        if shows_new or is_compared or "(" in "".join(list_column_patterns(options)) or has_clear_rule(options):
            # kafka.check() has the verdict. The call only shows the columns, and refuses more in a transaction.
            with suppress(Problem), self.session.transaction():
                preview = preview_pipeline(step, omit(options, ["start_slot"]), outcome.list_planned_tables())
        self.objections += object_to_new_rules(step, outcome.before.options, planned,
                                               list_planned_outboxes(step, planned), preview or State())
        outcome.after = None if "start_slot" in options else preview
        if is_compared:
            outcome.joining = preview.tables if preview else {name: Table(None, None, None) for name in planned}
