"""create_relay for many small tables, beside pg_dump | psql between the same two servers."""
from relays import Receiver, address, source, timed
from results import medians_by_label
from servers import output, script, servers

TABLES = 1_000
ROWS = 100
CREATE = """SET synchronous_commit = off;
SELECT format('CREATE TABLE t%s (id int PRIMARY KEY, amount numeric(12, 2), note text)', n),
  format('INSERT INTO t%s SELECT g, g, md5(g::text) FROM generate_series(1, %s) g', n, :rows)
FROM generate_series(1, :tables) n \\gexec
"""
COUNT = """SELECT sum((xpath('//n/text()', query_to_xml('SELECT count(*) AS n FROM ' || tablename, false, false, ''))
  )[1]::text::int) FROM pg_tables WHERE schemaname = 'public'"""
DUMP, RELAY = "pg_dump and psql", "create_relay"


def measure_round(receiver, tables):
    with receiver.database("plain"):
        dumped = timed(output, "bash", "-o", "pipefail", "-c", '"$0" "$1" | psql -Xq -v ON_ERROR_STOP=1 "$2"',
                       servers.bindir + "/pg_dump", address(), receiver.address("plain"))
    with receiver.relay() as seconds:
        return {DUMP: {"seconds": dumped},
                RELAY: {"seconds": seconds, "exact": int(receiver.sql("relay", COUNT)) == tables * ROWS}}


def measure(settings, results):
    receiver, tables = Receiver(), settings.scaled(TABLES)
    with source("relay_tables"):
        script(CREATE, tables=tables, rows=ROWS)
        rounds = [measure_round(receiver, tables) for _ in range(settings.rounds)]
    results.table("time", f"{tables:,} tables of {ROWS} rows", medians_by_label(rounds),
                  [("seconds", "seconds", "{:.1f}")])
