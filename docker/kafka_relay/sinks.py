"""What "init --sink" knows of each sink. test/t/sinks/*_types.pl check these facts against the real sinks.

A sink's options are those of its recipe. sink_NAME.yaml is a link to examples/sink_NAME/relay.yaml, and the image and
pip install that file in place of the link. Types have the names that inventory.py gives them.
"""
import re
from collections.abc import Collection
from dataclasses import dataclass, field, replace
from functools import cached_property
from importlib.resources import files

import yaml

from .inventory import Table
from .options import Options, omit
from .problems import BadUsage

LINK_TYPES = {"int2", "int4", "int8", "uuid"}

# The types of the JDBC sink's copy. The sink writes all others as text.
SAME_IN_COPY = (r"bool|int[248]|float[48]|numeric|uuid|jsonb?|bytea|xml|tsvector|date|time(stamp)?(tz)?|ltree"
                r"|point|vector|halfvec|geometry|geography")
OTHER_IN_COPY = {"numeric(p,s)": "numeric", "money": "numeric", "oid": "int8", "hstore": "json"}


@dataclass
class Sink:
    """Its patterns match the names of types."""

    name: str
    writes: str = "(?s).*"
    stops_at_placeholder: str = ""
    needs_old_rows: bool = False
    needs_tables: bool = False  # it stops if a tombstone is the first record of a table that its database lacks
    steps: dict[str, str] = field(default_factory=dict)  # what the user must do for the types of a pattern

    @cached_property
    def recipe(self) -> Options:
        return dict(yaml.safe_load(files(__package__).joinpath(f"sink_{self.name}.yaml").read_text()))

    def list_options(self) -> Options:
        return dict(self.recipe.get("pipelines", {}).get(self.recipe["name"], {}))

    def list_addresses(self) -> dict[str, str]:
        """Returns the recipe's further properties of Kafka, each with a variable for the user's value."""
        return {name: name.upper().replace(".", "_") for name in omit(self.recipe["kafka"], ["bootstrap.servers"])}

    def list_unwritable(self, table: Table) -> list[str]:
        return [column for column, name in table.types.items() if not re.fullmatch(self.writes, name, re.VERBOSE)]

    def find_obstacle(self, table: Table) -> str | None:
        if not table.key and not is_link(table):
            return "the sink needs a primary key"
        keys = [column for column in self.list_unwritable(table) if column in table.key]
        return f"the sink can't write the type of its key's column {keys[0]}" if keys else None

    def needs_copy(self, table: Table) -> bool:
        """Unless a relay stores a table, or gets its old rows, the UPDATE of a row that is gone has a placeholder."""
        return bool(table.without_old_rows) and any(
            re.fullmatch(self.stops_at_placeholder, name) for name in table.types.values())

    def list_steps(self, tables: list[Table]) -> dict[str, list[str]]:
        """Returns each step with the columns that need it."""
        return {step: [f"{table.qualified}.{column}" for table in tables for column, name in table.types.items()
                       if re.fullmatch(pattern, name)] for pattern, step in self.steps.items()}


def quote_name(name: str) -> str:
    return '"' + name.replace('"', '""') + '"'


def choose_copy_type(name: str) -> str:
    element = name.removesuffix("[]")
    chosen = element if re.fullmatch(SAME_IN_COPY, element) else OTHER_IN_COPY.get(element, "text")
    return chosen + name.removeprefix(element)


def format_creation(table: Table, name: str, omitted: Collection[str]) -> str:
    """Returns the statement for the JDBC sink's copy of a table, where it has this name.

    The sink adds all columns whose fields are optional. With REPLICA IDENTITY FULL those of NOT NULL columns aren't.
    """
    key = table.record_key or [column for column in table.types if column in table.key]
    required = [] if table.without_old_rows else [column for column in table.not_null if column not in omitted]
    columns = [f"{quote_name(column)} {choose_copy_type(table.types[column])}"
               for column in dict.fromkeys(key + required) if column in table.types]
    return f"CREATE TABLE {quote_name(name)} ({', '.join(columns)}, PRIMARY KEY ({', '.join(map(quote_name, key))}));"


def is_link(table: Table) -> bool:
    """A table without a key that has only the ids of other rows can take all its columns as its key."""
    has_ids = len(table.types) > 1 and set(table.types.values()) <= LINK_TYPES and not table.has_nullable
    return has_ids and not table.key and not table.secrets


def give_key(table: Table) -> Table:
    return replace(table, key=list(table.types)) if is_link(table) else table


# The sink changes the values of varbit and bit(1), and stops at an array of enums that has a NULL.
JDBC_TYPES = r"""
    (bool | int[248] | oid | float[48] | text | varchar | bpchar | char | citext | uuid | jsonb? | hstore | ltree
     | inet | cidr | macaddr8? | (int[48]|num|date|ts|tstz)range) (\[])?
  | numeric | numeric\(p,s\) | money | name | enum | bytea | xml | tsvector | date | time(stamp)?(tz)? | interval
  | bit\(n\) | point | vector | halfvec | geometry | geography"""

SINKS = {sink.name: sink for sink in (
    Sink("jdbc", writes=JDBC_TYPES, needs_tables=True, steps={
        "numeric": "Create these columns in the copy as numeric. The sink would choose double precision, which rounds.",
        "point": "These columns need the function of the recipe's copy.sql, or PostGIS in the copy.",
        r"ltree(\[])?|vector|halfvec|geometry|geography": "The copy needs the extensions of these columns' types."}),
    Sink("clickhouse"),
    Sink("flink_json", needs_old_rows=True),
    Sink("flink_avro", needs_old_rows=True),
    Sink("spark", stops_at_placeholder=r".*\[]|bytea|composite|hstore"))}


def find_sink(name: str) -> Sink:
    if name not in SINKS:
        raise BadUsage(f"--sink takes one of these names: {', '.join(SINKS)}.")
    return SINKS[name]
