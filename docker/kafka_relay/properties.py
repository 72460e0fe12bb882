"""Reads Kafka's settings, which are a JSON object or Java's properties."""
import re
from collections.abc import Iterator

import javaproperties

from .document import Node, parse_object, put
from .java_client import needs_translation
from .problems import Problem

SECRET = re.compile(r"password|secret|token$|user\.info|username|mask_key|oauthbearer\.(client|config)|^aws\.")

# A comment, or a line with those that continue it
LINE = re.compile(r"(?!\Z)[ \t\f]*+(?:[#!][^\r\n]*+|(?:[^\\\r\n]++|\\(?:\r\n|.|\Z))*+)(?:\r\n|[\r\n]|\Z)", re.DOTALL)

# The end of a continued line, or another escape. Before # or ! its backslash stays, so that no comment begins.
ESCAPE = re.compile(r"(\\)(?:\r\n|[\r\n])[ \t\f]*(?=[#!])|\\(?:\r\n|[\r\n])[ \t\f]*|(\\.)", re.DOTALL)


def read_lines(text: str) -> Iterator[javaproperties.PropertiesElement]:
    """Parses as javaproperties does, but joins continued lines first, for which that library needs quadratic time."""
    for source in LINE.findall(text):
        line = next(javaproperties.parse(ESCAPE.sub(r"\1\2", source) or "\n"))
        if isinstance(line, javaproperties.KeyValue):
            yield javaproperties.KeyValue(line.key, line.value, source)
        else:
            yield javaproperties.Comment(source)


def check_line(line: javaproperties.KeyValue, place: str) -> None:
    # Java takes any first word for a name, and errors show names. The word may be a part of a secret.
    if not re.match(r"\s*[\w.-]+[ \t]*[=:]", line.source) or "\0" in line.value:
        raise Problem(f"{place}: the line is not of the form name=value")

    # librdkafka's programs read such a line without escapes, so nobody can tell which secret is meant.
    if "\\" in line.source and SECRET.search(line.key) and not needs_translation(line.key):
        raise Problem(f'{place}: "{line.key}" has a backslash, which may be an escape or a part of the secret',
                      hint=f'Remove the line, and write "{line.key}: ${{VARIABLE}}" below "kafka" in the file, or give '
                           "RELAY_KAFKA_SECRETS in JSON.")


def parse_properties(origin: str, text: str) -> dict[str, Node]:
    """Spaces around a value don't count, as in Kafka's client."""
    if text.lstrip().startswith(("{", "[")):
        return parse_object(origin, text)
    properties: dict[str, Node] = {}
    number = 1
    try:
        for line in read_lines(text):
            if isinstance(line, javaproperties.KeyValue):
                check_line(line, place := f"{origin}, line {number}")
                put(properties, line.key, Node(line.value.strip(), place))
            number += line.source.count("\n")
    except javaproperties.InvalidUEscapeError:
        raise Problem(f"{origin}, line {number}: \\u is not followed by the four digits of a character",
                      hint="Write \\\\ for a backslash.") from None
    return properties
