"""A round whose database is also the source of a relay, which has the same pipeline: see "With a relay" in README."""
import collections
import copy
import itertools
import json
import os
import pathlib
import re

import compare
import outbox
import repairs
from database import Session, literal
from rounds import DATABASE, Lane, PipelineStopped, Round, administer, wait_until
from scenario import DESCRIBE

LIST_TABLES = (pathlib.Path(__file__).parent.parent / "t/tools/copies.sql").read_text().replace(":pattern", r"'^s\d'")
RELAYED_ROUTE = {"outbox": {"topic": "outbox.event.relayed_{value}"}} | outbox.ROUTE

# A statement that defines the pipeline is also a row of the table "calls" at the source. The relay runs it when the row
# arrives, so both pipelines change at the same place among the rows, and in the same transaction.
CREATE_CALLS = "CREATE TABLE public.calls (number serial PRIMARY KEY, schema text, statement text)"
FOLLOW_CALLS = """
CREATE FUNCTION public.run(c public.calls) RETURNS void LANGUAGE plpgsql SET search_path = public AS $$
BEGIN
    PERFORM set_config('search_path', c.schema || ', public', true);
    EXECUTE c.statement;
END $$;
CREATE FUNCTION public.follow() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER
AS 'BEGIN PERFORM public.run(NEW); RETURN NULL; END';
CREATE TRIGGER follow AFTER INSERT ON public.calls FOR EACH ROW EXECUTE FUNCTION public.follow();
ALTER TABLE public.calls ENABLE ALWAYS TRIGGER follow;
SELECT public.run(calls) FROM public.calls ORDER BY number"""


def summarize(event, left_out):
    rows = (row and {field: value for field, value in row.items() if field not in left_out}
            for row in (event.before, event.after))
    return repr((event.op, event.key, *rows))


def find_difference(scenario, theirs, ours):
    """Whether a record has an unchanged TOASTed value depends on timing, and the verdict looks after those."""
    if theirs is None or ours is None:
        return f"{ours!r:.600} instead of {theirs!r:.600}"
    fields = [pair for event in (theirs, ours) for row in (event.before, event.after) for pair in (row or {}).items()]
    left_out = {*theirs.unavailable, *ours.unavailable,
                *(field for field, value in fields if value in compare.PLACEHOLDERS)}
    if scenario["new_values"]:  # Until it has been compared, a copy may have other values than the rewrite has made.
        left_out |= {field for field, _ in fields} - {"v"}
    expected, found = summarize(theirs, left_out), summarize(ours, left_out)
    return found != expected and f"{found:.600} instead of {expected:.600}"


def list_relay_warnings(scenario):
    """The source publishes a TRUNCATE of a partitioned table as a TRUNCATE of each partition, which isn't sent."""
    return scenario["warns"] | ({"truncated"} if scenario["truncated_tree"] else set())


class LaneWithRelay(Lane):
    def __init__(self, name, broker, relay_port, relay_log):
        super().__init__(name, broker)
        self.relay_port = relay_port
        self.relay_log = pathlib.Path(relay_log)
        self.create_template(relay_port, "CREATE EXTENSION hstore")

    def make_round(self, number, automatic):
        return RoundWithRelay(number, self, automatic)


class RoundWithRelay(Round):
    """self.relay is the same round as seen in the relay's database, with that pipeline and a session there."""

    def set_up(self):
        self.relay = None
        self.is_relaying = True
        super().set_up()
        self.main.query(CREATE_CALLS)
        self.create_database(self.lane.relay_port)
        self.relay = copy.copy(self)
        self.relay.pipeline = "relayed_" + self.pipeline
        self.relay.is_relaying = False
        self.relay.main = Session(DATABASE, self.lane.relay_port)
        self.relay.main.query(DESCRIBE)
        if self.has_publication:
            self.relay.main.query(self.write_publication())

    def list_topic_prefixes(self):
        return (*super().list_topic_prefixes(), f"relayed_{self.pipeline}.", f"outbox.event.relayed_{self.pipeline}.")

    def translate(self, sql):
        """Returns a statement for the relay. The rows of an outbox name their topic, so that needs an option."""
        return sql.replace(json.dumps(outbox.ROUTE), json.dumps(RELAYED_ROUTE))

    def expand(self, scenario, sql):
        expanded = scenario.expand(sql)
        if not (self.is_relaying and sql.startswith(("SELECT kafka.", "ALTER PUBLICATION"))):
            return expanded
        relayed = literal(self.translate(scenario.expand(sql, self.relay.pipeline)))
        return f"{expanded}; INSERT INTO public.calls VALUES (DEFAULT, '{scenario.schema}', {relayed})"

    def create_pipeline(self):
        """The first snapshots meet no change, so their reads must be the same too."""
        source = f"host={os.environ['PGHOST']} port={os.environ['PGPORT']} dbname={DATABASE}"
        self.relay.main.query(f"CALL kafka.create_relay('generated', {literal(source)})")
        self.relay.main.query(FOLLOW_CALLS)
        self.log_start = self.lane.relay_log.stat().st_size
        self.relay.start_pipeline(self.translate(self.relay.write_creation(self.scenarios)))
        super().create_pipeline()
        self.await_both()
        for scenario in self.scenarios:
            self.compare_records(scenario, is_first=True)

    def await_both(self):
        def has_caught_up():
            (state, reason), = self.relay.main.query("SELECT state, reason FROM kafka.relays")
            stalls.append(state in ("failed", "incomplete", "slot_lost"))
            if all(stalls):
                raise PipelineStopped(f"the relay is {state}: {reason}")
            self.relay.look_after_pipeline()
            return self.relay.main.value("SELECT kafka.wait_for_relay('generated', '2s')") == "t"

        # The state "failed" passes if the relay can set a wrong copy aside.
        stalls, self.relay.restarts = collections.deque([False] * 8, 8), 0
        wait_until("the relay", has_caught_up)
        self.await_everything()
        self.lane.topics.read_to_end()

    def conclude(self, scenarios):
        self.is_relaying = False
        self.await_both()
        self.compare_copies()
        copied = set(re.findall(r'relay "generated" has copied table (s\d+)\.', self.read_relay_log()))
        for scenario in scenarios:
            scenario.is_copied_again = scenario.schema in copied
            if scenario.is_copied_again and not scenario["new_values"]:
                scenario.failures.append(("needless copy", "no statement has changed rows outside the stream"))
            # A new topic also gets the earlier changes that a pipeline hasn't sent yet.
            is_moved = "topic" in scenario["options"]
            is_repaired = self.auto_repair and list_relay_warnings(scenario) & repairs.TAKEN_UP
            if not (scenario.is_copied_again or scenario["dropped_in_doubt"] or is_moved or is_repaired):
                self.compare_records(scenario, is_first=False)
        mirrors = {scenario: self.mirror(scenario) for scenario in scenarios}
        self.relay.scenarios = list(mirrors.values())
        Round.conclude(self.relay, self.relay.scenarios)
        super().conclude(scenarios)
        for scenario, mirror in mirrors.items():
            scenario.relayed = mirror
            scenario.failures += [(f"{kind} on the relay", text) for kind, text in mirror.failures]

    def read_relay_log(self):
        with self.lane.relay_log.open("rb") as log:
            log.seek(self.log_start)
            return log.read().decode(errors="replace")

    def compare_copies(self):
        self.main.set("search_path", "public")
        tables, copies = ({row[0]: row for row in each.main.query(LIST_TABLES)} for each in (self, self.relay))
        for scenario in self.scenarios:
            scenario.failures += [("copy", f"{copies.get(name)} instead of {tables.get(name)}")
                                  for name in sorted(tables | copies)
                                  if name.startswith(scenario.schema + ".") and copies.get(name) != tables.get(name)]

    def list_topics(self, round_, scenario):
        """Returns the records of the scenario's topics by the ends of their names."""
        pattern = re.compile(rf"(?:outbox\.event\.)?{round_.pipeline}\.{scenario.schema}((?:\..*)?)")
        return {own[1]: records for topic, records in self.lane.topics.records.items()
                if (own := pattern.fullmatch(topic))}

    def list_events(self, round_, scenario, is_first):
        """An outbox's events that are older than its joining come by a snapshot, at any place."""
        due = {int(v) for v, in self.main.query(f"SELECT v FROM {scenario.schema}.events WHERE due")}
        return {"outbox": [
            compare.Event((), "event", {"id": record.headers["id"], "key": record.key}, None, payload, [], ())
            for record in self.list_topics(round_, scenario).get("", ())
            if (payload := json.loads(record.value))["v"] in due or is_first]}

    def list_changes(self, round_, scenario, is_first):
        """Returns lists of records that have a common order. The places of later reads depend on timing."""
        changes = collections.defaultdict(list)
        # A key that names its schema has other bytes in another topic, and so another partition.
        has_other_partitions = self.compacted and (self.format != "json" or self.reader.with_schemas)
        for topic, records in self.list_topics(round_, scenario).items():
            for event in compare.decode(records, self.reader, self.plain):
                if (is_first or event.op != "r") and not (event.op == "t" and scenario["truncated_tree"]):
                    changes[topic, repr(event.key) if has_other_partitions else event.place[0]].append(event)
        return changes

    def compare_records(self, scenario, is_first):
        """A snapshot reads partitions in any order."""
        list_records = self.list_events if scenario["outbox"] else self.list_changes
        direct, relayed = (list_records(each, scenario, is_first) for each in (self, self.relay))
        for order in direct | relayed:
            lists = [sorted(each[order], key=lambda event: event.after["v"]) if is_first else each[order]
                     for each in (direct, relayed)]
            for theirs, ours in itertools.zip_longest(*lists):
                scenario.compared_records += 1
                if difference := find_difference(scenario, theirs, ours):
                    scenario.failures.append(("other record", f"{order}: {difference}"))
                    break

    def mirror(self, scenario):
        """Returns the scenario as the relay has had it, for the verdict on that pipeline."""
        mirror = copy.copy(scenario)
        mirror.round, mirror.failures, mirror.steps = self.relay, [], []
        # The source's OIDs and positions in the WAL mean nothing there.
        mirror.table_oid, mirror.numbers = None, {}
        mirror.shapes, mirror.shape_lsns = list(scenario.shapes), [0] * len(scenario.shapes)
        mirror.prepare_session(self.relay.main, impatient=False)
        mirror.describe()
        has_crashed = "crash" in self.faults.values()  # That looks like a slot that was created again.
        if scenario.is_copied_again:
            mirror.facts = scenario.facts | {"warns": scenario["warns"] | {"skipped", "rows_missing"},
                                             "repeats": True, "gaps": True, "other_history": has_crashed}
        if scenario["outbox"] and has_crashed:
            mirror.facts = scenario.facts | {"warns": scenario["warns"] | {"skipped"}}
        mirror.facts = mirror.facts | {"warns": list_relay_warnings(mirror)}
        return mirror

    def tear_down(self):
        if self.relay:
            self.relay.drop_pipelines()
            for name, in self.relay.main.query("SELECT relay FROM kafka.relays"):
                self.relay.main.query(f"CALL kafka.drop_relay({literal(name)})")
            self.relay.main.close()
        administer(f"DROP DATABASE IF EXISTS {DATABASE} WITH (FORCE)", self.lane.relay_port)
        super().tear_down()
