"""What "drop" and "remove" have taken away. The memory has it, so that "apply" doesn't create it again at a restart.

The note is written before the removal. So after a crash in between, a note may name a pipeline that exists.
"""
from dataclasses import replace

from .problems import Problem
from .session import Session
from .settings import Settings


class Removed(Problem):
    """No further attempt can apply the settings."""

    def __init__(self) -> None:
        super().__init__('the relay was removed by "kafka-relay remove", so the settings are not applied',
                         hint='To create it again, run "kafka-relay recreate".')


def list_dropped(session: Session) -> list[str]:
    present = session.fetch_list("SELECT name FROM kafka.pipeline WHERE NOT dropping")
    return [name for name in session.recall().get("dropped_pipelines", []) if name not in present]


def is_removed(session: Session) -> bool:
    return bool(session.recall().get("removed"))


def omit_removed(session: Session, settings: Settings) -> tuple[Settings, list[str]]:
    """Returns the settings without the dropped pipelines, and the names that it has left out."""
    if is_removed(session):
        raise Removed
    dropped = list_dropped(session)
    return (replace(settings, pipelines=[each for each in settings.pipelines if each.name not in dropped]),
            [each.name for each in settings.pipelines if each.name in dropped])


def note_drop(session: Session, name: str) -> None:
    session.remember({"dropped_pipelines": sorted({*list_dropped(session), name})})


def note_removal(session: Session) -> None:
    session.remember({"removed": True})
