"""Compares the topics and kafka.pipeline_columns with the model of a scenario under column_rules."""
import compare
from rule_model import CLEAR, STRICTEST_FIRST, count_shown, name_mask
from scenario import Column

READ_VIEW = """SELECT relnamespace::regnamespace, relname, "column", sent_as
FROM kafka.pipeline_columns JOIN pg_class ON oid = "table"::regclass"""


def list_differences(writer, rows):
    """Returns the name, the view's mask and the model's mask of each column that differs. rows: those of READ_VIEW."""
    model = writer.model
    shown = {(schema, table, column): sent_as for schema, table, column, sent_as in rows
             if schema.partition("_")[0] == writer.scenario.schema}
    expected = {(table.schema, table.name, column): name_mask(model.find_mask(table, column))
                for table in model.list_sent() for column in table.columns}
    return [(name, shown.get(name), expected.get(name))
            for name in sorted(shown | expected) if shown.get(name) != expected.get(name)]


def is_stricter(shown, expected):
    order = [None, *map(name_mask, [*STRICTEST_FIRST, CLEAR])]
    return order.index(shown) < order.index(expected)


def list_hiding_more(writer, rows):
    """Returns the schemas and names of the tables in which the view hides more than the model."""
    return {name[:2] for name, shown, expected in list_differences(writer, rows) if is_stricter(shown, expected)}


def check_view(writer, rows, may_hide_more):
    """Returns the failures. A relay may hide more, because it masks each column that may have been a hidden one."""
    return [("pipeline_columns", f"{'.'.join(name)} is {shown} instead of {expected} after turn {writer.round.turn}")
            for name, shown, expected in list_differences(writer, rows)
            if not (may_hide_more and is_stricter(shown, expected))]


def read_rows(round_, table, records):
    """Returns the last record of each version. A TOASTed value may come from the row's previous record.

    A relay withholds the values that may be hidden ones, even the version. A repair must then send the row.
    """
    latest, versions = {}, {}
    columns = {column.replace(" ", "_"): column for column in table.columns}
    for event in compare.decode(records, round_.reader, round_.plain):
        if event.after and event.after.get("v") is not None:
            row = {columns.get(field, field): value for field, value in event.after.items()}
            previous = latest.get(row["v"] // 1000, {})
            row |= {name: previous[name] for name in previous
                    if row.get(name) in compare.PLACEHOLDERS or name in event.unavailable}
            latest[row["v"] // 1000] = versions[row["v"]] = row
    return versions


def is_sent_as(round_, value, column, mask, texts):
    """texts: the table's value as text, and as its type selects it."""
    try:
        if value is None or texts[0] is None:
            return value is None and texts[0] is None
        if mask == CLEAR:
            return column.type.read(value, round_.debezium_scalars) == column.type.parse(texts[1])
        return value == compare.apply_mask(mask, texts[0])
    except (TypeError, ValueError):
        return False


def list_forms(table, version, column, mask):
    """A mask that shows no more than a former one doesn't change the records that the topic has already."""
    former = [masks.get(column, "omit") for masks in table.former_masks.get(version, ())]
    return [mask] + [each for each in former if each != "omit" and count_shown(each) >= count_shown(mask)]


def check_arrival(writer, round_, table):
    """Yields the failures. Each row must be in the topic with its allowed values, and with the masks of the others."""
    masks = {name: writer.model.find_mask(table, name) for name in table.columns}
    columns = [Column(0, name, type_, False, False) for name, type_ in table.columns.items() if masks[name] != "omit"]
    topic = f"{round_.pipeline}.{table.schema}.{table.name}"
    versions = read_rows(round_, table, round_.lane.topics.records.get(topic, []))
    selected = ", ".join(f"{column.sql}, {column.type.select.format(column.sql)}" for column in columns)
    source = "ONLY " * (not table.is_partitioned) + table.sql
    for version, *row in writer.round.main.query(f"SELECT v, {selected} FROM {source}"):
        if int(version) not in versions:
            yield "missing", f"{topic} lacks version {version}"
            continue
        for column, *texts in zip(columns, row[::2], row[1::2], strict=True):
            value, mask = versions[int(version)].get(column.name), masks[column.name]
            writer.counts["clear values" if mask == CLEAR else "masked values"] += value is not None
            forms = list_forms(table, version, column.name, mask)
            if not any(is_sent_as(round_, value, column, form, texts) for form in forms):
                yield "value", (f"{column.sql} of version {version} is {compare.abridge(value)} in {topic} "
                                f"instead of {compare.abridge(texts[0])} with the mask {mask}")


def check_tables(writer, round_, warnings, may_hide_more):
    """Yields the failures. warnings: the pairs of a table and a kind."""
    hiding_more = list_hiding_more(writer, round_.main.query(READ_VIEW)) if may_hide_more else set()
    for table in writer.model.list_sent():
        is_warned = any((each.sql, "not_sent") in warnings for each in (table, table.parent) if each)
        if (table.schema, table.name) in hiding_more:
            writer.counts["tables that hide more"] += 1
        elif writer.model.has_usable_key(table):
            yield from check_arrival(writer, round_, table)
        elif not is_warned:
            yield "no warning", f"the key of {table.sql} is hidden, and it lacks not_sent"
