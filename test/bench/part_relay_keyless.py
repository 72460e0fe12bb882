"""An UPDATE of tables with REPLICA IDENTITY FULL and no index, beside the same UPDATE of a table with a primary key.

The time counts from the commit at the source until the relay has applied it. Each round changes other rows.
"""
from relays import AWAIT_ROW, Receiver, source, timed
from results import median_ratio, medians_by_label
from servers import note, script, sql

SIZES = 200_000, 2_000_000
CHANGED = 20_000
ROUNDS = 5  # whatever --rounds says, because a round is short
KEYED = "a primary key"
# The last table has no integer that tells its rows apart, so the relay's index has them in a random order.
TABLES = {KEYED: "keyed", "no key": "keyless", "no key, and only a text tells the rows apart": "unselective"}
CREATE = """
CREATE TABLE done (id int PRIMARY KEY);
CREATE TABLE keyed AS SELECT id::bigint, 0 AS state, false AS paid, 'order ' || id AS note
  FROM generate_series(1, :rows) id;
CREATE TABLE keyless AS TABLE keyed;
CREATE TABLE unselective AS SELECT 0::bigint AS id, state, paid, note FROM keyed;
ALTER TABLE keyed ADD PRIMARY KEY (id);
ALTER TABLE keyless REPLICA IDENTITY FULL;
ALTER TABLE unselective REPLICA IDENTITY FULL;
"""


def measure_update(receiver, table, first, changed):
    done = sql("BEGIN", f"UPDATE {table} SET state = 1 WHERE substr(note, 7)::int - {first} BETWEEN 1 AND {changed}",
               "INSERT INTO done SELECT count(*) FROM done RETURNING id", "COMMIT")
    seconds = timed(receiver.sql, "relay", "SET statement_timeout = '10min'", AWAIT_ROW.format("done", done))
    updated = int(receiver.sql("relay", f"SELECT count(*) FROM {table} WHERE state = 1"))
    return {"seconds": seconds, "exact": updated == first + changed}


def measure(settings, results):
    receiver, changed, found = Receiver(), settings.scaled(CHANGED), {}
    for rows in map(settings.scaled, SIZES):
        note(f"{rows:,} rows")
        with source("relay_keyless"):
            script(CREATE, rows=rows)
            with receiver.relay():
                rounds = [{label: measure_update(receiver, table, number * changed, changed)
                           for label, table in TABLES.items()} for number in range(ROUNDS)]
        for label, run in medians_by_label(rounds).items():
            found[f"{rows:,} rows, {label}"] = {
                **run, "ratio": median_ratio(rounds, (label, "seconds"), (KEYED, "seconds"))}
    results.table("update", f"An UPDATE of {changed:,} rows, until the relay has it", found,
                  [("seconds", "seconds", "{:.2f}"), ("/ with a key", "ratio", "{:.1f}")])
    results.at_most("an UPDATE without a key / with one, at the worst", max(run["ratio"] for run in found.values()), 3)
