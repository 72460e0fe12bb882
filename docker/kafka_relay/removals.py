"""What "drop" and "remove" have taken away, so that "apply" doesn't create it again.

The memory has a removal, and the relay's row has the drops. A successor finds both in the notes at the source.

Each is written before the removal. So after a crash in between, it may name a pipeline or a relay that exists.
"""
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import replace

from .options import omit
from .pipeline import LIST_COLUMNS, OPTIONS, recall_pipeline
from .problems import Problem
from .session import Facts, Session
from .settings import Settings

LIST_INTACT = """
SELECT name::text FROM kafka.relay WHERE created UNION ALL SELECT name::text FROM kafka.pipeline WHERE NOT dropping
ORDER BY 1"""

LIST_DROPPED = """
SELECT unnest(dropped_pipelines) FROM kafka.relay UNION SELECT unnest(%s::name[])
EXCEPT SELECT name FROM kafka.pipeline WHERE NOT dropping ORDER BY 1"""

READ_MASKS = """
SELECT coalesce(t.options -> 'mask', '{}') FROM kafka.pipeline_table t JOIN kafka.pipeline USING (pipeline_id)
WHERE name = %s AND "table" = to_regclass(%s)"""


class Removed(Problem):
    """No further attempt can apply the settings."""

    def __init__(self, exists: bool) -> None:
        if exists:
            super().__init__('"kafka-relay remove" was interrupted, so the settings are not applied',
                             "The source may still keep WAL for the relay.",
                             'Repeat "kafka-relay remove". To keep the relay, run "kafka-relay recreate".')
        else:
            super().__init__('the relay was removed by "kafka-relay remove", so the settings are not applied',
                             hint='To create it again, run "kafka-relay recreate".')


def has_relay(session: Session) -> bool:
    return bool(session.run("SELECT 1 FROM kafka.relay"))


def list_dropped(session: Session) -> list[str]:
    """Version 1.8 has kept the drops in the memory."""
    return session.fetch_list(LIST_DROPPED, session.recall().get("dropped_pipelines", []))


def keep_dropped(session: Session, names: list[str]) -> None:
    session.run("UPDATE kafka.relay SET dropped_pipelines = names FROM CAST(%s AS name[]) names "
                "WHERE dropped_pipelines <> names", sorted(names))
    session.remember({"dropped_pipelines": None})


def is_removed(session: Session) -> bool:
    return bool(session.recall().get("removed"))


def omit_removed(session: Session, settings: Settings) -> tuple[Settings, list[str]]:
    """Returns the settings without the dropped pipelines, and the names that it has left out."""
    if is_removed(session):
        raise Removed(has_relay(session))
    dropped = list_dropped(session)
    return (replace(settings, pipelines=[each for each in settings.pipelines if each.name not in dropped]),
            [each.name for each in settings.pipelines if each.name in dropped])


def note_moved_masks(session: Session, name: str) -> None:
    """A mask follows its renamed column, and only the pipeline knows where to (PipelineStep.follow_moved_masks)."""
    applied = recall_pipeline(session, name, name == session.fetch("SELECT name FROM kafka.relay")).get(OPTIONS) or {}
    moved = {}
    for table, options in applied.get("tables", {}).items():
        masks = session.fetch(READ_MASKS, name, table) if options.get("mask") else None
        if masks is not None:
            columns = session.fetch_list(LIST_COLUMNS, table)
            if former := omit(options["mask"], columns):
                moved[table] = {"former": former, "present": omit(masks, omit(masks, columns))}
    others = omit(session.recall().get("moved_masks", {}), [name])
    session.remember({"moved_masks": others | ({name: moved} if moved else {}) or None})


def note_drop(session: Session, name: str) -> None:
    note_moved_masks(session, name)
    keep_dropped(session, list({*list_dropped(session), name}))


def recall_removed(session: Session) -> Facts | None:
    """Returns the name and the role of a removed relay. Version 1.8 has noted neither."""
    removed = session.recall().get("removed")
    return removed if isinstance(removed, dict) else None


@contextmanager
def note_removed(session: Session, relay: Facts | None) -> Iterator[None]:
    """Notes that this relay is removed, or with None that it is back. A failure without effects undoes that."""
    earlier, intact = session.recall().get("removed"), session.run(LIST_INTACT)
    session.remember({"removed": relay})
    try:
        yield
    except (Problem, KeyboardInterrupt):
        with suppress(Problem):
            if session.run(LIST_INTACT) == intact:
                session.remember({"removed": earlier})
        raise
