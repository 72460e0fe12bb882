"""Objects to the slips in rules that hide something.

The extension tells which new patterns look mistyped, as it does for a call in SQL. A rule that an earlier "none" comes
to overrule needs the user's permission too.
"""
import math
from collections.abc import Collection, Iterator
from functools import cache

from .guards import State, list_hiding_patterns, list_rules, list_table_rule_hidings
from .options import Options, make_digest
from .outlines import (Budget, Outline, OutOfStepsError, can_overlap, list_outlines, make_example, names_its_column,
                       spell)
from .patterns import list_matching, review_patterns
from .permission import Objection
from .pipeline import PipelineStep
from .session import Session

LIST_TABLE_NAMES = """
SELECT concat(nspname, '.', relname) FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
WHERE c.oid = ANY (%s::text[]::regclass[])"""

# Rules see a column also under the names of its table's ancestors. A table that can't be sent yet counts too.
LIST_COLUMN_NAMES = """
WITH RECURSIVE line (sent, id) AS (
    SELECT id, id FROM (
        SELECT unnest(%s::text[]::regclass[])::oid
        UNION
        SELECT "table" FROM kafka.warning JOIN kafka.pipeline USING (pipeline_id) WHERE name = %s AND kind = 'not_sent'
    ) t (id)
    UNION
    SELECT sent, inhparent FROM line JOIN pg_inherits ON inhrelid = id)
SELECT concat(nspname, '.', relname, '.', attname), sent::regclass::text, attname
FROM line JOIN pg_class c ON c.oid = id JOIN pg_namespace n ON n.oid = relnamespace
    JOIN pg_attribute ON attrelid = sent AND attnum > 0 AND NOT attisdropped"""

# Stands for the name of a later schema, table or column, which only a wildcard matches.
LATER = "zq0_later_0qz"

STEPS_OF_A_QUERY = 3000


def list_column_patterns(options: Options) -> list[str]:
    """A rule that hides nothing counts as ".*"."""
    return [rule["pattern"] if rule["mask"] != "none" else ".*" for rule in list_rules(options, "column_rules")]


def list_table_patterns(options: Options) -> list[str]:
    return sorted({each.pattern for each in list_table_rule_hidings(options)})


def is_clear(state: State, table: str, column: str) -> bool:
    """A column that a preview doesn't know counts as sent in clear."""
    known = state.tables[table].columns if table in state.tables else {}
    return column not in known or known[column].sent_as == "clear"


def has_clear_rule(options: Options) -> bool:
    return any(rule.get("mask") == "none" for rule in list_rules(options, "column_rules"))


def list_later_names(columns: list[tuple[str, str, str]]) -> set[str]:
    tables = {name.removesuffix(f".{column}") for name, _, column in columns}
    schemas = {LATER, *(table.partition(".")[0] for table in tables)}
    return {f"{table}.{LATER}" for table in tables | {f"{schema}.{LATER}" for schema in schemas}}


def list_wildcards(pattern: str) -> list[Outline]:
    return [outline for outline in list_outlines(pattern) if not names_its_column(outline)]


def omit_exceptions(session: Session, wildcards: list[Outline], hiding: str, budget: Budget) -> list[Outline]:
    """A wildcard that lies within a hiding rule is meant to overrule it, as "public.orders..*" is before ".*"."""
    if not wildcards:
        return []
    budget.spend(STEPS_OF_A_QUERY + len(hiding) + sum(map(len, wildcards)))
    examples = {each: make_example(each, LATER) for each in wildcards}
    within = set(list_matching(session, list(examples.values()), [hiding]))
    return [each for each in wildcards if examples[each] not in within]


def find_shadowed_rules(step: PipelineStep, new: Collection[str], columns: list[tuple[str, str, str]], after: State,
                        budget: Budget) -> Iterator[Objection]:
    """Objects to a new hiding rule if an earlier "none" sends one of its columns in clear, and that looks unintended.

    The order looks unintended if earlier rules take all columns of the new rule, or if the "none" takes by a wildcard
    a column that the new rule names. A rule such as ".*" after a list of allowed columns passes.
    """
    later = list_later_names(columns)
    names = [*later, *{name for name, _, _ in columns}]
    rules = list_rules(step.options, "column_rules")
    matches = [set(list_matching(step.session, names, [rule["pattern"]])) for rule in rules]
    recall_wildcards = cache(list_wildcards)
    first: dict[tuple[str, str], int] = {}  # the number of the rule that takes each column
    for number, (rule, matching) in enumerate(zip(rules, matches, strict=True), 1):
        own = {(table, column) for name, table, column in columns if name in matching}
        free = (own | {(name, "") for name in matching & later}) - first.keys()
        first |= dict.fromkeys(free, number)
        if rule["mask"] == "none" or rule["pattern"] not in new:
            continue
        wildcards = {earlier: omit_exceptions(step.session, recall_wildcards(rules[earlier - 1]["pattern"]),
                                              rule["pattern"], budget)
                     for earlier in {first[each] for each in own - free} if rules[earlier - 1]["mask"] == "none"}
        unintended = {(table, column) for name, table, column in columns
                      if (table, column) in own and first[table, column] in wildcards and (
                          not free or any(can_overlap(each, spell(name), budget)
                                          for each in wildcards[first[table, column]]))}
        for table, column in sorted(unintended):
            earlier = first[table, column]
            if is_clear(after, table, column):
                yield Objection("column_rule_shadowed", (table, column), None, rule["pattern"],
                                f'rule {number} in "column_rules", "{rule["pattern"]}", '
                                f'{"misses a column" if free else "hides nothing"}, because rule {earlier} comes first '
                                f'and sends column "{column}" of table {table} in clear. Move rule {number} up, before '
                                f"rule {earlier}")


def number_outlines(rules: list[Options], are_clear: bool) -> dict[Outline, int]:
    """Returns for each wildcard of a "none", or for each outline of a hiding rule, the first rule that has it."""
    numbers: dict[Outline, int] = {}
    for number, rule in enumerate(rules):
        if (rule["mask"] == "none") == are_clear:
            for outline in (list_wildcards if are_clear else list_outlines)(rule["pattern"]):
                numbers.setdefault(outline, number)
    return numbers


def list_overtaken(before: list[Options], after: list[Options], budget: Budget) -> Iterator[tuple[str, Outline, str]]:
    """Yields each "none" with its wildcard that newly comes before an applied hiding pattern, and may overlap it."""
    were_clear, are_clear = (number_outlines(rules, True) for rules in (before, after))
    are_hidden = number_outlines(after, False)

    # Of the rules that have an outline, the objection names the last one. The latest outlines come first.
    patterns = {outline: rule["pattern"] for rule in before if rule["mask"] != "none"
                for outline in list_outlines(rule["pattern"])}
    hidden = sorted(((are_hidden.get(outline, math.inf), was, outline)
                     for outline, was in number_outlines(before, False).items()), reverse=True)
    for wildcard, number in are_clear.items():
        earlier = were_clear.get(wildcard, math.inf)
        for now, was, outline in hidden:
            if now < number:
                break
            budget.spend(1)
            if was < earlier and can_overlap(wildcard, outline, budget):
                yield after[number]["pattern"], wildcard, patterns[outline]


def find_outflanked_rules(step: PipelineStep, present: Options, budget: Budget) -> Iterator[Objection]:
    """Objects if a wildcard of a "none" may take later columns from an applied rule that hides them.

    For example, "public.orders..*" is put before ".*[.]phone", and table orders has no phone yet, or doesn't exist.
    """
    before, after = (list_rules(each, "column_rules") for each in (present, step.options))
    found: dict[tuple[str, str], list[Outline]] = {}
    for clear, wildcard, hiding in list_overtaken(before, after, budget) if before != after else ():
        found.setdefault((hiding, clear), []).append(wildcard)
    for (hiding, clear), wildcards in sorted(found.items()):
        if omit_exceptions(step.session, wildcards, hiding, budget):
            budget.spend(len(clear))
            yield Objection("column_rule_shadowed", (), hiding, clear,
                            f'in "column_rules", "{clear}" may send later columns in clear that "{hiding}" hides '
                            f'today. Put "{hiding}" first')


def collect_within_budget(objections: Iterator[Objection], present: Options, wanted: Options) -> list[Objection]:
    """Returns the objections of a comparison of rules, or a single one if that comparison would take too long."""
    try:
        return list(objections)
    except OutOfStepsError:
        old, new = (make_digest(each.get("column_rules")) for each in (present, wanted))
        return [Objection("column_rules_unjudged", (), old, new, '"column_rules" has too many wildcards with the mask '
                          '"none" before rules that hide, so one of them may send hidden columns in clear. Put the '
                          "rules that hide first")]


def review_column_rules(step: PipelineStep, present: Options, tables: list[str], after: State) -> Iterator[Objection]:
    session, applied = step.session, list_hiding_patterns(present)
    new = set(list_hiding_patterns(step.wanted.given)) - set(applied)
    yield from collect_within_budget(find_outflanked_rules(step, present, Budget()), present, step.options)
    if new:
        columns = session.run(LIST_COLUMN_NAMES, tables, step.name)
        names = sorted({name for name, _, _ in columns})
        patterns = list_column_patterns(step.options)
        known = [*applied, *list_hiding_patterns(step.earlier), *set(patterns) - new]
        clear = [name for name, table, column in columns if is_clear(after, table, column)]
        for row in review_patterns(session, "option column_rules", patterns, names, known, clear):
            if row["is_unmatched"]:
                yield Objection("column_rule_unmatched", (), None, row["pattern"], f"{row['finding']}. {row['hint']}")
            yield from (Objection("column_rule_slip", (near[0],), None, word, f'"{word}" in "column_rules" matches no '
                                  f"column, but nearly matches column {near[0]}, which would be sent in clear")
                        for word, near in row["new_words"].items() if near)
        if has_clear_rule(step.options):
            yield from collect_within_budget(find_shadowed_rules(step, new, columns, after, Budget()), present,
                                             step.options)


def review_table_rules(step: PipelineStep, present: Options, tables: list[str]) -> Iterator[Objection]:
    session, wanted, applied = step.session, list_table_patterns(step.options), list_table_patterns(present)
    if new := sorted(set(wanted) - set(applied)):
        names = session.fetch_list(LIST_TABLE_NAMES, tables)
        for row in review_patterns(session, "option table_rules", new, names,
                                   applied + list_table_patterns(step.earlier),
                                   list_matching(session, names, [".*"], wanted)):
            if row["is_unmatched"]:
                yield Objection("table_rule_unmatched", (), None, row["pattern"],
                                f'in "table_rules" {row["finding"]}. {row["hint"]}')
            yield from (Objection("table_rule_slip", (near[0],), None, word, f'"{word}" in "table_rules" matches no '
                                  f"table, but nearly matches table {near[0]}, which would be sent without that rule")
                        for word, near in row["new_words"].items() if near)


def object_to_new_rules(step: PipelineStep, present: Options, tables: list[str], outboxes: list[str], after: State
                        ) -> list[Objection]:
    """column_rules don't apply to outboxes."""
    found = [*review_column_rules(step, present, [name for name in tables if name not in outboxes], after),
             *review_table_rules(step, present, tables)]
    return [each.in_pipeline(step.name, is_late=True) for each in found]
