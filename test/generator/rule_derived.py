"""Migrations that make tables and columns from others. What is hidden must follow the rows, and hide nothing else.

The other migrations leave these tables alone, so the model needs only the masks that each one has from its start.
"""
from rule_model import MASKS, UNSENT, Table

SCRATCH_FORMS = ["{}_new", "tmp_{}", "{}_backup_2027", "{}__dbt_tmp", "_{}_old"]
OTHER_FORMS = ["{}_archive", "{}_v2", "renewed_{}"]


def weigh_migrations(writer):
    has_room = sum(table.is_fixed for table in writer.model.tables) < 4
    return {copy_excluded: 3 * (has_room and writer.round.takes_new_tables),
            fill_scratch_table: 2 * writer.round.takes_new_tables,
            hide_names: 4 * (has_room and "deny_list" in writer.round.features)}


def create(writer, beside, name, columns, is_sent=True, **facts):
    """columns: the names of the text columns. A table that must not be sent gets only marked values."""
    structure = {"id": "integer", "v": "bigint", "p": "integer", "bulk": "text"}
    table = Table(beside.schema, name, structure | dict.fromkeys(columns, "text"), "id", is_fixed=True, **facts)
    writer.create(table)
    table.is_member = is_sent
    return table


def list_own_columns(writer, count):
    """Returns names that no other table has. They outnumber the columns that all tables have."""
    return [writer.new_name(f"z{writer.scenario.schema}x") + "x" for _ in range(count)]


def copy_rows(writer, source, target):
    columns = ", ".join(column for column in source.columns if column in target.columns)
    writer.run(f"INSERT INTO {target.sql} ({columns}) SELECT {columns} FROM {source.sql}")


def copy_excluded(writer, table):
    """A copy of an excluded table stays out under any name. A table with such a name and other columns is sent."""
    dice, columns = writer.random, list_own_columns(writer, 5)
    original = create(writer, table, writer.new_name(UNSENT), columns, is_sent=False)
    writer.insert(original)
    forms = dice.sample([*SCRATCH_FORMS, "{}_2027"], 2)
    copy = create(writer, table, forms[0].format(original.name), columns, is_sent=False)
    copy_rows(writer, original, copy)
    create(writer, table, forms[1].format(original.name), list_own_columns(writer, 1))
    for each in original, copy:
        if dice.random() < 0.5:
            name = writer.new_name("kept") + "x"
            writer.run(f"ALTER TABLE {each.sql} RENAME TO {name}")
            each.name = name


def fill_scratch_table(writer, table):
    """A scratch table isn't sent, and a table with a like name is."""
    columns = list_own_columns(writer, 5)
    original = create(writer, table, writer.new_name("plain") + "x", columns)
    scratch = create(writer, table, writer.random.choice(SCRATCH_FORMS).format(original.name), columns, is_sent=False)
    other = create(writer, table, writer.random.choice(OTHER_FORMS).format(original.name), columns)
    for each in original, scratch, other:
        writer.insert(each)
    for each in scratch, original:
        writer.run(f"DROP TABLE {each.sql}")
        writer.model.tables.remove(each)


def hide_names(writer, table):
    """The common name "name" follows the table's rows. A name that is singled out is hidden everywhere."""
    dice, (secret, *others) = writer.random, list_own_columns(writer, 6)
    masks = {"name": dice.choice(MASKS), secret: dice.choice(MASKS)}
    original = create(writer, table, writer.new_name("people") + "x", ["name", secret, *others], masks=dict(masks))
    writer.call("set_table", original, {"mask": masks})
    writer.insert(original)
    name, columns = dice.choice([("clients", others), (f"{original.name}_", others[1:])])
    copy = create(writer, table, writer.new_name(name), ["name", secret, *columns], named=dict(masks))
    copy_rows(writer, original, copy)
    create(writer, table, writer.new_name("products"), ["name", secret], named={secret: masks[secret]})
    column = dice.choice(["{}_new", "{}2"]).format(secret)
    writer.run(f"ALTER TABLE {original.sql} ADD {column} text")
    original.columns[column], original.named[column] = "text", masks[secret]
    writer.run(f"UPDATE {original.sql} SET v = v + 1, {column} = {secret}")
