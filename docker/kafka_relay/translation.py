"""Translates a connector as kafka.from_debezium() does, and chooses the version of Debezium for that."""
from collections.abc import Callable
from dataclasses import dataclass

from .connector import convert_connector
from .options import Options
from .places import find_member
from .problems import Problem
from .session import Session, SqlProblem
from .settings import Pipeline

# Before 1.8 each connector got the defaults of this version.
FORMER_VERSION = "3.7"
# After a version, this lets the names pass that 1.7 has passed over, such as database.whitelist.
SUCCESSOR = "+successor"

COUNT_DIFFERENCES = """
SELECT (SELECT count(*) FROM kafka.relay_list_other_options(note -> 'options', kafka.relay_digest_options(%s),
    coalesce((note -> 'edition')::integer, 1)))
FROM kafka.relay_list_lost(%s, 'pipeline') WHERE is_current"""

CONVERT = "SELECT kafka.convert_translation(%s, note) FROM kafka.relay_list_lost(%s, 'pipeline') WHERE is_current"


@dataclass
class Translation:
    options: Options
    notes: str


def read_connector(wanted: Pipeline) -> str:
    return convert_connector(wanted.connector, f'the connector of pipeline "{wanted.name}"', wanted.name)


def translate_as(session: Session, connector: str, version: str, is_blind: bool = False) -> Translation:
    """Without a version the function guesses it."""
    return Translation(*session.run("SELECT * FROM kafka.translate_connector(%s, 'events', nullif(%s, ''), %s)",
                                    connector, version, is_blind)[0])


def check_connector(session: Session, wanted: Pipeline) -> list[Problem]:
    """Returns why no source would make the connector translatable. That needs neither the relay nor its copies."""
    try:
        if wanted.connector:
            with session.transaction(), session.collect_warnings():
                translate_as(session, read_connector(wanted), wanted.debezium_version, is_blind=True)
    except SqlProblem as problem:
        return [problem.at((find_member(wanted.node, "connector") or wanted.node).place)]
    except Problem as problem:
        return [problem]
    return []


def translate(session: Session, wanted: Pipeline, complete: Callable[[Options], Options]) -> Translation:
    """Translates a pipeline's connector. A successor keeps the lost pipeline's snapshots, repairs and codec.

    complete() adds the file's options to those of a translation.
    """
    translation = choose_translation(session, wanted, complete)
    translation.options = session.fetch(CONVERT, translation.options, wanted.name) or translation.options
    return translation


def choose_translation(session: Session, wanted: Pipeline, complete: Callable[[Options], Options]) -> Translation:
    """Translates the connector with the defaults of the right version of Debezium.

    A successor must have the options of the lost pipeline, which an older image may have translated. The notes at the
    source don't tell which image that was. So the successor takes the translation that is closer to them.
    """
    connector = read_connector(wanted)
    if wanted.debezium_version not in ("", FORMER_VERSION) or not session.run(COUNT_DIFFERENCES, {}, wanted.name):
        return translate_as(session, connector, wanted.debezium_version)
    translations, refusals = [], []
    for version in wanted.debezium_version, FORMER_VERSION + SUCCESSOR:
        try:
            with session.transaction():
                translations.append(translate_as(session, connector, version))
        except Problem as problem:
            refusals.append(problem)
    if not translations:
        raise refusals[0]
    return min(translations, key=lambda each: session.fetch(COUNT_DIFFERENCES, complete(each.options), wanted.name))
