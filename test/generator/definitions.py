"""Makes random tables, and random arguments of create_pipeline() for them, which need not fit.

The tables of tables.py can always be sent, and are made for a running pipeline. These are made to be refused too.
"""
import json
import random
from dataclasses import dataclass

from database import literal
from values import TYPES

KEY_TYPES = ["integer"] * 12 + [name for name, each in TYPES.items() if each.key]
# A table with REPLICA IDENTITY FULL may have any of them.
VALUE_TYPES = [name for name in TYPES if name != "numeric(5,-2)"]
COLUMNS = ["id", "p", "u", "v", "g"]
OPERATIONS = [["insert"], ["insert", "update"], ["insert", "delete"], ["insert", "update", "delete", "truncate"]]
OUTBOX = {"topic": "{}.events", "id": "id", "key": "p", "payload": "u"}

# Options of a pipeline that are chosen independently, each with its probability
PIPELINE_OPTIONS = [
    (0.4, {"set_replica_identity": True}), (0.2, {"topic_config": {"cleanup.policy": "compact"}}),
    (0.3, {"generated_columns": False}), (0.15, {"default_key": "primary_key"}), (0.07, {"partitions": "leaf"}),
    (0.1, {"skip_unchanged": True}), (0.2, {"scalars": "debezium"}), (0.2, {"undeliverable": "dead_letter"}),
    (0.1, {"key_format": "json", "bare_key": True}), (0.1, {"key_format": "string"}), (0.05, {"rename": {"v": "u"}}),
    (0.1, {"snapshot": "none"}), (0.05, {"snapshot_metadata": True}), (0.05, {"transaction_metadata": True}),
    (0.03, {"create_topics": False}), (0.03, {"partitions": None}),
]
ENCODINGS = [{}] * 5 + [{"envelope": "plain"}, {"envelope": "unwrapped"}, {"schemas": True}, {"format": "avro"},
                        {"format": "protobuf"}, {"format": "json_schema"}]


@dataclass
class Table:
    name: str
    key_type: str
    value_type: str
    partition: int | None = None  # the value of the column p that it takes
    root: "Table | None" = None
    is_partitioned: bool = False


class Definition:
    """Has the statements that make the tables of a seed, and the arguments for a pipeline of them."""

    def __init__(self, seed, pipeline, version):
        self.random = random.Random(f"definition {seed}")
        self.pipeline = pipeline
        self.version = version
        self.statements = ["CREATE SCHEMA s AUTHORIZATION owner"]
        self.tables = []
        for name in ["a", "b", "c"][:self.random.choice([1, 1, 2, 3])]:
            self.make_family(name)
        self.named = self.publication = None
        self.members = []  # the names of the tables that the pipeline probably gets
        self.options = dict(self.random.choice(ENCODINGS))
        self.choose_tables()
        self.choose_options()
        self.existing_topics = {f"{pipeline}.s.{table.name}": self.random.choice(["compact", "delete"])
                                for table in self.tables if self.maybe(0.08)}
        if "progress_topic" in self.options and self.maybe(0.7):
            self.existing_topics[self.options["progress_topic"]] = self.random.choice(["compact", "delete"])

    def maybe(self, probability):
        return self.random.random() < probability

    def format_arguments(self):
        """Returns those that follow the server and the pipeline."""
        tables = self.named and literal("{" + ",".join(f"s.{name}" for name in self.named) + "}")
        publication = self.publication and literal(self.publication)
        return f"{tables or 'NULL'}, {publication or 'NULL'}, {literal(json.dumps(self.options))}"

    def add_table(self, table, definition, unlogged=0.0):
        persistence = "UNLOGGED " if self.maybe(unlogged) else ""
        self.tables.append(table)
        self.statements += [f"CREATE {persistence}TABLE s.{table.name} {definition}",
                            f"ALTER TABLE s.{table.name} OWNER TO {'stranger' if self.maybe(0.04) else 'owner'}"]

    def make_family(self, name):
        layout = self.random.choice(["plain"] * 3 + ["partitioned", "inherited"])
        root = Table(name, self.random.choice(KEY_TYPES), self.random.choice(VALUE_TYPES),
                     is_partitioned=layout == "partitioned")
        columns = (f"(id {root.key_type} NOT NULL, p int NOT NULL, u int NOT NULL, v {root.value_type}, "
                   f"g int NOT NULL {'GENERATED ALWAYS AS (u * 2) STORED' if self.maybe(0.3) else 'DEFAULT 0'})")
        if root.is_partitioned:
            self.add_table(root, f"{columns} PARTITION BY LIST (p)")
        else:
            self.add_table(root, columns, unlogged=0.04 * (layout == "plain"))
        has_key = self.give_key(root)
        for number in range(0 if layout == "plain" else 2):
            child = Table(f"{name}{number}", root.key_type, root.value_type, number, root)
            self.add_table(child, f"PARTITION OF s.{name} FOR VALUES IN ({number})" if root.is_partitioned else
                           f"() INHERITS (s.{name})", unlogged=0.08)
            self.give_key(child, inherited=has_key and root.is_partitioned)

    def give_key(self, table, inherited=False):
        """Gives the table indexes and a replica identity. Returns whether it has got a primary key."""
        name = f"s.{table.name}"
        extra = ", p" if table.is_partitioned or self.maybe(0.15) else ""
        has_key = not inherited and self.maybe(0.7)
        if has_key:
            column = "g" if self.maybe(0.08) else "id"
            deferrable = " DEFERRABLE" if self.maybe(0.08) else ""
            self.statements.append(f"ALTER TABLE {name} ADD PRIMARY KEY ({column}{extra}){deferrable}")
        identities = ["DEFAULT"] * 12 + ["FULL"] * 4 + ["NOTHING"]
        if self.maybe(0.35):
            self.statements.append(f"CREATE UNIQUE INDEX {table.name}_unique ON {name} (u{extra})")
            identities += [f"USING INDEX {table.name}_unique"] * 6
        self.statements.append(f"ALTER TABLE {name} REPLICA IDENTITY {self.random.choice(identities)}")
        return has_key

    def choose_columns(self):
        return [column for column in COLUMNS if self.maybe(0.5 if column in "vg" else 0.85)] or ["id"]

    def choose_tables(self):
        names = [table.name for table in self.tables if self.maybe(0.1 if table.root else 0.95)] or ["a"]
        way = self.random.choice(["tables", "tables", "include", "include", "both", "publication", "publication"])
        self.members = [name for name in names if len(name) == 1 or way == "tables"]
        if way in ("tables", "both"):
            self.named = names[:1] if way == "both" else names + names[:self.maybe(0.02)]
        if way in ("include", "both") or self.maybe(0.1):
            self.options["include"] = [self.random.choice([r"s\..*", r"s\..*", r"s\.[ab]\d?"])]
        if self.maybe(0.1):
            self.options["exclude"] = [self.random.choice([r"s\.b.*", r"s\.a1"])]
        if self.maybe(0.15):
            self.options["expect"] = [r"s\..*"]
        if way == "publication":
            self.make_publication(names)

    def make_publication(self, names):
        via_root = self.maybe(0.6)
        members = []
        for name in names:
            columns = f" ({', '.join(each for each in self.choose_columns() if each != 'g') or 'id'})"
            # Version 14 draws these numbers too, so that a seed makes the same other choices on each version.
            selection = ((columns if via_root and self.maybe(0.2) else "") +
                         (" WHERE (u > 0)" if via_root and self.maybe(0.2) else ""))
            members.append(f"ONLY s.{name}" + (selection if self.version >= 15 else ""))
        publish = self.random.choice(["insert, update, delete, truncate"] * 4 + ["insert", "insert, update"])
        self.publication = "theirs"
        self.statements += [f"CREATE PUBLICATION theirs FOR TABLE {', '.join(members)} "
                            f"WITH (publish = '{publish}', publish_via_partition_root = {via_root})",
                            "ALTER PUBLICATION theirs OWNER TO owner"]

    def choose_table_options(self):
        pick = self.random.choice
        topic = f"{self.pipeline}.{pick(['shared', 'shared', 's.a', 's_b', 'dead_letter', 'snapshot'])}"
        columns = self.choose_columns() if self.maybe(0.5) else {"except": [pick(COLUMNS)]}
        if self.maybe(0.06):
            return {"route": "outbox", "outbox": OUTBOX | {"topic": OUTBOX["topic"].format(self.pipeline)}}
        candidates = [
            (0.2, "columns", columns), (0.15, "where", f"{pick('pu')} >= 0"), (0.2, "operations", pick(OPERATIONS)),
            (0.2, "key", pick([["id"], ["u"], ["id", "p"], ["g"], None])), (0.08, "partition_by", [pick("pu")]),
            (0.2, "mask", {pick(COLUMNS): pick(["omit", "hash"])}), (0.12, "topic", topic),
            (0.04, "ignore_warnings", "all"), (0.04, "rename", {"u": "p"})]
        return {name: value for probability, name, value in candidates if self.maybe(probability)}

    def choose_options(self):
        for probability, options in PIPELINE_OPTIONS:
            if self.maybe(probability):
                self.options |= options
        if self.maybe(0.25):
            self.options["operations"] = self.random.choice(OPERATIONS)
        if self.maybe(0.1):
            sharing = self.random.choice([{}, {"shared": True}, {"shared": True}, {"key_field": "tenant"},
                                          {"key_field": "id"}])
            self.options["topic_rules"] = [{"pattern": r".*\.s\.[ab]", "topic": f"{self.pipeline}.merged"} | sharing]
        if self.maybe(0.05):
            self.options["progress_topic"] = f"{self.pipeline}.progress"
        chosen = {f"s.{table.name}": self.choose_table_options() for table in self.tables
                  if self.maybe(0.45 if table.name in self.members else 0.01)}
        for table in self.tables:
            is_first_child = table.partition == 0 and table.root.name in self.members
            if is_first_child and self.maybe(0.02 if table.root.is_partitioned else 0.5):
                chosen.setdefault(f"s.{table.root.name}", {})["children"] = True
        if chosen:
            self.options["tables"] = chosen

    def list_writes(self, table):
        """Returns an INSERT, an UPDATE and a DELETE of a table that holds rows."""
        number = self.tables.index(table) + 1
        key = literal(TYPES[table.key_type].key(number))
        value = TYPES[table.value_type].sample(self.random)
        return [f"INSERT INTO s.{table.name} (id, p, u, v) VALUES ({key}, {table.partition or 0}, {number}, {value})",
                f"UPDATE ONLY s.{table.name} SET v = NULL", f"DELETE FROM ONLY s.{table.name}"]
