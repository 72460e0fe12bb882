"""The remedy of a state, as subcommands and keys of the file.

The steps for the relay and for a pipeline come from the cause of the state. src/base/cause_list.h has them beside
the hints for SQL.
"""
import json
from collections.abc import Callable
from dataclasses import dataclass, field

from .session import Session
from .steps import Step, run, run_sql

LIST_STEPS = """
SELECT text, words, statement, setting FROM (SELECT %s::text, %s::name) given (cause, name), kafka.list_steps(cause,
    given.name, (SELECT sticky_position FROM kafka.pipeline_state JOIN kafka.pipeline p USING (pipeline_id)
        WHERE p.name = given.name), (SELECT role FROM kafka.relay WHERE NOT options ? 'publication'))"""


def make_step(text: str, words: list[str] | None, statement: str | None, setting: str | None) -> Step:
    if words:
        return run(text, *words)
    return run_sql(text, statement) if statement else Step(text, setting=json.loads(setting or "null"))


def list_steps(session: Session, cause: str | None, name: str) -> list[Step]:
    """name: of the relay or the pipeline"""
    return [make_step(*row) for row in session.run(LIST_STEPS, cause, name)] if cause else []


@dataclass
class Copy:
    state: str = "streaming"
    reason: str | None = None
    hint: str | None = None
    type_statements: list[str] = field(default_factory=list)  # give the relay the types that it lacks
    inserts_only: bool = False  # the table has no replica identity at the source
    unranged: int | None = None  # the OID of a member whose rows the relay can send only if it stores them


def mend_copy(copy: Copy) -> list[Step]:
    """Any other obstacle than a type is at the source, and the extension's hint names the step there."""
    steps = [run_sql("Give the relay the missing type", statement) for statement in copy.type_statements]
    return steps or [Step(copy.hint or "Correct the cause at the source.")]


OF_COPY: dict[str, Callable[[Copy], list[Step]]] = {
    "streaming": lambda _: [],
    "comparing": lambda _: [],
    "copying": lambda _: [],
    "not_copied": mend_copy,
}
