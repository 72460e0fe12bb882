"""The warnings of what won't take effect, and of what a relay leaves out. They stay short for hundreds of tables."""
from collections import Counter
from collections.abc import Iterable, Iterator

from .checks import CheckRow
from .patterns import escape_pattern
from .preview import SourceTable
from .problems import Problem
from .steps import format_yaml

MAX_SHOWN = 5

# The kinds of the rows of kafka.check() about topics that differ from the options, with the hint in place of SQL's
UNCOMPUTED = "generated columns, unless it computes them"
OF_TOPICS = {
    "outdated_topic": '"kafka-relay rebuild <pipeline> <table>" gives that to the topic of a table with a key.',
    "unchangeable_topic": None,
}


def join_first(names: Iterable[str]) -> str:
    ordered = sorted(names)
    rest = len(ordered) - MAX_SHOWN
    return ", ".join(ordered[:MAX_SHOWN]) + (f" and {rest} more" if rest > 0 else "")


def warn_of_differing_topics(pipeline: str, rows: Iterable[CheckRow]) -> list[Problem]:
    return [Problem(f'pipeline "{pipeline}": {row.found}', "The option holds only for new topics.",
                    OF_TOPICS[row.kind] or row.hint) for row in rows if row.kind in OF_TOPICS]


def warn_of_left_out(tables: Iterable[SourceTable]) -> Iterator[Problem]:
    found: dict[str, list[str]] = {}
    for table in (each for each in tables if not each.root):
        if table.left_out_as:
            found.setdefault(table.left_out_as, []).append(table.qualified)
            continue
        found.setdefault("unlogged and foreign partitions", []).extend(table.left_out_partitions)
        found.setdefault(UNCOMPUTED, []).extend(f"{table.qualified}.{name}" for name in table.generated_columns)
    for kind, names in sorted(found.items()):
        if names:
            yield Problem(f"the relay leaves out {kind}: {join_first(names)}", hint=(
                "A column that stays out gives the warning not_sent. Let consumers compute it, or make it ordinary."
                if kind == UNCOMPUTED else "If consumers need these rows, keep them in ordinary tables."))


def warn_of_owners_code(tables: Iterable[SourceTable]) -> Iterator[Problem]:
    if names := [each.qualified for each in tables if each.has_owners_code and not (each.root or each.left_out_as)]:
        yield Problem("the relay will not read these tables by ranges, because their indexes could run code of their "
                      f"owners with the rights of its role: {join_first(names)}",
                      'With "store: auto" it stores them whatever their size, and all changes wait while one is '
                      "copied. A table that it doesn't store gets no snapshot.",
                      'If you trust the owners of your tables, write this below "source": trust_table_owners: true')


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
