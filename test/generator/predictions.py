"""Compares what kafka.check() predicts for a random pipeline with what happens when the pipeline is created.

For each seed of the arguments it prints a line "ok - ..." or "not ok - ..." with the outcomes that have occurred.
test/t/pipelines/check_predictions.pl runs it.
"""
import os
import sys
import time
from dataclasses import dataclass

from consumer import PATIENCE, Topics
from database import Session, SqlError
from definitions import Definition
from registry import Registry
from values import DEFINITIONS

# The words by which the rows of kafka.check() predict something
NOT_SENT = ", but is not sent"
STOPS = "stops the pipeline"
DEAD_LETTERS = "becomes a dead letter"
REFUSED_WRITES = "PostgreSQL refuses its UPDATEs and DELETEs"
LOST_TRUNCATE = "its TRUNCATEs can't be sent"
# The rows of a table that kafka.warnings has no equal of, when the pipeline begins
OTHER_PREDICTIONS = (STOPS, DEAD_LETTERS, REFUSED_WRITES, LOST_TRUNCATE)
NO_IDENTITY = "55000", "42P10"  # the SQLSTATEs with which PostgreSQL refuses writes because of a publication


@dataclass
class Prediction:
    rows: list  # of item, state, found and hint

    def of_tables(self):
        return [(item.removeprefix("table "), state, found) for item, state, found, _ in self.rows
                if item.startswith("table ")]

    def tables_with(self, words):
        return {table for table, _, found in self.of_tables() if words in found}

    def is_refused(self):
        return any(state == "missing" for _, state, _, _ in self.rows)

    def sent_tables(self):
        return self.tables_with("") - self.tables_with(NOT_SENT)

    def warnings(self):
        return {(table, found) for table, state, found in self.of_tables()
                if state == "warning" and not any(words in found for words in OTHER_PREDICTIONS)}

    def identities(self):
        return {found.partition("ALTER TABLE ")[2].partition(";")[0] for item, _, found, _ in self.rows
                if item == "replica identity" and found.startswith("the pipeline will")}


class Trial:
    """Creates the pipeline of a seed, and notes each difference from the prediction."""

    def __init__(self, seed, admin, owner):
        self.admin, self.owner = admin, owner
        self.outcomes = set()  # what has happened
        self.name = f"predicted{os.getpid()}x{seed}"
        self.definition = Definition(seed, self.name, admin.version)
        self.arguments = self.definition.format_arguments()
        self.prediction = Prediction([])
        self.differences = []

    def compare(self, what, predicted, observed, reason=None):
        if observed:
            self.outcomes.add(what)
        if predicted != observed:
            self.differences.append(f"{what}: predicted {predicted or 'no'}, observed {reason or observed or 'no'}")

    def check(self, arguments):
        return Prediction(self.owner.query(f"SELECT * FROM kafka.check('kafka', '{self.name}'{arguments})"))

    def select(self, columns, view):
        return {tuple(row) for row in
                self.admin.query(f"SELECT {columns} FROM kafka.{view} WHERE pipeline = '{self.name}'")}

    def find_kinds(self, prediction):
        """Each partition or child has its own reason, and both functions show only one of a kind."""
        kinds = {(table, reason): kind for table, reason, kind in
                 self.admin.query('SELECT "table"::regclass, reason, kind FROM kafka.warning')}
        return {(table, kinds.get((table, reason), reason)) for table, reason in prediction.warnings()}

    def list_identities(self):
        return {row[0] for row in self.admin.query("""
            SELECT c.oid::regclass || ' REPLICA IDENTITY ' || coalesce('USING INDEX ' || i.relname, 'FULL')
            FROM pg_class c LEFT JOIN pg_index x ON x.indrelid = c.oid AND x.indisreplident
            LEFT JOIN pg_class i ON i.oid = x.indexrelid WHERE c.relreplident IN ('f', 'i')""")}

    def has_stopped(self):
        """Waits until Kafka has everything, or the pipeline has stopped."""
        deadline = time.monotonic() + PATIENCE
        while time.monotonic() < deadline:
            try:
                if self.admin.value(f"SELECT kafka.wait_for_snapshots('{self.name}', timeout => '1s')") == "t":
                    return False
            except SqlError:
                if self.select("state", "pipelines") != {("failed",)}:
                    raise
                return True
        raise TimeoutError(self.select("state, reason", "pipelines"))

    def create(self):
        """Returns why the pipeline doesn't start, or None."""
        try:
            self.owner.query(f"CALL kafka.create_pipeline('{self.name}', 'kafka', {self.arguments})")
        except SqlError as error:
            return str(error)
        return str(self.select("reason", "pipelines")) if self.has_stopped() else None

    def write(self):
        """Writes to each table that holds rows. Returns those whose writes PostgreSQL refuses."""
        refused = set()
        for table in self.definition.tables:
            for statement in [] if table.is_partitioned else self.definition.list_writes(table):
                try:
                    self.admin.query(statement)
                except SqlError as error:
                    if error.sqlstate not in NO_IDENTITY or statement.startswith("INSERT"):
                        raise
                    refused.add(table.name)
        return refused

    def compare_writes(self, sent):
        """A user's publication can break the writes of a table that the pipeline leaves out."""
        refusing = self.write()
        refused = set()
        for table in self.definition.tables:
            names = {f"s.{table.name}", f"s.{table.root.name}" if table.root and table.root.is_partitioned else None}
            if table.name in refusing:
                refused |= names & sent or (set() if self.definition.publication else {f"s.{table.name}"})
        self.compare("refused writes", self.prediction.tables_with(REFUSED_WRITES), refused)

    def compare_records(self):
        stopped = self.has_stopped() and self.select("reason", "pipelines")
        self.compare("stop", bool(self.prediction.tables_with(STOPS)), bool(stopped), stopped)
        self.compare("dead letters", bool(self.prediction.tables_with(DEAD_LETTERS)),
                     self.select("dead_letters", "stat_pipelines") != {("0",)})

    def compare_running(self, identities):
        prediction = self.prediction
        sent = {table for table, in self.select('"table"', "pipeline_tables")}
        warnings = self.select('"table", kind', "warnings")
        self.compare("sent tables", prediction.sent_tables(), sent)
        self.compare("warnings", self.find_kinds(prediction), warnings)
        self.compare("new identities", prediction.identities(), self.list_identities() - identities)
        stored = self.check("")
        self.compare("stored options", (False, sent, warnings), (stored.is_refused(), stored.sent_tables(),
                                                                 self.find_kinds(stored)))
        self.compare_writes(sent)
        self.compare_records()

    def run(self, topics):
        for statement in self.definition.statements:
            try:
                self.admin.query(statement)
            except SqlError:
                if "PUBLICATION" not in statement:  # it can't have an unlogged table, and then it is missing
                    raise
        for name, policy in self.definition.existing_topics.items():
            topics.create(name, policy)
        identities = self.list_identities()
        self.prediction = self.check(f", {self.arguments}")
        refusal = self.create()
        self.compare("refusal", self.prediction.is_refused(), refusal is not None, refusal)
        if refusal is None:
            self.compare_running(identities)

    def clean_up(self):
        self.admin.query(f"CALL kafka.drop_pipeline_if_exists('{self.name}', force => true)")
        self.admin.query("DROP PUBLICATION IF EXISTS theirs; DROP SCHEMA s CASCADE")

    def describe(self):
        rows = [" | ".join(filter(None, row[:3])) for row in self.prediction.rows
                if row[0].startswith(("table ", "replica identity")) or row[1] == "missing"]
        return [*self.differences, *self.definition.statements, f"existing topics: {self.definition.existing_topics}",
                f"CALL kafka.create_pipeline('{self.name}', 'kafka', {self.arguments})", *rows]


def set_up(admin):
    admin.query(DEFINITIONS + f"""
        CREATE EXTENSION transactional_kafka;
        CREATE SERVER kafka FOREIGN DATA WRAPPER transactional_kafka
          OPTIONS ("bootstrap.servers" '{os.environ["BROKER"]}', "schema.registry.url" '{Registry().url}');
        CREATE ROLE owner REPLICATION;
        CREATE ROLE stranger;
        GRANT USAGE ON FOREIGN SERVER kafka TO owner;
        CREATE USER MAPPING FOR owner SERVER kafka OPTIONS (mask_key '{"k" * 32}');""")


def main(seeds):
    admin, owner = Session("postgres"), Session("postgres")
    topics = Topics(os.environ["BROKER"])
    topics.prefixes = f"predicted{os.getpid()}x"
    set_up(admin)
    owner.query("SET ROLE owner")
    for seed in seeds:
        trial = Trial(seed, admin, owner)
        trial.run(topics)
        trial.clean_up()
        print(f"{'not ' if trial.differences else ''}ok - seed {seed}: {', '.join(sorted(trial.outcomes))}")
        for line in trial.describe() if trial.differences else ():
            print(f"# {line}")
        sys.stdout.flush()
    topics.delete_all()


if __name__ == "__main__":
    main([int(seed) for seed in sys.argv[1:]])
