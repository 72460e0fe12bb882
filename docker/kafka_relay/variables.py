"""The variables RELAY_*, which are another spelling of the file: each becomes a branch of the file's tree."""
import os
import re
from collections.abc import Collection, Iterator
from pathlib import Path

from .document import Node, parse_object
from .problems import Problem, say
from .properties import parse_properties
from .texts import MAX_SIZE, decode_text, read_bytes

OF_SOURCE = {"RELAY_SOURCE": "url", "RELAY_SOURCE_PASSWORD": "password", "RELAY_SOURCE_CA": "ca",
             "RELAY_INCLUDE": "include", "RELAY_EXCLUDE": "exclude", "RELAY_STORE": "store", "RELAY_CONFIRM": "confirm",
             "RELAY_ADOPT": "adopt", "RELAY_EVENT_TRIGGERS": "event_triggers",
             "RELAY_SET_REPLICA_IDENTITY": "set_replica_identity", "RELAY_ALLOW_PUBLICATIONS": "allow_publications",
             "RELAY_PUBLICATION": "publication"}
OF_RELAY = {"RELAY_NAME": "name", "RELAY_METRICS": "metrics"}
OF_PIPELINE = {"RELAY_CONNECTOR": "connector", "RELAY_CONNECTOR_OFFSET": "start_offset"}
NAMES = (*OF_RELAY, *OF_SOURCE, "RELAY_BROKERS", "RELAY_KAFKA_PROPERTIES", "RELAY_KAFKA_SECRETS", "RELAY_OPTIONS",
         *OF_PIPELINE, "RELAY_ALLOW")

# These may be booleans, as a value without quotes in the file.
PLAIN = "RELAY_STORE", "RELAY_ADOPT", "RELAY_EVENT_TRIGGERS", "RELAY_SET_REPLICA_IDENTITY"

# A provider's bundle of certificates is no setting, and may be larger than one.
MAX_CA_SIZE = 16 * MAX_SIZE


def find_file(name: str) -> Path | None:
    path = os.environ.get(f"{name}_FILE")
    return Path(path) if path else None


def read_text(values: dict[str, bytes], name: str) -> str:
    path = find_file(name)
    return decode_text(values.get(name, b""), f"the file of {name}_FILE ({path})" if path else name)


def read_variable(name: str) -> bytes:
    value, path = os.fsencode(os.environ.get(name, "")), find_file(name)
    if path and value.strip():
        raise Problem(f"both {name} and {name}_FILE are set", hint="Set only one of them.")
    if path:
        value = read_bytes(path, f"the file that {name}_FILE names",
                           MAX_CA_SIZE if name == "RELAY_SOURCE_CA" else MAX_SIZE)
    return value if value.strip(b"\r\n") else b""


def read_variables(names: Collection[str] = NAMES, referenced: Collection[str] = ()) -> dict[str, bytes]:
    """Returns the variables that are set. One that the file refers to is no setting of its own."""
    return {name: value for name in names
            if name not in referenced and f"{name}_FILE" not in referenced and (value := read_variable(name))}


def warn_of_unknown_variables(referenced: Collection[str]) -> None:
    """Kubernetes sets RELAY_PORT and others if it has a service "relay", so an unknown name can't be an error."""
    for name in sorted(os.environ):
        if (name.startswith("RELAY_") and name.removesuffix("_FILE") not in NAMES and name not in referenced
                and not re.search("_PORT|_SERVICE_|^RELAY_CONFIG_FILE$", name)):
            say(f"WARNING: {name} is ignored. The variables are: RELAY_CONFIG_FILE {' '.join(NAMES)}")


def list_nodes(values: dict[str, bytes], keys: dict[str, str]) -> Iterator[tuple[str, Node]]:
    for name, key in keys.items():
        if text := read_text(values, name):
            yield key, Node(text, name, is_plain=name in PLAIN)


def list_kafka_nodes(values: dict[str, bytes]) -> Iterator[tuple[str, Node]]:
    properties, secrets = (parse_properties(name, read_text(values, name))
                           for name in ("RELAY_KAFKA_PROPERTIES", "RELAY_KAFKA_SECRETS"))
    yield from (properties | dict(list_nodes(values, {"RELAY_BROKERS": "bootstrap.servers"}))).items()
    yield from secrets.items()


def list_pipeline_nodes(values: dict[str, bytes]) -> Iterator[tuple[str, Node]]:
    yield from parse_object("RELAY_OPTIONS", values.get("RELAY_OPTIONS", b"{}")).items()
    yield from list_nodes(values, OF_PIPELINE)
