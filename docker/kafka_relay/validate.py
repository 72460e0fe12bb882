"""kafka-relay validate: checks a file without the source, Kafka or secrets.

The extension judges all options, in a temporary server whose mode keeps it from contacting Kafka. A value whose
variable or file is absent can't be judged, so only its name is. The result lists what was passed over.
"""
import os
from argparse import Namespace
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

from .checks import list_refusals
from .cluster import INVALID_OPTION_NAME, Cluster
from .conninfo import parse_url
from .defaults import SCHEMA_TEXT
from .document import REFERENCE, Node
from .inputs import read_inputs
from .java_client import needs_translation
from .options import drop_nulls, merge, omit
from .problems import BadUsage, Problem, raise_all, say
from .relay import check_options
from .scratch import open_scratch_session
from .session import Session, SqlProblem
from .settings import Inputs, Pipeline, Settings, find_config_file, is_inline
from .texts import read_bytes
from .translation import check_connector

OFFLINE = ("-c", "wal_level=logical", "-c", "shared_preload_libraries=transactional_kafka",
           "-c", "transactional_kafka.mode=development")

# Kafka's settings without which the extension refuses certain options of a pipeline
STAND_INS = {"bootstrap.servers": "kafka.invalid:9092", "mask_key": "x" * 32,
             "schema.registry.url": "https://registry.invalid"}


class Absences:
    """Replaces the values of a file's tree that can't be read here."""

    def __init__(self, inputs: Inputs) -> None:
        self.names: list[str] = []  # of the variables and files
        self.partial: set[str] = set()  # the pipelines that have lost an option
        self.replace(inputs.top, {"name": "relay"}, ("source", "kafka", "pipelines"))
        self.replace(inputs.source, {"url": "postgresql://", "password": "secret", "include": ".*"})
        self.replace_kafka(inputs.get_section("kafka"))
        if isinstance(pipelines := inputs.top.get("pipelines", Node("", "")).value, dict):
            for name, pipeline in pipelines.items():
                self.replace_options(name, pipeline)

    def note_absent(self, node: Node, may_be_file: bool = True) -> bool:
        """Returns whether the value needs something that is absent."""
        if isinstance(node.value, str):
            absent = [f"${{{match[1]}}}" for match in REFERENCE.finditer(node.value)
                      if node.folder and match[1] and not os.environ.get(match[1])]
            self.names += absent
            return bool(absent)
        children = list(node.value.values()) if isinstance(node.value, dict) else node.value
        if sum(self.note_absent(child, may_be_file) for child in children):
            return True
        path = node.find_file() if may_be_file else None
        return path is not None and self.note_absent_path(path)

    def note_absent_path(self, path: Path) -> bool:
        is_absent = not os.access(path, os.R_OK)
        self.names += [f"the file {path}"] * is_absent
        return is_absent

    def note_absent_file(self, node: Node) -> bool:
        """The same for a key whose value is a path, or {file: PATH}."""
        return self.note_absent(node) or bool(node.folder and isinstance(node.value, str) and not node.is_null()
                                              and self.note_absent_path(node.folder / node.to_text("file")))

    def replace(self, members: dict[str, Node], stand_ins: dict[str, str], spared: tuple[str, ...] = ()) -> None:
        for key, node in members.items():
            if key not in spared and self.note_absent(node):
                members[key] = make_stand_in(node, stand_ins.get(key))

    def replace_kafka(self, section: Node) -> None:
        if not isinstance(section.value, dict):
            if self.note_absent(section):
                section.value = {name: Node(value, section.place) for name, value in STAND_INS.items()}
            return
        if (file := section.value.get("file")) and self.note_absent_file(file):
            section.value = ({name: Node(value, file.place) for name, value in STAND_INS.items()}
                             | omit(section.value, ["file"]))
        self.replace(section.value, STAND_INS, ("file",))

    def replace_options(self, name: str, pipeline: Node) -> None:
        members = pipeline.value if isinstance(pipeline.value, dict) else {}
        for key, node in members.items():
            if key == "tables" and isinstance(node.value, dict):
                for table in node.value.values():
                    self.replace_options(name, table)
            elif key == "connector" and is_inline(node):
                continue
            elif self.note_absent_file(node) if key == "connector" else self.note_absent(node, key == "start_offset"):
                members[key] = make_stand_in(node, None)
                self.partial.add(name)


def make_stand_in(node: Node, value: str | None) -> Node:
    return Node("null", node.place, is_plain=True) if value is None else Node(value, node.place)


def check_url(settings: Settings) -> Iterator[Problem]:
    try:
        parse_url(settings)
    except Problem as problem:
        yield problem


def check_unread_names(session: Session, settings: Settings) -> Iterator[Problem]:
    """Tries the names of Kafka's settings that have no value here. An error of the stand-in's value doesn't count."""
    def find_error(name: str, catalog: str) -> Problem | None:
        try:
            with session.transaction():
                session.run("SELECT kafka.fdw_validator(%s::text[], %s::regclass)", [f"{name}=1"], catalog)
        except SqlProblem as problem:
            return problem if problem.sqlstate == INVALID_OPTION_NAME else None
        return None

    for name, given in settings.kafka.items():
        if given.value is None and not needs_translation(name) and find_error(name, "pg_user_mapping"):
            if error := find_error(name, "pg_foreign_server"):
                yield error.at(given.place)


def check_pipeline(session: Session, pipeline: Pipeline, is_partial: bool) -> Iterator[Problem]:
    """is_partial: an option lacks its value here, so null stands for that value"""
    options = merge(pipeline.defaults, pipeline.given)
    for row in list_refusals(session, pipeline, options if is_partial else drop_nulls(options),
                             not (is_partial or pipeline.connector)):
        yield row.to_problem()
    yield from check_connector(session, pipeline)


def check_settings(session: Session, settings: Settings, partial: set[str]) -> list[Problem]:
    of_relay, cluster = check_options(session, settings.relay), Cluster(session, settings)
    problems = [*check_url(settings), *of_relay, *cluster.problems, *check_unread_names(session, settings)]
    if cluster.problems:
        stand_ins = {name: replace(settings.kafka["bootstrap.servers"], value=text) for name, text in STAND_INS.items()}
        cluster = Cluster(session, replace(settings, kafka=stand_ins))
    cluster.apply()
    for pipeline in settings.pipelines:
        # The errors of the source's patterns are reported already.
        problems += check_pipeline(session, replace(pipeline, defaults={}) if of_relay else pipeline,
                                   pipeline.name in partial or bool(of_relay))
    return problems


def choose_file(given: str | None) -> Path:
    if given:
        read_bytes(Path(given), given)
        os.environ["RELAY_CONFIG_FILE"] = given
    if not (path := find_config_file()):
        raise BadUsage("name a file, or set RELAY_CONFIG_FILE.")
    return path


def validate_file(arguments: Namespace) -> None:
    path = choose_file(arguments.file)
    inputs = read_inputs()
    absences = Absences(inputs)
    settings = inputs.read_settings()
    of_server = [word for setting in arguments.settings for word in ("-c", setting)]
    with open_scratch_session([*of_server, *OFFLINE]) as session:
        with session.transaction(rolls_back=True), session.collect_warnings():
            problems = check_settings(session, settings, absences.partial)
    if absences.names:
        say(f"not checked, because absent: {', '.join(dict.fromkeys(absences.names))}")
    if any(pipeline.connector for pipeline in settings.pipelines):
        say("not checked: whether a connector fits the source's tables, publication and slot.")
    raise_all(problems)
    print(f'{path.name} is valid. "kafka-relay plan" also checks it against the source and Kafka.')


def print_schema(_: Namespace) -> None:
    print(SCHEMA_TEXT, end="")
