"""Our pipeline, Debezium and Flink CDC behind one interface. All send JSON in Debezium's envelope, exactly once.

prepare(name, publication, for_latency) makes a slot. send(name, table, publication, for_latency) is a context in which
the slot is sent to the topic NAME.public.TABLE. It gives a function that lists the peer's processes, once the peer
reads. For throughput all compress with the same codec. If "table" is a pattern, such as pgbench_.*, each table has its
topic, but Flink sends all to NAME.public.pgbench_.
"""
import contextlib
import glob
import json
import os
import urllib.request

from machine import jar_version
from pipelines import create_pipeline, discard_pipeline, pause, worker_pid
from servers import BUILD, TOP, free_port, output, servers, sql, wait_until

JAVA = ["java", "-Xms2g", "-Xmx2g", "-XX:+UseG1GC", "-XX:-UsePerfData",
        "--enable-native-access=ALL-UNNAMED", "--sun-misc-unsafe-memory-access=allow",
        "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn",
        # Flink warns of a name's collision at each checkpoint.
        "-Dorg.slf4j.simpleLogger.log.org.apache.flink.metrics=error"]

# Seconds of a measurement of latency, and of the warm-ups before it
BROKER_WARM_UP_S = 30
WARM_UP_S = 20
RUN_S = 10


class Ours:
    """It has the default options, for throughput and for latency."""
    key, label = "ours", "transactional_kafka"

    def prepare(self, name, publication, for_latency):
        create_pipeline(name, f"publication => '{publication}'", snapshot="none")
        pause(name)

    @contextlib.contextmanager
    def send(self, name, table, publication, for_latency):
        sql(f"CALL kafka.resume('{name}')")
        yield lambda: [worker_pid(name)]
        discard_pipeline(name)

    def close(self):
        pass


def properties(values):
    return "".join(f"{name}={value}\n" for name, value in values.items())


def prefixed(prefix, values):
    return {prefix + name: value for name, value in values.items()}


def tuned_source(publication, for_latency):
    """Debezium's defaults are a poll every 500 ms, batches of 2,048 and a queue of 8,192."""
    return {"publication.name": publication, "publication.autocreate.mode": "disabled",
            "poll.interval.ms": 1 if for_latency else 50, "max.batch.size": 8192, "max.queue.size": 65536}


def tuned_producer(for_latency):
    return {"linger.ms": 0 if for_latency else 5, "batch.size": 512 << 10, "buffer.memory": 128 << 20,
            "compression.type": "none" if for_latency else os.environ["COMPRESSION"]}


def start_java(name, *arguments):
    with open(f"{BUILD}/{name}.log", "w") as log:
        return servers.child(*JAVA, f"-Djava.io.tmpdir={servers.dir}", *arguments, stdout=log, stderr=log)


def walsender_pid(slot):
    return int(sql(f"SELECT coalesce(active_pid, 0) FROM pg_replication_slots WHERE slot_name = '{slot}'"))


class JavaPeer:
    def prepare(self, name, publication, for_latency):
        sql(f"SELECT pg_create_logical_replication_slot('{name}', 'pgoutput')")

    @staticmethod
    def await_reading(slot, jvm):
        wait_until(f"slot {slot} is read", lambda: walsender_pid(slot) or jvm.poll() is not None)
        if jvm.poll() is not None:
            raise RuntimeError(f"the JVM that should read slot {slot} has ended; its log is in build/bench")
        return lambda: [jvm.pid, walsender_pid(slot)]

    @staticmethod
    def drop_slot(slot):
        wait_until(f"slot {slot} is free", lambda: not walsender_pid(slot))
        sql(f"SELECT pg_drop_replication_slot('{slot}')")

    def close(self):
        pass


class Debezium(JavaPeer):
    """One worker of Kafka Connect serves all connectors until close()."""
    key = "debezium"

    def __init__(self):
        self.label = "Debezium " + jar_version("bench/debezium", "debezium-connector-postgres").removesuffix(".Final")
        self.jvm = self.url = None

    def request(self, method, path, content=None):
        request = urllib.request.Request(self.url + path, content and json.dumps(content).encode(),
                                         {"Content-Type": "application/json"}, method=method)
        urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=120).close()

    def is_ready(self):
        if self.jvm.poll() is not None:
            raise RuntimeError("Kafka Connect has ended; see build/bench/connect.log")
        with contextlib.suppress(OSError):
            self.request("GET", "/health")
            return True
        return False

    def start_worker(self, group):
        self.url = f"http://127.0.0.1:{free_port()}"
        worker = {"bootstrap.servers": os.environ["BROKER"], "listeners": self.url, "group.id": group,
                  "exactly.once.source.support": "enabled", "plugin.path": servers.dir + "/plugins",
                  "plugin.discovery": "service_load", "offset.storage.partitions": 1, "status.storage.partitions": 1}
        for side in ("key", "value"):
            worker |= {f"{side}.converter": "org.apache.kafka.connect.json.JsonConverter",
                       f"{side}.converter.schemas.enable": "false"}
        for store in ("config", "offset", "status"):
            worker |= prefixed(store + ".storage.", {"topic": f"{group}.{store}", "replication.factor": 1})
        os.makedirs(servers.dir + "/plugins", exist_ok=True)
        with contextlib.suppress(FileExistsError):
            os.symlink(BUILD + "/debezium", servers.dir + "/plugins/debezium")
        self.jvm = start_java("connect", "-cp", TOP + "/build/kafka/*",
                              "org.apache.kafka.connect.cli.ConnectDistributed",
                              servers.write("connect.properties", properties(worker)))
        wait_until("Kafka Connect has started", self.is_ready, pause=0.5)

    @contextlib.contextmanager
    def send(self, name, table, publication, for_latency, snapshot="no_data"):
        if self.jvm is None:
            self.start_worker("connect_" + name)
        # A transaction for each poll has the lower latency, and one a second the higher throughput.
        boundary = {"": "poll"} if for_latency else {"": "interval", ".interval.ms": 1000}
        config = {"connector.class": "io.debezium.connector.postgresql.PostgresConnector", "plugin.name": "pgoutput",
                  **prefixed("database.", {"hostname": "127.0.0.1", "port": os.environ["PGPORT"], "password": "unused",
                                           "user": os.environ["PGUSER"], "dbname": os.environ["PGDATABASE"]}),
                  "slot.name": name, "topic.prefix": name, "table.include.list": "public." + table,
                  "snapshot.mode": snapshot, "exactly.once.support": "required",
                  **prefixed("transaction.boundary", boundary), **tuned_source(publication, for_latency),
                  **prefixed("producer.override.", tuned_producer(for_latency))}
        self.request("PUT", f"/connectors/{name}/config", {key: str(value) for key, value in config.items()})
        yield self.await_reading(name, self.jvm)
        self.request("DELETE", f"/connectors/{name}")
        self.drop_slot(name)

    def close(self):
        self.jvm.kill()
        self.jvm.wait()
        self.jvm = None


class Flink(JavaPeer):
    """Records become visible with Flink's checkpoints, so their interval is its latency."""
    key = "flink"

    def __init__(self):
        self.label = "Flink CDC " + jar_version("bench/flink", "flink-connector-postgres-cdc").split("-")[0]
        # Flink CDC has its own versions of some of Debezium's classes, so its jars must come first.
        jars = sorted(glob.glob(BUILD + "/flink/**/*.jar", recursive=True),
                      key=lambda jar: "/flink-connector-" not in jar)
        classes = servers.dir + "/flink"
        output("java", "-jar", *glob.glob(BUILD + "/flink/ecj-*.jar"), "-25", "-nowarn", "-proc:none",
               "-cp", ":".join(jars), "-d", classes, TOP + "/test/bench/flink/Job.java")
        self.class_path = ":".join([classes, *jars])

    @contextlib.contextmanager
    def send(self, name, table, publication, for_latency):
        job = {"slot": name, "table": "public." + table, "topic": f"{name}.public.{table.removesuffix('.*')}",
               **prefixed("flink.", {"execution.checkpointing.interval": "100ms" if for_latency else "1s",
                                     "pipeline.object-reuse": "true", "rest.bind-address": "127.0.0.1",
                                     "jobmanager.bind-host": "127.0.0.1", "taskmanager.bind-host": "127.0.0.1"}),
               **prefixed("debezium.", tuned_source(publication, for_latency)),
               # Flink's default for the timeout exceeds the broker's limit.
               **prefixed("producer.", {"bootstrap.servers": os.environ["BROKER"], "transaction.timeout.ms": 600_000,
                                        **tuned_producer(for_latency)})}
        opens = [f"--add-opens=java.base/java.{package}=ALL-UNNAMED" for package in ("lang", "nio", "time", "util")]
        jvm = start_java("flink", *opens, "-cp", self.class_path, "Job",
                         servers.write("job.properties", properties(job)))
        yield self.await_reading(name, jvm)
        jvm.kill()
        jvm.wait()
        self.drop_slot(name)
