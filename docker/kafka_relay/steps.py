"""The steps of a remedy, and their form in a terminal. Each command and setting has a line of its own, for copying."""
import json
import re
import shlex
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

import yaml

from .options import Options
from .problems import make_printable
from .variables import OF_SOURCE

VARIABLES = {key: name for name, key in OF_SOURCE.items()}
INDENT = " " * len("HINT:  ")


@dataclass
class Step:
    text: str
    command: str | None = None  # for a POSIX shell
    setting: Options | None = None  # a part of the file


def run(text: str, *words: str) -> Step:
    return Step(text, command=shlex.join(["kafka-relay", *words]))


def quote_literal(text: str) -> str:
    """A backslash is no escape in "kafka-relay sql", whose session has standard_conforming_strings."""
    return "'" + text.replace("'", "''") + "'"


def run_sql(text: str, statement: str) -> Step:
    """Double quotes are easier to read than escaped single ones, but a shell expands some characters in them."""
    is_plain = not set(statement) & set('"$`\\!')
    return Step(text, command="kafka-relay sql " + (f'"{statement}"' if is_plain else shlex.quote(statement)))


def write(text: str, path: Sequence[str], value: object) -> Step:
    """Each key of the path is a level of the file."""
    return write(text, path[:-1], {path[-1]: value}) if len(path) > 1 else Step(text, setting={path[0]: value})


def quote_yaml(text: str) -> str:
    """PyYAML would write a line break as it is, and leave the characters of a shell unquoted."""
    if re.fullmatch(r"[A-Za-z][\w.-]*", text) and yaml.safe_load(text) == text:
        return text
    return quote_literal(text) if text.isprintable() else json.dumps(text)


def format_members(members: Options) -> str:
    return ", ".join(f"{quote_yaml(key)}: {format_yaml(value)}" for key, value in members.items())


def format_yaml(value: object) -> str:
    """In a value of the file, ${ would begin a variable."""
    if isinstance(value, dict):
        return f"{{{format_members(value)}}}"
    if isinstance(value, list):
        return f"[{', '.join(map(format_yaml, value))}]"
    return quote_yaml(value.replace("${", "$${")) if isinstance(value, str) else json.dumps(value)


def format_variable(setting: Options) -> str:
    (section, members), = setting.items()
    (key, value), = members.items()
    if section == "pipelines":
        return f"RELAY_OPTIONS={shlex.quote(json.dumps(value))}"
    if section == "kafka":
        return f"RELAY_KAFKA_PROPERTIES={shlex.quote(f'{key}={value}')}"
    return f"{VARIABLES[key]}={shlex.quote(value if isinstance(value, str) else json.dumps(value))}"


def format_step(step: Step, is_file: bool) -> Iterator[str]:
    text = make_printable(step.text)
    if step.command:
        yield from (f"{text}:", f"  {step.command}")
    elif step.setting and is_file:
        yield from (f"{text}. Merge this into the file, and apply it:", f"  {format_members(step.setting)}")
    elif step.setting:
        yield from (f"{text}. Merge this into the variable, for a new container:", f"  {format_variable(step.setting)}")
    else:
        yield text


def format_steps(steps: Sequence[Step], is_file: bool) -> str:
    """Returns the text of a hint."""
    return f"\n{INDENT}".join(line for step in steps for line in format_step(step, is_file))
