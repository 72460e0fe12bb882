"""Makes a random table, and lets it join the pipeline.

Each table has the column v: a thousand times the number of the row, plus the number of its updates. By it the verdict
knows rows and their versions, whatever the key is. Partitioned tables go by the column p, which is below 30.
"""
import itertools
import random

import repairs
from database import identifier, literal
from features import HAS_RELAY, Dice
from scenario import json_literal
from values import TYPES

SHARED_KEYS = ["key_not_unique", "rows_missing"]
# The replica identities that a partition doesn't get with its primary key
LATE_IDENTITIES = ("identity_index", "deferrable_key", "keyless", "key_in_partitions")
# The warnings for which an identity or a layout is the cause
WARNINGS = {"keyless": ["no_key", *SHARED_KEYS], "deferrable_key": ["rows_missing"], "key_in_partitions": SHARED_KEYS,
            "inheritance": ["children_not_sent"], "inheritance_option": SHARED_KEYS}
ODD_TABLE = 'Odd "表"'
ODD_NAMES = ["Mixed Case", "order", "9lives", 'q"uote', "naïve", "a.b", "$dollar", "before", "x" * 63, "back\\slash"]
COLLIDING_NAMES = ["my col", "my-col", "my_col", "my_col_2", "姓名", "电话", "地址", "MyCol", "tags", "TagsEntry"]
KEY_TYPES = ["integer"] * 8 + [name for name, each in TYPES.items() if each.key]
LARGE_TYPES = [name for name, each in TYPES.items() if each.large]


class Author:
    """Has what the functions need that write a scenario's statements."""

    def __init__(self, scenario):
        self.scenario = scenario
        self.round = scenario.round
        self.random = random.Random(f"scenario {scenario.seed}")
        dice = Dice(self.random, scenario.features)
        self.maybe, self.pick, self.run = dice.maybe, dice.pick, scenario.run
        self.is_outbox = False
        self.deletes_events = False
        self.rows = self.keys = 0
        self.serial = itertools.count(1)
        self.names = []  # for new columns
        self.toasted = self.maybe("toasted", 0.35)
        self.specials = self.maybe("special_numbers", 0.3 * self.round.expresses_special_numbers())
        self.harmless = self.random.random() < (0.3 if HAS_RELAY else 0.6)
        if self.maybe("odd_names", 0.25):
            self.names += ODD_NAMES
        if self.maybe("colliding_names", 0.15):
            self.names += COLLIDING_NAMES
        self.random.shuffle(self.names)

    def new_name(self):
        return self.names.pop() if self.names else f"c{next(self.serial)}"

    def new_type(self):
        while True:
            name = self.random.choice(LARGE_TYPES if self.toasted and self.random.random() < 0.5 else list(TYPES))
            if name == "numeric(5,-2)" and not self.maybe("negative_scale", self.round.main.version >= 15):
                continue
            if name != "pair" or not self.round.debezium_scalars:
                return TYPES[name]

    def new_key(self):
        self.keys += 1
        return self.keys

    def new_row(self):
        self.rows += 1
        return self.rows * 1000


def list_names(names):
    return ", ".join(map(identifier, names))


def choose_identity(author, layout):
    partitioned, harmful, round_ = layout == "partitions", not author.harmless, author.round
    return author.pick({
        "default": 8, "identity_full": 4, "identity_index": 2, "mixed_identities": 5 * partitioned,
        "key_in_partitions": 4 * (partitioned and harmful), "deferrable_key": 3 * harmful,
        "keyless": 2 * (harmful and not round_.compacted and not round_.plain),
        "insert_only": not round_.compacted and round_.membership != "patterns"})


def refuses_generated_identity(round_):
    """From version 18 on PostgreSQL refuses UPDATE and DELETE with FULL and a generated column that isn't published."""
    return round_.main.version >= 18 and (round_.has_publication or not round_.sends_generated)


def list_warnings_of_full(author):
    return ["key_not_logged"] * ("generated_columns" in author.scenario.features
                                 and refuses_generated_identity(author.round))


def allows_full_with_generated(round_):
    """Patterns and relays keep such a table writable by not sending its changes, which leaves nothing to compare."""
    return not (refuses_generated_identity(round_) and (HAS_RELAY or round_.membership == "patterns"))


def create_table(author):
    scenario, dice = author.scenario, author.random
    # A publication for all tables sends each child to a topic of its own, which is no difference.
    unsent_children = not author.harmless and author.round.membership != "all_tables"
    layout = author.pick({"one table": 6, "partitions": 4, "inheritance": 2 * unsent_children,
                          "inheritance_option": 2 * (not author.harmless)})
    identity = choose_identity(author, layout)
    # A topic that gets only inserts isn't meant to equal its table after a migration, so there is no warning.
    author.harmless |= identity == "insert_only"
    name = ODD_TABLE if author.maybe("odd_names", 0.06) else "t"
    key = [author.new_name() for _ in range(dice.choice([1, 1, 1, 2]))]
    columns = [f"{identifier(column)} {dice.choice(KEY_TYPES)} NOT NULL" for column in key]
    columns += ["v bigint NOT NULL"] + ["p integer NOT NULL"] * (layout == "partitions")
    columns += [f"{identifier(author.new_name())} {author.new_type().name}" + dice.choice(["", "", "", " NOT NULL"])
                for _ in range(dice.randint(0, 5))]
    is_never_full = identity in ("default", "identity_index", "insert_only")
    if author.maybe("generated_columns", 0.15 * (is_never_full or allows_full_with_generated(author.round))):
        columns.append(f"{identifier(author.new_name())} bigint GENERATED ALWAYS AS (v * 2) STORED")
    own_enum = author.maybe("rename_label", 0.1 * (not author.harmless))
    if own_enum:
        author.run(f"CREATE TYPE mood AS ENUM ({', '.join(map(literal, TYPES['mood'].samples))})")
        columns.append(f"{identifier(author.new_name())} mood")
    dice.shuffle(columns)
    index = key + ["p"] * (layout == "partitions" and identity != "key_in_partitions")
    dice.shuffle(index)
    keyless = identity in ("keyless", "insert_only")
    ending = " PARTITION BY RANGE (p)" if layout == "partitions" else ""
    author.run(f"CREATE TABLE {identifier(name)} ({', '.join(columns)}){ending}", name=name, options={}, layout=layout,
               identity=identity, key=key, index=index, keyless=keyless, parts={}, own_enum=own_enum,
               warns=WARNINGS.get(identity, []) + WARNINGS.get(layout, []),
               unique=not keyless and identity != "key_in_partitions" and not layout.startswith("inheritance"))
    if identity != "key_in_partitions":
        add_key(author, scenario.table)
    set_identity(author, scenario.table)
    if layout == "partitions":
        for low in range(0, 30, 10)[:dice.randint(1, 3)]:
            add_partition(author, low)
    elif layout != "one table":
        for _ in range(dice.randint(1, 2)):
            add_child(author)


def add_key(author, table):
    scenario = author.scenario
    if scenario["identity"] == "identity_index":
        author.run(f"CREATE UNIQUE INDEX ON {table} ({list_names(scenario['index'])})")
    elif not scenario["keyless"]:
        deferrable = " DEFERRABLE" if scenario["identity"] == "deferrable_key" else ""
        author.run(f"ALTER TABLE {table} ADD PRIMARY KEY ({list_names(scenario['index'])}){deferrable}")


def set_identity(author, table):
    """PostgreSQL doesn't pass a replica identity on to partitions and children."""
    identity = author.scenario["identity"]
    if identity in ("mixed_identities", "key_in_partitions"):
        identity = author.random.choice(["default", "identity_full"] + ["identity_index"] * (identity[0] == "m"))
    if identity == "identity_index":
        index = author.round.main.value(f"SELECT min(indexrelid::regclass::text) FROM pg_index "
                                        f"WHERE indrelid = to_regclass({literal(table)}) AND indisunique")
        author.run(f"ALTER TABLE {table} REPLICA IDENTITY USING INDEX {index}")
    elif identity in ("identity_full", "deferrable_key", "keyless"):
        is_above_weaker = table == author.scenario.table and identity != author.scenario["identity"]
        author.run(f"ALTER TABLE {table} REPLICA IDENTITY FULL",
                   warns=["child_identity"] * is_above_weaker + list_warnings_of_full(author))


def create_lookalike(author, table):
    """Creates a table with the same columns in another order, and one that was dropped."""
    columns = [f"{column.sql} {column.type_name}" + " NOT NULL" * column.not_null
               + " GENERATED ALWAYS AS (v * 2) STORED" * column.generated for column in author.scenario.columns]
    columns.append("gone integer")
    author.random.shuffle(columns)
    author.run(f"CREATE TABLE {table} ({', '.join(columns)})")
    author.run(f"ALTER TABLE {table} DROP gone")


def add_partition(author, low, fill=None):
    """Adds the partition for ten values of p. fill() writes to it before it is attached."""
    scenario, table, bounds = author.scenario, f"p{low}", f"FOR VALUES FROM ({low}) TO ({low + 10})"
    leaves, parts = [table], scenario["parts"] | {table: low}
    if fill or author.maybe("reordered_partitions", 0.25):
        create_lookalike(author, table)
        if fill:
            fill(table)
        # With all tables published, its rows move from a topic of its own, whose snapshot may still be waiting.
        moves = bool(fill) and author.round.membership == "all_tables"
        # If it commits without a replica identity, nothing tells later whether its rows were changed meanwhile.
        # So a snapshot that hasn't ended when it gets one must also have the rows that were written since.
        is_withheld = (bool(fill) and author.round.membership == "patterns" and scenario["identity"] in LATE_IDENTITIES
                       and not author.round.main.in_transaction())
        author.run(f"ALTER TABLE {scenario.table} ATTACH PARTITION {table} {bounds}", parts=parts,
                   warns=["table_gone"] * moves + ["redefined"] * is_withheld, repeats=moves or is_withheld)
    elif author.maybe("subpartitions", 0.2):
        leaves = [f"{table}_{remainder}" for remainder in (0, 1)]
        author.run(f"CREATE TABLE {table} PARTITION OF {scenario.table} {bounds} PARTITION BY HASH (p)", parts=parts)
        for remainder, leaf in enumerate(leaves):
            author.run(f"CREATE TABLE {leaf} PARTITION OF {table} FOR VALUES WITH (MODULUS 2, REMAINDER {remainder})")
    else:
        author.run(f"CREATE TABLE {table} PARTITION OF {scenario.table} {bounds}", parts=parts)
    for leaf in leaves:
        if scenario["identity"] == "key_in_partitions":
            add_key(author, leaf)
        set_identity(author, leaf)


def add_child(author):
    scenario = author.scenario
    table = next(name for name in map("child{}".format, itertools.count()) if name not in scenario["parts"])
    parent = author.random.choice([scenario.table, scenario.table, *scenario["parts"]])
    author.run(f"CREATE TABLE {table} () INHERITS ({parent})", parts=scenario["parts"] | {table: None})
    add_key(author, table)
    set_identity(author, table)


def choose_options(author):
    scenario, round_, dice = author.scenario, author.round, author.random
    identity, options = scenario["identity"], {}
    others = [column.name for column in scenario.columns
              if column.name not in [*scenario["key"], "v", "p"] and not column.generated]
    dice.shuffle(others)
    filters = round_.main.version >= 15 and not round_.takes_new_tables
    if identity == "insert_only":
        options["operations"] = ["insert"]
    if scenario["layout"] == "inheritance":
        options["children"] = False
    elif scenario["layout"] == "inheritance_option" and (round_.membership != "tables" or HAS_RELAY):
        options["children"] = True  # otherwise no pattern matches the children, so the default sends them
    if identity != "insert_only" and author.maybe("key_option", 0.8 if identity == "deferrable_key" else 0.1):
        options["key"] = scenario["index"][::-1]
    if author.maybe("partition_by", 0.4 if round_.compacted else 0.1):
        options["partition_by"] = scenario["key"][:1]
    first = next(column for column in scenario.columns if column.name == scenario["key"][0])
    if filters and first.type_name != "amount" and author.maybe("where", 0.15):
        options["where"] = ("v % 3 <> 1" if identity in ("identity_full", "keyless")
                            else f"{first.sql} > {literal(first.type.key(dice.randint(2, 8)))}")
    if (filters and round_.membership == "tables" and others and identity in ("default", "identity_index")
            and author.maybe("columns", 0.2)):
        options["columns"] = {"except": [others.pop()]}
    if others and author.maybe("mask", 0.1):
        options["mask"] = {others.pop(): dice.choice(["hash", "omit", {"truncate": 2}, {"replace": "***"}])}
    return options


def publish(author, options):
    """Adds the table to the round's publication, if it has one, and returns the options that the pipeline is given."""
    causes = [] if author.is_outbox else repairs.choose_auto_delete(author.scenario)
    given = options | ({"auto_delete": causes} if causes else {})
    if author.round.membership == "tables":
        return given
    if author.round.membership == "publication":
        where = f" WHERE ({options['where']})" if "where" in options else ""
        author.run(f"ALTER PUBLICATION generated ADD TABLE ONLY {author.scenario.table}{where}", options=options)
    return {name: value for name, value in given.items() if name != "where"}


def join_at_start(author, options):
    given = publish(author, options)
    author.run("SELECT 'the pipeline begins with this table'", options=options, first=(author.scenario.table, given),
               auto_delete=given.get("auto_delete", ()))


def join(author, options):
    given = publish(author, options)
    call = "add_table" if author.round.membership == "tables" else "set_table"
    if given or call == "add_table":
        author.run(f"SELECT kafka.{call}('$pipeline', {literal(author.scenario.table)}, {json_literal(given)})",
                   options=options, auto_delete=given.get("auto_delete", ()))
