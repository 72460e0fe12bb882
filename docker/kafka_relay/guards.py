"""What a change does to a pipeline, and which changes need the user's permission.

A guard decides by the extension's rows and fields, never by the text of a message, and objects to what it can't judge.
An objection names the old and the new value, from which permission.py makes its code.
"""
import hashlib
import json
import math
import shlex
from collections.abc import Callable, Collection, Iterator
from dataclasses import astuple, dataclass, field
from typing import Any, NamedTuple

from .options import Options, as_list, drop_nulls, make_digest
from .patterns import expand_groups
from .permission import Objection
from .problems import Problem

# These options of a table decide on topics, keys and partitions, and kafka.pipeline_tables doesn't show them.
ROUTING = "route", "partition_by"
OUTBOX_ROUTING = "topic", "topic_rules", "route_by", "key", "key_format", "partition"

# The most that one field may take in all objections that share it
MAX_SHARED_SIZE = 4 << 20

SplitPattern = Callable[[str], list[str]]


@dataclass(frozen=True)
class Column:
    sent_as: str
    mask: Any = None
    pattern: str | None = None
    exposure: float = math.inf  # by kafka.rank_mask(); it is higher the more the column reveals

    def to_field(self) -> object:
        """It doesn't count whether a rule, a mask or a list has chosen the form."""
        return self.mask if self.sent_as in ("truncate", "replace") else self.sent_as

    def __str__(self) -> str:
        if self.sent_as == "truncate":
            return f"truncated to {self.mask['truncate']}"
        return {"clear": "in clear", "hash": "hashed", "replace": "replaced", "omit": "omitted"}[self.sent_as]


@dataclass
class Table:
    topic: str | None
    key: list[str] | None
    filter: str | None
    columns: dict[str, Column] = field(default_factory=dict)


@dataclass(frozen=True)
class Keys:
    """Digests of how a table's keys are written, and of how "partition_by" chooses its partitions."""

    form: int
    partition_by: int


@dataclass
class State:
    """A pipeline as the extension's views show it."""

    options: Options = field(default_factory=dict)
    tables: dict[str, Table] = field(default_factory=dict)
    table_options: dict[str, Options] = field(default_factory=dict)
    kept_masks: dict[str, Options] = field(default_factory=dict)
    snapshots: set[str] = field(default_factory=set)
    warnings: dict[str, tuple[str, str]] = field(default_factory=dict)  # kind and reason, by the version of the row
    keys: dict[str, Keys] = field(default_factory=dict)
    written_topics: dict[str, int] = field(default_factory=dict)  # those with records, and their numbers of partitions

    def list_new_warnings(self, before: "State") -> list[tuple[str, str]]:
        return sorted(warning for version, warning in self.warnings.items() if version not in before.warnings)


class RuleOption(NamedTuple):
    """One thing that a rule of table_rules gives to its tables."""

    pattern: str
    option: str
    column: str  # of a mask
    value: Any


class Digest(str):
    """Stands for a "where" of a lost pipeline, of which the notes at the source have only the MD5."""


def digest_filter(where: str | None) -> str | None:
    """With a digest as its field, an objection has the same code on a successor."""
    if where is None or isinstance(where, Digest):
        return where
    return hashlib.md5(str(where).encode(), usedforsecurity=False).hexdigest()


def list_rules(options: Options, name: str) -> list[Options]:
    rules = options.get(name)
    return [rule for rule in rules if isinstance(rule, dict)] if isinstance(rules, list) else []


def list_hiding_patterns(options: Options) -> list[str]:
    return [rule.get("pattern", "") for rule in list_rules(options, "column_rules") if rule.get("mask") != "none"]


def list_table_rule_hidings(options: Options) -> Iterator[RuleOption]:
    for rule in list_rules(options, "table_rules"):
        given = rule.get("options") or {}
        for column, mask in (given.get("mask") or {}).items():
            yield RuleOption(rule["pattern"], "mask", column, mask)
        for name in ("columns", "where"):
            if given.get(name) is not None:
                value = digest_filter(given[name]) if name == "where" else given[name]
                yield RuleOption(rule["pattern"], name, "", value)


def list_alternatives(patterns: str | list[str] | None, split: SplitPattern) -> list[str]:
    return [part for pattern in as_list(patterns) for part in split(pattern) if part]


def is_among(pattern: str, patterns: Collection[str]) -> bool:
    """Version 1.7 has stored a pattern of a YAML block with its line break."""
    return pattern in patterns or pattern.rstrip("\n") in patterns


def is_covered(pattern: str, patterns: Collection[str]) -> bool:
    """Is the pattern among these, as a whole or word by word?"""
    words = expand_groups(pattern.rstrip("\n"))
    return is_among(pattern, patterns) or words != [pattern.rstrip("\n")] and all(
        is_among(word, patterns) for word in words)


def share_field(value: object, count: int) -> object:
    """Returns a field for so many objections. Their codes read it once for each, so a large one becomes a digest."""
    return value if count * len(json.dumps(value)) <= MAX_SHARED_SIZE or count == 1 else make_digest(value)


def omit_known[Rule: tuple[Any, ...]](rules: list[Rule], known: list[Rule]) -> list[Rule]:
    """Returns the rules that aren't among the known ones. The last member of a rule is its value, which is JSON."""
    def make_key(rule: Rule) -> tuple[object, ...]:
        return *rule[:-1], json.dumps(rule[-1], sort_keys=True)

    keys = set(map(make_key, known))
    return [rule for rule in rules if make_key(rule) not in keys]


def object_to_exclude(before: str | list[str] | None, after: str | list[str] | None, split: SplitPattern
                      ) -> list[Objection]:
    """The text decides, because the relay has no copies of excluded tables, and more such tables may come."""
    old, new = list_alternatives(before, split), list_alternatives(after, split)
    added = sorted({part.rstrip("\n") for part in new} - {part.rstrip("\n") for part in old})
    remaining = {*new, *(word for part in new for word in expand_groups(part))}
    lost = [part for part in old if not is_covered(part, remaining)]
    shared = share_field(added, len(lost))
    return [Objection("exclude_lost", (), part.rstrip("\n"), shared, f'"exclude" no longer has "{part}"')
            for part in lost]


def list_routing(options: Options) -> Options:
    outbox = options.get("outbox") or {}
    return {name: options.get(name) for name in ROUTING} | {f"outbox.{n}": outbox.get(n) for n in OUTBOX_ROUTING}


def list_guarded_by_rules(options: Options) -> list[RuleOption]:
    """Adds the topics and keys to what table_rules hide. After a lost volume all tables depend on their rules."""
    guarded = list(list_table_rule_hidings(options))
    for rule in list_rules(options, "table_rules"):
        given = rule.get("options") or {}
        routing = {name: given.get(name) for name in ("topic", "key")} | list_routing(given)
        guarded += [RuleOption(rule["pattern"], name, "", value) for name, value in drop_nulls(routing).items()]
    return [each._replace(pattern=each.pattern.rstrip("\n")) for each in guarded]


def object_to_table(table: str, before: State, after: State) -> Iterator[Objection]:
    old, new = before.tables[table], after.tables.get(table)
    if new is None:
        yield object_to_removal(table)
        return
    if old.topic != new.topic:
        yield Objection("topic", (table,), old.topic, new.topic, f"table {table} would go to "
                        f"{new.topic or 'the topics of an outbox'} instead of {old.topic or 'these'}")
    if old.key != new.key:
        yield Objection("key", (table,), old.key, new.key, f"table {table} would have the key "
                        f"({', '.join(new.key or [])}) instead of ({', '.join(old.key or [])})")
    routing = list_routing(after.table_options.get(table, {}))
    for name, value in list_routing(before.table_options.get(table, {})).items():
        if value != routing[name]:
            yield Objection("routing", (table, name), value, routing[name],
                            f'table {table} would have other topics, keys or partitions, because of "{name}"')
    if old.filter and digest_filter(old.filter) != digest_filter(new.filter):
        yield Objection("where", (table,), digest_filter(old.filter), digest_filter(new.filter),
                        f'table {table} would be sent {"with another" if new.filter else "without its"} "where"')
    for name, was in old.columns.items():
        now = new.columns.get(name, was)
        if name in (old.key or []) and str(now) != str(was):
            yield Objection("key_column", (table, name), was.to_field(), now.to_field(),
                            f'column "{name}" of the key of table {table} would be {now} instead of {was}')
        elif now.exposure > was.exposure:
            yield Objection("column", (table, name), was.to_field(), now.to_field(),
                            f'column "{name}" of table {table} would be sent {now} instead of {was}')


def object_to_removal(table: str) -> Objection:
    return Objection("table_removed", (table,), True, False, f"table {table} would no longer be sent")


def object_to_keys(before: State, after: State) -> Iterator[Objection]:
    """Options such as "bare_key" change the bytes of keys. That matters for a topic that has records, and stays."""
    for table, old in before.tables.items():
        new = after.tables.get(table)
        if old.topic not in before.written_topics or not new or new.topic != old.topic:
            continue
        was, now = before.keys.get(table), after.keys.get(table)
        if not was or not now:
            yield Objection("key_unknown", (table,), before.options, after.options,
                            f"table {table} may get a new key, because its keys could not be compared")
        elif was.form != now.form:
            yield Objection("key_form", (table,), astuple(was), astuple(now),
                            f"table {table} has a new key, but its rows stay in its topic under the old one")
        elif was.partition_by != now.partition_by and before.written_topics[old.topic] != 1:
            yield Objection("partitions", (table,), was.partition_by, now.partition_by, f"table {table} has its rows "
                            "sent to other partitions from now on, but its topic keeps the old ones")


def list_column_rules(options: Options) -> list[tuple[str, Any]]:
    return [(rule.get("pattern", "").rstrip("\n"), rule.get("mask")) for rule in list_rules(options, "column_rules")]


def object_to_lost_rules(before: State, after: State) -> Iterator[Objection]:
    """Today's columns keep their masks by their names. But a rule is also for columns and tables that come later.

    The new value is the rules that the change adds, since they may take the place of the lost one.
    """
    rules = list_column_rules(before.options)
    added = omit_known(list_column_rules(after.options), rules)
    remaining = {word for pattern in list_hiding_patterns(after.options)
                 for word in [pattern, *expand_groups(pattern.rstrip("\n"))]}

    # If a rule in use only gets the mask "none", the objections to its columns tell of that.
    used = {column.pattern for table in before.tables.values() for column in table.columns.values()} - {".*"}
    remaining |= {pattern for pattern, _ in added if pattern in used}
    lost = [pattern for pattern in dict.fromkeys(list_hiding_patterns(before.options))
            if not is_covered(pattern, remaining)]
    shared = share_field(added, len(lost))
    with_pattern: dict[str, list[tuple[str, Any]]] = {}
    for rule in rules:
        with_pattern.setdefault(rule[0], []).append(rule)
    for pattern in lost:
        yield Objection("column_rule_lost", (), with_pattern[pattern.rstrip("\n")], shared,
                        f'"column_rules" no longer hides later columns that match "{pattern}"')


def object_to_lost_guess(before: State, after: State) -> Iterator[Objection]:
    """The option omit_secrets is like a rule for later columns."""
    if before.options.get("omit_secrets") and not after.options.get("omit_secrets"):
        yield Objection("column_rule_lost", ("omit_secrets",), True, False,
                        '"omit_secrets" no longer hides later columns that look like secrets')


def object_to_lost_table_rules(before: State, after: State) -> Iterator[Objection]:
    """The same for what table_rules give to later tables."""
    old, new = list_guarded_by_rules(before.options), list_guarded_by_rules(after.options)
    lost, added = omit_known(old, new), omit_known(new, old)
    shared = {option: share_field([each for each in added if each.option == option], len(lost))
              for option in {each.option for each in lost}}
    for pattern, option, column, value in lost:
        what = f'the mask of column "{column}"' if column else f'the option "{option}"'
        yield Objection("table_rule_lost", (pattern, option, column), value, shared[option],
                        f'"table_rules" no longer gives {what} to later tables that match "{pattern}"')


def object_to_change(before: State, after: State, split: SplitPattern) -> list[Objection]:
    return [*(each for table in before.tables for each in object_to_table(table, before, after)),
            *object_to_keys(before, after),
            *object_to_lost_rules(before, after),
            *object_to_lost_guess(before, after),
            *object_to_lost_table_rules(before, after),
            *object_to_exclude(before.options.get("exclude"), after.options.get("exclude"), split)]


def object_to_joining(tables: dict[str, Table], other: str, sent: dict[str, Table], excluded: Collection[str]
                      ) -> Iterator[Objection]:
    """Says what the tables that join a pipeline would show, while the other pipeline hides it.

    sent, excluded: the other pipeline's tables. A column that a preview doesn't know counts as sent in clear.
    """
    for table, new in tables.items():
        if table not in sent:
            if table in excluded:
                yield Objection("table_hidden_elsewhere", (other, table), False, True,
                                f'table {table} would be sent, while pipeline "{other}" excludes it')
            continue
        if sent[table].filter not in (None, new.filter):
            yield Objection("rows_hidden_elsewhere", (other, table), sent[table].filter, new.filter,
                            f'table {table} would be sent without the "where" of pipeline "{other}"')
        for name, there in sent[table].columns.items():
            here = new.columns.get(name, Column("clear"))
            if here.exposure > there.exposure:
                yield Objection("column_hidden_elsewhere", (other, table, name), there.to_field(), here.to_field(),
                                f'column "{name}" of table {table} would be sent {here}, but is {there} in "{other}"')


def find_late_masks(before: State, after: State) -> Iterator[tuple[str, list[str]]]:
    """Yields the tables whose topics have more of some columns than they will get, with the columns' old forms."""
    for name, old in before.tables.items():
        new = after.tables.get(name, old)
        columns = [f'"{column}" {was}' for column, was in old.columns.items()
                   if new.columns.get(column, was).exposure < was.exposure]
        if columns and old.topic in before.written_topics:
            yield name, columns


def warn_of_late_masks(pipeline: str, before: State, after: State) -> Iterator[Problem]:
    for name, columns in find_late_masks(before, after):
        yield Problem(f'pipeline "{pipeline}": topic "{before.tables[name].topic}" keeps the values of table {name} '
                      f"that it already has: {', '.join(columns)}",
                      "The warning late_mask stays until Kafka has dropped these records.",
                      f"To remove them now: {shlex.join(['kafka-relay', 'rebuild', pipeline, name])}",
                      kind="late_mask")
