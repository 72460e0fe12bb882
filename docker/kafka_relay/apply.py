"""kafka-relay apply: makes the foreign server, the relay and the pipelines agree with the settings.

Each step looks at what exists, so the command can be killed at any point and run again. The changes are tried
before anything is changed. The options of tables that the relay has yet to copy are tried when it has them.
"""
import sys
import time
from argparse import Namespace
from collections.abc import Callable, Collection
from contextlib import suppress

from . import heirs, volume
from .applied import note_applied, note_change
from .cluster import Cluster
from .conninfo import lend_access
from .inputs import read_settings
from .login import read_login
from .options import omit
from .permission import Permission
from .pipeline import PipelineStep, read_state
from .problems import Problem, format_message, log, raise_all, say
from .progress import show_progress
from .relay import RelayStep
from .remarks import warn_of_differing_topics
from .removals import Removed, keep_dropped, note_removed, omit_removed
from .session import Session
from .settings import Settings
from .trial import Outcome, Trial, alter_pipeline

# An attempt waits this long for the changes in a lost relay's slot. Meanwhile no other command can apply a file.
BACKLOG_SECONDS = 30


def try_file(session: Session, settings: Settings, permission: Permission, conninfo: str | None = None) -> Trial:
    trial = Trial(session, settings, conninfo)
    trial.run()
    problems = trial.problems + trial.judge(permission)

    # Stand-ins only resemble the copies, so they alone refuse no file. They show a refused one's other slips.
    if problems and trial.awaits_tables and not trial.lacks_kafka():
        trial = Trial(session, settings, conninfo)
        trial.run(is_whole=True)
        problems = trial.problems + trial.judge(permission) or problems
    raise_all(problems)
    return trial


def change_pipeline(step: PipelineStep, permission: Permission) -> None:
    with step.session.transaction():
        outcome = Outcome(step, read_state(step.session, step.name))

        # A migration may have come since the trial.
        objections = alter_pipeline(outcome, awaits_tables=False)
        if outcome.verdict:
            outcome.verdict.look_up_offers(permission)
            outcome.warnings += outcome.verdict.accept(step, permission)
        raise_all(permission.judge(objections))
        step.remember_options()
    if outcome.changes_topic_options():
        outcome.warnings += warn_of_differing_topics(step.name, step.run_check({}))
    for warning in outcome.warnings:
        log(warning.format("WARNING"))


def await_backlog(session: Session) -> None:
    deadline = time.monotonic() + BACKLOG_SECONDS
    while heirs.is_continuing(session):
        if time.monotonic() > deadline:
            raise Problem("the file's new pipelines and lifted masks wait until the lost relay's changes are sent",
                          session.fetch("SELECT string_agg(format('Pipeline \"%s\" %s.', pipeline, reason), E'\\n') "
                                        "FROM kafka.pipelines WHERE reason IS NOT NULL"),
                          'The container tries again by itself, and "kafka-relay status" shows the progress.')
        time.sleep(0.2)


def continue_lost_pipelines(session: Session, settings: Settings, permission: Permission) -> None:
    """The heirs are reviewed together, because a table that joins one must not show what another one hides."""
    awaited = heirs.list_awaited(session)
    wanted = [each for each in settings.pipelines if each.name in awaited]
    session.remember({"first_pipelines": None})
    if wanted:
        heirs.hold_heirs(session, [each.name for each in wanted])
        for each in wanted:
            if not (step := PipelineStep(session, settings, each)).exists:
                step.create()
        try_file(session, settings, permission)
        for each in wanted:
            change_pipeline(PipelineStep(session, settings, each), permission)
    for name in heirs.list_lacking(session, settings):
        session.run("SELECT kafka.forget_lost_pipeline(%s)", name)
    if not all(PipelineStep(session, settings, each).exists for each in settings.pipelines):
        await_backlog(session)


def lift_allowed_masks(steps: list[PipelineStep]) -> None:
    for step in steps:
        if masks := (pending := step.session.recall().get("masks_to_lift", {})).get(step.name):
            await_backlog(step.session)
            with step.session.transaction():
                heirs.lift_masks(step, masks)
                step.session.remember({"masks_to_lift": omit(pending, [step.name])})


def apply_settings(session: Session, given: Settings, permission: Permission, recreates: bool) -> None:
    """The drops are forgotten only at the end, so that a "recreate" that fails can be repeated."""
    def choose_settings() -> tuple[Settings, list[str]]:
        return (given, []) if recreates else omit_removed(session, given)

    session.install_extension()
    settings, _ = choose_settings()
    relay = RelayStep(session, settings)
    relay.check_identity()
    with lend_access(settings) as conninfo:
        trial = try_file(session, settings, permission, conninfo)
    note_change(settings)
    volume.write_files(settings.access)
    cluster = Cluster(session, settings)
    cluster.warn_of_replaced()
    cluster.apply()
    if trial.is_removed and not recreates:
        session.remember({"removed": {"name": settings.relay.name, "role": trial.relay.name_role()}})
        raise Removed(exists=False)
    steps = [PipelineStep(session, settings, wanted) for wanted in settings.pipelines]
    for step in steps:
        if step.exists and (relay.changes_patterns() or relay.list_gaining_identity()):
            step.hold_back_new_tables(relay.row, relay.list_gaining_identity())
    if not relay.row:
        session.remember({"first_pipelines": [step.name for step in steps]})
    with note_removed(session, None):
        relay.apply()

    # A successor has got the drops of the lost relay.
    settings, dropped = choose_settings()
    if relay.expects_tables():
        trial = try_file(session, settings, permission)
    if heirs.is_continuing(session):
        continue_lost_pipelines(session, settings, permission)
        trial = try_file(session, settings, permission)
    steps = [PipelineStep(session, settings, wanted) for wanted in settings.pipelines]
    for step in steps:
        if step.exists:
            change_pipeline(step, permission)
        else:
            step.create()
    trial.cluster.move_pipelines()
    for step in steps:
        step.finish()
    for name in trial.unnamed:
        log(format_message("WARNING", f'the file lacks pipeline "{name}", which is left as it is',
                           hint=f'Add it to the file, or run "kafka-relay drop {name}".'))
    for name in dropped:
        log(format_message("WARNING", f'pipeline "{name}" was dropped, and is not created again',
                           hint='Take it out of the settings, or run "kafka-relay recreate".'))
    volume.remove_unused_files(settings.access)
    lift_allowed_masks(steps)
    keep_dropped(session, dropped)

    # health.sql looks for these.
    session.remember({"applied_for_start": session.fetch("SELECT extract(epoch FROM pg_postmaster_start_time())::text"),
                      "applied_pipelines": [step.name for step in steps], "refusal": None,
                      "first_pipelines": None, "exclude_of_backlog": None, "masks_to_lift": None})


def lock_settings(session: Session) -> None:
    """Keeps any other command from applying the settings until the session ends."""
    if not session.fetch("SELECT pg_try_advisory_lock(hashtext('kafka-relay apply'))"):
        if sys.stderr.isatty():
            say("waiting for another command, or for the container's start, which is applying the settings.")
        session.run("SELECT pg_advisory_lock(hashtext('kafka-relay apply'))")


def apply(read: Callable[[], Settings], codes: Collection[str] = (), recreates: bool = False) -> str:
    """Returns the line that reports the success. Settings that aren't applied make the health check fail.

    A failed "recreate" doesn't, because a restart would leave out what it was to create.
    """
    with Session(read_login()) as session:
        lock_settings(session)
        try:
            settings = read()
            permission = Permission(codes, settings.allow, "recreate" if recreates else "apply")
            apply_settings(session, settings, permission, recreates)
            note_applied(settings)
        except Exception as error:
            with suppress(Problem):
                if not recreates and session.has_own_server():
                    session.remember({"applied_for_start": None,
                                      "refusal": error.message if isinstance(error, Problem) else "an internal error"})
            raise
    return f'kafka-relay: relay "{settings.relay.name}" and its pipelines agree with {settings.origin}'


def run_apply(arguments: Namespace, recreates: bool = False) -> None:
    with show_progress("applying the settings"):
        result = apply(read_settings, arguments.allow, recreates)
    print(result)
