"""The warnings of what won't take effect, and of what a relay leaves out. They stay short for hundreds of tables."""
from collections import Counter
from collections.abc import Collection, Iterable, Iterator

from .patterns import escape_pattern
from .preview import SourceTable
from .problems import Problem
from .steps import format_yaml

MAX_SHOWN = 5

REBUILD = '"kafka-relay rebuild <pipeline> <table>" gives an existing topic'

# The options that only the creation of a topic uses, each with the remedy for a topic that exists
TOPIC_OPTIONS = {
    "topic_partitions": f"{REBUILD} more partitions.",
    "topic_replication_factor": "Kafka's kafka-reassign-partitions.sh changes the replicas of an existing topic.",
    "compact_topics": f"{REBUILD} the settings of a new one.",
    "topic_config": f"{REBUILD} these settings.",
}


def join_first(names: Iterable[str]) -> str:
    ordered = sorted(names)
    rest = len(ordered) - MAX_SHOWN
    return ", ".join(ordered[:MAX_SHOWN]) + (f" and {rest} more" if rest > 0 else "")


def warn_of_existing_topics(pipeline: str, options: Collection[str], topics: Collection[str]) -> Iterator[Problem]:
    """options: those that get a new value"""
    for option, hint in TOPIC_OPTIONS.items():
        if option in options and topics:
            yield Problem(f'pipeline "{pipeline}": "{option}" holds only for new topics, so each existing topic stays '
                          f"as it is: {join_first(topics)}", hint=hint)


def warn_of_left_out(tables: Iterable[SourceTable]) -> Iterator[Problem]:
    found: dict[str, list[str]] = {}
    for table in (each for each in tables if not each.root):
        if table.left_out_as:
            found.setdefault(table.left_out_as, []).append(table.qualified)
            continue
        found.setdefault("unlogged and foreign partitions", []).extend(table.left_out_partitions)
        found.setdefault("generated columns", []).extend(f"{table.qualified}.{name}"
                                                         for name in table.generated_columns)
    for kind, names in sorted(found.items()):
        if names:
            yield Problem(f"the relay leaves out {kind}: {join_first(names)}", hint=(
                "Let consumers compute these values, or use ordinary columns at the source."
                if kind == "generated columns" else "If consumers need these rows, keep them in ordinary tables."))


def warn_of_unreadable(pipeline: str, tables: dict[str, SourceTable], store: str | bool) -> Iterator[Problem]:
    """tables: each with its root, by whose name "store" decides"""
    if tables:
        names = sorted({escape_pattern(f"{root.schema}.{root.name}") for root in tables.values()})
        extended = "|".join([store, *names] if isinstance(store, str) else names)
        yield Problem(f'pipeline "{pipeline}" will send the changes of these tables, but not their existing rows: '
                      f"{join_first(tables)}",
                      "The relay doesn't store them, and can't read them without a unique index on NOT NULL columns.",
                      f'Give them such an index, or write this below "source": store: {format_yaml(extended)}')


def shorten(warnings: Iterable[Problem]) -> Iterator[Problem]:
    """Leaves out the later ones of many warnings of one kind."""
    counts: Counter[str] = Counter()
    for warning in warnings:
        if warning.kind:
            counts[warning.kind] += 1
        if not warning.kind or counts[warning.kind] <= MAX_SHOWN:
            yield warning
    if rest := sum(max(count - MAX_SHOWN, 0) for count in counts.values()):
        yield Problem(f"{rest} more warnings are like those above", hint='"kafka-relay plan --json" lists all.')
