"""A backlog of inserts through a relay, beside a bare subscription of the same source."""
from pipelines import check_records, database, warm_broker_for_bulk
from relays import BARE, RELAY, Receiver, source
from results import medians_by_label
from servers import kafka, note
from workload import load, set_up

BACKLOGS = {"narrow": ("100 rows a transaction", 1_000_000), "single": ("1 row a transaction", 200_000)}
WARM_UP_ROWS = 500_000


def measure_backlog(receiver, workload, rows, name):
    with source(name):
        set_up(workload, rows)
        kafka("create", name + ".public.orders")
        with receiver.bare(workload, rows), receiver.relay(name):
            receiver.disable(RELAY)
            load(workload, rows)
            found = {label: receiver.drain(label, rows) for label in (BARE, RELAY)}
            found[RELAY]["exact"] = check_records(name + ".public.orders", rows)["exact"]
        kafka("delete", name + ".")
        return found


def measure(settings, results):
    receiver = Receiver()
    with database("relay_warm"):
        set_up("narrow", settings.scaled(WARM_UP_ROWS))
        load("narrow", settings.scaled(WARM_UP_ROWS))
        warm_broker_for_bulk(settings.scaled(WARM_UP_ROWS))
    for workload, (title, size) in BACKLOGS.items():
        note(title)
        rounds = [measure_backlog(receiver, workload, settings.scaled(size), f"relay_{workload}_{number}")
                  for number in range(settings.rounds)]
        results.table(workload, f"A backlog of {settings.scaled(size):,} inserts at the source, {title}",
                      medians_by_label(rounds), [("rows/s", "rate", "{:,.0f}")])
