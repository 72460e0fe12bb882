"""Latency with a distant broker. A proxy delays what the pipeline and the broker say; the consumer is near.

A checkpoint needs three round trips, one after the other: the partitions join the transaction, its records are written,
and it is committed. So a row that commits at any moment of a checkpoint is visible after 1.5 + 3 of them on average.
"""
import queue
import socket
import threading
import time

from commits import COLUMNS, RATE, TICKS, create_ticks, measure_latency, warm_broker_for_commits
from pipelines import create_pipeline, create_server, database, worker_pid
from results import medians_by_label
from servers import kafka, note, servers

ROUND_TRIPS_MS = 5, 20, 80
WARM_UP_S = 20
RUN_S = 6


class Proxy:
    """The way to the broker's second listener. It takes half of round_trip_s in each direction."""

    def __init__(self):
        self.round_trip_s = 0
        with open(servers.dir + "/broker/server.properties") as file:
            lines = [line.strip() for line in file]
        near, far = ([line for line in lines if line.startswith(name + "=")][-1].rsplit(":", 1)[1]
                     for name in ("listeners", "advertised.listeners"))
        self.broker = ("127.0.0.1", int(near))
        self.address = "127.0.0.1:" + far
        self.listener = socket.create_server(("127.0.0.1", int(far)))
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        while True:
            client, _ = self.listener.accept()
            broker = socket.create_connection(self.broker)
            for source, target in ((client, broker), (broker, client)):
                source.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                late = queue.SimpleQueue()
                threading.Thread(target=self.read, args=(source, late), daemon=True).start()
                threading.Thread(target=self.write, args=(target, late), daemon=True).start()

    def read(self, source, late):
        received = True
        while received:
            try:
                received = source.recv(1 << 16)
            except OSError:
                received = b""
            late.put((time.monotonic() + self.round_trip_s / 2, received))

    @staticmethod
    def write(target, late):
        while True:
            due, received = late.get()
            time.sleep(max(0, due - time.monotonic()))
            try:
                if not received:
                    target.shutdown(socket.SHUT_RDWR)
                    return
                target.sendall(received)
            except OSError:
                return


def measure_round(proxy, seconds):
    found = {}
    for ms in ROUND_TRIPS_MS:
        proxy.round_trip_s = ms / 1000
        run = measure_latency("distant.public.ticks", lambda: [worker_pid("distant")], seconds, warm_up_s=0.5)
        found[f"{ms} ms"] = {**run, "round_trips": run["p50_ms"] / ms}
    return found


def measure(settings, results):
    proxy, rounds = Proxy(), []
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
    found = medians_by_label(rounds)
    results.table("distance", f"By the broker's round trip, at {RATE} commits a second with checkpoint_interval 0",
                  found, [*COLUMNS[:3], ("median in round trips", "round_trips", "{:.1f}"), COLUMNS[4]])
    for label, run in found.items():
        results.at_most(f"median latency with a round trip of {label} / 4.5 round trips", run["round_trips"] / 4.5, 2)
