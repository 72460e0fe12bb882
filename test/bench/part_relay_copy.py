"""create_relay for one large table beside a plain COPY, and what the application and the source feel meanwhile.

During the copy and during a comparison, a session changes a row of that table and one of another, ten times a second.
The delay of a change counts from its statement until a read_committed consumer has its record.
"""
import datetime
import json
import os
import subprocess
import threading
import time

from proxy import Proxy
from relays import Receiver, address, create_relay, source, timed
from results import median_ratio, medians_by_label
from servers import free_port, kafka, note, output, script, servers, sql, wait_until
from usage import Meter

SIZES = 2_000_000, 20_000_000
ROUND_TRIP_MS = 5
TICK_S = 0.1
SEED_ROWS = 100_000
TABLES = """\\i test/bench/workloads/six_columns.sql
CREATE TABLE ticks (id int PRIMARY KEY, placed_at timestamptz, ages json);
"""
# Repeating some rows and building the key afterwards takes a fraction of the time of new_orders().
FILL = """ALTER TABLE orders DROP CONSTRAINT orders_pkey;
CREATE TEMP TABLE seed AS SELECT * FROM new_orders(1, :seed);
SELECT format('INSERT INTO orders SELECT id + %s, customer, amount, paid, note, placed_at FROM seed WHERE id <= %s',
  n, :rows - n) FROM generate_series(:present, :rows - 1, :seed) n \\gexec
ALTER TABLE orders ADD PRIMARY KEY (id);
VACUUM (ANALYZE) orders;
CHECKPOINT;
"""
# A tick notes the relay's open transactions at the source. A walsender doesn't tell when its transaction has begun.
TICK = """BEGIN;
INSERT INTO ticks SELECT {number}, clock_timestamp(),
    json_object_agg(virtualxid, coalesce(extract(epoch FROM clock_timestamp() - xact_start), 0))
  FROM pg_stat_activity JOIN pg_locks USING (pid)
  WHERE application_name ~ 'relay' AND virtualxid = virtualtransaction;
UPDATE orders SET customer = -{number}, placed_at = clock_timestamp() WHERE id = 1 + {number} * 2654435761 % {rows};
COMMIT;
"""
SUM = "SELECT count(*), sum(id * customer) FROM orders"
COPY_COLUMNS = [("create_relay, s", "seconds", "{:.1f}"), ("COPY and the key, s", "plain_s", "{:.1f}"),
                ("a comparison, s", "comparison_s", "{:.1f}"), ("MB at the source", "source_mb", "{:,.0f}"),
                ("MB at the relay", "relay_mb", "{:,.0f}"), ("supervisor's memory, MB", "private_mb", "{:,.0f}")]
PHASES = {"copy": "a copy", "comparison": "a comparison"}
DELAYS = {"orders": "delay of that table", "ticks": "delay of another", "longest": "transaction at the source"}


def read_time(row):
    return datetime.datetime.fromisoformat(row["placed_at"]).timestamp()


def find_longest_transaction(ticks):
    begun, longest = {}, 0
    for tick in ticks:
        for transaction, age in json.loads(tick["ages"] or "{}").items():
            longest = max(longest, read_time(tick) - begun.setdefault(transaction, read_time(tick) - age))
    return longest


class Ticker:
    """Writes the changes, and notes when their records arrive."""

    def __init__(self, pipeline, rows):
        self.rows, self.written, self.arrivals = rows, 0, {"orders": [], "ticks": []}
        self.session = servers.child("psql", "-Xq", "-v", "ON_ERROR_STOP=1", address(), stdin=subprocess.PIPE,
                                     text=True)
        self.consumers = [self.start_consumer(f"{pipeline}.public.{table}", arrivals)
                          for table, arrivals in self.arrivals.items()]

    @staticmethod
    def start_consumer(topic, arrivals):
        kafka("create", topic)
        wait_until("the broker has the topic", lambda: "leader" in output("kcat", "-L", "-b", os.environ["BROKER"],
                                                                          "-t", topic))
        consumer = servers.child("kcat", "-C", "-u", "-q", "-b", os.environ["BROKER"], "-t", topic, "-o", "beginning",
                                 "-X", "isolation.level=read_committed", "-X", "fetch.wait.max.ms=50",
                                 stdout=subprocess.PIPE, text=True)
        threading.Thread(target=lambda: arrivals.extend((time.time(), json.loads(line)["after"])
                                                        for line in consumer.stdout), daemon=True).start()
        return consumer

    def tick_until(self, is_over):
        """Returns the most seconds for each key of DELAYS. There is one tick even if the phase is shorter."""
        first = self.written
        while self.written == first or not is_over():
            self.written += 1
            self.session.stdin.write(TICK.format(number=self.written, rows=self.rows))
            self.session.stdin.flush()
            time.sleep(TICK_S)
        wait_until("all changes have arrived", lambda: min(map(len, self.arrivals.values())) >= self.written, 120)
        found = {table: max(at - read_time(row) for at, row in arrivals[first:])
                 for table, arrivals in self.arrivals.items()}
        return found | {"longest": find_longest_transaction(row for _, row in self.arrivals["ticks"][first:])}

    def finish(self):
        """Returns whether each change has arrived once and in order."""
        self.session.communicate()
        for consumer in self.consumers:
            consumer.kill()
        return ([row["id"] for _, row in self.arrivals["ticks"]] == list(range(1, self.written + 1))
                == [-row["customer"] for _, row in self.arrivals["orders"]])


class Call(threading.Thread):
    """Runs statements on the relay, and measures their time."""

    def __init__(self, receiver, *statements):
        super().__init__(daemon=True)
        self.command = ["psql", "-Xq", "-v", "ON_ERROR_STOP=1", receiver.address("relay"),
                        *(part for text in statements for part in ("-c", text))]
        self.seconds = None
        self.start()

    def run(self):
        self.seconds = timed(output, *self.command)

    def is_over(self):
        if not self.is_alive() and self.seconds is None:
            raise RuntimeError("the call on the relay has failed")
        return not self.is_alive()


def copy_plainly(receiver, port):
    with receiver.database("plain"):
        with receiver.connected("plain"):
            script(TABLES + "ALTER TABLE orders DROP CONSTRAINT orders_pkey")
        return timed(output, "bash", "-o", "pipefail", "-c",
                     'psql -X "$0" -c "COPY orders TO STDOUT" | psql -Xq -v ON_ERROR_STOP=1 "$1" '
                     '-c "COPY orders FROM STDIN" -c "ALTER TABLE orders ADD PRIMARY KEY (id)"',
                     address(port), receiver.address("plain"))


def is_streaming():
    return sql("SELECT state FROM pg_stat_replication WHERE application_name = 'kafka_relay_bench'") in (
        "catchup", "streaming")


def measure_copy(receiver, name, rows, port):
    size = "SELECT pg_total_relation_size('orders') / 1048576.0"
    sql("TRUNCATE ticks")
    found = {"plain_s": copy_plainly(receiver, port), "source_mb": float(sql(size))}
    with receiver.awaiting_relay(), receiver.sending(name, snapshot="none", auto_repair="off"):
        ticker = Ticker(name, rows)
        creation = Call(receiver, create_relay(port, store=True))
        wait_until("the relay streams", lambda: creation.is_over() or is_streaming())
        wait_until("its supervisor runs", lambda: receiver.list_pids("transactional_kafka relay"))
        meter = Meter(receiver.list_pids("transactional_kafka relay")[0])
        delays = {"copy": ticker.tick_until(creation.is_over)}
        comparison = Call(receiver, "SELECT kafka.relay_doubt('{orders}', 'the benchmark asks for it')",
                          "SELECT kafka.wait_for_relay('bench')")
        delays["comparison"] = ticker.tick_until(comparison.is_over)
        found |= {"seconds": creation.seconds, "comparison_s": comparison.seconds,
                  "private_mb": meter.stop()["private_mb"], "relay_mb": float(receiver.sql("relay", size)),
                  "exact": ticker.finish() and receiver.sql("relay", SUM) == sql(SUM)}
    kafka("delete", name + ".")
    return found | {f"{phase}_{key}": seconds for phase in PHASES for key, seconds in delays[phase].items()}


def add_goals(results, rounds, small, large):
    results.at_most("the supervisor's memory for 10 times the rows",
                    median_ratio(rounds, (large, "private_mb"), (small, "private_mb")), 1.1)
    runs = [run for found in rounds for run in found.values()]
    results.memory("a relay's supervisor during a copy", runs)
    for phase, during in PHASES.items():
        for key, what in DELAYS.items():
            if phase == "comparison" or not what.startswith("delay"):
                results.at_most(f"longest {what} during {during}, in any run",
                                max(run[f"{phase}_{key}"] for run in runs), 1, " s")


def measure(settings, results):
    receiver, rounds, present = Receiver(), [{} for _ in range(settings.rounds)], 0
    proxy = Proxy(free_port(), int(os.environ["PGPORT"]), ROUND_TRIP_MS / 1000)
    small, large = map(settings.scaled, SIZES)
    runs = {f"{small:,} rows": (small, None), f"{small:,} rows, {ROUND_TRIP_MS} ms away": (small, proxy.port),
            f"{large:,} rows": (large, None)}
    with source("relay_copy"):
        script(TABLES)
        for place, (label, (rows, port)) in enumerate(runs.items()):
            note(label)
            if rows > present:
                script(FILL, present=present, rows=rows, seed=SEED_ROWS)
                present = rows
            for number, found in enumerate(rounds):
                found[label] = measure_copy(receiver, f"copy_{place}_{number}", rows, port)
    found = medians_by_label(rounds)
    results.table("time", "Copying a table of 6 columns", found, COPY_COLUMNS)
    results.table("delays", "The longest times during that copy and comparison, in seconds",
                  {f"{label}: {during}": {key: run[f"{phase}_{key}"] for key in DELAYS}
                   for phase, during in PHASES.items() for label, run in found.items()},
                  [(what, key, "{:.2f}") for key, what in DELAYS.items()])
    add_goals(results, rounds, f"{small:,} rows", f"{large:,} rows")
