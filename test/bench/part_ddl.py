"""What a history of migrations costs its session, in CPU time.

The ways take turns after a few migrations each, so that a change of the machine's speed hits all alike.
"""
import os
import subprocess
from contextlib import ExitStack

from pipelines import create_pipeline, database, pause
from results import median_ratio, medians_by_label
from servers import note, sql
from usage import SESSION_CPU

TABLES = 60
MIGRATIONS = [
    "CREATE TABLE {t} (id bigserial PRIMARY KEY, name varchar(50) NOT NULL, at timestamptz DEFAULT now(), n int)",
    "INSERT INTO {t} (name) VALUES ('x'); ALTER TABLE {t} ADD note text",
    "ALTER TABLE {t} ADD parent bigint REFERENCES {t}; CREATE INDEX ON {t} (parent)",
    "ALTER TABLE {t} ADD active boolean NOT NULL DEFAULT true; ALTER TABLE {t} ALTER active DROP DEFAULT",
    "ALTER TABLE {t} ALTER name TYPE varchar(200); ALTER TABLE {t} ADD UNIQUE (name)",
    "ALTER TABLE {t} RENAME note TO remark",
    "ALTER TABLE {t} DROP n",
]
BARE, IDLE, SENT = WAYS = ["without the extension", "without a pipeline", "with a pipeline that includes all tables"]


def migrate(session, table):
    """Returns the CPU seconds that the session has needed."""
    history = "".join(f"BEGIN; {migration.format(t=table)}; COMMIT;\n" for migration in MIGRATIONS)
    print(f"{SESSION_CPU};\n{history}{SESSION_CPU};", file=session.stdin, flush=True)
    begun = float(session.stdout.readline())
    return float(session.stdout.readline()) - begun


def measure_round():
    seconds = dict.fromkeys(WAYS, 0.0)
    with ExitStack() as stack:
        sql("CREATE DATABASE bare")
        stack.callback(sql, "DROP DATABASE bare")
        stack.enter_context(database("idle"))
        stack.callback(os.environ.update, PGDATABASE="idle")
        stack.enter_context(database("sent"))
        create_pipeline("history", "tables => NULL", include="public.*")
        pause("history")
        sessions = [stack.enter_context(subprocess.Popen(
            ["psql", "-XqAt", "-v", "ON_ERROR_STOP=1", f"dbname={name} options=-cclient_min_messages=error"],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)) for name in ("bare", "idle", "sent")]
        for number in range(TABLES):
            for way, session in zip(WAYS, sessions, strict=True):
                seconds[way] += migrate(session, f"t{number}")
    return {way: {"ms": 1000 * total / TABLES / len(MIGRATIONS)} for way, total in seconds.items()}


def measure(settings, results):
    rounds = []
    for number in range(settings.rounds):
        note(f"round {number + 1}")
        rounds.append(measure_round())
    results.table("ddl", f"{TABLES * len(MIGRATIONS)} migrations", medians_by_label(rounds),
                  [("ms of CPU time a migration", "ms", "{:.2f}")])
    for way, bound in (IDLE, 1.03), (SENT, 1.3):
        results.at_most(f"migrations {way} / {BARE}", median_ratio(rounds, (way, "ms"), (BARE, "ms")), bound)
