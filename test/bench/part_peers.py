"""Throughput and latency beside Debezium and Flink CDC, on the same WAL, with the same load, broker and consumer.

The consumer reads meanwhile. The throughput is that of the second half of the records, when a JVM has compiled its
code. CPU time and memory are those of the peer and of its walsender, without the broker.
"""
import loads
from commits import COLUMNS, RATE, create_ticks, measure_latency, warm_broker_for_commits, warm_up
from peers import Debezium, Flink, Ours
from pipelines import database, finish_consumer, start_consumer, warm_broker_for_bulk
from results import median_ratio, medians_by_label
from servers import kafka, note, servers, sql
from usage import Meter, private_mb, process_cpu
from workload import load, set_up

ROWS = 2_000_000
BROKER_WARM_UP_S = 30
WARM_UP_S = 20
RUN_S = 10
LOAD_S = 5
THROUGHPUT_COLUMNS = [("records/s", "rate", "{:,.0f}"), ("CPU, us a record", "cpu_us", "{:.1f}"),
                      ("broker's CPU", "broker_us", "{:.1f}"), ("bytes a record", "bytes_a_record", "{:.0f}"),
                      ("memory, MB", "private_mb", "{:,.0f}")]
CURVE_COLUMNS = [column for column in loads.COLUMNS if column[1] != "p95_ms"]
RATIOS = [("median latency", "p50_ms", "{:.2f}"), ("CPU time", "cpu_percent", "{:.2f}"),
          ("CPU time with the broker's", "both_percent", "{:.2f}")]


def measure_throughput(peer, name, rows):
    topic, arrivals = f"{name}.public.orders", servers.dir + "/arrivals"
    consumer = start_consumer(topic, 1, rows, arrivals)
    with peer.send(name, "orders", "p", for_latency=False) as list_pids:
        broker, meter = Meter(servers.broker_pid), Meter(list_pids()[0])
        read = finish_consumer(consumer)
        # A peer may connect once more, so its walsender is looked up at the end. That needs no warm-up.
        used, walsenders = meter.stop(), list_pids()[1:]
        walsender_s, walsender_mb = sum(map(process_cpu, walsenders)), sum(map(private_mb, walsenders))
        broker.stop()
    kafka("delete", topic)
    with open(arrivals) as file:
        half = float(file.readlines()[rows // 2]), read["last_at"]
    return {"exact": read["exact"], "bytes_a_record": read["bytes"], "rate": rows / 2 / (half[1] - half[0]),
            "cpu_us": (2 * meter.cpu_between(*half) + walsender_s) / rows * 1e6,
            "broker_us": 2 * broker.cpu_between(*half) / rows * 1e6, "private_mb": used["private_mb"] + walsender_mb}


def measure_latencies(settings, peer, name):
    """Returns the run with single commits, and the runs by load. Flink's latency is its interval at any load."""
    topic = f"{name}.public.ticks"
    sql("TRUNCATE ticks", "CHECKPOINT")
    kafka("create", topic)
    peer.prepare(name, "ticks", for_latency=True)
    with peer.send(name, "ticks", "ticks", for_latency=True) as list_pids:
        warm_up(topic, 1)  # A peer may connect once more before its first record.
        loads.measure_load(topic, list_pids, loads.Load(1000, 5), WARM_UP_S * settings.scale)
        single = measure_latency(topic, list_pids, RUN_S * settings.scale, WARM_UP_S / 3 * settings.scale)
        single["both_percent"] = single["cpu_percent"] + single["broker_percent"]
        return single, {} if isinstance(peer, Flink) else loads.measure_curve(topic, list_pids, LOAD_S * settings.scale)


def compare_under_load(results, curves, ours, debezium):
    """Compares at each load at which Debezium has kept up in all rounds. The worst ratio counts."""
    ratios = {}
    for label in map(str, loads.CURVE):
        runs = [{peer: curve[peer].get(label) for peer in (ours, debezium)} for curve in curves]
        if all(run[ours] and run[debezium] and loads.keeps_up(run[debezium]) for run in runs):
            ratios[label] = {key: median_ratio(runs, (ours, key), (debezium, key)) for _, key, _ in RATIOS}
    results.table("ratios", "A pipeline's figures divided by Debezium's, by commits × rows a transaction", ratios,
                  RATIOS)
    for what, key, bound in (("median latency", "p50_ms", 0.5), ("CPU time", "cpu_percent", 0.2)):
        results.at_most(f"{what} / a tuned Debezium's, at the worst of the loads that it sustains",
                        max(row[key] for row in ratios.values()), bound)


def measure(settings, results):
    peers, rows, bulk, small, curves = [Ours(), Debezium(), Flink()], settings.scaled(ROWS), [], [], []
    with database("peers"):
        set_up("narrow", rows)
        create_ticks()
        warm_broker_for_commits(BROKER_WARM_UP_S * settings.scale)
        for number in range(settings.rounds):
            for peer in peers:
                kafka("create", f"{peer.key}_{number}.public.orders")
                peer.prepare(f"{peer.key}_{number}", "p", for_latency=False)
        load("narrow", rows)
        warm_broker_for_bulk(rows)
        for number in range(settings.rounds):
            bulk.append({})
            small.append({})
            curves.append({})
            for peer in peers:
                note(f"round {number + 1}: {peer.label}")
                bulk[-1][peer.label] = measure_throughput(peer, f"{peer.key}_{number}", rows)
                small[-1][peer.label], curves[-1][peer.label] = measure_latencies(
                    settings, peer, f"{peer.key}_ticks_{number}")
                kafka("delete", f"{peer.key}_ticks_{number}.")
                peer.close()
    throughput, latency = medians_by_label(bulk), medians_by_label(small)
    results.table("throughput", f"{rows:,} inserts from the WAL, 6 columns, 100 rows a transaction, lz4", throughput,
                  THROUGHPUT_COLUMNS)
    results.table("latency", f"From COMMIT to the consumer, at {RATE} commits a second", latency, COLUMNS)

    ours, debezium = peers[0].label, peers[1].label
    for peer in peers[:2]:
        results.table("curve_" + peer.key,
                      f"{peer.label}, from INSERT to the consumer, by commits × rows a transaction",
                      medians_by_label([curve[peer.label] for curve in curves]), CURVE_COLUMNS)
    compare_under_load(results, curves, ours, debezium)
    results.at_least("throughput / a warm Debezium's, with lz4",
                     median_ratio(bulk, (ours, "rate"), (debezium, "rate")), 12)
    results.at_most(f"median latency at {RATE} commits a second / a tuned Debezium's",
                    median_ratio(small, (ours, "p50_ms"), (debezium, "p50_ms")), 1.0)
    results.at_most("CPU time meanwhile / that Debezium's",
                    median_ratio(small, (ours, "cpu_s"), (debezium, "cpu_s")), 0.33)
    results.memory("beside the peers", [throughput[ours], latency[ours]])
