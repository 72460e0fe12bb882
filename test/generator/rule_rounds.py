"""A round whose pipeline has column_rules: see "With column_rules" in README."""
import re
import subprocess
import time

import leaks
import repairs
import rule_verdict
from database import literal
from features import HAS_RELAY
from relay import RoundWithRelay
from rounds import DATABASE, Round, administer
from rule_model import BY_NAMES, UNSENT, choose_rules
from scenario import json_literal


def make_round(number, lane, automatic):
    return (RelayedRoundWithRules if HAS_RELAY else RoundWithRules)(number, lane, automatic)


class RoundWithRules(Round):
    memberships = {"tables": 1, "all_tables": 1, "patterns": 3}

    def __init__(self, number, lane, automatic):
        """Topics have one partition and no compaction, because these tables change their keys and types freely."""
        super().__init__(number, lane, automatic)
        # Most topics have names that no later round would use, so each round has its own and deletes them.
        self.is_verified, self.pipeline = True, f"{lane.name}r{next(lane.serial)}"
        self.writers = []
        is_allow_list = self.random.random() < 0.5
        self.features.add("allow_list" if is_allow_list else "deny_list")
        self.rules = choose_rules(self.random, is_allow_list)
        self.backward = False
        options = self.options | {
            "topic_config": None, "topic_partitions": None, "undeliverable": "dead_letter",
            "include": r"s\d+.*" if self.takes_new_tables else None,
            "exclude": rf".*\.{UNSENT}\d+" if self.takes_new_tables else None,
            "partitions": "leaf" if self.random.random() < 0.25 and self.membership == "patterns" else None,
            "column_defaults": "schema" if self.debezium_scalars else None}
        if self.takes_new_tables:  # The old rows of a detached partition or a replaced table must be masked too.
            options["resend_history"] = True
        self.options = {name: value for name, value in options.items() if value is not None}
        paused, restored = self.random.sample(range(2, self.turns + 1), 2)
        self.faults[paused] = "pause"
        if self.random.random() < 0.5 and not HAS_RELAY:
            self.faults[restored] = "restore"
            self.features.add("restore")

    def list_sides(self):
        """Returns this round as each of its pipelines sees it."""
        return [self]

    def write_rules(self, writers):
        rules = [rule for writer in writers for rule in writer.model.own_rules] + self.rules
        # The scenarios share their names of columns, so one must not hide those of another.
        rules += [(f"(?!{BY_NAMES}$).*", "none")] * (rules[-1][0] != ".*")
        return {"column_rules": [{"pattern": pattern, "mask": mask} for pattern, mask in rules]}

    def write_creation(self, scenarios):
        writers = [writer for writer in self.writers if writer.scenario in scenarios]
        names = ",".join(table.sql for writer in writers for table in writer.model.tables if table.is_listed)
        tables = {"tables": f"tables => '{{{names}}}', ", "all_tables": "publication => 'generated', "}
        return (f"CALL kafka.create_pipeline('{self.pipeline}', 'kafka', {tables.get(self.membership, '')}"
                f"options => {json_literal(self.options | self.write_rules(writers))})")

    def create_pipeline(self):
        self.creations = {each: self.write_creation([each]) + ";" for each in self.scenarios}
        super().create_pipeline()

    def tell(self, turn, scenario):
        """The model has changed since the pipeline was created."""
        lines = super().tell(turn, scenario)
        return [self.creations[scenario], *lines[1:]] if turn == 1 else lines

    def execute(self, scenario, session, sql):
        if "$rules" in sql:
            sql = sql.replace("$rules", json_literal(self.write_rules(self.writers)))
        super().execute(scenario, session, sql)

    def set_up(self):
        super().set_up()
        self.lane.uncommitted.begin_round(self.list_topic_prefixes())
        for side in self.list_sides():
            side.search = leaks.Search(side.main)

    def begin_fault(self, fault):
        if fault == "restore":
            self.restore()
        else:
            super().begin_fault(fault)

    def restore(self):
        """The restored database replaces the original."""
        dump = subprocess.run(["pg_dump", "--format=custom", DATABASE], stdout=subprocess.PIPE, check=True).stdout
        self.tear_down()
        administer(f"CREATE DATABASE {DATABASE} TEMPLATE template0 ENCODING 'UTF8' LOCALE 'C'")
        subprocess.run(["pg_restore", "--exit-on-error", "--dbname", DATABASE], input=dump, check=True)
        self.connect()
        self.main.query(f"CALL kafka.resume('{self.pipeline}')")

    def end_turn(self):
        super().end_turn()
        if self.turn > 0:
            self.check_view(self)
            for side in self.list_sides():
                side.search.scan_views(side.main)

    def list_intact(self):
        return [writer for writer in self.writers if "refused" not in dict(writer.scenario.failures)]

    def fail(self, side, writer, failures):
        writer.scenario.failures += [(kind + " on the relay" * (side is not self), text) for kind, text in failures]

    def may_hide_more(self, side, writer):
        """Only a relay may, and only after a migration."""
        return side is not self and any(step.turn > 0 and step.sql.startswith(("ALTER", "CREATE", "DROP"))
                                        for step in writer.scenario.steps)

    def check_view(self, side):
        rows = side.main.query(rule_verdict.READ_VIEW)
        for writer in self.list_intact():
            self.fail(side, writer, rule_verdict.check_view(writer, rows, self.may_hide_more(side, writer)))

    def list_warnings(self, condition="true"):
        self.main.set("search_path", "public")
        return {tuple(row) for row in self.main.query(f'SELECT "table", kind FROM kafka.warnings WHERE {condition}')}

    def list_sending(self):
        return [table for writer in self.list_intact() for table in writer.model.list_sent()
                if writer.model.has_usable_key(table)]

    def list_warned(self, warnings):
        """Returns the tables that may lack rows or values, by these warnings."""
        names = {name for name, kind in warnings if kind in repairs.TAKEN_UP - repairs.OF_KEYS_ONLY}
        return [table for table in self.list_sending()
                if table.sql in names or table.parent and table.parent.is_partitioned and table.parent.sql in names]

    def await_repairs(self):
        """A table that is still waiting at the deadline fails by its differences."""
        self.main.query(f"SELECT kafka.dismiss_warnings('{self.pipeline}', kind => 'unmasked_copy')")
        is_due = "auto_repair IS NULL OR auto_repair ~ 'unmasked|until the relay' OR retry_at IS NOT NULL"
        deadline = time.monotonic() + repairs.PATIENCE
        while self.list_warned(self.list_warnings(is_due)) and time.monotonic() < deadline:
            self.look_after_pipeline()
            time.sleep(0.1)

    def follow_warnings(self):
        """A verification puts the keys that differ into a view."""
        self.await_everything()
        hashed = [table for table in self.list_warned(self.list_warnings()) if table.key != "id"]
        if hashed and not self.auto_repair:
            self.main.query(f"CALL kafka.verify('{self.pipeline}', {literal(hashed[0].sql)})")
        if self.auto_repair:
            self.await_repairs()
        else:
            for table in self.list_warned(self.list_warnings()):
                self.main.query(f"SELECT kafka.resync('{self.pipeline}', {literal(table.sql)})")
        self.await_everything()

    def search_everywhere(self):
        """Kafka also keeps the records of aborted transactions."""
        topics, search = self.lane.uncommitted, self.search
        search.scan_views(self.main)
        search.scan_log()
        topics.prefixes += tuple(search.progress_topics)
        topics.read_to_end()
        for topic, records in topics.records.items():
            if topic.startswith((self.pipeline + ".", *search.progress_topics)):
                search.scan_topic(topic, records)
        for text in self.lane.registry.texts.values():
            search.scan("schema", "the registry", text.encode())

    def conclude(self, scenarios):
        for side in self.list_sides():
            side.follow_warnings()
            side.search_everywhere()
            self.lane.topics.read_to_end()
            self.check_view(side)
            warnings = side.list_warnings()
            for writer in self.list_intact():
                self.fail(side, writer, side.search.list_leaks(writer.marked - writer.model.released))
                may_hide_more = self.may_hide_more(side, writer)
                self.fail(side, writer, rule_verdict.check_tables(writer, side, warnings, may_hide_more))
                writer.scenario.warnings += [each for each in warnings
                                             if re.match(f"{writer.scenario.schema}[._]", each[0] or "")]
        for writer in self.list_intact():
            self.count(writer)

    def count(self, writer):
        letters = self.lane.topics.records.get(f"{self.pipeline}.dead_letter", [])
        writer.counts.update({
            "marked values": len(writer.marked), "secret values": len(writer.marked - writer.model.released),
            "released values in topics": len(writer.model.released & self.search.found.keys()),
            "kept masks": writer.model.kept,
            "dead letters": sum(f'"{writer.scenario.schema}"'.encode() in each.value for each in letters)})


class RelayedRoundWithRules(RoundWithRules, RoundWithRelay):
    notes_updates = False

    def __init__(self, number, lane, automatic):
        super().__init__(number, lane, automatic)
        self.has_event_triggers = True
        self.features.discard("no_event_triggers")

    def execute(self, scenario, session, sql):
        """A relay may miss a name under which no row was written, which no model can predict. So it sees each one."""
        super().execute(scenario, session, sql)
        if self.is_relaying and self.turn > 0 and sql.startswith(("ALTER", "CREATE", "DROP")):
            session.query(scenario.expand("SELECT public.call_relay('$schema', 'SELECT')"))

    def list_sides(self):
        return [self, self.relay]

    def conclude(self, scenarios):
        self.await_relay()
        super().conclude(scenarios)
