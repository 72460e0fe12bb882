"""A relay's latency beside that of a pipeline in its source and Debezium's, and what a relay costs the source's DDL."""
import statistics

from commits import COLUMNS, TICKS, create_ticks, warm_broker_for_commits, warm_up
from loads import QUIET, measure_load
from peers import BROKER_WARM_UP_S, RUN_S, WARM_UP_S, Debezium
from pipelines import create_pipeline, database, drop_pipeline, worker_pid
from relays import Receiver
from results import compare_with
from servers import kafka, note, script, sql

OTHER_TABLES = 2_000
COMMANDS = 100
DIRECT, UNSTORED, STORED = "a pipeline in the source", "a relay that stores nothing", "a relay that stores rows"


def measure_quiet(name, list_pids, seconds, warm_up_s):
    """The method is that of the part "latency" by load, so that the figures of both parts compare."""
    warm_up(f"{name}.public.ticks", warm_up_s)
    return measure_load(f"{name}.public.ticks", list_pids, QUIET, seconds)


def measure_relay_latency(receiver, name, store, *seconds):
    sql("TRUNCATE ticks")
    kafka("create", f"{name}.public.ticks")
    with receiver.relay(name, store=store):
        return measure_quiet(name, receiver.list_pids, *seconds)


def measure_latencies(settings, receiver, debezium, name):
    seconds = RUN_S * settings.scale, WARM_UP_S / 3 * settings.scale
    with database(name):
        create_ticks()
        for prefix in (name, "dbz_" + name):
            kafka("create", prefix + ".public.ticks")
        create_pipeline(name, TICKS)
        found = {DIRECT: measure_quiet(name, lambda: [worker_pid(name)], *seconds)}
        drop_pipeline(name)
        found[UNSTORED] = measure_relay_latency(receiver, "unstored_" + name, False, *seconds)
        found[STORED] = measure_relay_latency(receiver, "stored_" + name, True, *seconds)
        sql("TRUNCATE ticks")
        debezium.prepare("dbz_" + name, "ticks", for_latency=True)
        with debezium.send("dbz_" + name, "ticks", "ticks", for_latency=True) as list_pids:
            return found | {debezium.label: measure_quiet("dbz_" + name, list_pids, *seconds)}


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
    found, direct = compare_with(debezium.label, rounds, "p50_ms"), compare_with(DIRECT, rounds, "p50_ms")
    found = {label: found[label] | {"exact": found[label]["exact"] and direct[label]["exact"],
                                    "direct_ratio": direct[label]["p50_ms_ratio"]} for label in (UNSTORED, STORED)}
    results.table("latency", f"From INSERT at the source to the consumer, at {QUIET.commits} commits a second", found,
                  [*COLUMNS[:3], (f"median / that of {DIRECT}", "direct_ratio", "{:.2f}"),
                   ("median / Debezium's", "p50_ms_ratio", "{:.2f}")])
    results.at_most(f"a relay's median latency at {QUIET.commits} commits a second / a tuned Debezium's",
                    max(row["p50_ms_ratio"] for row in found.values()), 1.5)
    note("DDL")
    results.table("ddl", "Milliseconds of a command at the source",
                  measure_ddl(receiver, 10) | measure_ddl(receiver, settings.scaled(OTHER_TABLES)),
                  [("CREATE TABLE", "create_ms", "{:.1f}"), ("ADD COLUMN", "alter_ms", "{:.1f}"),
                   ("DROP TABLE", "drop_ms", "{:.1f}")])
