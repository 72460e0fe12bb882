"""A round whose database is also the source of a relay, which has the same pipeline: see "With a relay" in README."""
import collections
import copy
import itertools
import json
import os
import pathlib
import re

import changes
import compare
import outbox
import rights
import supplied
import witness
from database import Session, literal
from features import ENABLED, Dice
from relay_faults import CREATE_TENANTS, RelayFaults
from rounds import DATABASE, TEMPLATE, Lane, PipelineStopped, Round, administer, wait_until
from scenario import json_literal

LIST_TABLES = (pathlib.Path(__file__).parent.parent / "t/tools/copies.sql").read_text().replace(
    ":pattern", r"'^(s\d|aside\.tenant)'")
RELAYED_ROUTE = {"outbox": {"topic": "outbox.event.relayed_{value}"}} | outbox.ROUTE
# After these statements a table belongs into another publication of the relay.
NEEDS_PUBLISHING = re.compile("CREATE TABLE|PRIMARY KEY|REPLICA IDENTITY|ATTACH PARTITION")
# What the relay's log has of these kinds of warnings, which a repair may have removed since
LOGGED_WARNINGS = {"skipped": "may lack (changes|events|rows, values and deletes)", "truncated": "(truncated|TRUNCATE)"}
CATALOG_FACTS = (pathlib.Path(__file__).parent.parent.parent / "src/relay/queries/catalog_facts.sql").read_text(
    ).replace("kafka_relay_NAME", "kafka_relay_generated")

# A statement that defines the pipeline is also a row of the table "calls" at the source. The relay runs it when the row
# arrives, so both pipelines change at the same place among the rows, and in the same transaction.
#
# A user would wait with such a statement until the relay has found the table. That can't be done inside a transaction,
# so the row has the facts of the catalog, and the relay follows these as it would follow a survey.
CREATE_CALLS = "CREATE TABLE aside.calls (number serial PRIMARY KEY, schema text, statement text, facts jsonb)"
FOLLOW_CALLS = """
CREATE FUNCTION public.run(c aside.calls) RETURNS void LANGUAGE plpgsql SET search_path = public AS $$
DECLARE
    message jsonb;
BEGIN
    FOR message IN
        SELECT CASE kind WHEN 'type' THEN kafka.relay_report_type(c.facts, id)
            ELSE kafka.relay_report_table(c.facts, id) END
        FROM jsonb_each(c.facts) f, substring(key FROM '^[a-z]+') kind, CAST(substring(key FROM '[0-9]+') AS oid) id
        WHERE CASE kind WHEN 'type' THEN id IN (SELECT source_oid FROM kafka.relay_type)
            WHEN 'table' THEN value ->> 'kind' IN ('r', 'p') AND kafka.relay_is_wanted(c.facts, id) END
        ORDER BY kind DESC, cardinality(kafka.relay_list_ancestry(c.facts, id)), id
    LOOP
        PERFORM kafka.relay_follow(message), kafka.relay_note_streamed(kafka.relay_list_reported(message))
        WHERE message IS NOT NULL;
    END LOOP;
    PERFORM set_config('search_path', c.schema || ', public', true);
    EXECUTE c.statement;
END $$;
CREATE FUNCTION public.follow() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER
AS 'BEGIN PERFORM public.run(NEW); RETURN NULL; END';
CREATE TRIGGER follow AFTER INSERT ON aside.calls FOR EACH ROW EXECUTE FUNCTION public.follow();
ALTER TABLE aside.calls ENABLE ALWAYS TRIGGER follow;
SELECT public.run(calls) FROM aside.calls ORDER BY number"""

# The empty message lets the apply worker look at the copies again.
CREATE_CALL = """
CREATE FUNCTION public.read_facts(oid[], oid[], jsonb) RETURNS TABLE (key text, fact json) LANGUAGE sql
SET search_path = pg_catalog SET jit = off AS $facts$""" + CATALOG_FACTS + """$facts$;
CREATE FUNCTION public.call_relay(schema text, statement text) RETURNS void
LANGUAGE sql SET search_path = pg_catalog AS $$
    SELECT kafka_relay_generated.repeat('table', oid) FROM pg_class
    WHERE relnamespace = to_regnamespace(schema) AND relkind IN ('r', 'p') AND kafka_relay_generated.is_misplaced(oid)
    ORDER BY kafka_relay_generated.count_ancestors(oid);
    INSERT INTO aside.calls (schema, statement, facts)
    SELECT schema, statement, jsonb_object_agg(key, fact) FROM public.read_facts(
        ARRAY(SELECT oid FROM pg_class WHERE relkind IN ('r', 'p') AND relnamespace IN (
            SELECT oid FROM pg_namespace WHERE nspname ~ ('^' || schema || '(_|$)'))),
        '{}', kafka_relay_generated.settings());
    SELECT kafka_relay_generated.send('{"placements": []}') $$"""

DISABLE_TRIGGERS = """
ALTER EVENT TRIGGER kafka_relay_generated_ddl DISABLE;
ALTER EVENT TRIGGER kafka_relay_generated_sql DISABLE"""


def list_steps(scenario):
    """Returns those that have succeeded since the relay was created."""
    return [step for step in scenario.steps if step.turn > 0 and not step.outcome.startswith("ERROR")]


def list_relay_warnings(scenario):
    """Returns the kinds of warnings for which only the relay has a cause.

    Without an immediate key all columns identify a row, so a rewrite of any of them makes new keys. A copy that lacks
    the values for a NOT NULL is emptied, and so can't tell that no key has gone. Until a copy that has moved to another
    publication is compared, the relay doesn't trust its TOASTed values. If one survey finds both ADD COLUMN and a
    rewrite of that column, it finds a new column with values.
    """
    script = "\n".join(step.sql for step in list_steps(scenario))
    is_doubted = scenario["new_values"] or NEEDS_PUBLISHING.search(script)
    lacks_key = (scenario["keyless"] or scenario["identity"] == "deferrable_key" or scenario["new_keys"]
                 or re.search("NOT NULL DEFAULT|SET NOT NULL", script))
    kinds = {"truncated": scenario["truncated_tree"],
             "column_added": scenario["new_values"] and re.search(r"TABLE \S+ ADD (?!PRIMARY|CONSTRAINT)", script),
             "value_missing": "toasted" in scenario.features and is_doubted,
             "rows_missing": scenario["new_values"] and not scenario["outbox"] or scenario["misplaced"],
             "skipped": scenario["new_values"] and lacks_key or scenario["misplaced"]}
    return {kind for kind, has_cause in kinds.items() if has_cause}


class LaneWithRelay(Lane):
    def __init__(self, name, broker, relay_port, relay_log):
        super().__init__(name, broker)
        self.relay_port = relay_port
        self.relay_log = pathlib.Path(relay_log)
        rights.harden_template()
        self.create_template(relay_port, "CREATE EXTENSION hstore")
        session = Session(TEMPLATE, relay_port)
        self.relay_failpoints = [name for name, in session.query("SELECT kafka.failpoints()") if name[:6] == "relay-"]
        session.close()

    def make_round(self, number, automatic):
        return RoundWithRelay(number, self, automatic)


class RoundWithRelay(Round):
    """self.relay is the same round as seen in the relay's database, with that pipeline and a session there."""
    notes_updates = True

    def __init__(self, number, lane, automatic):
        """The plain envelope lacks the position of a change, which tells whether PostgreSQL has published it."""
        super().__init__(number, lane, automatic)
        dice = Dice(self.random, self.features, set() if number is None else ENABLED)
        self.options["metadata_headers"] = True
        self.stores = lane.stores
        self.has_event_triggers = not dice.maybe("no_event_triggers", 0.35 * (not self.plain))
        self.has_short_transactions = dice.maybe("short_transactions", 0.6)
        self.relay_faults = RelayFaults(self, dice)
        self.relay = None
        self.is_relaying = True
        self.log = ""

    def set_up(self):
        super().set_up()
        self.main.query(f"GRANT CREATE ON DATABASE {DATABASE} TO app")
        self.main.query("".join(f"ALTER SCHEMA {scenario.schema} OWNER TO app;" for scenario in self.scenarios))
        tenants = CREATE_TENANTS * ("parallel_migrations" in self.features)
        self.main.query(rights.as_owner(f"CREATE SCHEMA aside; {tenants}{CREATE_CALLS}"))
        self.create_database(self.lane.relay_port)
        self.relay = copy.copy(self)
        self.relay.pipeline = "relayed_" + self.pipeline
        self.relay.is_relaying = False
        if not self.stores:
            self.relay.source, self.relay.consumer = self, supplied.Consumer
        self.relay.port, self.relay.sessions = self.lane.relay_port, []
        self.relay.connect()
        if self.has_publication:
            self.relay.main.query(self.write_publication())

    def list_topic_prefixes(self):
        return (*super().list_topic_prefixes(), f"relayed_{self.pipeline}.", f"outbox.event.relayed_{self.pipeline}.")

    def tell(self, turn, scenario):
        if turn == 0 and not self.has_event_triggers:
            return [*super().tell(turn, scenario), "-- From turn 1 on the relay's event triggers are disabled."]
        return super().tell(turn, scenario) + [self.relay_faults.tell(turn) for _ in range(0 < turn <= self.turns)]

    def translate(self, sql):
        """Returns a statement for the relay. The rows of an outbox name their topic, so that needs an option."""
        return sql.replace(json.dumps(outbox.ROUTE), json.dumps(RELAYED_ROUTE))

    def execute(self, scenario, session, sql):
        if self.is_relaying and sql.startswith(("SELECT kafka.", "ALTER PUBLICATION")):
            relayed = literal(self.translate(scenario.expand(sql, self.relay.pipeline)))
            sql += (f"; SELECT public.call_relay('$schema', {relayed})" if self.turn > 0
                    else f"; INSERT INTO aside.calls VALUES (DEFAULT, '$schema', {relayed})")
        if self.notes_updates and witness.is_update(scenario, sql):
            witness.run_update(scenario, session, sql)
        elif sql.startswith(("CREATE TABLE", "CREATE SCHEMA")):
            rights.create_as_owner(scenario, session, sql)
        else:
            super().execute(scenario, session, sql)
        self.relay_faults.follow_cue(scenario, sql)

    def create_pipeline(self):
        """The first snapshots meet no change, so their reads must be the same too."""
        source = f"host={os.environ['PGHOST']} port={os.environ['PGPORT']} dbname={DATABASE} user=relay"
        rights.prepare_source(self.main, self.relay.main)
        self.main.query(CREATE_CALL)
        options = json_literal({"store": True if self.stores else r"aside\.calls", "allow_publications": "generated",
                                "generated_columns": False})
        self.relay.main.query(f"CALL kafka.create_relay('generated', {literal(source)}, options => {options})")
        self.relay.main.query(FOLLOW_CALLS)
        self.log_start = self.lane.relay_log.stat().st_size
        self.relay.start_pipeline(self.translate(self.relay.write_creation(self.scenarios)))
        super().create_pipeline()
        self.main.query(witness.CREATE_SLOT)
        self.await_both()
        for scenario in self.scenarios:
            self.compare_first_rows(scenario)
        if not self.has_event_triggers:
            self.main.query(DISABLE_TRIGGERS)

    def begin_turn(self):
        super().begin_turn()
        if self.turn > 0:
            self.relay_faults.begin(self.turn)

    def end_turn(self):
        if self.turn > 0:
            self.relay_faults.end(self.turn)
        super().end_turn()

    def await_relay(self):
        def has_caught_up():
            (state, reason), = self.relay.main.query("SELECT state, reason FROM kafka.relays")
            stalls.append(state in ("failed", "slot_lost") or state == "incomplete" and "event trigger" not in reason)
            if all(stalls):
                statements = re.findall(r"CONTEXT:  (SQL statement .*)", self.read_relay_log())  # they name the schema
                raise PipelineStopped("; ".join([f"the relay is {state}: {reason}", *statements[-1:]]))
            self.relay.look_after_pipeline()
            return self.relay.main.value("SELECT kafka.wait_for_relay('generated', '5s')") == "t"

        # The state "failed" passes if the relay can set a wrong copy aside.
        stalls, self.relay.restarts = collections.deque([False] * 5, 5), 0
        wait_until("the relay", has_caught_up)

    def await_both(self):
        self.await_relay()
        self.await_everything()
        self.lane.topics.read_to_end()

    def conclude(self, scenarios):
        self.is_relaying = False
        self.await_both()
        self.compare_copies()
        self.relay.log = self.read_relay_log()
        publishing = witness.read_publishing(self.main)
        for scenario in scenarios:
            self.compare_changes(scenario, publishing)
        self.check_commit_order(scenarios)
        mirrors = {scenario: self.mirror(scenario) for scenario in scenarios
                   if not scenario.comparison.counts["with withheld values"]}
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

    def describe_log(self, scenario):
        return ["-- " + line[:400] for line in self.log.splitlines() if re.search(rf"\b{scenario.schema}\.", line)][:40]

    def compare_copies(self):
        self.main.set("search_path", "public")
        tables, copies = ({row[0]: row for row in each.main.query(LIST_TABLES)} for each in (self, self.relay))
        if not self.stores:
            tables = {name: [*row[:-1], row[-1] and "0"] for name, row in tables.items()}
        owners = {scenario.schema: scenario for scenario in self.scenarios}
        for name in sorted(tables | copies):
            if copies.get(name) != tables.get(name):
                owner = owners.get(name.partition(".")[0], self.scenarios[0])
                owner.failures.append(("copy", f"{copies.get(name)} instead of {tables.get(name)}"))

    def list_topics(self, round_, scenario):
        """Returns the records of the scenario's topics by the ends of their names."""
        pattern = re.compile(rf"(?:outbox\.event\.)?{round_.pipeline}\.{scenario.schema}((?:\..*)?)")
        return {own[1]: records for topic, records in self.lane.topics.records.items()
                if (own := pattern.fullmatch(topic))}

    def list_first_rows(self, round_, scenario):
        """A snapshot reads partitions in any order."""
        return sorted(repr((topic, event.op, event.key, event.after))
                      for topic, records in self.list_topics(round_, scenario).items()
                      for event in (map(changes.decode_event, records) if scenario["outbox"]
                                    else compare.decode(records, self.reader, self.plain)))

    def compare_first_rows(self, scenario):
        theirs, ours = (self.list_first_rows(each, scenario) for each in (self, self.relay))
        if not self.stores and supplied.lacks_ranges(scenario):
            theirs = []
        if theirs != ours:
            scenario.failures.append(("other first rows", f"{ours!s:.600} instead of {theirs!s:.600}"))

    def note_causes(self, scenario):
        """Without event triggers a table may be published late."""
        steps = list_steps(scenario)
        is_misplaced = any(NEEDS_PUBLISHING.search(step.sql) for step in steps
                           if self.relay_faults.tenants.get(step.turn) or not self.has_event_triggers)
        is_unreported = not self.has_event_triggers and any(step.sql.startswith("ALTER T") for step in steps)
        scenario.facts = scenario.facts | {"misplaced": is_misplaced or scenario["misplaced"],
                                           "new_values": scenario["new_values"] or is_unreported}

    def compare_changes(self, scenario, publishing):
        self.note_causes(scenario)
        lines = "\n".join(re.findall(rf"^.*\b{scenario.schema}\..*", self.relay.log, re.MULTILINE))
        scenario.is_copied_again = 'relay "generated" has copied table' in lines
        has_other_labels = "rename_label" in scenario.features  # the text of stored rows changes outside the stream
        if scenario.is_copied_again and not (scenario["new_values"] or scenario["misplaced"] or has_other_labels):
            scenario.failures.append(("needless copy", "no statement has changed rows outside the stream"))
        warned = {kind for kind, pattern in LOGGED_WARNINGS.items() if re.search(f"WARNING: .*{pattern}", lines)}
        theirs, ours = (changes.list_changes(scenario, self.list_topics(each, scenario), self.reader,
                                             changes.list_read_times(self.lane.topics.records, each.pipeline))
                        for each in (self, self.relay))
        if scenario["outbox"]:  # The events from before its joining come by a snapshot, or else when they are deleted.
            due = {int(v) for v, in self.main.query(f"SELECT v FROM {scenario.schema}.events WHERE due")}
            theirs, ours = ([change for change in each if change.event.after["v"] in due] for each in (theirs, ours))
        scenario.comparison = changes.Comparison(scenario, theirs, ours, publishing, warned)
        scenario.comparison.counts["moves during comparisons"] = self.relay_faults.moves[scenario]
        scenario.failures += scenario.comparison.failures

    def check_commit_order(self, scenarios):
        """The transactions of different scenarios must keep their order too."""
        commits = sorted(((theirs.place[0], ours.place[0], scenario) for scenario in scenarios
                          for theirs, ours in scenario.comparison.pairs), key=lambda each: each[:2])
        for (_, earlier, _), (_, later, scenario) in itertools.pairwise(commits):
            if later < earlier:
                scenario.failures.append(("other transaction", "a commit has passed one of another table"))

    def mirror(self, scenario):
        """Returns the scenario as the relay has had it, for the verdict on that pipeline."""
        mirror = copy.copy(scenario)
        mirror.round, mirror.failures, mirror.steps = self.relay, [], []
        # The source's OIDs and positions in the WAL mean nothing there. A shape begins after the last earlier change.
        mirror.table_oid, mirror.numbers = None, {}
        mirror.shapes = list(scenario.shapes)
        mirror.shape_lsns = [max((ours.event.lsn + 1 for theirs, ours in scenario.comparison.pairs
                                  if theirs.event.lsn < lsn), default=0) for lsn in scenario.shape_lsns]
        mirror.prepare_session(self.relay.main, impatient=False)
        mirror.describe()
        mirror.facts = scenario.facts | {"warns": scenario["warns"] | list_relay_warnings(scenario),
                                         "repeats": scenario["repeats"] or scenario.is_copied_again,
                                         "lacks_generated": any(column.generated for column in scenario.columns),
                                         "gaps": scenario["gaps"] or scenario.comparison.counts["unpublished"] > 0}
        if not self.stores:
            mirror.facts |= supplied.list_facts(scenario, mirror["warns"])
        return mirror

    def tear_down(self):
        self.connect()
        self.roll_back_prepared()
        if self.relay:
            self.relay.connect()
            self.relay.configure(failpoints="", max_read_rate="0")
            self.relay.drop_pipelines()
            for name, in self.relay.main.query("SELECT relay FROM kafka.relays"):
                self.relay.main.query(f"CALL kafka.drop_relay({literal(name)})")
            self.relay.main.close()
        administer(f"DROP DATABASE IF EXISTS {DATABASE} WITH (FORCE)", self.lane.relay_port)
        self.main.query(witness.DROP_SLOT)
        super().tear_down()
