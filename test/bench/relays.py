"""The second server, on which relays and bare subscriptions read the first. Both servers have fsync on."""
import contextlib
import functools
import json
import os
import time

from pipelines import create_pipeline, create_server, discard_pipeline
from servers import output, script, servers, sql, wait_until
from workload import read_halves

RELEASE = "1.8"  # the version beside which this one is measured
RELAY, BARE = "a relay, until Kafka has the records", "a bare subscription"
SUBSCRIPTIONS = {RELAY: ("relay", "kafka_relay_bench"), BARE: ("bare", "bare")}
# One session polls, because starting psql again and again would take a good part of a core. It commits, because its
# snapshot would keep the dead versions of rows that are updated again and again.
AWAIT_ROW = """DO $$ BEGIN
  WHILE NOT EXISTS (SELECT FROM {} WHERE id = {}) LOOP PERFORM pg_sleep(0.005); COMMIT; END LOOP;
END $$"""


def address(port=None):
    """Returns the way to the current database, over TCP."""
    return f"host=127.0.0.1 port={port or os.environ['PGPORT']} user=bench dbname={os.environ['PGDATABASE']}"


def create_relay(port=None, include=".*", **options):
    return (f"CALL kafka.create_relay('bench', '{address(port)}', include => '{include}', "
            f"options => '{json.dumps(options)}')")


def timed(function, *arguments):
    begun = time.monotonic()
    function(*arguments)
    return time.monotonic() - begun


@contextlib.contextmanager
def source(name):
    """Makes a new database without the extension the current one."""
    sql(f"CREATE DATABASE {name}")
    os.environ["PGDATABASE"] = name
    try:
        yield
    finally:
        os.environ["PGDATABASE"] = "postgres"
    sql(f"DROP DATABASE {name} (FORCE)")


@functools.cache
def start_server(release, conf):
    """Starts the second server, or a further one with the binaries of a release or with more lines of configuration."""
    if release:
        output("cp", "-r", output("test/run/releases", "stage", release), f"{servers.dir}/stage{release}")
    name = "relay" + release + ("_configured" if conf else "")
    port = servers.start_postgres(name, name, "stage" + release, conf)[1]
    sql(f"\\connect 'port={port} dbname=postgres'", "ALTER SYSTEM SET wal_retrieve_retry_interval = '100ms'",
        "SELECT pg_reload_conf()")
    return port


class Receiver:
    def __init__(self, release="", conf=""):
        self.port = start_server(release, conf)

    @contextlib.contextmanager
    def connected(self, name):
        before = {key: os.environ[key] for key in ("PGPORT", "PGDATABASE")}
        os.environ.update(PGPORT=str(self.port), PGDATABASE=name)
        try:
            yield
        finally:
            os.environ.update(before)

    def sql(self, name, *statements):
        with self.connected(name):
            return sql(*statements)

    def address(self, name):
        with self.connected(name):
            return address()

    @contextlib.contextmanager
    def database(self, name):
        self.sql("postgres", f"CREATE DATABASE {name}", "CHECKPOINT")
        try:
            yield
        finally:
            self.sql("postgres", f"DROP DATABASE {name} (FORCE)")

    @contextlib.contextmanager
    def awaiting_relay(self):
        """Makes the database "relay", in which the caller creates the relay."""
        with self.database("relay"):
            self.sql("relay", "CREATE EXTENSION transactional_kafka")
            try:
                yield
            finally:
                self.sql("relay", "CALL kafka.drop_relay('bench')")

    @contextlib.contextmanager
    def sending(self, pipeline, **options):
        """Makes a pipeline of all tables of the relay."""
        with self.connected("relay"):
            create_server("kafka", os.environ["BROKER"])
            create_pipeline(pipeline, "publication => NULL", include=".*", **options)
        try:
            yield
        finally:
            with self.connected("relay"):
                discard_pipeline(pipeline)

    @contextlib.contextmanager
    def relay(self, pipeline=None, store=True):
        """Makes a relay of the current database, and gives the seconds that this has taken.

        Without "store" it has the default, auto, which stores no table with a primary key. The pipeline comes after the
        relay, as in the manual. An earlier one would get the existing rows by a repair, during the measurement.
        """
        with self.awaiting_relay():
            seconds = timed(self.sql, "relay", create_relay(store=store or "auto"))
            with self.sending(pipeline, snapshot="none") if pipeline else contextlib.nullcontext():
                yield seconds

    @contextlib.contextmanager
    def bare(self, workload, size):
        """Makes a disabled subscription to "p", with the rows that the workload begins with.

        It has synchronous_commit = off, with which it is fastest.
        """
        with self.database("bare"):
            subscribe = (f"CREATE SUBSCRIPTION bare CONNECTION '{address()}' PUBLICATION p "
                         "WITH (synchronous_commit = off, copy_data = false)")
            with self.connected("bare"):
                script(read_halves(workload)[0], size=size)
                sql(subscribe)
            self.disable(BARE)
            try:
                yield
            finally:
                self.sql("bare", "DROP SUBSCRIPTION bare")

    def disable(self, label):
        name, subscription = SUBSCRIPTIONS[label]
        self.sql(name, f"ALTER SUBSCRIPTION {subscription} DISABLE")
        wait_until("the apply worker has ended", lambda: not self.list_pids("^logical replication", name))
        wait_until("its slot is free", lambda: sql(
            f"SELECT active FROM pg_replication_slots WHERE slot_name = '{subscription}'") == "f")

    def enable(self, label):
        name, subscription = SUBSCRIPTIONS[label]
        self.sql(name, "CHECKPOINT", f"ALTER SUBSCRIPTION {subscription} ENABLE")

    def drain(self, label, rows, table="orders"):
        """Enables a subscription. The time counts from its first contact, until the table or Kafka has the last row."""
        name, subscription = SUBSCRIPTIONS[label]
        self.enable(label)
        last = ["SELECT clock_timestamp()"] if label == BARE else [
            "SELECT kafka.wait_for_relay('bench')", "SELECT max(committed_at) FROM kafka.checkpoints WHERE records > 0"]
        ended = self.sql(name, "SET statement_timeout = '10min'", AWAIT_ROW.format(table, rows), *last).splitlines()[-1]
        seconds = float(sql(f"SELECT extract(epoch FROM '{ended}' - backend_start) FROM pg_stat_replication "
                            f"WHERE application_name = '{subscription}'"))
        return {"rate": rows / seconds}

    def find_postmaster(self) -> int:
        return int(self.sql("postgres", "SELECT pg_read_file('postmaster.pid')").split()[0])

    def list_pids(self, kind="^(logical replication (apply )?worker|transactional_kafka (relay|pipeline))",
                  name="relay"):
        return list(map(int, self.sql(name, f"SELECT pid FROM pg_stat_activity WHERE datname = '{name}' "
                                      f"AND backend_type ~ '{kind}'").split()))
