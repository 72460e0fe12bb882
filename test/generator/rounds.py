"""A round is one database and one pipeline, which many scenarios share.

All scenarios take their first turn, then all their second, and so on. The pipeline is created after turn 0, and it
meets a fault before each later one.
"""
import itertools
import os
import random
import re
import signal
import time
import traceback

import compare
import migrations
import outbox
import repairs
import values
import verdict
import verification
from consumer import Topics
from database import Session, SqlError, literal
from features import ENABLED, HAS_RELAY, Dice
from formats import Reader
from registry import Registry
from scenario import DESCRIBE, Scenario, json_literal

SEEDS_IN_ROUND = 50
PATIENCE = 300
VERIFIED_EVERY = int(os.environ.get("TK_VERIFY_EVERY", 10))  # rounds
DATABASE, TEMPLATE = "generated", "generated_template"
FAILPOINTS = ["transaction-decoded", "after-append", "after-flush", "after-prepare-commit", "before-kafka-commit",
              "after-kafka-commit", "snapshot-chunk", "snapshot-chunk", "snapshot-finished"]


class PipelineStopped(Exception):
    pass


def wait_until(what, condition):
    deadline = time.monotonic() + PATIENCE
    while not (result := condition()):
        if time.monotonic() > deadline:
            raise TimeoutError("timed out waiting for " + what)
        time.sleep(0.02)
    return result


def administer(sql, port=None):
    session = Session("postgres", port)
    try:
        return session.query(sql)
    finally:
        session.close()


def try_connect(database, port=None):
    try:
        return Session(database, port)
    except SqlError:
        return None


class Lane:
    """What the rounds on one server share."""
    stores = True  # whether the relay of its next rounds stores rows

    def __init__(self, name, broker):
        self.name = name
        self.serial = itertools.count()
        self.registry = Registry()
        self.broker = broker
        self.topics = Topics(broker)
        self.uncommitted = Topics(broker, "read_uncommitted")
        self.create_template(None, values.DEFINITIONS)

    def make_round(self, number, automatic):
        return Round(number, self, automatic)

    def create_template(self, port, definitions):
        administer(f"DROP DATABASE IF EXISTS {TEMPLATE}", port)
        administer(f"CREATE DATABASE {TEMPLATE} TEMPLATE template0 ENCODING 'UTF8' LOCALE 'C'", port)
        template = Session(TEMPLATE, port)
        template.query(f"""
            CREATE EXTENSION transactional_kafka;
            CREATE SERVER kafka FOREIGN DATA WRAPPER transactional_kafka
              OPTIONS ("bootstrap.servers" {literal(self.broker)}, "schema.registry.url" {literal(self.registry.url)});
            CREATE USER MAPPING FOR CURRENT_USER SERVER kafka OPTIONS (mask_key {literal(compare.MASK_KEY)});
            {definitions}""")
        self.version = template.version
        template.close()


class Round:
    """Round None has default options and no faults."""
    turns = 6
    memberships = {"tables": 3, "publication": 1, "all_tables": 1, "patterns": 1}
    port = None  # that of PGPORT
    has_short_transactions = False  # none outlasts its turn
    has_event_triggers = True  # those of a relay
    source = None  # the round that has the rows, if this one is a relay that stores none
    consumer = compare.Consumer

    def __init__(self, number, lane, automatic=False):
        self.number = number
        self.auto_repair = automatic and ("rows" if number is not None and number % 8 == 7 else "all")
        self.lane = lane
        self.features = set()
        self.random = random.Random(f"round {number}")
        dice = Dice(self.random, self.features, set() if number is None else ENABLED)
        self.membership = dice.pick(self.memberships)
        self.takes_new_tables = self.membership in ("all_tables", "patterns")
        self.has_publication = self.membership in ("publication", "all_tables")
        self.choose_options(dice)
        self.choose_faults(dice)
        self.began = time.strftime("%T")
        # kafka.verify() and auto_repair read whole topics, so these must be new.
        self.is_verified = automatic or number is not None and number % VERIFIED_EVERY == 0
        self.pipeline = lane.name + (f"v{next(lane.serial)}" if self.is_verified else "c" * self.compacted)
        self.main = None
        self.sessions = []
        self.idle = []
        self.turn = 0
        self.scenarios = []

    def choose_options(self, dice):
        self.format = dice.pick({"json": 5, "avro": 3, "protobuf": 1, "json_schema": 1})
        self.backward = dice.maybe("backward", 0.7 * (self.format == "avro"))
        self.plain = dice.maybe("plain_envelope", 0.3)
        self.debezium_scalars = dice.maybe("debezium_scalars", 0.3)
        self.compacted = dice.maybe("compacted", 0.15)
        self.sends_generated = not dice.maybe("omit_generated", 0.3) and not HAS_RELAY
        self.connect_schemas = dice.maybe("connect_schemas", 0.15 * (self.format == "json"))
        options = {
            "format": self.format != "json" and self.format,
            "envelope": self.plain and "plain",
            "scalars": self.debezium_scalars and "debezium",
            "schemas": self.connect_schemas,
            "transaction_metadata": dice.maybe("transaction_metadata", 0.1 * (not self.plain)),
            "max_concurrent_checkpoints": dice.maybe("concurrent_checkpoints", 0.2) and 3,
            "operations": dice.maybe("send_truncate", 0.3 * (not self.compacted))
            and ["insert", "update", "delete", "truncate"],
            "resend_history": dice.maybe("resend_history", 0.3),
            "toast": dice.maybe("placeholders", 0.4 * (not self.compacted)) and "placeholder",
            "auto_repair": self.auto_repair != "all" and (self.auto_repair or "off"),
            "include": self.membership == "patterns" and [r"s\d+\.(t|renamed|odd.*)"],
            "follow": not dice.maybe("follow_name", 0.5) and "table",
            # The broker's cleaner must leave the records, because the way to the last one is checked too.
            "topic_config": self.compacted and {"cleanup.policy": "compact", "min.compaction.lag.ms": "86400000"},
            "topic_partitions": self.compacted and 2}
        self.options = {name: value for name, value in options.items() if value}
        self.follows_name = "follow" not in self.options
        self.fetches = "toast" not in self.options
        if not self.sends_generated:
            self.options["generated_columns"] = False
        self.tombstones = not self.plain
        if dice.maybe("no_tombstones", 0.1 * (self.tombstones and not self.compacted)):
            self.tombstones = self.options["tombstones"] = False
        self.settings = {"pgoutput_pipelines": "*" if dice.maybe("pgoutput", 0.15) else "",
                         "test_reorder": "spill" if dice.maybe("spill", 0.15) else "default"}

    def choose_faults(self, dice):
        """A pause and a fail-point last for one turn. The pipeline decodes it afterwards, with a newer catalog."""
        self.faults = {1: "reading-wal:wait" if dice.maybe("held_start", 0.5) else "nothing"}
        for turn in range(2, self.turns + 1):
            fault = dice.pick({"nothing": 3, "catch up": 4, "pause": 2, "terminate": 1, "failpoint": 1.5, "crash": 0.4})
            if fault == "failpoint":
                fault = f"{self.random.choice(FAILPOINTS)}:exit@{self.random.choice([1, 2, 5])}"
            self.faults[turn] = "await snapshots" if self.number is None and turn == 2 else fault

    def expresses_special_numbers(self):
        """doc/formats.md has null for NaN in the others, and Connect reads it as 0 from JSON with schemas."""
        return self.format in ("json", "protobuf") and not self.debezium_scalars and not self.connect_schemas

    #
    # Sessions
    #

    def connect(self):
        for session in self.sessions:
            session.close()
        self.main = wait_until("the server", lambda: try_connect(DATABASE, self.port))
        self.main.query(DESCRIBE)
        self.sessions, self.idle = [self.main], []

    def read_rows(self, sql: str) -> list[list[str]]:
        return (self.source or self).main.query(sql)

    def lend_session(self):
        if not self.idle:
            self.sessions.append(Session(DATABASE))
            return self.sessions[-1]
        return self.idle.pop()

    def return_session(self, session):
        self.idle.append(session)

    def configure(self, **settings):
        for name, value in settings.items():
            self.main.query(f"ALTER SYSTEM SET transactional_kafka.{name} = {literal(value)}")
        self.main.query("SELECT pg_reload_conf()")

    #
    # The pipeline
    #

    def write_publication(self):
        tables = "FOR ALL TABLES " if self.membership == "all_tables" else ""
        return f"CREATE PUBLICATION generated {tables}WITH (publish_via_partition_root)"

    def write_creation(self, scenarios):
        first = {f"{each.schema}.{each['first'][0]}": each["first"][1] for each in scenarios if each["first"]}
        options = self.options | {"tables": {table: options for table, options in first.items() if options}}
        if not self.is_verified:
            # Later rounds have other tables in the same topics, and some of these have no key.
            options["compact_topics"] = False
        # The scenarios share their names of columns, so one must not hide those of another.
        options.setdefault("column_rules", [{"pattern": ".*", "mask": "none"}])
        tables = "publication => 'generated'" if self.has_publication else "tables => NULL"
        if first and self.membership == "tables":
            tables = f"tables => ARRAY[{', '.join(map(literal, first))}]::regclass[]"
        return f"CALL kafka.create_pipeline('{self.pipeline}', 'kafka', {tables}, options => {json_literal(options)})"

    def execute(self, scenario, session, sql):
        session.query(scenario.expand(sql))

    def tell(self, turn, scenario):
        """Returns the lines of a scenario's script that precede a turn."""
        if turn == 0:
            return [f"-- settings of transactional_kafka: {self.settings}" + "; registry: BACKWARD" * self.backward] + (
                [self.write_publication() + ";"] if self.has_publication else [])
        if turn > self.turns:
            return ["-- The pipeline sends everything, and topic and table are compared."]
        return [self.write_creation([scenario]) + ";"] * (turn == 1) + [f"-- turn {turn}: {self.faults[turn]}"]

    def find_worker(self):
        pid = self.main.value(f"SELECT pid FROM kafka.stat_pipelines WHERE pipeline = '{self.pipeline}'")
        return pid and int(pid)

    def look_after_pipeline(self):
        """Spares the pipeline the pause that follows a failure, unless it fails again and again."""
        (state, reason, failures), = self.main.query(
            f"SELECT state, reason, failures FROM kafka.stat_pipelines WHERE pipeline = '{self.pipeline}'")
        if state in ("failed", "fenced", "diverged", "slot_lost") or self.restarts > 10:
            raise PipelineStopped(f"{state}: {reason}")
        if state == "retrying":
            self.restarts += 1
            self.main.query(f"SELECT kafka.alter_pipeline('{self.pipeline}', '{{}}')")

    def await_call(self, call):
        def has_returned_true():
            self.look_after_pipeline()
            try:
                return self.main.value("SELECT " + call) == "t"
            except SqlError:
                self.look_after_pipeline()
                raise

        self.restarts = 0
        wait_until(call, has_returned_true)

    def catch_up(self):
        self.await_call(f"kafka.wait_for(pipeline => '{self.pipeline}', timeout => '250ms')")

    def await_everything(self):
        self.await_call(f"kafka.wait_for_snapshots('{self.pipeline}', timeout => '250ms')")

    def crash(self):
        """The death of a worker by a signal makes the server end all sessions and recover."""
        self.restarts = 0
        wait_until("the crash", self.kill_worker)
        self.connect()
        for scenario in self.scenarios:
            scenario.lose_other_session()

    def kill_worker(self):
        """Returns whether the server has crashed. The signal does nothing to a worker that has just exited."""
        try:
            self.look_after_pipeline()
            if pid := self.find_worker():
                os.kill(pid, signal.SIGKILL)
        except ProcessLookupError:
            pass
        except SqlError:
            return True
        return False

    def begin_fault(self, fault):
        if fault == "catch up":
            self.catch_up()
        elif fault == "await snapshots":
            self.await_everything()
        elif fault == "pause":
            self.main.query(f"CALL kafka.pause('{self.pipeline}')")
        elif fault == "terminate":
            self.main.query(f"SELECT pg_terminate_backend({self.find_worker() or 'NULL'})")
        elif fault == "crash":
            self.crash()
        elif ":" in fault:
            self.configure(failpoints=fault)

    def end_fault(self, fault):
        if fault == "pause":
            try:
                self.main.query(f"CALL kafka.resume('{self.pipeline}')")
            except SqlError:
                self.look_after_pipeline()
                raise
        elif ":" in fault:
            self.configure(failpoints="")

    #
    # The course of a round
    #

    def play(self, stories):
        """stories: pairs of a seed and a function that makes a scenario's turns, or None to leave it out."""
        self.scenarios = [Scenario(seed, f"s{slot}", self) for slot, (seed, _) in enumerate(stories)]
        self.restarts = 0
        try:
            self.set_up()
            turns = {each: tell(each) for each, (_, tell) in zip(self.scenarios, stories, strict=True) if tell}
            self.take_turns(turns)
            self.conclude(turns)
        finally:
            self.tear_down()
        if self.is_verified:
            self.lane.topics.delete_all()

    def conclude(self, scenarios):
        expectations = repairs.await_end(self, scenarios) if self.auto_repair else []
        self.judge(scenarios)
        repairs.check(self, expectations)
        if self.is_verified:
            verification.check(self, scenarios)
        if not self.auto_repair:
            self.settle([each for each in self.scenarios if each.warnings and not each.failures])

    def create_database(self, port=None):
        """This strategy makes a checkpoint, so the recovery from a crash is short."""
        strategy = "STRATEGY file_copy" if self.lane.version >= 15 else ""
        administer(f"CREATE DATABASE {DATABASE} TEMPLATE {TEMPLATE} {strategy}", port)

    def list_topic_prefixes(self):
        return f"{self.pipeline}.", f"outbox.event.{self.pipeline}."

    def set_up(self):
        if administer(f"SELECT FROM pg_database WHERE datname = '{DATABASE}'"):
            self.tear_down()  # That of the last round has failed.
        self.create_database()
        self.connect()
        self.configure(failpoints="", **self.settings)
        self.main.query("".join(f"CREATE SCHEMA {scenario.schema};" for scenario in self.scenarios))
        if self.has_publication:
            self.main.query(self.write_publication())
        self.lane.registry.reset(self.backward)
        self.lane.topics.begin_round(self.list_topic_prefixes())
        self.reader = Reader(self.options, self.lane.registry)

    def create_pipeline(self):
        self.start_pipeline(self.write_creation(self.scenarios))

    def start_pipeline(self, creation):
        """Its first start warns of the records of earlier rounds, which this round's consumer doesn't read."""
        self.main.query(creation)
        wait_until("the first start", lambda: self.look_after_pipeline()
                   or self.main.value("SELECT started FROM kafka.pipeline_state") == "t")
        if not self.is_verified:
            self.main.query(f"SELECT kafka.dismiss_warnings('{self.pipeline}', kind => 'replaced')")

    def begin_turn(self):
        self.begin_fault(self.faults.get(self.turn, "nothing"))
        if self.turn == 1:
            self.create_pipeline()

    def end_turn(self):
        self.end_fault(self.faults.get(self.turn, "nothing"))

    def take_turns(self, stories):
        while self.turn <= self.turns:
            self.main.set("lock_timeout", "0")
            self.begin_turn()
            for scenario, story in stories.items():
                next(story)
                scenario.end_turn(self.turn == self.turns or self.has_short_transactions)
            self.main.set("lock_timeout", "0")
            self.end_turn()
            self.turn += 1

    def read_warnings(self):
        """Returns the pairs of kind and reason for each schema."""
        found = {}
        self.main.set("search_path", "public")
        for table, kind, reason in self.main.query('SELECT "table", kind, reason FROM kafka.warnings'):
            schema = re.search(r"\b(s\d+)\.", f"{table} {reason}")
            if schema is None:
                raise PipelineStopped(f"a warning names no table of a scenario: {kind}: {reason}")
            found.setdefault(schema[1], []).append((kind, reason))
        return found

    def find_differences(self, scenario):
        records = self.lane.topics.records.get(scenario.topic, [])
        if scenario["outbox"]:
            return outbox.find_differences(scenario, records)
        scenario.events = compare.decode(records, self.reader, self.plain)
        scenario.rows = compare.read_table(scenario)
        return compare.find_differences(scenario, scenario.events, scenario.rows)

    def judge(self, scenarios, again=False):
        """The second time only the result counts: a resync can't undo what the topic has had before."""
        self.await_everything()
        self.lane.topics.read_to_end()
        warnings = self.read_warnings()
        for scenario in scenarios:
            scenario.remaining_warnings = warnings.get(scenario.schema, [])
            if not again:
                scenario.warnings = scenario.remaining_warnings
            try:
                scenario.differences = [(kind, text + " after the resync" * again)
                                        for kind, text in self.find_differences(scenario)
                                        if not again or kind in compare.FINAL]
                scenario.failures += verdict.judge(scenario, scenario.differences, scenario.remaining_warnings)
            except Exception:  # such as a record that can't be read; the failure must have its seed
                scenario.failures.append(("exception", traceback.format_exc()))

    def settle(self, scenarios):
        """Does what the warnings recommend. Those that vanish by it must leave no difference."""
        for scenario in scenarios:
            if scenario.seed % 2:
                migrations.move_to_topic(scenario, "settled")
            else:
                scenario.run(f"SELECT kafka.resync('$pipeline', {literal(scenario.table)})", repeats=True, gaps=True)
        if scenarios:
            self.judge(scenarios, again=True)
        for scenario in scenarios:
            scenario.failures += verdict.judge_resync(scenario, scenario.remaining_warnings)

    def drop_pipelines(self):
        for name, in self.main.query("SELECT pipeline FROM kafka.pipelines"):
            self.main.query(f"CALL kafka.drop_pipeline({literal(name)}, force => true)")

    def roll_back_prepared(self):
        for name, in self.main.query("SELECT gid FROM pg_prepared_xacts"):
            self.main.query(f"ROLLBACK PREPARED {literal(name)}")

    def tear_down(self):
        self.connect()
        self.configure(failpoints="")
        self.roll_back_prepared()
        self.drop_pipelines()
        self.main.close()
        administer(f"DROP DATABASE {DATABASE} WITH (FORCE)")
