"""The scenario of an outbox, whose rows are events: each must come exactly once.

Rows may be deleted, so a second table notes all events. One that was there before the outbox joined is due only if its
row stays.
"""
import collections
import json

ROUTE = {"route": "outbox"}


def insert(author):
    dice, size = author.random, 4000 if author.maybe("outbox_toasted", 0.4) else 32
    rows = ", ".join(f"(gen_random_uuid(), '$pipeline.$schema', '{dice.randrange(3)}', 'new', "
                     f"jsonb_build_object('v', {author.new_row()}, 'noise', noise(1, {size})))"
                     for _ in range(dice.randint(1, 3)))
    return (f"WITH new AS (INSERT INTO t VALUES {rows} RETURNING payload) "
            f"INSERT INTO events SELECT (payload->'v')::int, {author.scenario['options'] == ROUTE} FROM new"
            + "; DELETE FROM t" * author.deletes_events)


def choose_statement(author):
    rows = f" WHERE (payload->'v')::int / 1000 % 3 = {author.random.randrange(3)}"
    if author.random.random() < 0.5:
        return insert(author)
    return author.random.choice(["UPDATE t SET type = 'sent'", "DELETE FROM t"]) + rows


def create(author):
    author.run("CREATE TABLE events (v int PRIMARY KEY, due boolean)")
    author.run("CREATE TABLE t (id uuid PRIMARY KEY, aggregatetype text NOT NULL, aggregateid text NOT NULL, "
               "type text NOT NULL, payload jsonb)", options={}, outbox=True)


def migrate(author):
    """A rewrite repeats a snapshot and so its events, but the snapshots of a relay's first tables have ended."""
    name, may_rewrite = f"c{next(author.serial)}", bool(author.scenario["first"])
    sql, has_new_values = author.random.choice([
        (f"ALTER TABLE t ADD {name} integer DEFAULT 7", False),
        ("ALTER TABLE t DROP CONSTRAINT t_pkey; ALTER TABLE t ADD PRIMARY KEY (id)", False),
        *[(f"ALTER TABLE t ADD {name} uuid DEFAULT gen_random_uuid()", True),
          ("ALTER TABLE t ALTER aggregateid TYPE text USING aggregateid || '!'", True),
          ("CLUSTER t USING t_pkey", False), ("TRUNCATE t", False)] * may_rewrite])
    author.run(sql, new_values=author.scenario["new_values"] or has_new_values)


def find_differences(scenario, records):
    due = dict(scenario.round.read_rows(
        f"SELECT v, due OR v IN (SELECT (payload->'v')::int FROM {scenario.schema}.t) FROM {scenario.schema}.events"))
    counts = collections.Counter(str(json.loads(record.value)["v"]) for record in records if record.value)
    return ([("value", "an event has no payload") for record in records if not record.value]
            + [("missing", f"event {v} has not come") for v in due if due[v] == "t" and v not in counts]
            + [("stale", f"event {v} was never committed") for v in counts if v not in due]
            + [("twice", f"event {v} has come {count} times") for v, count in counts.items() if count > 1])
