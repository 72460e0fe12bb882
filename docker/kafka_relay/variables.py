"""The variables RELAY_*, which become branches of the same tree as a file's settings."""
import os
import re
from collections.abc import Collection, Iterator
from pathlib import Path

from .document import Node, parse_object
from .problems import BadUsage, Problem, say
from .properties import parse_properties
from .texts import MAX_SIZE, decode_text, read_bytes

REQUIRED = "RELAY_SOURCE", "RELAY_BROKERS", "RELAY_INCLUDE"
OF_SOURCE = {"RELAY_SOURCE": "url", "RELAY_SOURCE_PASSWORD": "password", "RELAY_SOURCE_CA": "ca",
             "RELAY_INCLUDE": "include", "RELAY_EXCLUDE": "exclude", "RELAY_STORE": "store", "RELAY_CONFIRM": "confirm",
             "RELAY_ADOPT": "adopt", "RELAY_EVENT_TRIGGERS": "event_triggers",
             "RELAY_SET_REPLICA_IDENTITY": "set_replica_identity"}
OF_RELAY = {"RELAY_NAME": "name", "RELAY_METRICS": "metrics"}
OF_PIPELINE = {"RELAY_CONNECTOR": "connector", "RELAY_CONNECTOR_OFFSET": "start_offset"}
NAMES = (*OF_RELAY, *OF_SOURCE, "RELAY_BROKERS", "RELAY_KAFKA_PROPERTIES", "RELAY_KAFKA_SECRETS", "RELAY_OPTIONS",
         *OF_PIPELINE)

BOOLEAN = r"(?i)true|false", "must be true or false."
METRICS = r"(.*:)?[0-9]+", "must be a port, or an address and a port."
ONE_LINE = r"[^\n]*", "must be one line."
FORMS = {
    "RELAY_EVENT_TRIGGERS": BOOLEAN, "RELAY_SET_REPLICA_IDENTITY": BOOLEAN, "RELAY_ADOPT": BOOLEAN,
    "RELAY_CONFIRM": ("disk|kafka", "must be disk or kafka."),
    "RELAY_METRICS": METRICS, "RELAY_SOURCE_PASSWORD": ONE_LINE,
    "RELAY_SOURCE_CA": ("(?s).*CERTIFICATE-----.*",
                        "must have certificates in PEM format. For a path, set RELAY_SOURCE_CA_FILE."),
}

# A provider's bundle of certificates is no setting, and may be larger than one.
MAX_CA_SIZE = 16 * MAX_SIZE


def find_file(name: str) -> Path | None:
    path = os.environ.get(f"{name}_FILE")
    return Path(path) if path else None


def name_origin(name: str) -> str:
    return f"{name}_FILE ({path})" if (path := find_file(name)) else name


def read_variable(name: str) -> bytes:
    value, path = os.fsencode(os.environ.get(name, "")), find_file(name)
    if path and value.strip():
        raise BadUsage(f"both {name} and {name}_FILE are set. Set only one of them.")
    if path:
        try:
            value = read_bytes(path, f"the file that {name}_FILE names",
                               MAX_CA_SIZE if name == "RELAY_SOURCE_CA" else MAX_SIZE)
        except Problem as problem:
            raise BadUsage(f"{problem.message}.") from None
    if name in FORMS and (text := decode_text(value, name_origin(name))) and not re.fullmatch(FORMS[name][0], text):
        raise BadUsage(f"{name} {FORMS[name][1]}")
    return value if value.strip(b"\r\n") else b""


def read_variables(names: Collection[str] = NAMES, referenced: Collection[str] = ()) -> dict[str, bytes]:
    """Returns the variables that are set. One that the file refers to is no setting of its own."""
    return {name: value for name in names
            if name not in referenced and f"{name}_FILE" not in referenced and (value := read_variable(name))}


def require_variables(values: Collection[str]) -> None:
    for name in REQUIRED:
        if name not in values:
            raise BadUsage(f"{name} is not set. A relay needs RELAY_CONFIG_FILE, or all of: {' '.join(REQUIRED)}")


def warn_of_unknown_variables(referenced: Collection[str]) -> None:
    """Kubernetes sets RELAY_PORT and others if it has a service "relay", so an unknown name can't be an error."""
    for name in sorted(os.environ):
        if (name.startswith("RELAY_") and name.removesuffix("_FILE") not in NAMES and name not in referenced
                and not re.search("_PORT|_SERVICE_|^RELAY_CONFIG_FILE$", name)):
            say(f"WARNING: {name} is ignored. The variables are: RELAY_CONFIG_FILE {' '.join(NAMES)}")


def list_nodes(values: dict[str, bytes], keys: dict[str, str]) -> Iterator[tuple[str, Node]]:
    for name, key in keys.items():
        if text := decode_text(values.get(name, b""), name_origin(name)):
            is_switch = FORMS.get(name) == BOOLEAN or name == "RELAY_STORE"
            yield key, Node(text, name, is_switch and bool(re.fullmatch(BOOLEAN[0], text)))


def list_kafka_nodes(values: dict[str, bytes]) -> Iterator[tuple[str, Node]]:
    properties, secrets = (parse_properties(name, decode_text(values.get(name, b""), name_origin(name)))
                           for name in ("RELAY_KAFKA_PROPERTIES", "RELAY_KAFKA_SECRETS"))
    for name in properties.keys() & secrets.keys():
        raise Problem(f'RELAY_KAFKA_PROPERTIES: "{name}" is in RELAY_KAFKA_SECRETS too, for a user mapping',
                      hint="Keep a secret, such as a password, only there, and any other option only here.")
    yield from (properties | dict(list_nodes(values, {"RELAY_BROKERS": "bootstrap.servers"}))).items()
    yield from secrets.items()


def list_pipeline_nodes(values: dict[str, bytes]) -> Iterator[tuple[str, Node]]:
    yield from parse_object("RELAY_OPTIONS", values.get("RELAY_OPTIONS", b"{}")).items()
    yield from list_nodes(values, OF_PIPELINE)
