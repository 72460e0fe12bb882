"""Reads the relay's notes, by which a successor learns of pauses, drops and a removal.

"A note" in src/relay/receiver/README lists their fields.
"""
import time
from collections.abc import Callable

from .options import Options
from .problems import Problem, format_message, log
from .progress import show_progress
from .session import Facts, Session

READ_CONNECTION = """
SELECT r.name, subconninfo, coalesce(r.options ->> 'login', 'password'), r.options ? 'publication'
FROM kafka.relay r JOIN pg_subscription ON subname = 'kafka_relay_' || r.name
    AND subdbid = (SELECT oid FROM pg_database WHERE datname = current_database())"""

# A relay writes no notes while it waits for an heir.
FIND_AWAITED = "SELECT 1 FROM kafka.relay_heir h WHERE kafka.relay_awaits(h)"


def read_notes(session: Session, relay: str, conninfo: str, login: str, in_kafka: bool) -> Facts:
    """Returns the current "notes", and the id and the "settings" of the "relay" that has written them."""
    function = "relay_list_lost_in_kafka" if in_kafka else "relay_list_source"
    found: Facts = session.fetch(f"SELECT kafka.{function}(%s, %s, %s, true)", relay, conninfo, login)
    return found


def list_noted_pipelines(notes: list[Options]) -> list[str]:
    return sorted(note["pipeline"] for note in notes if note["is"] == "pipeline")


def list_noted_drops(notes: list[Options]) -> list[str]:
    return [name for note in notes for name in note.get("dropped", [])]


def list_noted_pauses(notes: list[Options]) -> list[str]:
    return [note["pipeline"] for note in notes if note.get("paused")]


def await_note(session: Session, pipeline: str, state: str, list_noted: Callable[[list[Options]], list[str]],
               seconds: float) -> None:
    """Waits until the notes show a pipeline in this state, which is "paused" or "dropped". Warns if they don't."""
    deadline, cause = time.monotonic() + seconds, None
    try:
        with show_progress(f"waiting until the source knows that the pipeline is {state}"):
            while relays := session.run(READ_CONNECTION):
                if pipeline in list_noted(read_notes(session, *relays[0])["notes"]):
                    return
                if time.monotonic() > deadline or session.run(FIND_AWAITED):
                    break
                time.sleep(0.2)
    except Problem as problem:
        cause = problem.message
    log(format_message("WARNING", f'the source does not know yet that pipeline "{pipeline}" is {state}', cause,
                       "A container with an empty volume would run the pipeline. Keep this volume until "
                       '"kafka-relay status" shows that the relay runs.'))
