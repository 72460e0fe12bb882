"""What the file and the variables ask for, with the defaults."""
import json
import os
import re
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import quote

from . import variables
from .connector import convert_tree, list_publications
from .document import Node, check_expanded_size, check_file_count, measure_expanded, put, read_document
from .java_client import Translator
from .jdbc import JDBC_PREFIX, convert_jdbc_url
from .options import Options, as_list, drop_nulls, find_first_none, qualify_tables
from .problems import Problem, Problems, list_likely, raise_all, refuse_key
from .properties import parse_properties

TOP_KEYS = "name", "source", "kafka", "metrics", "column_rules", "pipelines", "allow"
SOURCE_KEYS = "url", "password", "ca", "include", "exclude"

METRICS = r"(.*:)?[0-9]+", "must be a port, or an address and a port."
ONE_LINE = r"[^\n]*", "must be one line."

SWITCHES = {"yes": True, "on": True, "no": False, "off": False}

# The relay's defaults if a pipeline takes over from a connector, which alters no table
OF_TAKEOVER = {"set_replica_identity": False}

# The keys of a pipeline that are no options of the extension
OWN_KEYS = *variables.OF_PIPELINE.values(), "debezium_version"


@dataclass
class Access:
    """What the volume must have before the server starts."""

    password: str
    password_file: Path | None
    ca: str
    metrics: str


@dataclass
class Relay:
    name: str
    include: str
    exclude: str
    given: Options
    options: Options  # without the nulls
    node: Node


@dataclass
class Property:
    value: str | None  # None removes it
    place: str


@dataclass
class Pipeline:
    name: str
    defaults: Options  # the source's patterns
    given: Options
    connector: str
    offset: str
    node: Node
    debezium_version: str


@dataclass
class Settings:
    origin: str  # for messages: "the file" or "the variables"
    url: str
    access: Access
    relay: Relay
    kafka: dict[str, Property]
    pipelines: list[Pipeline]
    allow: list[str] | None = None  # None: the file lacks the key


def find_config_file() -> Path | None:
    return variables.find_file("RELAY_CONFIG")


def name_origin() -> str:
    return "the file" if find_config_file() else "the variables"


def read_options(members: dict[str, Node]) -> Options:
    """YAML 1.1 has more words for booleans, but "off" is a value of auto_repair."""
    options = {key: node.to_json(key) for key, node in members.items()}
    return {key: SWITCHES.get(str(value).lower(), value) if members[key].is_plain and key != "auto_repair" else value
            for key, value in options.items()}


def add_common_rules(members: dict[str, Node], common: Node) -> None:
    """Gives a pipeline the column_rules from the top of the file. No "none" of its own comes before these."""
    own = members.get("column_rules")
    if own is None or own.is_null():
        members["column_rules"] = common
        return
    if not isinstance(own.value, list) or not isinstance(common.value, list):
        raise Problem(f'{(common if isinstance(own.value, list) else own).place}: "column_rules" must be a list',
                      hint="Begin each rule with a dash, as in - {pattern: '.*[.]ssn', mask: omit}.")
    place = find_first_none([rule.to_json("column_rules") for rule in own.value])
    members["column_rules"] = Node(own.value[:place] + common.value + own.value[place:], own.place)


def read_pattern(node: Node, name: str) -> str:
    items = node.value if isinstance(node.value, list) else [node]
    return "|".join(item.to_text(name) for item in items if not item.is_null())


def read_checked(members: dict[str, Node], key: str, form: tuple[str, str]) -> str:
    node = members.get(key)
    text = "" if node is None or node.is_null() else node.to_text(key)
    if node and text and not re.fullmatch(form[0], text):
        raise Problem(f'{node.place}: "{key}" {form[1]}')
    return text


def read_ca(node: Node | None) -> str:
    if node is None or node.is_null():
        return ""
    path = node.find_file()
    text = node.read_file("ca", path, variables.MAX_CA_SIZE) if path else node.to_text("ca")
    if "CERTIFICATE-----" not in text:
        raise Problem(f'{node.place}: "ca" must have certificates in PEM format',
                      hint="For a path, write {file: PATH} or set RELAY_SOURCE_CA_FILE.")
    return text


def quote_in_conninfo(before: str, value: str) -> str:
    """Quotes a variable's value that follows this text in "url", if a user or a password stands there."""
    if re.match(f"({JDBC_PREFIX})?postgres(ql)?://", before):
        is_login = re.fullmatch(r"[a-z:-]+://[^/@]*:|.*[?&](user|password)=", before)
        return quote(value, safe="") if is_login else value
    escaped = re.sub(r"['\\]", r"\\\g<0>", value)
    if re.search(r"\b(user|password)\s*=\s*'$", before):
        return escaped
    return f"'{escaped}'" if re.search(r"\b(user|password)\s*=\s*$", before) else value


def read_property(name: str, node: Node) -> Property:
    if node.is_blank():
        raise Problem(f'{node.place}: "{name}" has no value', hint="Write null to remove it.")
    if node.is_null():
        return Property(None, node.place)
    if isinstance(node.value, list):
        return Property(",".join(item.to_text(name) for item in node.value), node.place)
    return Property(node.to_text(name), node.place)


def locate_beside(properties: Path, node: Node) -> Node:
    """Makes a path such as ca.pem absolute if the file is beside the properties, and not where the server looks."""
    if not isinstance(node.value, str):
        return node
    beside, in_volume = properties.absolute().parent / node.value, Path(os.environ.get("PGDATA", "/"), node.value)
    return Node(str(beside), node.place) if os.path.isfile(beside) and not os.path.exists(in_volume) else node


def refuse_blanks(name: str, pipeline: Node) -> None:
    """A pipeline, a table or a mask whose lines are missing would send all in clear."""
    if pipeline.is_null():
        raise Problem(f'{pipeline.place}: pipeline "{name}" has no options',
                      hint=f'Give it options, or remove the line. To send all tables in clear, write "{name}: {{}}".')
    raise_all([Problem(f'{node.place}: "{key}" has no value', hint="Give it a value, or remove the line.")
               for key, node in pipeline.walk() if key and node.is_blank()])


def is_inline(connector: Node) -> bool:
    """Is this a connector's configuration itself, whose ${...} are not ours? In a file one line is a path."""
    if isinstance(connector.value, str):
        return bool(re.search(r"\n|^\{", connector.value.strip()))
    return list(connector.value) != ["file"]


def read_connector(node: Node | None) -> str:
    """Returns the text of a connector's configuration."""
    if node is None or node.is_null():
        return ""
    if isinstance(node.value, dict) and not node.find_file():
        return convert_tree(node)
    if isinstance(node.value, str) and is_inline(node):
        return node.value
    if node.folder and isinstance(node.value, str):
        return node.read_file("connector", node.folder / node.to_text("connector"))
    return node.to_text("connector")


def allow_publications_of(pipelines: list[Pipeline], relay: Relay) -> None:
    """A connector's own publication has no subscriber that the relay's tables could stop."""
    if names := [name for each in pipelines for name in list_publications(each.connector)]:
        relay.options["allow_publications"] = [*as_list(relay.options.get("allow_publications")), *names]


def read_version(node: Node | None) -> str:
    if node is None or node.is_null():
        return ""
    version = node.to_text("debezium_version")

    # Helm writes the number 3.0 as 3.
    if version.isdecimal():
        version += ".0"
    if not re.fullmatch(r"[1-9][0-9]?\.[0-9]{1,2}(\.[0-9]{1,2}(\.[^+]+)?)?(\+new-keys)?", version):
        raise Problem(f'{node.place}: "debezium_version" must be a version such as 1.9 or 2.7.4.Final',
                      hint="The field source.version of the connector's records has it.")
    return version


def read_offset(node: Node | None) -> str:
    if node is None or node.is_null():
        return ""
    if isinstance(node.value, str) or node.find_file():
        return node.to_text("start_offset")
    return json.dumps(node.to_json("start_offset"))


def read_codes(node: Node | None) -> list[str] | None:
    """Takes a list, or codes with commas as for --allow. A code is read as it is typed, and never as a number."""
    if node is None:
        return None
    codes = []
    for item in node.value if isinstance(node.value, list) else [node]:
        words = [] if item.is_null() else item.to_text("allow").replace(",", " ").split()
        if not all(re.fullmatch("[0-9a-f]{8}", word) for word in words):
            raise Problem(f'{item.place}: "allow" has a value that is not a code',
                          hint='Write the codes that "kafka-relay plan" shows, as in "allow: [d41402ab]".')
        codes += words
    return list(dict.fromkeys(codes))


class Inputs:
    """The file's tree with the variables in it. A command reads only the parts that it needs."""

    def __init__(self, names: tuple[str, ...] = variables.NAMES) -> None:
        path = find_config_file()
        self.root = read_document(path) if path else Node({}, name_origin())
        self.top = self.root.get_members("the file")
        # These keys only hold anchors, and each alias has its own copy.
        for key in [key for key in self.top if key.startswith("x-")]:
            del self.top[key]
        self.referenced = self.root.list_variables()
        self.values = variables.read_variables(names, self.referenced)
        raise_all([refuse_key(node.place, key, TOP_KEYS) for key, node in self.top.items() if key not in TOP_KEYS])
        for key, node in variables.list_nodes(self.values, variables.OF_RELAY):
            put(self.top, key, node)
        if not path:
            self.top.setdefault("name", Node("relay", "RELAY_NAME"))
        source = self.get_section("source")
        if isinstance(source.value, str) and not source.is_null():
            source.value = {"url": Node(source.value, source.place, folder=source.folder, is_block=source.is_block)}
        self.source = source.get_members("source")
        for key, node in variables.list_nodes(self.values, variables.OF_SOURCE):
            put(self.source, key, node)

    def get_section(self, key: str) -> Node:
        return self.top.setdefault(key, Node({}, self.root.place))

    def require(self, section: str, members: dict[str, Node], key: str, example: str, variable: str) -> Node:
        if key in members and not members[key].is_null() and members[key].value:
            return members[key]
        raise_all([refuse_key(node.place, other, [key]) for other, node in members.items()
                   if other != key and list_likely(other, [key])][:1])
        place = self.get_section(section).place if section else self.root.place
        raise Problem(f'{place}: "{key}" is missing',
                      hint=f'Write "{key}: {example}"' + f' below "{section}"' * bool(section)
                      + f", or set {variable}.")

    def read_access(self) -> Access:
        password = self.source.get("password")
        if password and password.is_null():
            raise Problem(f'{password.place}: "password" has no value')
        path = (password.find_file() or variables.find_file(password.place)) if password else None
        return Access(read_checked(self.source, "password", ONE_LINE), path, read_ca(self.source.get("ca")),
                      read_checked(self.top, "metrics", METRICS))

    def read_relay(self) -> Relay:
        name = self.require("", self.top, "name", "shop", "RELAY_NAME").to_text("name")
        include = read_pattern(self.require("source", self.source, "include", r"public\..*", "RELAY_INCLUDE"),
                               "include")
        exclude = read_pattern(self.source["exclude"], "exclude") if "exclude" in self.source else ""
        given = read_options({key: node for key, node in self.source.items() if key not in SOURCE_KEYS})
        return Relay(name, include, exclude, given, drop_nulls(given), self.get_section("source"))

    def read_url(self) -> str:
        node = self.require("source", self.source, "url", "postgresql://relay@db.example/shop", "RELAY_SOURCE")
        has_ca = "ca" in self.source and not self.source["ca"].is_null()
        return convert_jdbc_url(node.to_text("url", quote_in_conninfo), node.place, has_ca)

    def read_kafka(self) -> dict[str, Property]:
        section = self.get_section("kafka")
        if isinstance(section.value, str) and not section.is_null():
            # Each value is expanded by itself, so that a secret can't add a line.
            section.value = {name: Node(node.value, section.place, folder=section.folder)
                             for name, node in parse_properties(section.place, section.value).items()}

            # An escape may have hidden a variable from the file's limits.
            check_expanded_size(sum(measure_expanded(node.value, section.place) for _, node in section.walk()
                                    if isinstance(node.value, str)), section.place)
        members = section.get_members("kafka")
        if (file := members.pop("file", None)) and section.folder:
            path = section.folder / file.to_text("file")
            for name, node in parse_properties(path.name, file.read_file("kafka", path)).items():
                put(members, name, locate_beside(path, node) if name.endswith(".location") else node)
        for name, node in variables.list_kafka_nodes(self.values):
            put(members, name, node)
        self.require("kafka", members, "bootstrap.servers", "kafka.example:9092", "RELAY_BROKERS")
        Translator(members).translate()
        return {name: read_property(name, node) for name, node in members.items()}

    def read_pipelines(self, relay: Relay) -> list[Pipeline]:
        place = self.root.place
        section = self.top.get("pipelines", Node({relay.name: Node({}, place)}, place))
        pipelines = section.get_members("pipelines")
        if not pipelines:
            raise Problem(f'{section.place}: "pipelines" is empty', hint="Name a pipeline, or remove the line.")
        for name, node in pipelines.items():
            refuse_blanks(name, node)
        connectors = filter(None, (node.get_members(name).get("connector") for name, node in pipelines.items()))
        check_file_count(sum(not is_inline(each) for each in connectors), place)
        for key, node in variables.list_pipeline_nodes(self.values):
            if relay.name not in pipelines:
                raise Problem(f'{node.place} is for the pipeline "{relay.name}", which the file lacks',
                              hint="Move its value into the file.")
            put(pipelines[relay.name].get_members(relay.name), key, node)
        return [self.read_pipeline(name, node, relay) for name, node in pipelines.items()]

    def read_pipeline(self, name: str, node: Node, relay: Relay) -> Pipeline:
        if (common := self.top.get("column_rules")) and not common.is_null():
            add_common_rules(node.get_members(name), common)
        members = dict(node.get_members(name))
        own = {key: members.pop(key) for key in OWN_KEYS if key in members}
        defaults = drop_nulls({"include": relay.include, "exclude": relay.exclude or None})
        given = qualify_tables(read_options(members), members.get("tables", node).place)
        return Pipeline(name, defaults, given, read_connector(own.get("connector")),
                        read_offset(own.get("start_offset")), node, read_version(own.get("debezium_version")))

    def read_allowed(self) -> list[str] | None:
        """The codes of RELAY_ALLOW count beside those of the file."""
        codes = read_codes(self.top.get("allow"))
        for _, node in variables.list_nodes(self.values, {"RELAY_ALLOW": "allow"}):
            codes = list(dict.fromkeys([*(codes or []), *(read_codes(node) or [])]))
        return codes

    def read_settings(self) -> Settings:
        """All parts are read, so that the user can correct a slip in each of them at once."""
        problems: list[Problem] = []

        def attempt[Part](read: Callable[[], Part]) -> Part | None:
            try:
                return read()
            except Problem as problem:
                problems.append(problem)
                return None

        relay, kafka = attempt(self.read_relay), attempt(self.read_kafka)
        url, access = attempt(self.read_url), attempt(self.read_access)
        pipelines = attempt(lambda: self.read_pipelines(relay)) if relay else None
        codes = attempt(self.read_allowed)
        if problems or relay is None or kafka is None or url is None or access is None or pipelines is None:
            raise Problems(problems)
        if any(each.connector for each in pipelines):
            relay.options = OF_TAKEOVER | relay.options
        allow_publications_of(pipelines, relay)
        return Settings(name_origin(), url, access, relay, kafka, pipelines, codes)
