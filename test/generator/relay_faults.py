"""What happens to the relay and beside it, in each turn of a round."""
import contextlib
import os
import signal

from database import SqlError
from rounds import wait_until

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


class RelayFaults:
    def __init__(self, round_, dice):
        """The relay compares tables only when the source's transactions have ended, so only then can a turn wait."""
        self.round = round_
        self.faults, self.tenants = {}, {}
        has_tenants = dice.maybe("parallel_migrations", 0.6 * (round_.has_event_triggers and not round_.plain))
        for turn in range(1, round_.turns + 1):
            fault = dice.pick({"nothing": 3, "held_stream": 2, "terminate_apply": 1, "relay_failpoint": 2,
                               "relay_crash": 0.5, "await_relay": 3 * round_.has_short_transactions})
            if fault == "relay_failpoint":
                points = round_.lane.relay_failpoints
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

    def kill_apply_worker(self):
        """Returns whether the relay has crashed."""
        try:
            for pid, in self.round.relay.main.query("SELECT pid FROM pg_stat_subscription WHERE pid IS NOT NULL"):
                with contextlib.suppress(ProcessLookupError):
                    os.kill(int(pid), signal.SIGKILL)
        except SqlError:
            return True
        return False
