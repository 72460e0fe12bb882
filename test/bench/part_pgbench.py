"""What a pipeline on all tables takes from pgbench's standard transactions, with the broker on the same cores."""
import json
import os
import time

from pipelines import create_pipeline, database, drop_pipeline, wait_for, worker_pid
from results import median_ratio, medians, medians_by_label
from servers import note, output, pgbench_rate, servers, sql
from usage import Meter, idle_percent_since, machine_ticks, profiled

SCALE = 10
CLIENTS = 4
RUN_S = 8
WARM_UP_S = 20


def run_pgbench(seconds):
    return pgbench_rate(seconds, "-c", str(CLIENTS), "-j", "2")


def reset_tables():
    sql("TRUNCATE pgbench_history", "VACUUM pgbench_branches, pgbench_tellers")


def read_topic(topic):
    printed = output("kcat", "-C", "-e", "-q", "-b", os.environ["BROKER"], "-X", "isolation.level=read_committed",
                     "-X", "fetch.wait.max.ms=10", "-t", topic)
    return [json.loads(line)["after"] for line in printed.splitlines()]


def has_exact_records(pipeline):
    """Each transaction has one record in each topic, and the history's records are the table's rows."""
    history = sorted(map(tuple, json.loads(sql("SELECT json_agg(ARRAY[tid, bid, aid, delta]) FROM pgbench_history"))))
    sent = sorted((row["tid"], row["bid"], row["aid"], row["delta"])
                  for row in read_topic(f"{pipeline}.public.pgbench_history"))
    return sent == history and all(
        sorted(row[key] for row in read_topic(f"{pipeline}.public.pgbench_{table}"))
        == sorted(row[column] for row in history)
        for column, (table, key) in enumerate((("tellers", "tid"), ("branches", "bid"), ("accounts", "aid"))))


def run_alone(seconds):
    reset_tables()
    ticks = machine_ticks()
    return {"rate": run_pgbench(seconds), "idle_percent": idle_percent_since(ticks)}


def run_with_pipeline(settings, name, seconds):
    reset_tables()
    create_pipeline(name, snapshot="none")
    run_pgbench(1)  # The pipeline creates its topics meanwhile.
    wait_for(name)
    with profiled(settings.perf, name, worker_pid(name)):
        broker, meter, begun = Meter(servers.broker_pid), Meter(worker_pid(name)), time.monotonic()
        ticks = machine_ticks()
        rate = run_pgbench(seconds)
        ended, idle = time.monotonic(), idle_percent_since(ticks)
        wait_for(name)
        # A pipeline that falls behind must not profit from it, so the time in which it catches up counts.
        rate *= (ended - begun) / (time.monotonic() - begun)
        found = {"rate": rate, "idle_percent": idle, **meter.stop(), "broker_percent": broker.stop()["cpu_percent"]}
    found["exact"] = has_exact_records(name)
    drop_pipeline(name)
    return found


def measure(settings, results):
    rounds, seconds = [], RUN_S * settings.scale
    with database("pgbench"):
        output(servers.bindir + "/pgbench", "-i", "-q", "-s", str(SCALE))
        sql("CREATE PUBLICATION p FOR ALL TABLES")
        # This warms the broker up, and gets the pages' first images into the WAL.
        create_pipeline("warm", snapshot="none")
        run_pgbench(WARM_UP_S * settings.scale)
        drop_pipeline("warm")
        for number in range(settings.rounds):
            note(f"round {number + 1}")
            # The runs without a pipeline enclose the other, so that a drift cancels out.
            before, run, after = (run_alone(seconds / 2), run_with_pipeline(settings, f"pgbench_{number}", seconds),
                                  run_alone(seconds / 2))
            rounds.append({"without a pipeline": medians([before, after]), "with a pipeline": run})
    found = medians_by_label(rounds)
    results.table("pgbench", f"pgbench at scale {SCALE} with {CLIENTS} clients", found,
                  [("transactions a second", "rate", "{:,.0f}"), ("worker's CPU, % of a core", "cpu_percent", "{:.1f}"),
                   ("of it main thread", "main_percent", "{:.1f}"), ("broker's CPU", "broker_percent", "{:.1f}"),
                   ("idle, % of the machine", "idle_percent", "{:.0f}"), ("memory, MB", "private_mb", "{:.0f}")])
    results.at_least("pgbench's transactions a second with a pipeline on all tables / without",
                     median_ratio(rounds, ("with a pipeline", "rate"), ("without a pipeline", "rate")), 0.85)
    results.memory("pgbench", [found["with a pipeline"]])
