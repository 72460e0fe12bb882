"""Reviews an "heir", a pipeline that continues the one of the same name on a lost relay.

The heir is created with the file's options, and sends nothing until its review has passed. The review rebuilds the lost
pipeline's state from the notes at the source (src/relay/receiver/notes.sql). So the guards of "apply" judge the change,
and a code that "plan" has printed on the lost relay is valid here too. The notes of version 1.7 have only digests of
the options, and no address. With them each difference needs a code.

The heir inherits each mask that the file lacks, so the changes in the slot get the stricter one. If the file allows it,
such a mask is lifted when these changes have been sent.
"""
from collections.abc import Collection, Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from typing import Any, NamedTuple

from .guards import (Column, Digest, Keys, State, Table, list_alternatives, list_rules, object_to_change,
                     object_to_table)
from .lost_relay import object_to_address
from .options import Options, merge, omit
from .patterns import list_matching, split_option
from .permission import Objection, Permission
from .pipeline import HOLD_OF_FOLLOWER, OPTIONS, PipelineStep, read_state, split_hold
from .problems import Problem
from .session import Session
from .settings import Settings

# The heirs of lost pipelines that have notes. forget_lost_pipeline() sets "is_accepted".
LIST_AWAITED = """
SELECT name FROM kafka.relay_heir h, kafka.relay_list_lost(name, 'pipeline')
WHERE is_current AND kafka.relay_awaits(h) AND NOT is_accepted ORDER BY 1"""

HAS_PASSED = """
SELECT jsonb_typeof(adoption -> 'reviews' -> p.name::text) = 'array'
    AND NOT EXISTS (SELECT FROM kafka.relay_list_differences(p))
FROM kafka.relay, kafka.pipeline p WHERE p.name = %s"""

READ_NOTES = """
SELECT (SELECT note FROM kafka.relay_lost_note WHERE is_current AND note ->> 'is' = 'relay'), note,
    kafka.relay_note_address(), (SELECT role IS NOT NULL FROM kafka.relay)
FROM kafka.relay_list_lost(%s, 'pipeline') WHERE is_current"""

LIST_DIFFERENCES = """
SELECT kind, root::text, d.name, old, new, phrase FROM kafka.pipeline p, kafka.relay_compare_heir(p) d
WHERE p.name = %s ORDER BY phrase"""

# A table's own current note comes last.
LIST_PAIRS = """
SELECT root::text, own, pair.lost, pair.is_current, t.description -> 'columns', c.note -> 'last_column'
FROM kafka.pipeline p CROSS JOIN kafka.relay_pair_tables(p) pair JOIN kafka.relay_table t ON "table" = root
    LEFT JOIN kafka.relay_list_lost(%s, 'copy') c ON c.is_current AND c.id = t.source_oid
WHERE p.name = %s ORDER BY pair.is_current, own -> 'oid' = pair.lost -> 'oid'"""

# The tables of which the lost relay had no copy, and whether it may have left them out. A table that was created since
# has a higher OID than all others, and the source's event triggers have published it.
LIST_UNNOTED = """
WITH noted AS MATERIALIZED (SELECT id FROM kafka.relay_list_lost(%s, 'copy'))
SELECT "table"::text, NOT description ? 'membership' OR source_oid < (SELECT max(id) FROM noted)
FROM kafka.relay_table WHERE source_oid NOT IN (TABLE noted) AND NOT description ? 'bound'"""

LIST_SEEN_NAMES = """
SELECT given, concat(nspname, '.', relname) FROM unnest(%s::text[]) given
    JOIN pg_class c ON c.oid = coalesce(pg_partition_root(to_regclass(given)), to_regclass(given))
    JOIN pg_namespace n ON n.oid = relnamespace"""

SET_REVIEWS = """
UPDATE kafka.relay SET adoption = jsonb_set(adoption, '{reviews}', %s || coalesce(adoption -> 'reviews', '{}') || %s)"""

# The guards of "apply" judge these kinds of differences, if the notes have what they need.
GUARDED = "option", "selection", "added", "topic", "left", "joined"

CLEAR = Column("clear")


class Difference(NamedTuple):
    """A row of kafka.relay_compare_heir()"""

    kind: str
    table: str | None
    name: str | None
    old: Any
    new: Any
    phrase: str

    def to_objection(self) -> Objection:
        return Objection(f"lost_{self.kind}", tuple(filter(None, [self.table, self.name])), self.old, self.new,
                         f"the lost pipeline {self.phrase}")


def list_awaited(session: Session) -> list[str]:
    return session.fetch_list(LIST_AWAITED)


def list_lacking(session: Session, settings: Settings) -> list[str]:
    """Returns the lost pipelines that neither the file nor SQL has created again."""
    known = [wanted.name for wanted in settings.pipelines] + session.fetch_list("SELECT name FROM kafka.pipeline")
    return [name for name in list_awaited(session) if name not in known]


def object_to_lacking(name: str) -> Objection:
    return Objection("pipeline_lost", (), True, False, f'the file lacks the lost pipeline "{name}", which would end, '
                     "without its changes in the slot", name)


def hold_heirs(session: Session, names: list[str]) -> None:
    """Keeps these heirs from sending until their reviews have passed."""
    session.run(SET_REVIEWS, dict.fromkeys(names), {})


def is_continuing(session: Session) -> bool:
    """Returns whether the slot still has changes for the pipelines of a lost relay."""
    return bool(session.run("SELECT 1 FROM kafka.relay_lost_note WHERE is_current AND note ->> 'is' = 'pipeline'"))


def has_lost_address(session: Session) -> bool:
    return bool(session.run("SELECT 1 FROM kafka.relay_lost_note "
                            "WHERE is_current AND note ->> 'address' = (SELECT kafka.relay_note_address())"))


def lift_masks(step: PipelineStep, masks: Mapping[str, Collection[str]]) -> None:
    """Gives these columns of each table the file's masks, if any, in place of the inherited ones."""
    state = read_state(step.session, step.name)
    given = {step.find_table(name): options for name, options in step.options.get("tables", {}).items()}
    for table, columns in masks.items():
        if columns := [name for name in columns if name in state.kept_masks.get(table, [])]:
            step.session.run("SELECT kafka.unmask(%s, %s::regclass, %s::text[])", step.name, table, columns)
            wanted = merge(step.find_rule_options(table), given.get(table, {})).get("mask") or {}
            if weaker := {name: wanted[name] for name in columns if name in wanted}:
                step.session.run("SELECT kafka.set_table(%s, %s::regclass, %s)", step.name, table, {"mask": weaker})


def find_mask(session: Session, note: Options, column: Options, is_same_table: bool = True) -> Column | None:
    """A column may have been renamed since the note."""
    masks = [each["mask"] for each in note.get("hidden", [])
             if each["name"] == column["name"] or is_same_table and each["number"] == column["number"]]
    return choose_stricter(*(Column(mask if isinstance(mask, str) else next(iter(mask)), mask,
                                    exposure=session.rank_mask(mask)) for mask in masks)) if masks else None


def choose_stricter(*columns: Column) -> Column:
    return min(columns, key=lambda column: column.exposure)


def mark_filters(rule: Options) -> Options:
    where = rule["options"].get("where")
    return merge(rule, {"options": {"where": Digest(where)}}) if where else rule


@dataclass
class Verdict:
    lost: State
    phrases: list[str]  # of the differences
    objections: list[Objection] = field(default_factory=list)
    offers: list[Objection] = field(default_factory=list)  # without permission for one, an inherited mask stays

    def look_up_offers(self, permission: Permission) -> None:
        """One code may stand for objections and offers together, as "apply" has listed them on the lost relay."""
        permission.judge(self.objections + self.offers)

    def accept(self, step: PipelineStep, permission: Permission) -> list[Problem]:
        """Lets the heir go on, unless there is another sign of a clone. Returns the warnings."""
        session, lifted = step.session, dict[str, list[str]]()
        for table, column in (each.subject for each in self.offers if permission.is_granted(each)):
            lifted.setdefault(table, []).append(column)
        session.remember({"masks_to_lift": session.recall().get("masks_to_lift", {}) | {step.name: lifted}})
        session.run(SET_REVIEWS, {}, {step.name: self.phrases})
        session.run("SELECT kafka.alter_pipeline(%s, '{}')", step.name)
        return [Problem(f'pipeline "{step.name}" keeps masks of the lost pipeline that the file lacks', refusal.detail,
                        refusal.hint)
                for refusal in permission.judge([each for each in self.offers if not permission.is_granted(each)])]


class Review:
    @staticmethod
    def is_due(step: PipelineStep, has_changed: bool) -> bool:
        return step.name in list_awaited(step.session) and (
            has_changed or not step.session.fetch(HAS_PASSED, step.name))

    def __init__(self, step: PipelineStep) -> None:
        """Runs in the transaction that has given the heir the file's options."""
        self.step, self.session = step, step.session
        with self.session.collect_warnings():
            self.session.run("SELECT kafka.relay_inherit_masks(p) FROM kafka.pipeline p WHERE name = %s", step.name)
        relay, note, self.address, self.is_prepared = self.session.run(READ_NOTES, step.name)[0]
        self.relay: Options = relay or {}
        self.rules: Options | None = note.get("rules") if "address" in self.relay else None
        self.differences = [Difference(*row) for row in self.session.run(LIST_DIFFERENCES, step.name)]
        self.unnoted: dict[str, bool] = dict(self.session.run(LIST_UNNOTED, step.name))
        self.has_new_filter = False

    def list_tables(self, kind: str, name: str | None = None) -> list[str]:
        return [each.table for each in self.differences if each.kind == kind and each.table and each.name == name]

    def list_wanted(self, tables: list[str], rules: Options) -> list[str]:
        """Returns the tables that these patterns would have sent."""
        names: dict[str, str] = dict(self.session.run(LIST_SEEN_NAMES, tables))
        wanted = set(list_matching(self.session, list(names.values()), split_option(rules.get("include", ".*")),
                                   split_option(rules.get("exclude"))))
        return [table for table in tables if names[table] in wanted]

    def list_joining(self, after: State) -> list[str]:
        """A table that was created since the loss, and that the lost relay would have sent, is no change."""
        unnoted = [table for table in self.unnoted if table in after.tables]
        if self.rules is None:
            added = [table for table in unnoted if self.unnoted[table] and self.is_prepared]
        else:
            born = self.list_wanted(self.list_wanted(unnoted, self.relay["rules"]), self.rules)
            added = [table for table in unnoted if table not in born]
        return [*self.list_tables("joined"), *added]

    def recall_options(self, after: State) -> Options:
        """The pipeline needs no pattern that keeps the source from publishing a table."""
        if self.rules is None:
            return after.options
        split, (exclude, _) = self.session.split_pattern, split_hold(self.rules.get("exclude"))
        needless = (set(list_alternatives(self.session.fetch("SELECT exclude FROM kafka.relay"), split))
                    - set(list_alternatives(after.options.get("exclude"), split)))
        return omit(after.options, ["include", "column_rules", "omit_secrets"]) | self.rules | {
            "exclude": [part for part in list_alternatives(exclude, split) if part not in needless],
            "table_rules": [mark_filters(rule) for rule in list_rules(self.rules, "table_rules")]}

    def recall_state(self, after: State) -> State:
        """Returns the lost pipeline under today's names. What a migration has changed counts as it is today."""
        lost = replace(after, options=self.recall_options(after), table_options=dict(after.table_options),
                       keys=dict(after.keys), tables={
                           name: replace(table, columns=dict(table.columns))
                           for name, table in omit(after.tables, self.list_joining(after)).items()})
        reshaped = {each.table for each in self.differences
                    if each.kind == "option" and each.name not in ("column_rules", "omit_secrets")}
        masks: dict[tuple[str, str], Column] = {}
        for name, own, note, is_current, columns, last in self.session.run(LIST_PAIRS, self.step.name, self.step.name):
            if not (table := lost.tables.get(name)):
                continue
            for column in (each for each in columns if each["name"] in table.columns):
                key = name, column["name"]
                if mask := find_mask(self.session, note, column, note["oid"] == own["oid"]):
                    masks[key] = choose_stricter(mask, masks.get(key, CLEAR))
                elif is_current and last and column["number"] <= last and find_mask(self.session, own, column):
                    masks.setdefault(key, CLEAR)
            self.has_new_filter |= is_current and "where" in own and "where" not in note
            if is_current and "forms" in note and not reshaped.isdisjoint([None, name]):
                table.key, lost.table_options[name] = note.get("key"), note["routing"]
                lost.keys[name] = Keys(note["forms"]["key"], note["forms"]["partition_by"])
        for (name, column), mask in masks.items():
            lost.tables[name].columns[column] = replace(mask, pattern=lost.tables[name].columns[column].pattern)
        for kind, name, option, old, _, _ in self.differences:
            if kind == "left" and name:
                lost.tables[name] = Table(None, None, None)
            elif kind == "topic" and name in lost.tables:
                lost.tables[name].topic = old
            elif (kind, option) == ("selection", "where") and name in lost.tables:
                lost.tables[name].filter = Digest(old)
        return lost

    def try_without_inherited(self, lost: State, after: State) -> tuple[State, State]:
        """Returns the heir without its inherited masks, and then also with the lost pipeline's column_rules.

        The rules tell of the columns that were added since the notes.
        """
        session, name = self.session, self.step.name
        bare = ruled = after
        with session.transaction(rolls_back=True), session.collect_warnings():
            if any(after.kept_masks.values()):
                with suppress(Problem), session.transaction():
                    lift_masks(self.step, after.kept_masks)
                    bare = ruled = replace(after, tables=read_state(session, name).tables)
            if lost.options.get("column_rules") != after.options.get("column_rules"):
                session.run("SELECT kafka.alter_pipeline(%s, %s)", name,
                            {"column_rules": lost.options.get("column_rules")})
                ruled = read_state(session, name)
        return bare, ruled

    def object_to_differences(self, lost: State, after: State) -> list[Objection]:
        """Returns the objections to what no guard of "apply" can judge."""
        found = [each.to_objection() for each in self.differences if each.kind != "mask_key" and (
            self.rules is None or each.kind not in GUARDED or each.name == "topic_prefix")]
        if self.rules is None:
            return found + [Objection("lost_unknown", (table,), False, True, f"table {table} would be sent, and the "
                                      'notes of the lost relay don\'t tell whether "exclude" has hidden it')
                            for table in omit(after.tables, lost.tables) if table in self.unnoted]

        # If no pattern has kept a table out, then the cause is unknown.
        unsent = self.list_wanted(self.list_tables("joined"), self.rules)
        return found + [each.to_objection() for each in self.differences
                        if each.kind == "joined" and each.table in unsent]

    def has_changes(self, lost: State, after: State) -> bool:
        split = self.session.split_pattern
        return bool(self.differences) or self.has_new_filter or any(
            list_alternatives(lost.options.get(key), split) != list_alternatives(after.options.get(key), split)
            for key in ("include", "exclude")) or any(
            after.tables[name].columns[column].exposure != was.exposure
            for name, table in lost.tables.items() for column, was in table.columns.items())

    def had_sources_include(self, rules: Options) -> bool:
        """After an interrupted "apply" the relay has the new "include", and the pipeline still the former one."""
        return bool(rules.get("include") == self.relay["rules"]["include"]
                    or split_hold(rules.get("exclude"))[1].startswith(HOLD_OF_FOLLOWER))

    def judge(self, after: State) -> Verdict:
        step, lost = self.step, self.recall_state(after)
        has_changes = self.rules is not None and self.has_changes(lost, after)
        bare, ruled = self.try_without_inherited(lost, after)

        # An inherited mask makes up for a table's mask. It doesn't for a rule or a list, which hide later columns too.
        kept = {(table, column) for table, columns in after.kept_masks.items() for column in columns
                if self.rules is None or table not in self.list_tables("selection", "columns")}
        for name, table in lost.tables.items() if self.rules is not None else ():
            for column, was in ruled.tables[name].columns.items() if name in ruled.tables else ():
                if was.pattern and column in table.columns:
                    table.columns[column] = replace(choose_stricter(was, table.columns[column]), pattern=was.pattern)
                    if was.exposure < bare.tables[name].columns[column].exposure:
                        kept.discard((name, column))
        reveals = [each for table in lost.tables for each in object_to_table(table, lost, bare)
                   if each.kind in ("column", "key_column")]
        found = self.object_to_differences(lost, after)
        if has_changes:
            found += [each for each in object_to_change(lost, bare, self.session.split_pattern)
                      if each.kind not in ("column", "key_column") or each.subject not in kept]
        verdict = Verdict(lost, [each.phrase for each in self.differences],
                          [each.in_pipeline(step.name) for each in found],
                          [each.in_pipeline(step.name) for each in reveals
                           if each.subject[1] in after.kept_masks.get(each.subject[0], [])])
        verdict.objections += [Objection("mask_key", (), each.old, each.new, f"the lost pipeline {each.phrase}")
                               for each in self.differences if each.kind == "mask_key"]
        if has_changes:
            verdict.objections += object_to_address(self.relay["address"], self.address)

        # The other guards ask the memory what the former file had.
        if self.rules is not None:
            step.memory |= {OPTIONS: lost.options,
                            "has_own_include": not self.had_sources_include(self.rules) and not step.wanted.connector}
        return verdict
