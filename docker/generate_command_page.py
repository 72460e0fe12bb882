#!/usr/bin/env -S PYTHONPATH=build/relay python3.15 -B
"""Writes the commands and exit codes of kafka-relay's help into doc/command.md. "make schema" runs this program.

It replaces only the text between the page's two marks. An argument that several commands share is described once.
"""
import re
import textwrap
from argparse import Action
from collections import Counter
from collections.abc import Iterator
from pathlib import Path

from kafka_relay.commands import EXIT_CODES, CommandLine, Parser

TARGET = Path(__file__).resolve().parents[1] / "doc/command.md"
BEGIN, END = "<!-- docker/generate_command_page.py writes what follows. -->\n", "<!-- end of the generated text -->\n"


def format_item(text: str, depth: int = 0) -> str:
    """The help has commands in quotes, and the page has them as code. So are options, variables and other names."""
    text = re.sub(r'`[^`]*`|"([^"]*)"|(\$\{\w+\}|(?<!\S)-c \S+=\w+|\b\w+(?:[_.]\w+)+)',
                  lambda found: f"`{found[1] or found[2]}`" if found.lastindex else found[0], text)
    return textwrap.fill(text, 120, initial_indent="  " * depth + "* ", subsequent_indent="  " * (depth + 1),
                         break_on_hyphens=False)


def list_arguments(parser: Parser) -> list[Action]:
    return [action for action in parser._actions if action.dest != "help"]  # argparse has no public list


def name_argument(action: Action) -> str:
    value = "" if action.nargs == 0 else str(action.metavar or action.dest.upper())
    return f"{', '.join(action.option_strings)} {value}".strip()


def describe_argument(action: Action) -> str:
    return f"`{name_argument(action)}`: {(action.help or '') % vars(action)}"


def format_command(name: str, parser: Parser, shared: list[str]) -> Iterator[str]:
    actions = sorted(list_arguments(parser), key=lambda action: bool(action.option_strings))
    usage = [name_argument(action) if action.required else f"[{name_argument(action)}]" for action in actions
             if not action.option_strings or describe_argument(action) in shared]
    yield format_item(f"**`{' '.join([name, *usage])}`** {' '.join((parser.description or '').split())}")
    yield from (format_item(text, 1) for text in map(describe_argument, actions) if text not in shared)


def format_sections() -> Iterator[str]:
    line = CommandLine()
    parsers = line.commands.choices
    uses = Counter(describe_argument(action) for parser in parsers.values() for action in list_arguments(parser))
    shared = [text for text, count in uses.items() if count > 1]
    for heading, names in line.groups.items():
        yield f"## {heading}"
        yield "\n".join(item for name in names for item in format_command(name, parsers[name], shared))
    yield "## Arguments of several commands"
    yield "\n".join(map(format_item, shared))
    yield "## Exit codes"
    yield "\n".join(format_item(f"**{code}**: {meaning}") for code, meaning in enumerate(EXIT_CODES))


def format_page() -> str:
    before, rest = TARGET.read_text().split(BEGIN)
    return "\n".join([before + BEGIN, *(f"{section}\n" for section in format_sections()), END + rest.split(END)[1]])


if __name__ == "__main__":
    TARGET.write_text(format_page())
