"""Throughput and latency beside Debezium and Flink CDC, on the same WAL, with the same load, broker and consumer.

The consumer reads meanwhile. The throughput counts from the moment at which a peer begins to read its slot until the
consumer has the last record. CPU time and memory are those of the peer and of its walsender, without the broker.
"""
from commits import COLUMNS, RATE, create_ticks, measure_latency, warm_broker_for_commits
from peers import Debezium, Flink, Ours
from pipelines import database, finish_consumer, start_consumer, warm_broker_for_bulk
from results import median_ratio, medians_by_label
from servers import kafka, note, servers, sql
from usage import Meter, private_mb, process_cpu
from workload import load, set_up

ROWS = 2_000_000
BROKER_WARM_UP_S = 30
WARM_UP_S = 15
RUN_S = 15
THROUGHPUT_COLUMNS = [("records/s", "rate", "{:,.0f}"), ("in the second half", "late_rate", "{:,.0f}"),
                      ("CPU, us a record", "cpu_us", "{:.1f}"), ("broker's CPU", "broker_us", "{:.1f}"),
                      ("bytes a record", "bytes_a_record", "{:.0f}"), ("memory, MB", "private_mb", "{:,.0f}")]


def measure_throughput(peer, name, rows):
    topic, arrivals = f"{name}.public.orders", servers.dir + "/arrivals"
    consumer = start_consumer(topic, 1, rows, arrivals)
    with peer.send(name, "orders", "p", for_latency=False) as (begun, list_pids):
        # A peer may connect once more, so its walsender is looked up at the end.
        broker, meter = Meter(servers.broker_pid), Meter(list_pids()[0], since_its_start=isinstance(peer, Ours))
        read = finish_consumer(consumer)
        used, walsenders = meter.stop(), list_pids()[1:]
        found = {"cpu_us": (used["cpu_s"] + sum(map(process_cpu, walsenders))) / rows * 1e6,
                 "private_mb": used["private_mb"] + sum(map(private_mb, walsenders)),
                 "broker_us": broker.stop()["cpu_s"] / rows * 1e6}
    with open(arrivals) as file:
        middle = float(file.readlines()[rows // 2])
    kafka("delete", topic)
    return {**found, "exact": read["exact"], "bytes_a_record": read["bytes"], "rate": rows / (read["last_at"] - begun),
            "late_rate": rows / 2 / (read["last_at"] - middle)}


def measure_peer_latency(settings, peer, name):
    topic = f"{name}.public.ticks"
    sql("TRUNCATE ticks")
    kafka("create", topic)
    peer.prepare(name, "ticks")
    with peer.send(name, "ticks", "ticks", for_latency=True) as (_, list_pids):
        return measure_latency(topic, list_pids, RUN_S * settings.scale, WARM_UP_S * settings.scale)


def measure(settings, results):
    peers, rows, bulk, small = [Ours(), Debezium(), Flink()], settings.scaled(ROWS), [], []
    with database("peers"):
        set_up("narrow", rows)
        create_ticks()
        warm_broker_for_commits(BROKER_WARM_UP_S * settings.scale)
        for number in range(settings.rounds):
            for peer in peers:
                kafka("create", f"{peer.key}_{number}.public.orders")
                peer.prepare(f"{peer.key}_{number}", "p")
        load("narrow", rows)
        warm_broker_for_bulk(rows)
        for number in range(settings.rounds):
            bulk.append({})
            small.append({})
            for peer in peers:
                note(f"round {number + 1}: {peer.label}")
                bulk[-1][peer.label] = measure_throughput(peer, f"{peer.key}_{number}", rows)
                small[-1][peer.label] = measure_peer_latency(settings, peer, f"{peer.key}_ticks_{number}")
                peer.close()
    throughput, latency = medians_by_label(bulk), medians_by_label(small)
    results.table("throughput", f"{rows:,} inserts from the WAL, 6 columns, 100 rows a transaction", throughput,
                  THROUGHPUT_COLUMNS)
    results.table("latency", f"From COMMIT to the consumer, at {RATE} commits a second", latency, COLUMNS)

    ours, debezium = peers[0].label, peers[1].label
    results.at_least("throughput / Debezium's", median_ratio(bulk, (ours, "rate"), (debezium, "rate")), 10)
    results.at_most("median latency / a tuned Debezium's",
                    median_ratio(small, (ours, "p50_ms"), (debezium, "p50_ms")), 1.0)
    results.at_most("CPU time meanwhile / that Debezium's",
                    median_ratio(small, (ours, "cpu_s"), (debezium, "cpu_s")), 0.33)
    results.memory("beside the peers", [throughput[ours], latency[ours]])
