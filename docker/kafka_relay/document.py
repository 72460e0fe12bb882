"""A tree of values with their places, from YAML or JSON.

PyYAML parses the file, but gives no value a type, because it would read "off" as false and a password 0123 as 83.
Variables and files are read after the parsing, so no character of theirs can change the tree.
"""
import json
import os
import re
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, NoReturn, cast

import yaml

from .problems import Problem
from .texts import ENCODING_HINT, MAX_SIZE, read_bytes, read_text

MAX_DEPTH = 30
MAX_FILES = 100
MAX_KEY = 1024  # as in YAML, unless a question mark precedes the key
MAX_VARIABLES = 100  # in one value
REFERENCE = re.compile(r"\$\$\{|\$\{([A-Za-z_]\w*)\}|\$\{[A-Za-z_]")
PROVIDER = re.compile(r"\$\{(file|env|directory|secrets|configmaps):")
CONSTANTS = {"true": True, "false": False, "null": None, "~": None, "": None}
NUMBER = re.compile(r"-?(0|[1-9][0-9]{0,30})(\.[0-9]+)?([eE][-+]?[0-9]{1,2})?")

PATTERN_KEYS = "include", "exclude", "expect", "messages", "pattern", "store"

# These keep the last line break of a block, because hashes, records and the notes at the source depend on their bytes.
VERBATIM_KEYS = "mask_key", "replace", "where"

SYNTAX_HINTS = {
    "escape": "Put a value with backslashes in single quotes, as in 'public\\..*'.",
    "'\\t'": "Indent with spaces, and not with tabs.",
    "": "Check the indentation. Put a value in single quotes if it begins with a sign such as * or @, has \": \", "
        "or is a ${VARIABLE} between braces or brackets.",
}


class Hidden(str):
    """Text from a variable or from a secret's file, which a plan doesn't show."""


def join_alternatives(pattern: str) -> str:
    """Removes the line breaks and spaces around the alternatives of a pattern that was written on several lines."""
    return re.sub(r"(?<=[|(])\s+|(?<=\(\?:)\s+|(?<!\s)\s+(?=[|)])", "", pattern)


@dataclass
class Node:
    value: "str | list[Node] | dict[str, Node]"
    place: str
    is_plain: bool = False  # it has no quotes, and so may be a number, a boolean or null
    folder: Path | None = None  # of its file; None for text that is taken literally
    is_block: bool = False  # it follows > or |
    is_wrapped: bool = False  # its text takes several lines of the file, which YAML may have joined by spaces

    def is_null(self) -> bool:
        return self.is_plain and self.value in ("", "~", "null", "Null", "NULL")

    def is_blank(self) -> bool:
        """Does nothing follow its key, as in a file that is cut short?"""
        return self.is_plain and self.value == ""

    def get_members(self, name: str) -> "dict[str, Node]":
        if self.is_null():
            self.value, self.is_plain = {}, False
        if not isinstance(self.value, dict):
            raise Problem(f'{self.place}: "{name}" must have keys with values',
                          hint='Write each as "key: value" on an indented line of its own, without a dash.')
        return self.value

    def walk(self) -> "Iterator[tuple[str, Node]]":
        """Yields all nodes below this one with their keys, the upper ones first."""
        children = [] if isinstance(self.value, str) else (
            list(self.value.items()) if isinstance(self.value, dict) else [("", item) for item in self.value])
        yield from children
        for _, child in children:
            yield from child.walk()

    def list_variables(self) -> set[str]:
        return {match[1] for _, node in self.walk() if isinstance(node.value, str)
                for match in REFERENCE.finditer(node.value) if match[1]}

    def find_file(self) -> Path | None:
        """Returns the path of a value {file: PATH}."""
        if self.folder and isinstance(self.value, dict) and list(self.value) == ["file"]:
            return self.folder / self.value["file"].to_text("file")
        return None

    def read_file(self, name: str, path: Path, limit: int = MAX_SIZE) -> str:
        text = read_text(path, f'{self.place}: the file of "{name}"', limit)
        if not text:
            raise Problem(f'{self.place}: the file of "{name}" is empty')
        return Hidden(text)

    def to_text(self, name: str, quote: Callable[[str, str], str] = lambda before, value: value) -> str:
        """Returns the value as its one-line form would give it. A block of several lines, such as a CA, stays whole.

        "quote" gets the text before a variable, and the variable's value.
        """
        text = self.expand(name, quote)
        if name in PATTERN_KEYS:
            return type(text)(self.join_pattern(name, text))
        if self.is_block and name not in VERBATIM_KEYS and "\n" not in text.strip("\n"):
            return type(text)(text.strip("\n"))
        return text

    def join_pattern(self, name: str, text: str) -> str:
        """A pattern with a line break, or with the space that YAML makes of one, would match nothing."""
        if self.is_block or "\n" in text:
            text = text.strip()
        if not self.is_wrapped and "\n" not in text:
            return text
        text = join_alternatives(text)

        # Programs that write YAML wrap a value at a space of its own, so such a space may be in a table's name.
        if "\n" in text or self.is_block and re.search(r"\s", text):
            raise Problem(f'{self.place}: the pattern of "{name}" has several lines, which no | separates',
                          hint="End each line but the last with |, or write the pattern on one line.")
        return text

    def expand(self, name: str, quote: Callable[[str, str], str]) -> str:
        """Returns the value as it was typed, with the texts of its variables or its file."""
        if path := self.find_file():
            return self.read_file(name, path)
        if not isinstance(self.value, str):
            raise Problem(f'{self.place}: "{name}" must be a single value',
                          hint="Write a value, ${VARIABLE} or {file: PATH}.")
        if not self.folder:
            return self.value

        def substitute(match: re.Match[str]) -> str:
            if match[0] == "$${":
                return "${"
            if PROVIDER.match(match.string, match.start()):
                raise Problem(f'{self.place}: "{name}" names a config provider, which only a connector can have',
                              hint="Write ${VARIABLE} or {file: PATH}.")
            if not match[1]:
                raise Problem(f'{self.place}: "{name}" has a ${{ that is not of the form ${{VARIABLE}}',
                              hint="Variables have no defaults here. Write $${ for these two characters.")
            if not os.environ.get(match[1]):
                raise Problem(f"{self.place}: the variable {match[1]} is not set, or is empty")
            return quote(match.string[:match.start()], os.environ[match[1]])

        text = REFERENCE.sub(substitute, self.value)
        return text if text == self.value else Hidden(text)

    def to_json(self, name: str) -> Any:  # noqa: ANN401
        if isinstance(self.value, list):
            return [item.to_json(name) for item in self.value]
        if isinstance(self.value, dict):
            return {key: node.to_json(key) for key, node in self.value.items()}
        text = self.to_text(name)
        if self.is_plain and text.lower() in CONSTANTS:
            return CONSTANTS[text.lower()]
        return json.loads(text) if self.is_plain and NUMBER.fullmatch(text) else text


def put(members: dict[str, Node], key: str, node: Node) -> None:
    if key in members:
        raise Problem(f'"{key}" is given twice: by {members[key].place}, and by {node.place}', hint="Remove one.")
    members[key] = node


def refuse_depth(place: str) -> Problem:
    return Problem(f"{place}: the values are nested too deeply", f"At most {MAX_DEPTH} levels are allowed.")


def wrap_json(value: object, place: str, depth: int = 0) -> Node:
    if depth > MAX_DEPTH:
        raise refuse_depth(place)
    if isinstance(value, dict):
        return Node({key: wrap_json(member, place, depth + 1) for key, member in value.items()}, place)
    if isinstance(value, list):
        return Node([wrap_json(item, place, depth + 1) for item in value], place)
    return Node(value, place) if isinstance(value, str) else Node(json.dumps(value), place, is_plain=True)


def parse_object(origin: str, source: str | bytes) -> dict[str, Node]:
    detail = None
    try:
        if isinstance(value := json.loads(source), dict):
            return wrap_json(value, origin).get_members(origin)
    except json.JSONDecodeError as error:
        detail = f"Line {error.lineno}, column {error.colno}: {error.msg}."
    except UnicodeDecodeError as error:
        raise Problem(f"{origin} can't be decoded as {error.encoding.upper()}", hint=ENCODING_HINT) from None
    except RecursionError:
        raise refuse_depth(origin) from None
    except ValueError:
        detail = "A number has too many digits."
    raise Problem(f"{origin} is not a JSON object", detail,
                  r'Write {"name": "value", "other": true}, with \\ for each backslash.')


def measure_expanded(text: str, place: str) -> int:
    names = [name for name in REFERENCE.findall(text) if name]
    if len(names) > MAX_VARIABLES:
        raise Problem(f"{place}: a value has more than {MAX_VARIABLES} variables")
    return len(text) + sum(len(os.environ.get(name, "")) for name in names)


def check_expanded_size(size: int, origin: str) -> None:
    if size > MAX_SIZE:
        raise Problem(f"{origin} has more than 1 MB when its aliases and variables are expanded")


def check_file_count(count: int, origin: str) -> None:
    if count > MAX_FILES:
        raise Problem(f"{origin} names more than {MAX_FILES} files")


class Loader(yaml.BaseLoader):
    """Enforces the limits while it parses, so no later walk meets more than 1 MB.

    An alias or a variable counts each time that it is used.
    """

    def __init__(self, source: str | bytes, origin: str) -> None:
        super().__init__(source)
        self.origin = origin
        self.size = 0
        self.sizes: dict[yaml.Node, int] = {}

    def locate(self, mark: yaml.Mark) -> str:
        return f"{self.origin}, line {mark.line + 1}"

    def scan_to_next_token(self) -> None:
        """YAML allows tabs between braces and brackets, and JSON is often indented so. PyYAML would refuse them."""
        super().scan_to_next_token()
        while self.flow_level and self.peek() == "\t":
            self.forward()
            super().scan_to_next_token()

    def fetch_flow_collection_start(self, token_class: type) -> None:
        """For each token PyYAML looks at all open braces and brackets."""
        if self.flow_level > MAX_DEPTH:
            raise refuse_depth(self.locate(self.get_mark()))
        super().fetch_flow_collection_start(token_class)

    def scan_tag_directive_value(self, start_mark: yaml.Mark) -> NoReturn:
        """PyYAML would copy the directive's prefix into each tag, and no tag means anything here."""
        raise Problem(f"{self.locate(start_mark)}: the directive %TAG is not supported", hint="Remove the line.")

    def compose_node(self, parent: yaml.Node | None, index: Any) -> yaml.Node:  # noqa: ANN401
        """Adds the node to the expanded size. An alias of a node that isn't complete yet would expand for ever."""
        before, is_alias = self.size, self.check_event(yaml.AliasEvent)
        node = super().compose_node(parent, index)
        if not is_alias:
            is_text = isinstance(node.value, str)
            self.size += 1 + (measure_expanded(node.value, self.locate(node.start_mark)) if is_text else 1)
            self.sizes[node] = self.size - before
        elif node in self.sizes:
            self.size += self.sizes[node]
        else:
            raise refuse_depth(self.locate(node.start_mark))
        check_expanded_size(self.size, self.origin)
        return node


class Converter:
    """Turns PyYAML's nodes into ours. Each alias gets its own copy."""

    def __init__(self, path: Path) -> None:
        self.path, self.folder = path, path.parent
        self.files = 0
        self.scalars: dict[yaml.Node, Node] = {}  # a short value may have been typed with many lines

    def locate(self, node: yaml.Node) -> str:
        return f"{self.path.name}, line {node.start_mark.line + 1}"

    def convert(self, node: yaml.Node, place: str, depth: int) -> Node:
        if depth > MAX_DEPTH:
            raise refuse_depth(place)
        if not node.tag.startswith("tag:yaml.org,2002:"):
            raise Problem(f"{place}: a value that begins with ! needs quotes")
        if isinstance(node, yaml.MappingNode):
            members = self.convert_members(node, depth + 1)

            # Further down, "file" is the name of a column.
            self.files += depth <= 3 and list(members) == ["file"]
            check_file_count(self.files, self.path.name)
            return Node(members, place, folder=self.folder)
        if isinstance(node, yaml.SequenceNode):
            return Node([self.convert(item, self.locate(item), depth + 1) for item in node.value], place)
        if node not in self.scalars:
            self.scalars[node] = self.convert_scalar(node, place)
        return replace(self.scalars[node], place=place)

    def convert_scalar(self, node: yaml.Node, place: str) -> Node:
        # JSON writes a rare character as two escapes, which PyYAML doesn't join.
        text = node.value.encode("utf-16", "surrogatepass").decode("utf-16", "replace")
        if "\0" in text:
            raise Problem(f"{place}: a value has the character U+0000")
        style = node.style if isinstance(node, yaml.ScalarNode) else ""
        is_block = style in (">", "|")
        typed = (node.start_mark.buffer or "")[node.start_mark.pointer:node.end_mark.pointer]

        # A secret in a block must not depend on whether the editor ends the file with a line break.
        if is_block and text and not text.endswith("\n") and not re.match(r".\d?-", typed):
            text += "\n"
        is_wrapped = sum(bool(line.strip()) for line in typed.splitlines()[1 if is_block else 0:]) > 1
        return Node(text, place, style is None, self.folder, is_block, is_wrapped)

    def convert_members(self, mapping: yaml.MappingNode, depth: int) -> dict[str, Node]:
        members: dict[str, Node] = {}
        bases: list[Node] = []
        for key_node, value_node in mapping.value:
            place = self.locate(key_node)
            name, node = self.convert(key_node, place, depth), self.convert(value_node, place, depth)
            key = name.value

            # Without quotes such a key is a mistyped pair, and may have a secret.
            if not isinstance(key, str) or len(key) > MAX_KEY or name.is_plain and re.match(r'[^"]*[=:]', key):
                raise Problem(f"{place}: the key is not a name",
                              hint='Write "key: value", with a space. Put a name that has : or = in quotes.')
            if key in members:
                raise Problem(f'{place}: the key "{key}" is given twice', f"The first is at {members[key].place}.")
            if key == "<<" and name.is_plain:
                bases += node.value if isinstance(node.value, list) else [node]
            else:
                members[key] = node
        return {key: node for base in reversed(bases) for key, node in base.get_members("<<").items()} | members


def describe_syntax_error(error: yaml.MarkedYAMLError, name: str) -> Problem:
    """PyYAML's own message quotes the line."""
    mark = error.problem_mark or error.context_mark
    place = f"{name}, line {mark.line + 1}, column {mark.column + 1}" if mark else name
    found = ", ".join(filter(None, (error.context, error.problem)))
    hint = next(hint for word, hint in SYNTAX_HINTS.items() if word in found)
    found = found.replace("could not find expected ':'", "could not find a colon with a space after it")
    return Problem(f"{place}: " + re.sub(r""",? (but (found|got) )?['"].*""", "", found), hint=hint)


@contextmanager
def explain_syntax_errors(name: str) -> Iterator[None]:
    try:
        yield
    except yaml.MarkedYAMLError as error:
        raise describe_syntax_error(error, name) from None
    except yaml.reader.ReaderError as error:
        if error.encoding == "unicode":
            raise Problem(f"{name}: YAML forbids character {error.position + 1}", hint=ENCODING_HINT) from None
        raise Problem(f"{name} can't be decoded as {error.encoding.upper()} at byte {error.position + 1}",
                      hint=ENCODING_HINT) from None
    except RecursionError:
        raise refuse_depth(name) from None
    except (ValueError, OverflowError):
        raise Problem(f"{name} has an escape or a directive whose number is too large",
                      hint=SYNTAX_HINTS["escape"]) from None


def compose_documents(text: str, origin: str) -> list[yaml.Node]:
    with explain_syntax_errors(origin):
        loader, documents = Loader(text, origin), []
        while loader.check_node():
            documents.append(cast(yaml.Node, loader.get_node()))
    return documents


def read_document(path: Path) -> Node:
    data = read_bytes(path, "the file that RELAY_CONFIG_FILE names")
    with explain_syntax_errors(path.name):
        root = Loader(data, path.name).get_single_node()
    if not isinstance(root, yaml.MappingNode):
        raise Problem(f"{path.name} has no keys", hint='Begin the file with a line such as "name: shop".')
    return Converter(path).convert(root, path.name, 0)
