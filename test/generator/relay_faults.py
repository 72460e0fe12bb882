"""What happens to the relay and beside it, in each turn of a round."""
import collections
import contextlib
import os
import signal

from database import SqlError
from migrations import AWAIT_DIFFERENCE, READ_FREELY, READ_SLOWLY
from rounds import wait_until
from scenario import Scenario

TENANTS = 12
CREATE_TENANTS = "".join(f"CREATE TABLE aside.tenant_{n} (id int CONSTRAINT tenant_{n}_key PRIMARY KEY, v int);"
                         for n in range(TENANTS))
REPLACE_KEY = """BEGIN;
ALTER TABLE aside.tenant_{0} DROP CONSTRAINT tenant_{0}_key;
UPDATE aside.tenant_{0} SET v = v + 1;
INSERT INTO aside.tenant_{0} VALUES ({1}, 0);
ALTER TABLE aside.tenant_{0} ADD CONSTRAINT tenant_{0}_key PRIMARY KEY (id);
UPDATE aside.tenant_{0} SET v = v + 1;
PREPARE TRANSACTION 'tenant_{0}'"""

FIND_DOUBTS = "SELECT FROM kafka.relay_table WHERE doubt IS NOT NULL"
FIND_KEYS = 'SELECT FROM kafka.relay_key JOIN kafka.relay_table USING ("table") WHERE doubt IS NOT NULL'


class RelayFaults:
    def __init__(self, round_, dice):
        """The relay compares tables only when the source's transactions have ended, so only then can a turn wait."""
        self.round = round_
        self.faults, self.tenants = {}, {}
        self.moves = collections.Counter()  # how often a scenario has changed keys while rows awaited their fetch
        has_tenants = dice.maybe("parallel_migrations", 0.6 * (round_.has_event_triggers and not round_.plain))
        for turn in range(1, round_.turns + 1):
            fault = dice.pick({"nothing": 3, "held_stream": 2, "terminate_apply": 1, "relay_failpoint": 2,
                               "relay_crash": 0.5, "await_relay": 3 * round_.has_short_transactions})
            if fault == "relay_failpoint":
                unreached = ("relay-supply",) if round_.stores else ("relay-range", "relay-rows", "relay-compared")
                points = [name for name in round_.lane.relay_failpoints if not name.startswith(unreached)]
                fault = f"{points[int(dice.random.random() * len(points))]}:exit@{dice.random.choice([1, 1, 2, 5])}"
            self.faults[turn] = fault
            self.tenants[turn] = dice.random.choice([0, TENANTS // 2, TENANTS]) * has_tenants

    def tell(self, turn):
        return f"-- the relay: {self.faults[turn]}; {self.tenants[turn]} open migrations"

    def begin(self, turn):
        """The tenants' tables are in no pipeline. Their open migrations lock some or all of the publications."""
        fault, relay = self.faults[turn], self.round.relay
        if fault == "held_stream":
            relay.main.query("ALTER SUBSCRIPTION kafka_relay_generated DISABLE")
        elif fault == "terminate_apply":
            relay.main.query("SELECT pg_terminate_backend(pid) FROM pg_stat_subscription")
        elif fault == "relay_crash":
            wait_until("the relay's crash", self.kill_apply_worker)
            relay.connect()
        elif fault == "await_relay":
            self.round.await_relay()
        elif ":" in fault:
            relay.configure(failpoints=fault)
        for tenant in range(self.tenants[turn]):
            self.round.main.query(REPLACE_KEY.format(tenant, turn))

    def end(self, turn):
        fault, relay = self.faults[turn], self.round.relay
        for tenant in range(self.tenants[turn]):
            self.round.main.query(f"COMMIT PREPARED 'tenant_{tenant}'")
        if fault == "held_stream":
            relay.main.query("ALTER SUBSCRIPTION kafka_relay_generated ENABLE")
        elif ":" in fault:
            relay.configure(failpoints="")

    def follow_cue(self, scenario: Scenario, sql: str) -> None:
        """Times a comparison for migrations.move_compared_rows(), in the turns in which nothing holds the relay up."""
        round_, relay = self.round, self.round.relay
        if (sql not in (READ_SLOWLY, AWAIT_DIFFERENCE, READ_FREELY) or self.tenants[round_.turn]
                or not (round_.stores and round_.has_short_transactions)
                or self.faults[round_.turn] == "held_stream" or ":" in self.faults[round_.turn]):
            return
        self.await_stream()
        if sql == AWAIT_DIFFERENCE:
            wait_until("a difference", lambda: relay.main.query(FIND_KEYS) or not relay.main.query(FIND_DOUBTS))
        elif sql == READ_SLOWLY:
            wait_until("the earlier comparisons", lambda: not relay.main.query(FIND_DOUBTS))
            relay.configure(max_read_rate="4kB")
        else:
            self.moves[scenario] += bool(relay.main.query(FIND_KEYS))
            relay.configure(max_read_rate="0")

    def await_stream(self) -> None:
        number = self.round.main.value("INSERT INTO aside.calls VALUES (DEFAULT, 'public', 'SELECT') RETURNING number")
        wait_until("the stream",
                   lambda: self.round.relay.main.query(f"SELECT FROM aside.calls WHERE number = {number}"))

    def kill_apply_worker(self):
        """Returns whether the relay has crashed."""
        try:
            for pid, in self.round.relay.main.query("SELECT pid FROM pg_stat_subscription WHERE pid IS NOT NULL"):
                with contextlib.suppress(ProcessLookupError):
                    os.kill(int(pid), signal.SIGKILL)
        except SqlError:
            return True
        return False
