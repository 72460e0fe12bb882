"""What a relay adds to the commands on a table with many partitions, and how long it takes to follow one."""
import argparse
import os
import statistics
import time

from relays import Receiver, source
from results import Results
from servers import note, script, sql
from usage import SESSION_CPU, Meter

SIZES = 365, 3_650
REPEATS = 3
CREATE = """CREATE TABLE t (day int PRIMARY KEY, n int, a text, at timestamptz DEFAULT now()) PARTITION BY RANGE (day);
CREATE TABLE spare (LIKE t INCLUDING ALL);
"""
GROW = """SET synchronous_commit = off;
SELECT format('CREATE TABLE t_%s PARTITION OF t FOR VALUES FROM (%1$s) TO (%s)', n, n + 1)
FROM generate_series((SELECT count(*) FROM pg_partition_tree('t')), :partitions) n \\gexec
ANALYZE pg_class, pg_attribute, pg_inherits, pg_index;
"""
COMMANDS = {"ADD COLUMN": "ALTER TABLE t ADD b int",
            "DROP COLUMN": "ALTER TABLE t DROP a",
            "RENAME COLUMN": "ALTER TABLE t RENAME a TO b",
            "SET DEFAULT": "ALTER TABLE t ALTER n SET DEFAULT 1",
            "SET NOT NULL": "ALTER TABLE t ALTER n SET NOT NULL",
            "a new partition": "CREATE TABLE t_0 PARTITION OF t FOR VALUES FROM (0) TO (1)",
            "ATTACH PARTITION": "ALTER TABLE t ATTACH PARTITION spare FOR VALUES FROM (0) TO (1)",
            "DETACH PARTITION": "ALTER TABLE t DETACH PARTITION t_1"}


def time_command(command: str, database: str) -> float:
    """Returns the milliseconds of CPU time in a new session. A sleep makes the kernel bring that time up to date."""
    clock = SESSION_CPU + " FROM pg_sleep(0.001)"
    before, after = map(float, sql(f"\\connect {database}", "BEGIN", clock, command, clock, "ROLLBACK").split())
    return 1000 * (after - before)


def compare_command(command: str) -> dict[str, float]:
    pairs = [(time_command(command, "unrelayed"), time_command(command, os.environ["PGDATABASE"]))
             for _ in range(REPEATS)]
    without, relayed = map(statistics.median, zip(*pairs, strict=True))
    return {"without_ms": without, "with_ms": relayed, "ratio": relayed / without}


def time_following(receiver: Receiver, partitions: int) -> dict[str, float]:
    """Returns the apply worker's CPU time for ADD COLUMN. After a long migration that worker ends, to reconnect."""
    worker, = receiver.list_pids("^logical replication")
    meter, command = Meter(worker), f"ALTER TABLE t ADD added_{partitions} int"
    sql(command, "\\connect unrelayed", command)
    catch_up(receiver)
    meter.over.set()
    seconds = meter.cpu_between(0, time.time())
    columns = receiver.sql("relay", f"SELECT count(*) FROM pg_attribute WHERE attname = 'added_{partitions}'")
    return {"seconds": seconds, "each_ms": 1000 * seconds / partitions, "exact": int(columns) == partitions + 1}


def catch_up(receiver: Receiver) -> None:
    receiver.sql("relay", "SELECT kafka.wait_for_relay('bench', '1 hour')")


def measure(settings: argparse.Namespace, results: Results) -> None:
    receiver, commands, following = Receiver(), {}, {}
    with source("unrelayed"), source("relay_partitions"), receiver.relay():
        script(f"{CREATE}\\connect unrelayed\n{CREATE}")
        for partitions in (max(10, round(size * settings.scale)) for size in SIZES):
            label = f"{partitions:,} partitions"
            note(label)
            script(f"{GROW}\\connect unrelayed\n{GROW}", partitions=partitions)
            catch_up(receiver)
            commands |= {f"{label}: {name}": compare_command(command) for name, command in COMMANDS.items()}
            following[label] = time_following(receiver, partitions)
            spare = f"ALTER TABLE spare ADD added_{partitions} int"
            sql(spare, "\\connect unrelayed", spare)
            results.at_most(f"ADD COLUMN on {label} with a relay / without",
                            commands[f"{label}: ADD COLUMN"]["ratio"], 5)
    results.table("source", "Milliseconds of CPU time at the source, as the first command of a session", commands,
                  [("no relay", "without_ms", "{:.0f}"), ("a relay", "with_ms", "{:.0f}"),
                   ("ratio", "ratio", "{:.1f}")])
    results.table("relay", "The relay's CPU time for ADD COLUMN", following,
                  [("seconds", "seconds", "{:.1f}"), ("ms a partition", "each_ms", "{:.1f}")])
