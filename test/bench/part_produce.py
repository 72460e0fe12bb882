"""What produce() costs a session, beside pg_logical_emit_message and an outbox table.

The pipeline is paused, because this measures the sessions.
"""
import json

from pipelines import create_pipeline, database, pause
from results import median_ratio, medians_by_label
from servers import note, pgbench_rate, script, servers, sql

CALLS = 20_000
CLIENTS = 8
RUN_S = 4
SCHEMA = """
CREATE TABLE outbox (id uuid PRIMARY KEY DEFAULT gen_random_uuid(), aggregatetype text NOT NULL,
  aggregateid text NOT NULL, type text NOT NULL, payload text NOT NULL);
-- Medians of short blocks in turns: few of them are interrupted, even on a busy machine.
CREATE FUNCTION microseconds_a_call(blocks integer, OUT produce float8, OUT emit_message float8) LANGUAGE plpgsql AS $$
DECLARE
  value CONSTANT text := repeat('x', 1000);
  begun timestamptz;
  of_produce float8[];
  of_emit float8[];
BEGIN
  FOR block IN 1 .. blocks LOOP
    begun := clock_timestamp();
    FOR i IN 1 .. 100 LOOP
      PERFORM kafka.produce('calls', value, pipeline => 'calls');
    END LOOP;
    of_produce[block] := extract(epoch FROM clock_timestamp() - begun) * 1e4;
    begun := clock_timestamp();
    FOR i IN 1 .. 100 LOOP
      PERFORM pg_logical_emit_message(true, 'calls', value);
    END LOOP;
    of_emit[block] := extract(epoch FROM clock_timestamp() - begun) * 1e4;
  END LOOP;
  produce := percentile_cont(0.5) WITHIN GROUP (ORDER BY us) FROM unnest(of_produce) us;
  emit_message := percentile_cont(0.5) WITHIN GROUP (ORDER BY us) FROM unnest(of_emit) us;
END $$;
"""
ROW_IN = """INSERT INTO outbox (aggregatetype, aggregateid, type, payload)
  VALUES ('order', 'key', 'created', repeat('x', 1000)) RETURNING id AS id \\gset
"""
ROW_OUT = """DELETE FROM outbox WHERE id = :id;
"""
WAYS = {"produce()": "SELECT kafka.produce('outbox', repeat('x', 1000), 'key', pipeline => 'calls');\n",
        "outbox row, deleted in the next transaction": ROW_IN + ROW_OUT,
        "outbox row, deleted in the same transaction": "BEGIN;\n" + ROW_IN + ROW_OUT + "COMMIT;\n"}


def measure_round(settings):
    call = json.loads(sql("BEGIN", f"SELECT to_json(microseconds_a_call({CALLS // 100}))", "ROLLBACK"))
    found = {label: {"rate": pgbench_rate(RUN_S * settings.scale, "-f", servers.write("script.sql", text),
                                          "-M", "prepared", "-c", str(CLIENTS))} for label, text in WAYS.items()}
    found["produce()"]["call_us"] = call["produce"]
    return {**found, "pg_logical_emit_message()": {"call_us": call["emit_message"]}}


def measure(settings, results):
    rounds = []
    with database("produce"):
        script(SCHEMA)
        create_pipeline("calls", "tables => NULL")
        pause("calls")
        for number in range(settings.rounds):
            note(f"round {number + 1}")
            rounds.append(measure_round(settings))
    found = medians_by_label(rounds)
    results.table("produce", "Records of 1 kB", found,
                  [("us a call", "call_us", "{:.2f}"), (f"commits a second, {CLIENTS} clients", "rate", "{:,.0f}")])
    results.at_most("a produce() of 1 kB, beyond pg_logical_emit_message()",
                    found["produce()"]["call_us"] - found["pg_logical_emit_message()"]["call_us"], 5, " us")
    results.at_least("records a second with produce() / with an outbox table",
                     median_ratio(rounds, ("produce()", "rate"), (list(WAYS)[1], "rate")), 2.0)
