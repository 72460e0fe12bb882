"""Latency with a distant broker. A proxy delays what the pipeline and the broker say; the consumer is near.

A checkpoint needs three round trips, one after the other: the partitions join the transaction, its records are written,
and it is committed. So a row that commits at any moment of a checkpoint is visible after 1.5 + 3 of them on average.

Also the rate of a snapshot with such a broker, alone and beside a stream of commits, and that of librdkafka alone.
"""
import functools
import subprocess
from typing import Any

from commits import COLUMNS, INSERT, RATE, TICKS, create_ticks, measure_latency, warm_broker_for_commits
from pipelines import (check_records, create_pipeline, create_server, database, drop_pipeline, kafka_alone,
                       snapshot_rate, wait_for, wait_for_snapshot, worker_pid)
from proxy import Proxy
from results import median_ratio, medians_by_label
from servers import kafka, note, servers, sql
from workload import load, set_up

ROUND_TRIPS_MS = 5, 20, 80
WARM_UP_S = 20
RUN_S = 4
SNAPSHOT_ROUND_TRIP_MS = 60
SNAPSHOT_ROWS = 150_000  # for each partition
SNAPSHOT_PARTITIONS = {"1 partition": 1, "4 partitions": 4}
BUSY_RATE = 1000  # commits a second


@functools.cache
def start_proxy() -> Proxy:
    """The broker's second listener advertises the proxy's port."""
    with open(servers.dir + "/broker/server.properties") as file:
        lines = [line.strip() for line in file]
    near, far = ([line for line in lines if line.startswith(name + "=")][-1].rsplit(":", 1)[1]
                 for name in ("listeners", "advertised.listeners"))
    return Proxy(int(far), int(near))


def measure_round(proxy, seconds):
    found = {}
    for ms in ROUND_TRIPS_MS:
        proxy.round_trip_s = ms / 1000
        run = measure_latency("distant.public.ticks", lambda: [worker_pid("distant")], seconds, warm_up_s=0.5)
        found[f"{ms} ms"] = {**run, "round_trips": run["p50_ms"] / ms}
    return found


def measure_snapshot(name: str, rows: int, partitions: int) -> dict:
    """The consumer takes the topics that begin with "orders.", and so all partitions of that table's."""
    create_pipeline(name, "tables => '{ticks, orders}'", server="distant", topic_partitions=partitions,
                    tables={"orders": {"topic": name + ".orders.all"}})
    wait_for_snapshot(name)
    wait_for(name)
    return {"exact": check_records(name + ".orders.", rows)["exact"], "rate": snapshot_rate(name)}


def measure_snapshots(proxy: Proxy, number: int, rows: int, partitions: int) -> dict:
    name = f"idle_{partitions}_{number}"
    sql("TRUNCATE ticks")
    idle = measure_snapshot(name, rows, partitions)
    found = {"idle_rate": idle["rate"]}
    if partitions == 1:  # In one transaction, because two at a time would not keep the order.
        alone = kafka_alone("produce", name + ".orders.all", rows, rows, broker=proxy.address)
        found["alone_rate"] = rows / (alone["seconds"] - 2 * proxy.round_trip_s)  # without its begin and its commit
    drop_pipeline(name)

    name = f"busy_{partitions}_{number}"
    commits = servers.child(servers.bindir + "/pgbench", "-n", "-f", servers.write("script.sql", INSERT), "-c", "4",
                            "-T", "600", "-R", str(BUSY_RATE), stdout=subprocess.DEVNULL)
    busy = measure_snapshot(name, rows, partitions)
    commits.terminate()
    commits.wait()
    drop_pipeline(name)
    return {**found, "busy_rate": busy["rate"], "exact": idle["exact"] and busy["exact"]}


def measure_snapshot_rounds(settings: Any, proxy: Proxy) -> list[dict]:
    rounds: list[dict] = [{} for _ in range(settings.rounds)]
    set_up("large", 0)
    proxy.round_trip_s = SNAPSHOT_ROUND_TRIP_MS / 1000
    for label, partitions in SNAPSHOT_PARTITIONS.items():
        note(f"snapshots into {label}")
        rows = settings.scaled(SNAPSHOT_ROWS * partitions)
        sql("TRUNCATE orders")
        load("large", rows)
        for number, found in enumerate(rounds):
            found[label] = measure_snapshots(proxy, number, rows, partitions)
    proxy.round_trip_s = 0
    return rounds


def measure(settings, results):
    proxy, rounds = start_proxy(), []
    with database("distance"):
        create_ticks()
        warm_broker_for_commits(WARM_UP_S * settings.scale)
        create_server("distant", proxy.address)
        kafka("create", "distant.public.ticks")
        create_pipeline("distant", TICKS, server="distant", checkpoint_interval=0)
        for number in range(settings.rounds):
            note(f"round {number + 1}")
            rounds.append(measure_round(proxy, RUN_S * settings.scale))
        proxy.round_trip_s = 0
        drop_pipeline("distant")
        snapshots = measure_snapshot_rounds(settings, proxy)
    found = medians_by_label(rounds)
    results.table("distance", f"By the broker's round trip, at {RATE} commits a second with checkpoint_interval 0",
                  found, [*COLUMNS[:3], ("median in round trips", "round_trips", "{:.1f}"), COLUMNS[4]])
    for label, run in found.items():
        results.at_most(f"median latency with a round trip of {label} / 4.5 round trips", run["round_trips"] / 4.5, 2)
    results.table("distant_snapshot", f"Rows a second of a snapshot, with a round trip of {SNAPSHOT_ROUND_TRIP_MS} ms",
                  medians_by_label(snapshots),
                  [("alone", "idle_rate", "{:,.0f}"),
                   (f"beside {BUSY_RATE:,} commits a second", "busy_rate", "{:,.0f}"),
                   ("librdkafka alone", "alone_rate", "{:,.0f}")])
    results.at_least("distant snapshot, 1 partition / librdkafka alone",
                     median_ratio(snapshots, ("1 partition", "idle_rate"), ("1 partition", "alone_rate")), 0.8)
    for label in SNAPSHOT_PARTITIONS:
        results.at_least(f"distant snapshot, {label}: beside commits / alone",
                         median_ratio(snapshots, (label, "busy_rate"), (label, "idle_rate")), 0.5)
