"""A scenario that does behind the model's back what a faulty extension would do. All of it must be found."""
from database import literal
from features import HAS_RELAY
from rule_model import Table
from rule_story import TOO_LARGE, transaction
from rule_tables import Writer
from scenario import json_literal

KINDS = {*(f"leak in a {place}" for place in ("key", "value", "header", "dead letter", "view", "log")),
         "pipeline_columns", "value", "missing"}
EXPECTED = KINDS | {kind + " on the relay" * HAS_RELAY for kind in KINDS}


def plant(writer, table):
    with transaction(writer):
        writer.run(f"SELECT kafka.set_headers({json_literal({'planted': writer.new_mark()})})")
        writer.insert(table, id=literal(writer.new_mark()))
        writer.insert_and_delete(table, id=literal(writer.new_mark()), bulk=TOO_LARGE)
    for side in writer.round.list_sides():
        side.main.query(f"DO $$ BEGIN RAISE LOG '%', '{writer.new_mark()}'::bytea; END $$")
    writer.call("set_table", table, {"mask": {"state": {"replace": writer.new_mark()}}})
    writer.insert(table)
    writer.insert(table, bulk=TOO_LARGE)


def tell(scenario):
    """It waits for the last turn, because a restore loses the changes that are not sent yet."""
    writer = Writer(scenario)
    columns = {"id": "text", "v": "bigint", "p": "integer", "bulk": "text", "state": "text"}
    table = Table(scenario.schema, "t", columns, "id")
    writer.create(table)
    for _ in range(scenario.round.turns):
        yield
    writer.call("set_table", table, {"ignore_warnings": ["rows_missing", "skipped"]})
    plant(writer, table)
    yield
