"""Random migrations. Each declares which warnings it gives cause for, and whether rows may come again after it."""
import repairs
import statements
import tables
from database import identifier, literal
from scenario import json_literal

WIDER = {"character varying(20)": ["character varying(40)", "text"], "character varying(40)": ["text"],
         "numeric(10,2)": ["numeric(14,2)"]}
PROMOTED = {"smallint": "integer", "integer": "bigint", "real": "double precision"}  # Avro's readers can follow these
REWRITTEN = PROMOTED | {"numeric(10,2)": "numeric(14,4)", "date": "timestamp without time zone"}
AWAY = {"repeats": True, "gaps": True}  # the facts of a table that is copied again
REWRITE_WARNINGS = ["rewritten", "value_missing", "field_moved"]
# After these migrations the topic may have the only copy of a key, for this cause.
LOSSES = {"drop_partition": "partition_removed", "detach_partition": "partition_removed",
          "truncate_partition": "partition_removed", "swap": "replaced", "rejoin": "replaced"}
# These statements are cues for relay_faults.py.
READ_SLOWLY = "SELECT 'the relay reads slowly'"
AWAIT_DIFFERENCE = "SELECT 'the relay has found rows that differ'"
READ_FREELY = "SELECT 'the relay reads at any rate'"


def alter(author, action, **facts):
    return author.run(f"ALTER TABLE {author.scenario.table} {action}", **facts)


def list_hidden(author):
    options = author.scenario["options"]
    return [*options.get("mask", ()), *options.get("columns", {}).get("except", ())]


def choose_column(author, condition=lambda column: True):
    """Columns that an option names are left alone, because the verdict goes by their names."""
    named = list_hidden(author)
    columns = [column for column in statements.list_ordinary(author) if column.name not in named and condition(column)]
    return author.random.choice(columns) if columns else None


def list_rewrite_losses(author, type_name: str) -> list[str]:
    """A new column of the domain rewrites the table, with the consequence that replace_files() tells."""
    return ["value_missing"] * (author.toasted and type_name == "amount")


def add_column(author):
    """For a domain with a constraint PostgreSQL rewrites the table."""
    name = author.new_type().name
    if name != "amount" or author.maybe("add_domain_column", 1):
        alter(author, f"ADD {identifier(author.new_name())} {name}", repeats=name == "amount",
              warns=list_rewrite_losses(author, name))


def add_column_default(author):
    type_ = author.new_type()
    column = f"{identifier(author.new_name())} {type_.name}{author.random.choice(['', ' NOT NULL'])}"
    alter(author, f"ADD {column} DEFAULT {type_.sample(author.random)}",
          warns=["column_added", "rewritten", *list_rewrite_losses(author, type_.name)],
          repeats=type_.name == "amount",
          new_values=author.scenario["new_values"] or type_.name == "amount")


def add_volatile_column(author):
    alter(author, f"ADD {identifier(author.new_name())} double precision DEFAULT random()",
          warns=["column_added", *REWRITE_WARNINGS], repeats=True, new_values=True)


def drop_column(author):
    if column := choose_column(author):
        alter(author, f"DROP {column.sql}")


def rename_column(author):
    if column := choose_column(author):
        alter(author, f"RENAME {column.sql} TO {identifier(author.new_name())}", warns=["field_moved"])


def rename_hidden(author):
    """The options mask and columns follow the column."""
    old, new, options = author.random.choice(list_hidden(author)), author.new_name(), dict(author.scenario["options"])
    if old in options.get("mask", ()):
        options["mask"] = {new: options["mask"][old]}
    else:
        options["columns"] = {"except": [new]}
    alter(author, f"RENAME {identifier(old)} TO {identifier(new)}", options=options, warns=["field_moved"])


def retype_masked(author):
    column, = map(identifier, author.scenario["options"]["mask"])
    alter(author, f"ALTER {column} TYPE text USING '!' || {column}::text", warns=REWRITE_WARNINGS, repeats=True,
          new_values=True)


def reuse_column_name(author):
    if (column := choose_column(author)) and alter(author, f"DROP {column.sql}"):
        alter(author, f"ADD {column.sql} {column.type_name}",
              warns=["field_reused", *list_rewrite_losses(author, column.type_name)],
              repeats=column.type_name == "amount")


def not_null(author):
    column = choose_column(author)
    if column and column.not_null:
        alter(author, f"ALTER {column.sql} DROP NOT NULL")
    elif column:
        if author.scenario["identity"] != "insert_only":
            author.run(f"UPDATE {author.scenario.table} SET v = v + 1, {column.sql} = "
                       f"{column.type.sample(author.random)} WHERE {column.sql} IS NULL")
        alter(author, f"ALTER {column.sql} SET NOT NULL")


def widen(author):
    if column := choose_column(author, lambda column: column.type_name in WIDER):
        alter(author, f"ALTER {column.sql} TYPE {author.random.choice(WIDER[column.type_name])}")


def retype(author):
    def is_possible(column):
        return column.type_name in (PROMOTED if author.round.backward else REWRITTEN) or not (
            author.round.backward or column.type_name in WIDER)

    if column := choose_column(author, is_possible):
        change = REWRITTEN.get(column.type_name) or f"text USING {column.sql}::text || '!'"
        alter(author, f"ALTER {column.sql} TYPE {change}", warns=REWRITE_WARNINGS, repeats=True,
              new_values=author.scenario["new_values"] or "USING" in change)


def move_compared_rows(author: tables.Author) -> None:
    """Rows get new keys while a relay's copy has their outdated TOASTed values, which these UPDATEs don't bring."""
    scenario, column = author.scenario, identifier(author.new_name())
    alter(author, f"ADD {column} text")
    author.run(f"UPDATE {scenario.table} SET v = v + 1, {column} = noise(1, 4000)")
    author.run(READ_SLOWLY)
    alter(author, f"ALTER {column} TYPE text USING '!' || {column}", warns=REWRITE_WARNINGS, repeats=True,
          new_values=True)
    author.run(AWAIT_DIFFERENCE)
    for version in sorted(repairs.read_versions(scenario)):
        author.run(statements.assign(author, statements.list_key(author), f" WHERE v = {version}", author.new_key()))
    author.run(READ_FREELY)


def rename_label(author):
    """Two labels of the scenario's own type mood exchange their names."""
    author.run("; ".join(f"ALTER TYPE mood RENAME VALUE '{old}' TO '{new}'"
                         for old, new in (("sad", "other"), ("so so", "sad"), ("other", "so so"))),
               warns=["label_renamed"])


def widen_key(author):
    column = statements.list_key(author)[0]
    if column.type_name in ("smallint", "integer"):
        alter(author, f"ALTER {column.sql} TYPE {REWRITTEN[column.type_name]}",
              warns=[*REWRITE_WARNINGS, "key_changed"], repeats=True, widened_rows=author.rows)


def rewrite_key(author):
    """A later row with one of the old keys would replace another row's record, so no key is used again."""
    column = statements.list_key(author)[0]
    if column.type_name in ("integer", "bigint"):
        alter(author, f"ALTER {column.sql} TYPE {column.type_name} USING {column.sql} - 10000", unique=False,
              warns=[*REWRITE_WARNINGS, "key_changed"], repeats=True, new_values=True, new_keys=True)


def rename_key(author):
    scenario, new = author.scenario, author.new_name()
    old = scenario["key"][0]
    alter(author, f"RENAME {identifier(old)} TO {identifier(new)}", warns=["key_changed", "field_moved"],
          **{fact: [new if name == old else name for name in scenario[fact]] for fact in ("key", "index")})


def find_primary_key(scenario):
    return scenario.round.main.value(f"SELECT min(conname::text) FROM pg_constraint WHERE contype = 'p' "
                                     f"AND conrelid = to_regclass({literal(scenario.table)})")


def replace_key(author):
    """Between the two commands the table has no key, so a relay moves it to another publication and back."""
    scenario = author.scenario
    if old := find_primary_key(scenario):
        alter(author, f"DROP CONSTRAINT {identifier(old)}; ALTER TABLE {scenario.table} "
                      f"ADD PRIMARY KEY ({tables.list_names(scenario['index'])})", warns=["key_changed"])
        author.run(statements.update(author))


def change_key(author):
    """Adds v to the primary key, so that each update changes the key."""
    scenario = author.scenario
    old = find_primary_key(scenario)
    if old and "v" not in scenario["index"]:
        index = [*scenario["index"], "v"]
        alter(author, f"DROP CONSTRAINT {identifier(old)}, ADD PRIMARY KEY ({tables.list_names(index)})", index=index,
              warns=["key_changed"])


def change_identity(author):
    full = author.scenario["identity"] == "default"
    alter(author, f"REPLICA IDENTITY {'FULL' if full else 'DEFAULT'}", identity="identity_full" if full else "default",
          warns=tables.list_warnings_of_full(author) * full)


def vacuum(author):
    author.run(f"VACUUM {author.random.choice(['', 'FREEZE '])}{author.scenario.table}")


def replace_files(author, sql, warns, **facts):
    """An earlier UPDATE that isn't sent yet may then lack its TOASTed values."""
    author.run(sql, warns=warns + ["value_missing"] * author.toasted, repeats=True, **facts)


def vacuum_full(author):
    replace_files(author, f"VACUUM FULL {author.scenario.table}", [])


def truncate(author):
    replace_files(author, f"TRUNCATE {author.scenario.table}", [] if sends_truncate(author) else ["truncated"],
                  truncated_tree=author.scenario["layout"] == "partitions")


def sends_truncate(author):
    return "truncate" in author.scenario["options"].get("operations", author.round.options.get("operations", ()))


def find_free_ranges(author):
    return [low for low in (0, 10, 20) if f"p{low}" not in author.scenario["parts"]]


def add_partition(author):
    tables.add_partition(author, find_free_ranges(author)[0])


def attach_partition(author):
    low = find_free_ranges(author)[0]
    # If the transaction that attaches it has written to it, its later rows can come twice.
    tables.add_partition(author, low, lambda table: author.run(statements.insert(author, 3, table, low),
                                                               repeats=author.round.main.in_transaction()))


def choose_part(author):
    """Returns a partition or child, and the others."""
    parts = dict(author.scenario["parts"])
    part = author.random.choice(list(parts))
    del parts[part]
    return part, parts


def truncate_partition(author):
    replace_files(author, f"TRUNCATE {choose_part(author)[0]}", ["truncated"])


def drop_partition(author):
    part, others = choose_part(author)
    author.run(f"DROP TABLE {part}", parts=others, warns=["partition_removed"])


def detach_partition(author):
    """The partition is changed while it is away, and then it comes back or is dropped."""
    (part, others), parts = choose_part(author), author.scenario["parts"]
    if not alter(author, f"DETACH PARTITION {part}", parts=others, warns=["partition_removed"], **AWAY):
        return
    has_own_topic = author.round.membership == "all_tables"
    if not has_own_topic:
        author.run(author.random.choice([f"UPDATE {part} SET v = v + 1", f"DELETE FROM {part} WHERE v / 1000 % 2 = 0"]))
    if author.random.random() < 0.5:
        alter(author, f"ATTACH PARTITION {part} FOR VALUES FROM ({parts[part]}) TO ({parts[part] + 10})", parts=parts,
              warns=["table_gone"] * has_own_topic)
    else:
        author.run(f"DROP TABLE {part}", warns=["table_gone"] * has_own_topic)


def rename_table(author):
    """Only a table without partitions or children is sure to find its own keys under its old name."""
    scenario, session = author.scenario, author.round.main
    # A successor that isn't sent has its warning only for as long as it has the name.
    if "not_sent" in scenario["warns"] and not session.has_failed() and session.query(
            "SELECT FROM kafka.warning WHERE kind = 'not_sent' "
            f"AND \"table\" = to_regclass({literal(scenario.table)})"):
        return
    name = "renamed" if scenario["name"] == "t" else "t"
    is_stranger = name == "t" and scenario["layout"] != "one table"
    alter(author, f"RENAME TO {name}", name=name, warns=["renamed", "table_gone"] + ["replaced"] * (name == "t"),
          **AWAY, losses=scenario["losses"] | ({"replaced"} if is_stranger else set()))


def swap(author):
    scenario = author.scenario
    columns = ", ".join(column.sql for column in statements.list_writable(author))
    author.run("BEGIN")
    author.run(f"CREATE TABLE t_new (LIKE {scenario.table} INCLUDING ALL)")
    tables.set_identity(author, "t_new")
    author.run(f"INSERT INTO t_new ({columns}) SELECT {columns} FROM {scenario.table}"
               + author.random.choice(["", " WHERE v / 1000 % 3 > 0"]))
    author.run(f"DROP TABLE {scenario.table}", warns=["table_gone", "replaced", "not_sent"], **AWAY,
               auto_delete=scenario["auto_delete"] if author.round.follows_name else ())
    author.run(f"ALTER TABLE t_new RENAME TO {scenario.table}",
               warns=["renamed"] * (author.round.membership == "all_tables"))
    if author.random.random() < 0.8:
        tables.publish(author, scenario["options"])
    author.run("COMMIT")


def unlogged(author):
    if alter(author, "SET UNLOGGED", warns=["unlogged"], **AWAY):
        author.run(statements.choose_statement(author))
        author.run(statements.choose_statement(author))
        alter(author, "SET LOGGED")


def resync(author):
    author.run(f"SELECT kafka.resync('$pipeline', {literal(author.scenario.table)})", **AWAY)


def cancel_snapshot(author):
    author.run(f"SELECT kafka.cancel_snapshot('$pipeline', {literal(author.scenario.table)})", warns=["rows_missing"],
               gaps=True, cancelled=True)


def unlogged_partition(author):
    part = choose_part(author)[0]
    if author.run(f"ALTER TABLE {part} SET UNLOGGED", warns=["unlogged", "partition_not_sent"], **AWAY):
        author.run(statements.choose_statement(author))
        if author.random.random() < 0.7:
            author.run(f"ALTER TABLE {part} SET LOGGED")


def move_to_topic(scenario, name):
    """Does what doc/repair.md recommends against keys that the table lacks."""
    topic = {"topic": "$pipeline.$schema." + name}
    scenario.run("BEGIN")
    scenario.run(f"SELECT kafka.set_table('$pipeline', {literal(scenario.table)}, {json_literal(topic)})",
                 options=scenario["options"] | topic)
    scenario.run(f"SELECT kafka.resync('$pipeline', {literal(scenario.table)})", **AWAY)
    scenario.run("COMMIT")


def new_topic(author):
    move_to_topic(author.scenario, "second")


def rejoin(author):
    """The table leaves the pipeline and comes back."""
    scenario = author.scenario
    leave = (f"ALTER PUBLICATION generated DROP TABLE ONLY {scenario.table}" if author.round.has_publication else
             f"SELECT kafka.remove_table('$pipeline', {literal(scenario.table)})")
    if author.run(leave, warns=["replaced"], left_with=sorted(scenario["warns"]), **AWAY):
        author.run(statements.insert(author))
        author.run(statements.choose_statement(author))
        tables.join(author, scenario["options"])


def weigh_migrations(author):
    """Returns the weight of each migration that is possible now."""
    scenario, round_ = author.scenario, author.round
    options, identity = scenario["options"], scenario["identity"]
    single, partitioned = scenario["layout"] == "one table", scenario["layout"] == "partitions"
    alone, harmful = not round_.main.in_transaction(), 2 * (not author.harmless)
    has_room, has_parts = partitioned and bool(find_free_ranges(author)), partitioned and len(scenario["parts"]) > 1
    free_key = not scenario["keyless"] and not options.keys() & {"key", "where", "partition_by"}
    # PostgreSQL forgets which index is a partition's replica identity when it rebuilds the index.
    may_rebuild_key = identity != "mixed_identities" and (identity != "identity_index" or not partitioned)
    free_identity = identity in ("default", "identity_full") and "where" not in options and "columns" not in options
    sends_all = round_.membership == "all_tables"
    return {
        "nothing": 0.1,
        "add_column": 3,
        "drop_column": 3,
        "rename_column": 1.5 * harmful,
        "not_null": 2,
        "widen": 2,
        "change_identity": 3 * (single and free_identity) * ("generated_columns" not in scenario.features
                                                             or tables.allows_full_with_generated(author.round)),
        "vacuum": alone,
        "vacuum_full": alone,
        "add_partition": 6 * has_room,
        # The table gets its key by being attached. Before that, its rows must not be sent.
        "attach_partition": 4 * (has_room and identity != "key_in_partitions" and not (round_.compacted and sends_all)),
        "add_child": 4 * (not single and not partitioned),
        "resync": 0.7,
        "new_topic": 0.5 * alone,
        "rejoin": harmful * (not round_.takes_new_tables),
        "truncate": 2 * sends_truncate(author) or harmful,
        "add_column_default": 2 * harmful,
        "reuse_column_name": harmful / 2,
        "retype": 2 * harmful,
        "rename_label": 8 * scenario["own_enum"],
        "widen_key": harmful * (not scenario["keyless"] and may_rebuild_key),
        "rename_key": harmful / 2 * free_key,
        "change_key": harmful / 2 * (free_key and single and identity == "default"),
        "truncate_partition": 2 * harmful * bool(scenario["parts"]),
        "drop_partition": 2 * harmful * has_parts * round_.has_event_triggers,
        "detach_partition": 3 * harmful * has_parts * round_.has_event_triggers,
        "unlogged_partition": harmful * has_parts,
        "unlogged": 2 * harmful * (single and sends_all),
        "rename_table": harmful / 2,
        # With "follow": "table" the new table has none of the old one's options.
        "swap": 2 * harmful * (single and alone and (round_.follows_name or not options))
        * round_.has_event_triggers,
        "cancel_snapshot": harmful / 2,
        "add_volatile_column": 2 * harmful,
        "rewrite_key": 2 * harmful * (free_key and may_rebuild_key),
        "move_compared_rows": 6 * harmful * (author.toasted and alone and identity in ("default", "identity_index"))
        * round_.has_event_triggers,
        "replace_key": 4 * (identity == "default" and (single or partitioned)),
        "rename_hidden": 3 * harmful * bool(list_hidden(author)),
        "retype_masked": 2 * harmful * ("mask" in options)}


def is_archiving(author, name):
    """A table's only partition is the whole table. A swap drops the old table, which only own publications follow."""
    if name == "truncate_partition":
        return author.scenario["layout"] != "partitions" or len(author.scenario["parts"]) > 1
    if name == "swap":
        return author.round.has_publication or not author.round.follows_name
    return name in LOSSES


def migrate(author):
    name = author.pick(weigh_migrations(author))
    if name == "nothing":
        return
    before = repairs.read_versions(author.scenario) if author.round.auto_repair and is_archiving(author, name) else None
    MIGRATIONS[name](author)
    if before is not None and not author.round.main.has_failed():
        repairs.note_loss(author.scenario, LOSSES[name], before)


MIGRATIONS = {function.__name__: function for function in (
    add_column, add_column_default, drop_column, rename_column, reuse_column_name, not_null, widen, retype, widen_key,
    rename_key, change_key, change_identity, vacuum, vacuum_full, truncate, add_partition, attach_partition,
    truncate_partition, drop_partition, detach_partition, tables.add_child, rename_table, swap, unlogged, resync,
    new_topic, rejoin, rename_label, cancel_snapshot, unlogged_partition, add_volatile_column, rewrite_key, replace_key,
    rename_hidden, retype_masked, move_compared_rows)}
