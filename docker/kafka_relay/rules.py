"""Objects to the slips in rules that hide something.

The extension tells which new patterns look mistyped, as it does for a call in SQL. A rule that an earlier "none" comes
to overrule needs the user's permission too.
"""
from collections.abc import Iterator

from .guards import State, list_hiding_patterns, list_rules, list_table_rule_hidings
from .options import Options
from .outlines import Outline, can_overlap, list_outlines, make_example, names_its_column, spell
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


def is_exception(session: Session, wildcard: Outline, hiding: str) -> bool:
    """A wildcard that lies within a hiding rule is meant to overrule it, as "public.orders..*" is before ".*"."""
    return bool(list_matching(session, [make_example(wildcard, LATER)], [hiding]))


def find_shadowed_rules(step: PipelineStep, new: list[str], columns: list[tuple[str, str, str]], after: State
                        ) -> Iterator[Objection]:
    """Objects to a new hiding rule if an earlier "none" sends one of its columns in clear, and that looks unintended.

    The order looks unintended if earlier rules take all columns of the new rule, or if the "none" takes by a wildcard
    a column that the new rule names. A rule such as ".*" after a list of allowed columns passes.
    """
    later = list_later_names(columns)
    names = [*later, *{name for name, _, _ in columns}]
    rules = list_rules(step.options, "column_rules")
    matches = [set(list_matching(step.session, names, [rule["pattern"]])) for rule in rules]
    first: dict[tuple[str, str], int] = {}  # the number of the rule that takes each column
    for number, (rule, matching) in enumerate(zip(rules, matches, strict=True), 1):
        own = {(table, column) for name, table, column in columns if name in matching}
        free = (own | {(name, "") for name in matching & later}) - first.keys()
        first |= dict.fromkeys(free, number)
        if rule["mask"] == "none" or rule["pattern"] not in new:
            continue
        wildcards = {earlier: [each for each in list_wildcards(rules[earlier - 1]["pattern"])
                               if not is_exception(step.session, each, rule["pattern"])]
                     for earlier in {first[each] for each in own - free} if rules[earlier - 1]["mask"] == "none"}
        unintended = {(table, column) for name, table, column in columns
                      if (table, column) in own and first[table, column] in wildcards and (
                          not free or any(can_overlap(each, spell(name)) for each in wildcards[first[table, column]]))}
        for table, column in sorted(unintended):
            earlier = first[table, column]
            if is_clear(after, table, column):
                yield Objection("column_rule_shadowed", (table, column), None, rule["pattern"],
                                f'rule {number} in "column_rules", "{rule["pattern"]}", '
                                f'{"misses a column" if free else "hides nothing"}, because rule {earlier} comes first '
                                f'and sends column "{column}" of table {table} in clear. Move rule {number} up, before '
                                f"rule {earlier}")


def list_precedences(rules: list[Options], hidden: dict[Outline, str]) -> dict[tuple[Outline, Outline], str]:
    """Pairs each wildcard of a "none" with each of the hidden outlines that no rule before it has."""
    pairs: dict[tuple[Outline, Outline], str] = {}
    remaining = set(hidden)
    for rule in rules:
        if rule["mask"] == "none":
            pairs |= {(each, outline): rule["pattern"] for each in list_wildcards(rule["pattern"])
                      for outline in remaining}
        else:
            remaining -= set(list_outlines(rule["pattern"]))
    return pairs


def find_outflanked_rules(step: PipelineStep, present: Options) -> Iterator[Objection]:
    """Objects if a wildcard of a "none" may take later columns from an applied rule that hides them.

    For example, "public.orders..*" is put before ".*[.]phone", and table orders has no phone yet, or doesn't exist.
    """
    hidden = {outline: pattern for pattern in list_hiding_patterns(present) for outline in list_outlines(pattern)}
    before, after = (list_precedences(list_rules(each, "column_rules"), hidden) for each in (present, step.options))
    found = {(hidden[outline], clear, wildcard) for (wildcard, outline), clear in after.items()
             if (wildcard, outline) not in before and can_overlap(wildcard, outline)}
    for hiding, clear in sorted({(hiding, clear) for hiding, clear, wildcard in found
                                 if not is_exception(step.session, wildcard, hiding)}):
        yield Objection("column_rule_shadowed", (), hiding, clear,
                        f'in "column_rules", "{clear}" may send later columns in clear that "{hiding}" hides today. '
                        f'Put "{hiding}" first')


def review_column_rules(step: PipelineStep, present: Options, tables: list[str], after: State) -> Iterator[Objection]:
    session, applied = step.session, list_hiding_patterns(present)
    new = sorted(set(list_hiding_patterns(step.wanted.given)) - set(applied))
    yield from find_outflanked_rules(step, present)
    if new:
        columns = session.run(LIST_COLUMN_NAMES, tables, step.name)
        names = sorted({name for name, _, _ in columns})
        patterns = list_column_patterns(step.options)
        known = [*applied, *list_hiding_patterns(step.earlier), *set(patterns) - set(new)]
        clear = [name for name, table, column in columns if is_clear(after, table, column)]
        for row in review_patterns(session, "option column_rules", patterns, names, known, clear):
            if row["is_unmatched"]:
                yield Objection("column_rule_unmatched", (), None, row["pattern"], f"{row['finding']}. {row['hint']}")
            yield from (Objection("column_rule_slip", (near[0],), None, word, f'"{word}" in "column_rules" matches no '
                                  f"column, but nearly matches column {near[0]}, which would be sent in clear")
                        for word, near in row["new_words"].items() if near)
        if has_clear_rule(step.options):
            yield from find_shadowed_rules(step, new, columns, after)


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
