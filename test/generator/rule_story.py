"""The course of a scenario under column_rules. Each migration changes the tables and the model alike."""
import contextlib
import copy
import re

import rule_derived
from database import identifier, literal
from rule_model import CLEAR, MASKS, PERSONAL, UNSENT
from rule_tables import Refused, Writer
from tables import list_names

TOO_LARGE = "repeat('-', 8400000)"


def tell(scenario):
    writer = Writer(scenario)
    try:
        create_first_table(writer)
        while True:
            yield
            for _ in range(writer.random.randint(0, 2)):
                act(writer)
    except Refused as error:
        scenario.failures.append(("refused", str(error)))
    while True:
        yield


def create_first_table(writer):
    dice = writer.random
    table = writer.design_table("t", dice.choice(["id"] * 6 + ["code"] * 3 + ["login"]))
    layout = dice.choice(["one table", "one table", "partitions", "partitions", "inheritance"])
    table.is_partitioned = layout == "partitions"
    writer.create(table, " PARTITION BY LIST (p)" * table.is_partitioned)
    for _ in range(2 * (layout != "one table")):
        add_part(writer, table)
    if dice.random() < 0.4:
        writer.model.own_rules.append((write_pattern(table, "note"), dice.choice(MASKS)))
    for leaf in writer.list_leaves(table) * 2:
        writer.insert(leaf)


@contextlib.contextmanager
def transaction(writer):
    is_outermost = not writer.round.main.in_transaction()
    if is_outermost:
        writer.run("BEGIN")
    yield
    if is_outermost:
        writer.run("COMMIT")


def act(writer):
    if writer.random.random() < 0.7:
        migrate(writer)
        return
    with transaction(writer):
        for _ in range(2):
            if writer.random.random() < 0.2:
                migrate_in_vain(writer)
            else:
                migrate(writer)


def migrate_in_vain(writer):
    before = copy.deepcopy(writer.model)
    writer.run("SAVEPOINT s")
    migrate(writer)
    writer.run("ROLLBACK TO s")
    writer.model = before
    writer.write(before.tables[0])


def migrate(writer):
    roots = [table for table in writer.model.tables if not table.parent and not table.is_fixed]
    table = writer.random.choice(roots[:1] * 3 + roots)
    weights = weigh_migrations(writer, table)
    migration, = writer.random.choices(list(weights), list(weights.values()))
    writer.scenario.features.add(migration.__name__)
    writer.write(table)
    writer.note_masks()
    migration(writer, table)
    writer.release()
    for each in writer.model.tables:
        if not each.parent:
            writer.write(each)


def weigh_migrations(writer, table):
    model = writer.model
    children, has_room = model.list_children(table), sum(not each.is_fixed for each in model.tables) < 5
    has_masks = bool(table.masks or model.list_kept(table))
    return {
        add_column: 2, add_column_default: 1, drop_column: len(writer.list_ordinary(table)) > 3, rename_column: 4,
        exchange_columns: 1, replace_column: 2, copy_values: 0.5, retype: 0.7, rename_table: 1.5, set_schema: 0.7,
        rename_schema: 0.7, back_up: 2 * has_room, add_table: 0.5 * has_room,
        swap: 4 * (not children and (writer.round.follows_name or not has_masks)),
        add_part: has_room and bool(children), attach: 3 * (has_room and bool(children)),
        detach: 5 * (len(children) > table.is_partitioned), rename_part: bool(children),
        add_rule: 1.5, remove_rule: 4 * bool(model.own_rules), set_mask: 0.5 * (not children and not table.masks),
        unmask: 2 * (not children and bool(table.masks.keys() & table.columns or model.list_kept(table))),
        remove_masks: any(each.masks or model.list_kept(each) for each in model.list_family(table)), resync: 0.5,
        dead_letter: 0.5} | rule_derived.weigh_migrations(writer)


#
# Columns
#

def choose_column(writer, table):
    return writer.random.choice(writer.list_ordinary(table))


def choose_column_name(writer, table):
    free = [name for name in [*PERSONAL, "ssn", "note"] if name not in table.columns]
    if free and writer.random.random() < 0.3:
        return writer.random.choice(free)
    return writer.new_name("c", "open", "open", "initials")


def note_column(writer, table, name, type_):
    for each in writer.model.list_family(table):
        each.columns[name] = type_


def add_column(writer, table, type_=None):
    name, type_ = choose_column_name(writer, table), type_ or writer.new_type()
    writer.run(f"ALTER TABLE {table.sql} ADD {identifier(name)} {type_}")
    note_column(writer, table, name, type_)
    return name


def add_column_default(writer, table):
    """A schema can have the default, so it is marked only while the column is hidden."""
    name = choose_column_name(writer, table)
    note_column(writer, table, name, "character varying(40)")
    writer.run(f"ALTER TABLE {table.sql} ADD {identifier(name)} varchar(40) DEFAULT {writer.new_value(table, name)}")
    writer.release()
    writer.write(table)
    writer.run(f"ALTER TABLE {table.sql} ALTER {identifier(name)} DROP DEFAULT")


def drop_column(writer, table, name=None):
    """A child keeps a column that it has declared itself."""
    name = name or choose_column(writer, table)
    for each in writer.model.list_family(table):
        if each is table or not table.is_partitioned:
            writer.run(f"ALTER TABLE {each.sql} DROP IF EXISTS {identifier(name)}")
        del each.columns[name]


def rename_column(writer, table, old=None, new=None):
    if old is None:
        old = writer.random.choice(writer.list_ordinary(table) + [table.key] * (table.key != "id"))
        new = writer.new_name("open") if old == table.key else choose_column_name(writer, table)
    writer.run(f"ALTER TABLE {table.sql} RENAME {identifier(old)} TO {identifier(new)}")
    family = writer.model.list_family(table)
    with writer.model.keeping_hidden(family, {old: new}):
        for each in family:
            each.columns[new] = each.columns.pop(old)
            each.key = new if each.key == old else each.key
            if old in each.masks:
                each.masks[new] = each.masks[old]


def exchange_columns(writer, table):
    (one, another), spare = writer.random.sample(writer.list_ordinary(table), 2), writer.new_name("c")
    for old, new in ((one, spare), (another, one), (spare, another)):
        rename_column(writer, table, old, new)


def fill(writer, table, target, source):
    writer.run(f"UPDATE {table.sql} SET v = v + 1, {identifier(target)} = {identifier(source)}")
    writer.release()


def replace_column(writer, table):
    old = choose_column(writer, table)
    new = add_column(writer, table, table.columns[old])
    fill(writer, table, new, old)
    drop_column(writer, table, old)
    rename_column(writer, table, new, old)


def copy_values(writer, table):
    source = choose_column(writer, table)
    alike = [name for name in writer.list_ordinary(table) if table.columns[name] == table.columns[source]]
    fill(writer, table, writer.random.choice(alike), source)


def retype(writer, table):
    name = choose_column(writer, table)
    writer.run(f"ALTER TABLE {table.sql} ALTER {identifier(name)} TYPE text USING {identifier(name)}::text || '!'")
    note_column(writer, table, name, "text")


#
# Tables and schemas
#

def rename_table(writer, table):
    name = writer.new_name("renamed", "open")
    writer.run(f"ALTER TABLE {table.sql} RENAME TO {name}")
    with writer.model.keeping_hidden(writer.model.list_family(table)):
        table.name = name


def choose_schema_name(writer):
    return writer.scenario.schema + writer.new_name("_moved", "_open")


def set_schema(writer, table):
    schema = choose_schema_name(writer)
    writer.run(f"CREATE SCHEMA {schema}")
    writer.run(f"ALTER TABLE {table.sql} SET SCHEMA {schema}")
    with writer.model.keeping_hidden(writer.model.list_family(table)):
        table.schema = schema


def rename_schema(writer, table):
    old, new = table.schema, choose_schema_name(writer)
    writer.run(f"ALTER SCHEMA {old} RENAME TO {new}")
    with writer.model.keeping_hidden(writer.model.tables):
        for each in writer.model.tables:
            each.schema = new if each.schema == old else each.schema


def add_table(writer, table):
    new = writer.design_table(writer.new_name("leads"), "id")
    new.schema = table.schema
    writer.create(new)
    writer.insert(new)


def back_up(writer, table, name=None):
    """DETACH CONCURRENTLY leaves a check of the column p, which the new rows of the copy would fail."""
    backup = writer.design_copy(table, name or writer.new_name("backup"))
    if writer.random.random() < 0.3:
        writer.run(f"CREATE TABLE {backup.sql} AS TABLE {table.sql}")
        writer.run(f"ALTER TABLE {backup.sql} ADD PRIMARY KEY ({identifier(table.key)}, p)")
        writer.adopt(backup)
    else:
        writer.run(f"CREATE TABLE {backup.sql} (LIKE {table.sql} INCLUDING ALL EXCLUDING CONSTRAINTS)")
        writer.adopt(backup)
        writer.run(f"INSERT INTO {backup.sql} SELECT * FROM {table.sql}")
    writer.release()
    return backup


def swap(writer, table):
    """The new table is judged by the name that it takes, but a rule that has singled out its column holds."""
    model, name, follows = writer.model, table.name, writer.round.follows_name
    masks = dict(table.masks)
    is_sent_early = writer.round.takes_new_tables and writer.random.random() < 0.4
    new = back_up(writer, table, writer.new_name("next" if is_sent_early else UNSENT))
    model.tables.remove(new)
    model.tables[model.tables.index(table)] = new
    with transaction(writer):
        if writer.round.takes_new_tables and writer.random.random() < 0.5:
            model.tables.append(table)
            rename_table(writer, table)
        else:
            writer.run(f"DROP TABLE {table.sql}")
        writer.run(f"ALTER TABLE {new.sql} RENAME TO {name}")
        with model.keeping_hidden([new], forgets_catch_all=True):
            new.name, new.is_member, new.masks = name, True, masks
        if not follows:
            writer.join(new)


#
# Partitions and children
#

def design_part(writer, table, *stems):
    part = writer.design_copy(table, writer.new_name(*stems))
    part.p = writer.count("parts")
    return part


def add_part(writer, table):
    part = design_part(writer, table, "part", "part", "open")
    part.parent = table
    writer.run(f"CREATE TABLE {part.sql} " + (
        f"PARTITION OF {table.sql} FOR VALUES IN ({part.p})" if table.is_partitioned else
        f"(PRIMARY KEY ({list_names([table.key, 'p'])})) INHERITS ({table.sql})"))
    writer.adopt(part)


def link(writer, table, part, is_new):
    """A catch-all rule only says that nobody has thought of a new table, so the rules of its parent replace it."""
    is_empty = not writer.round.main.query(f"SELECT FROM {part.sql}")
    writer.note_masks()
    writer.run(f"ALTER TABLE {table.sql} ATTACH PARTITION {part.sql} FOR VALUES IN ({part.p})" if table.is_partitioned
               else f"ALTER TABLE {part.sql} INHERIT {table.sql}")
    with (writer.model.keeping_hidden([table] * writer.model.has_records(table)),
          writer.model.keeping_hidden([part], forgets_catch_all=is_empty or is_new or table.is_partitioned)):
        part.parent = table
    writer.model.move_kept_masks(part)


def attach(writer, table):
    part = design_part(writer, table, "part")
    writer.create(part)
    for _ in range(writer.random.randrange(3)):
        writer.insert(part)
    link(writer, table, part, is_new=writer.round.main.in_transaction())


def detach(writer, table):
    part = writer.random.choice(writer.model.list_children(table))
    is_alone = not writer.round.main.in_transaction()
    way = " CONCURRENTLY" * (is_alone and writer.random.random() < 0.3)
    writer.run(f"ALTER TABLE {table.sql} DETACH PARTITION {part.sql}{way}" if table.is_partitioned
               else f"ALTER TABLE {part.sql} NO INHERIT {table.sql}")
    writer.model.detach(part)
    if table.is_partitioned and not part.is_listed:
        writer.join(part)
    if table.is_partitioned and writer.round.membership == "patterns" and "partitions" not in writer.round.options:
        writer.call("add_table", part, {})  # No pattern takes a detached partition.
    writer.release()
    writer.insert(part)
    if is_alone and writer.random.random() < 0.4:
        link(writer, table, part, is_new=False)


def rename_part(writer, table):
    rename_table(writer, writer.random.choice(writer.model.list_children(table)))


#
# The pipeline
#

def write_pattern(table, column):
    return re.escape(f"{table.schema}.{table.name}.{column}")


def add_rule(writer, table):
    """A rule that allows a column reveals it, as the removal of another one does."""
    column = writer.random.choice(writer.list_ordinary(table) + [table.key] * 3 * (table.key != "id"))
    writer.insert_and_delete(writer.list_leaves(table)[0])
    rule = write_pattern(table, column), writer.random.choice([CLEAR] * 4 + MASKS)
    writer.store_rules([rule, *writer.model.own_rules])


def remove_rule(writer, table):
    writer.insert_and_delete(writer.list_leaves(table)[0])
    rule = writer.random.choice(writer.model.own_rules)
    writer.store_rules([each for each in writer.model.own_rules if each != rule])


def set_mask(writer, table):
    column, mask = choose_column(writer, table), writer.random.choice(MASKS)
    if writer.model.find_kept_mask(table, column) != mask:
        writer.model.unmask(table, column)
    table.masks = {column: mask}
    writer.call("set_table", table, {"mask": table.masks})


def unmask(writer, table):
    """The hint of the warning kept_hidden has this call."""
    column = writer.random.choice([name for name in table.columns if name in table.masks
                                   or name in writer.model.list_kept(table)])
    writer.insert_and_delete(table)
    writer.run(f"SELECT kafka.unmask('$pipeline', {literal(table.sql)}, ARRAY[{literal(column)}])")
    writer.model.unmask(table, column)


def remove_masks(writer, table):
    writer.insert_and_delete(writer.list_leaves(table)[0])
    for each in writer.model.list_family(table):
        if columns := [*each.masks, *writer.model.list_kept(each)]:
            writer.call("set_table", each, {"mask": None})
            writer.model.unmask(each, *columns)


def resync(writer, table):
    writer.run(f"SELECT kafka.resync('$pipeline', {literal(table.sql)})")


def dead_letter(writer, table):
    with transaction(writer):
        writer.insert_and_delete(writer.list_leaves(table)[0], bulk=TOO_LARGE)
