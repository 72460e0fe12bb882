"""Runs the scripts in workloads/.

The first half of a script creates tables and the publication "p", and the half after "-- load" writes. The published
changes have the numbers 1, 2, ... in their column "id", in the order of their commits.
"""
from pipelines import flushed_lsn
from servers import TOP, script, sql
from usage import SESSION_CPU


def read_halves(file):
    with open(f"{TOP}/test/bench/workloads/{file}.sql") as source:
        return source.read().split("\n-- load\n")


def set_up(file, size):
    script(read_halves(file)[0], size=size)


def load(file, size):
    """Returns the CPU seconds of the session that writes and the size of its WAL, and where that WAL ends."""
    start = flushed_lsn()
    # Parallel workers would use CPU time that isn't counted, and waiting for the disk would only take longer.
    lines = script(f"SET max_parallel_workers_per_gather = 0; SET synchronous_commit = off;\n"
                   f"{SESSION_CPU};\n{read_halves(file)[1]}\n{SESSION_CPU};", size=size).split()
    end = flushed_lsn()
    return {"session_s": float(lines[-1]) - float(lines[0]),
            "wal_mb": int(sql(f"SELECT '{end}'::pg_lsn - '{start}'")) / 2**20}, end
