"""Creates and fills the tables of a scenario under column_rules. A column that the model hides gets marked values."""
import collections
import json
import random

import leaks
from database import identifier, literal
from rule_model import PERSONAL, STRUCTURAL, UNSENT, Model, Table
from scenario import json_literal
from tables import list_names

FORMS = {"text": "{}", "character varying(40)": "{}", "jsonb": "jsonb_build_object('a', {})", "text[]": "ARRAY[{}]"}


class Refused(Exception):
    """The model can't follow a failed statement."""


class Writer:
    def __init__(self, scenario):
        self.scenario = scenario
        self.round = scenario.round
        self.random = random.Random(f"rules of scenario {scenario.seed}")
        self.model = Model(self.round.rules, self.round.options.get("partitions") == "leaf")
        self.serials = collections.Counter()
        self.marked = set()
        self.counts = collections.Counter()
        self.round.writers.append(self)

    def run(self, sql):
        if not self.scenario.run(sql):
            raise Refused(self.scenario.steps[-1].outcome)

    def call(self, function, table, options):
        self.run(f"SELECT kafka.{function}('$pipeline', {literal(table.sql)}, {json_literal(options)})")

    def store_rules(self, rules):
        self.model.replace_rules(rules)
        self.run(f"SELECT kafka.alter_pipeline('$pipeline', $rules) /* its own: {json.dumps(rules)} */")

    def count(self, what):
        self.serials[what] += 1
        return self.serials[what]

    def new_name(self, *stems):
        stem = self.random.choice(stems)
        return f"{stem}{self.count(stem)}"

    def new_type(self):
        return self.random.choice(["text"] * 4 + list(FORMS))

    def new_mark(self):
        mark = leaks.write_mark(self.scenario.schema, self.count("values"))
        self.marked.add(mark)
        return mark

    def new_value(self, table, column):
        """No truncation reaches the mark."""
        if table.columns[column] == "integer":
            return str(self.count("values"))
        end = f"plain{self.count('values')}" if self.model.is_allowed(table, column) else self.new_mark()
        text = literal(f"{self.random.randrange(10**6):06} {end}")
        is_toasted = table.columns[column] == "text" and column != table.key and self.random.random() < 0.05
        return FORMS[table.columns[column]].format(text + " || noise(1, 4000)" * is_toasted)

    def release(self):
        """Notes the marked values that stand in allowed columns now. Those that are gone by now stay secret."""
        selects = []
        for table in self.model.tables:
            if allowed := [column for column in table.columns if self.model.is_allowed(table, column)]:
                selects.append(f"SELECT ROW({list_names(allowed)})::text FROM ONLY {table.sql}")
        self.model.released |= leaks.find_marks(repr(self.round.main.query(" UNION ALL ".join(selects))).encode())

    def note_masks(self):
        for table in self.model.list_sent():
            masks = {column: self.model.find_mask(table, column) for column in table.columns}
            for version, in self.round.main.query(f"SELECT v FROM {table.sql}"):
                table.former_masks.setdefault(version, []).append(masks)

    def list_leaves(self, table):
        return [table] * (not table.is_partitioned) + self.model.list_children(table)

    def list_ordinary(self, table):
        return [column for column in table.columns if column not in (table.key, *STRUCTURAL)]

    def design_table(self, name, key):
        names = self.random.sample([*PERSONAL, "ssn", "card", "city", "other"], 5) + ["note", "state"]
        self.random.shuffle(names)
        columns = {key: "integer" if key == "id" else "text", "v": "bigint", "p": "integer", "bulk": "text"}
        return Table(self.scenario.schema, name, columns | {each: self.new_type() for each in names}, key)

    def design_copy(self, table, name):
        return Table(table.schema, name, dict(table.columns), table.key)

    def create(self, table, ending=""):
        columns = [f"{identifier(name)} {type_}" for name, type_ in table.columns.items()]
        self.random.shuffle(columns)
        self.run(f"CREATE TABLE {table.sql} ({', '.join(columns)}, PRIMARY KEY ({identifier(table.key)}, p)){ending}")
        self.adopt(table)

    def adopt(self, table):
        """With REPLICA IDENTITY FULL the old rows have the hidden values too."""
        self.model.tables.append(table)
        table.is_member = not table.name.startswith(UNSENT)
        if self.scenario.seed % 2:
            self.run(f"ALTER TABLE {table.sql} REPLICA IDENTITY FULL")
        if table.is_member and not (table.parent and table.parent.is_partitioned):
            self.join(table)

    def join(self, table):
        table.is_member = table.is_listed = True
        if self.round.turn > 0 and not self.round.takes_new_tables:
            self.call("add_table", table, {})

    def insert(self, table, **given):
        values = {column: self.new_value(table, column) for column in [table.key, *self.list_ordinary(table)]}
        values |= {"v": str(self.count("rows") * 1000), "p": str(table.p)} | given
        self.run(f"INSERT INTO {table.sql} ({list_names(values)}) VALUES ({', '.join(values.values())})")

    def choose_row(self, table):
        return f"WHERE v = (SELECT {self.random.choice(['min', 'max'])}(v) FROM ONLY {table.sql})"

    def update(self, table):
        changes = "".join(f", {identifier(column)} = {self.new_value(table, column)}"
                          for column in [table.key, *self.list_ordinary(table)] if self.random.random() < 0.4)
        self.run(f"UPDATE ONLY {table.sql} SET v = v + 1{changes} {self.choose_row(table)}")

    def delete(self, table):
        self.run(f"DELETE FROM ONLY {table.sql} {self.choose_row(table)}")

    def insert_and_delete(self, table, **given):
        """Only the WAL has these values, so nothing can release them."""
        self.insert(table, **given)
        self.run(f"DELETE FROM ONLY {table.sql} WHERE v = {self.serials['rows'] * 1000}")

    def write(self, table):
        """Each leaf gets a change, so each name that a transaction gives to a column counts."""
        for leaf in self.list_leaves(table):
            if not self.round.main.query(f"SELECT FROM ONLY {leaf.sql} LIMIT 1"):
                self.insert(leaf)
            self.random.choice([self.insert] * 3 + [self.update] * 3 + [self.delete, self.insert_and_delete])(leaf)
