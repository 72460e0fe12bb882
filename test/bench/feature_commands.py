"""The verbs of kafka-relay, and the same steps in SQL, by the number of tables. For the part "features".

The container is the image's entrypoint with the stand-ins of test/container/images, as in the tests.
"""
import contextlib
import json
import os
import pathlib
import resource
import shutil
import signal
import time
from collections.abc import Callable, Iterator
from typing import Any

from features import LIKE, for_each
from pipelines import PATIENCE_S, create_pipeline, database, has_each_tag
from relays import address
from results import Results, medians_by_label
from servers import TOP, free_port, kafka, note, output, script, servers, sql, wait_until
from usage import server_cpu

Figures = dict[str, Any]
Step = Callable[[], object]

TABLES = 20  # the small size
ROWS = 10
GROWTH = 12
DEFAULT = "SQL: a default pipeline, until Kafka has all rows"
INCLUDE = r"public\..*"
COLUMNS = [("seconds, small", "small", "{:.2f}"), ("large", "large", "{:.2f}"), ("growth", "growth", "{:.1f}"),
           ("/ a default pipeline", "ratio", "{:.2f}"), ("CPU, s", "cpu_s", "{:.2f}")]


class Container:
    """Its file has a rule for all tables, and options for each."""

    def __init__(self, name: str, tables: int) -> None:
        self.folder, self.name, self.tables = pathlib.Path(servers.dir, name), name, tables
        self.postmasters: list[int] = []
        servers.as_user("mkdir", str(self.folder))
        shutil.copytree(TOP + "/docker", self.folder / "programs")
        shutil.copytree(TOP + "/build/relay", self.folder / "programs/libraries")
        shutil.copytree(TOP + "/test/container/images", self.folder / "programs", dirs_exist_ok=True)
        output("chmod", "-R", "a+rX", str(self.folder))
        self.command = TOP + "/test/run/run_as", str(self.folder / "programs/kafka-relay")
        self.environment = os.environ | {
            "PATH": f"{self.folder}/programs:{servers.bindir}:{os.environ['PATH']}", "PGDATA": f"{self.folder}/data",
            "PGHOST": str(self.folder), "PGPORT": str(free_port()), "PGUSER": "postgres", "PGDATABASE": "postgres",
            "POSTGRES_INITDB_ARGS": "--no-sync --auth=trust", "RELAY_CONFIG_FILE": f"{self.folder}/relay.json"}
        stage = output(TOP + "/test/setup/stage_conf", servers.dir + "/stage").replace(" = ", "=").replace("'", "")
        self.settings = [word for setting in (*stage.splitlines(), "wal_level=logical",
                                              "shared_preload_libraries=transactional_kafka")
                         for word in ("-c", setting)]
        self.write_file()

    def write_file(self, **options: object) -> None:
        pipeline = {"column_rules": [{"pattern": r".*\.email", "mask": "hash"}], **options,
                    "tables": {f"people_{i}": {"mask": {"name": {"truncate": 1}}} for i in range(self.tables)}}
        (self.folder / "relay.json").write_text(json.dumps({
            "name": self.name, "source": {"url": address(), "include": INCLUDE}, "pipelines": {self.name: pipeline},
            "kafka": {"bootstrap.servers": os.environ["BROKER"], "mask_key": "0123456789abcdef" * 4}}, indent=1))
        (self.folder / "relay.json").chmod(0o644)

    def step(self, *arguments: str) -> Step:
        return lambda: output(*self.command, *arguments, env=self.environment, cwd=self.folder)

    def start(self) -> None:
        log = self.folder / "log"
        with log.open("w") as file:
            self.server = servers.child(*self.command, "start", *self.settings, "-c", "listen_addresses=", "-k",
                                        str(self.folder), env=self.environment, cwd=self.folder, stdout=file,
                                        stderr=file)
        servers.postmasters.append(self.server)
        wait_until("the file is applied", lambda: self.server.poll() is not None or any(
            text in log.read_text() for text in ("agree with the file", "not applied yet")))
        if "agree with the file" not in log.read_text():
            raise RuntimeError(f"the container has not started: {log.read_text()}")
        self.postmasters.append(self.server.pid)
        self.step("sql", f"SELECT kafka.wait_for_relay('{self.name}', '{PATIENCE_S}s')")()

    def apply_change(self) -> None:
        self.write_file(context_headers=True)
        self.step("apply")()

    def list_steps(self) -> dict[str, Step]:
        return {"init": self.step("init", address(), "--include", INCLUDE),
                "validate": self.step("validate", *self.settings),
                "prepare": self.step("prepare", "bench", *self.settings),
                "plan, before the first start": self.step("plan", *self.settings),
                "the first start, until Kafka has all rows": self.start,
                **{verb: self.step(verb) for verb in ("health", "status", "plan", "apply", "verify")},
                "apply of a changed option": self.apply_change,
                "tail": self.step("tail", self.name, "people_0"),
                "repair": self.step("repair", self.name, "--yes"),
                "pause": self.step("pause", self.name),
                "resume": self.step("resume", self.name, "--yes"),
                "remove": self.step("remove", "--yes")}


def list_calls(name: str) -> dict[str, Step]:
    def call(statement: str) -> Step:
        return lambda: sql(statement)

    def send() -> None:
        create_pipeline(name, "tables => NULL", include=INCLUDE)
        sql(f"SELECT kafka.wait_for_snapshots('{name}')")

    return {"SQL: check()": call(f"""SELECT * FROM kafka.check('kafka', '{name}',
                                     options => '{json.dumps({"include": INCLUDE})}')"""),
            DEFAULT: send,
            "SQL: pipeline_tables and pipeline_columns":
                call("TABLE kafka.pipeline_tables; TABLE kafka.pipeline_columns"),
            "SQL: verify()": call(f"CALL kafka.verify('{name}')"),
            "SQL: alter_pipeline()": call(f"""SELECT kafka.alter_pipeline('{name}', '{{"context_headers": true}}')"""),
            "SQL: drop_pipeline()": call(f"CALL kafka.drop_pipeline('{name}')")}


def time_step(step: Step, postmasters: list[int]) -> Figures:
    """The CPU time is that of the command and of the lasting servers, without a temporary one."""
    def read_cpu() -> float:
        return sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]) + sum(
            map(server_cpu, (servers.postgres.pid, *postmasters)))

    before, begun = read_cpu(), time.monotonic()
    step()
    return {"seconds": time.monotonic() - begun, "cpu_s": read_cpu() - before}


@contextlib.contextmanager
def opened_container(name: str, tables: int) -> Iterator[Container]:
    container = Container(name, tables)
    try:
        yield container
    finally:
        if container.postmasters:
            container.server.send_signal(signal.SIGINT)
            container.server.wait()


def measure_size(prefix: str, tables: int) -> dict[str, Figures]:
    note(f"commands with {tables:,} tables")
    with database("commands"):
        script("SET synchronous_commit = off;\n\\i test/bench/workloads/people.sql\n" + for_each(
            tables, f"CREATE TABLE people_%1$s {LIKE}; INSERT INTO people_%1$s "
                    f"SELECT * FROM new_people(%1$s * {ROWS} + 1, %1$s * {ROWS} + {ROWS})"))
        found = {label: time_step(step, []) for label, step in list_calls(prefix + "_sql").items()}
        with opened_container(prefix + "_file", tables) as container:
            found |= {label: time_step(step, container.postmasters) for label, step in container.list_steps().items()}
    for label, name in (DEFAULT, prefix + "_sql"), ("remove", prefix + "_file"):
        found[label]["exact"] = has_each_tag(name + ".public.", tables * ROWS)
        kafka("delete", name + ".")
    return found


def measure_round(number: int, few: int) -> dict[str, Figures]:
    small, large = (measure_size(f"commands_{number}_{tables}", tables) for tables in (few, 10 * few))
    return {label: {"small": small[label]["seconds"], "large": run["seconds"], "cpu_s": run["cpu_s"],
                    "growth": run["seconds"] / small[label]["seconds"],
                    "ratio": run["seconds"] / large[DEFAULT]["seconds"],
                    "exact": run.get("exact", True) and small[label].get("exact", True)}
            for label, run in large.items()}


def measure_commands(settings: Any, results: Results) -> None:
    few = max(2, round(TABLES * settings.scale))
    found = medians_by_label([measure_round(number, few) for number in range(settings.rounds)])
    results.table("commands", f"SQL and `kafka-relay`, with {few:,} and {10 * few:,} tables of {ROWS} rows", found,
                  COLUMNS)
    results.at_most("largest growth of a command's time for ten times the tables",
                    max(run["growth"] for run in found.values()), GROWTH)
