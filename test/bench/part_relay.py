"""A relay's latency beside Debezium's, on the same source, and what the relay costs the DDL of that source."""
import statistics

from commits import COLUMNS, RATE, TABLE, create_ticks, measure_latency, warm_broker_for_commits
from peers import BROKER_WARM_UP_S, RUN_S, WARM_UP_S, Debezium
from pipelines import database
from relays import Receiver
from results import compare_with, median_ratio
from servers import kafka, note, script, sql

OTHER_TABLES = 2_000
COMMANDS = 100


def measure_latencies(settings, receiver, debezium, name):
    seconds = RUN_S * settings.scale, WARM_UP_S / 3 * settings.scale
    with database(name):
        script(TABLE)
        for prefix in (name, "dbz_" + name):
            kafka("create", prefix + ".public.ticks")
        with receiver.relay(name):
            found = {"a relay": measure_latency(name + ".public.ticks", receiver.list_pids, *seconds)}
        sql("TRUNCATE ticks")
        debezium.prepare("dbz_" + name, "ticks", for_latency=True)
        with debezium.send("dbz_" + name, "ticks", "ticks", for_latency=True) as list_pids:
            return found | {debezium.label: measure_latency(f"dbz_{name}.public.ticks", list_pids, *seconds)}


def time_commands():
    """Returns the median milliseconds of each kind of command, in a session that has run the others before."""
    kinds = {"create_ms": "CREATE TABLE timed_{} (id int PRIMARY KEY, a text, b numeric)",
             "alter_ms": "ALTER TABLE timed_{} ADD c int", "drop_ms": "DROP TABLE timed_{}"}
    printed = script("SET synchronous_commit = off;\n\\timing on\n"
                     + "".join(f"{command.format(n)};\n" for n in range(COMMANDS) for command in kinds.values()))
    times = [float(line.split()[1]) for line in printed.splitlines()]
    return {key: statistics.median(times[place::len(kinds)]) for place, key in enumerate(kinds)}


def measure_ddl(receiver, tables):
    with database("relay_ddl"):
        script(f"SELECT format('CREATE TABLE t%s (id int PRIMARY KEY)', n) FROM generate_series(1, {tables}) n \\gexec")
        found = {f"{tables:,} other tables, no relay": time_commands()}
        with receiver.relay():
            # The relay would compete for the same cores.
            receiver.sql("relay", "ALTER SUBSCRIPTION kafka_relay_bench DISABLE")
            return found | {f"{tables:,} other tables, a relay": time_commands()}


def measure(settings, results):
    receiver, debezium = Receiver(), Debezium()
    with database("relay_warm"):
        create_ticks()
        warm_broker_for_commits(BROKER_WARM_UP_S * settings.scale)
    note("latency")
    rounds = [measure_latencies(settings, receiver, debezium, f"relay_ticks_{number}")
              for number in range(settings.rounds)]
    debezium.close()
    results.table("latency", f"From COMMIT at the source to the consumer, at {RATE} commits a second",
                  compare_with(debezium.label, rounds, "p50_ms"),
                  [*COLUMNS[:3], ("median / Debezium's", "p50_ms_ratio", "{:.2f}")])
    results.at_most(f"a relay's median latency at {RATE} commits a second / a tuned Debezium's",
                    median_ratio(rounds, ("a relay", "p50_ms"), (debezium.label, "p50_ms")), 1.5)
    note("DDL")
    results.table("ddl", "Milliseconds of a command at the source",
                  measure_ddl(receiver, 10) | measure_ddl(receiver, settings.scaled(OTHER_TABLES)),
                  [("CREATE TABLE", "create_ms", "{:.1f}"), ("ADD COLUMN", "alter_ms", "{:.1f}"),
                   ("DROP TABLE", "drop_ms", "{:.1f}")])
