"""The subcommands that upgrade the source, drop a pipeline or remove the relay."""
import time
from argparse import Namespace

from . import removals
from .apply import lock_settings, run_apply
from .daily import check_pipeline, list_pipeline_names, open_session
from .notes import await_note, list_noted_drops
from .problems import Problem, format_message, log, say
from .progress import show_progress
from .session import Facts, Session
from .status import list_pipelines, list_snapshots, read_relay
from .status_text import describe_snapshot, fill
from .terminal import ask, confirm, shorten

LIST_REPAIRS = """
SELECT DISTINCT p.name, w."table"::regclass::text FROM kafka.warning w JOIN kafka.pipeline p USING (pipeline_id)
WHERE w.retry_at IS NOT NULL OR kafka.is_healing(pipeline_id, w."table", kind) ORDER BY 1, 2"""


def find_relay(session: Session) -> str:
    name: str | None = session.fetch("SELECT name FROM kafka.relay")
    if name is None:
        raise Problem("there is no relay")
    return name


def begin_upgrade(arguments: Namespace) -> None:
    with open_session() as session:
        relay = find_relay(session)
        confirm([f'Relay "{relay}" will wait until Kafka has all changes, and then drop its slot at the source.',
                 "The source then keeps no change for it. So all writes and migrations must have stopped, and may "
                 'begin only after "kafka-relay finish-upgrade".'], arguments.yes)
        with show_progress("waiting until Kafka has all changes"):
            session.run("CALL kafka.release_source(%s)", relay)
    print('The source is released. Upgrade it, and run "kafka-relay finish-upgrade" before writes begin.')


def finish_upgrade(arguments: Namespace) -> None:
    """--yes doesn't answer the question, because a wrong "unchanged" loses changes."""
    with open_session() as session:
        relay = find_relay(session)

        # For a relay that runs, resync_relay() would drop a slot whose changes Kafka lacks.
        def check_release() -> None:
            if not session.fetch("SELECT released IS NOT NULL FROM kafka.relay"):
                raise Problem(f'relay "{relay}" has not released its source',
                              hint='An upgrade begins with "kafka-relay begin-upgrade". If "kafka-relay status" shows '
                                   "that the relay runs, the upgrade is finished.")

        check_release()
        is_written = arguments.written or not arguments.unchanged and ask(
            "Has anybody written to the source's tables since begin-upgrade, or are you unsure?",
            "--unchanged or --written")
        if is_written:
            confirm([f'Relay "{relay}" will get a new slot and compare its tables with the source, and repairs may '
                     "send tables again.",
                     "Consumers get only the present rows, and not each change or event in between."], arguments.yes)
        check_release()
        with show_progress("following the source again"):
            session.run("CALL kafka.resync_relay(%s, unchanged => %s)", relay, not is_written)
    print("The relay has a new slot, so writes may begin.")


def describe_losses(session: Session, pipelines: list[str]) -> list[str]:
    relay = read_relay(session)
    lines = [f'the changes that relay "{relay["name"]}" has not received; its state is {relay["state"]}'
             + fill(", and its lag {:.0f} s", relay["lag_seconds"])] if relay else []
    lines += [f'the changes that pipeline "{each["name"]}" has not sent; its state is {each["state"]}'
              + fill(", and its lag {:.0f} s", each["lag_seconds"])
              for each in list_pipelines(session) if each["name"] in pipelines]
    lines += [f"the remaining rows of {describe_snapshot(each)}" for each in list_snapshots(session)
              if each["pipeline"] in pipelines]
    return lines + [f'the automatic repair of table {table} in pipeline "{name}"'
                    for name, table in session.run(LIST_REPAIRS) if name in pipelines]


def find_backlog(session: Session, pipelines: list[str], seconds: int) -> str | None:
    """Waits as kafka.drop_pipeline() does, but drops nothing. Returns why Kafka may lack changes, or else None."""
    deadline = time.monotonic() + seconds
    with show_progress("waiting until Kafka has all changes"):
        for name in pipelines:
            timeout = f"{max(deadline - time.monotonic(), 1):.3f} s"
            if cause := session.fetch("SELECT kafka.find_unsent(%s, %s::interval)", name, timeout):
                return f'Kafka may lack changes of pipeline "{name}". {cause}'.removesuffix(".")
    return None


def await_kafka(session: Session, pipelines: list[str], arguments: Namespace) -> None:
    """--yes alone loses no change."""
    if not (message := find_backlog(session, pipelines, arguments.timeout)):
        return
    detail = "\n".join(["Consumers would never get:", *shorten(describe_losses(session, pipelines))])
    if not arguments.force:
        raise Problem(message, detail, 'Nothing was dropped. Correct what "kafka-relay status" shows, or raise '
                                       "--timeout. To give these changes up, add --force.")
    log(format_message("WARNING", message, detail))


def describe_wait(arguments: Namespace) -> str:
    return (f"The command first waits up to {arguments.timeout} s until Kafka has all changes so far, and "
            + ("gives up those that Kafka then lacks." if arguments.force else "drops nothing otherwise."))


def drop_pipeline(arguments: Namespace) -> None:
    name = arguments.pipeline
    with open_session() as session:
        check_pipeline(session, name)
        confirm([f'Pipeline "{name}" will be dropped. Its topics stay, and get no further change.',
                 describe_wait(arguments)], arguments.yes)
        lock_settings(session)
        await_kafka(session, [name], arguments)
        removals.note_drop(session, name)
        with show_progress("dropping the pipeline"):
            session.run("CALL kafka.drop_pipeline(%s, force => %s)", name, arguments.force)
        await_note(session, name, "dropped", list_noted_drops, arguments.timeout)
        print(f'Pipeline "{name}" is dropped, and only "kafka-relay recreate" creates it again.')
        if not list_pipeline_names(session):
            say('no pipeline is left, but the relay keeps its slot at the source until you run "kafka-relay remove".')


def drop_all(session: Session, arguments: Namespace) -> Facts:
    """Returns the relay's name and its role at the source."""
    relay, pipelines = find_relay(session), list_pipeline_names(session)
    confirm([f'Relay "{relay}" will be removed, with its copies, its slot at the source, and these pipelines:',
             *shorten(pipelines or ["(none)"]), "The topics stay, and get no further change.",
             describe_wait(arguments)], arguments.yes)
    lock_settings(session)
    if list_pipeline_names(session) != pipelines:
        raise Problem("the pipelines have changed meanwhile, so nothing was removed", hint="Repeat the command.")
    await_kafka(session, pipelines, arguments)
    removed = {"name": relay, "role": session.fetch("SELECT quote_ident(role) FROM kafka.relay") or ""}
    if session.fetch("SELECT kafka.relay_has_given_publications()"):
        removed["has_publication"] = True
    with removals.note_removed(session, removed), show_progress("removing the relay"):
        for name in pipelines:
            removals.note_moved_masks(session, name)
            session.run("CALL kafka.drop_pipeline(%s, force => %s)", name, arguments.force)
        session.run("CALL kafka.drop_relay(%s)", relay)
    return removed


def remove_relay(arguments: Namespace) -> None:
    """An interrupted removal can be repeated, also if only its output is lost. stdout has only the script."""
    with open_session() as session:
        removed = removals.recall_removed(session)
        if not removed or removals.has_relay(session):
            removed = drop_all(session, arguments)
        relay, role = removed["name"], removed["role"]
        if removed.get("has_publication"):
            say(f'relay "{relay}" is removed, and its publications stay. An empty volume creates it again, so delete '
                "the container.")
            return
        print(session.fetch("SELECT kafka.clean_source_sql(%s)", relay), flush=True)
    say(f'relay "{relay}" is removed. Let the source\'s administrator run the printed script.')
    if not role:
        say("the source keeps nothing of a relay that logs in as its administrator, so an empty volume creates it "
            "again. Delete the container.")
    else:
        # DROP OWNED needs the role's rights. The membership must not outlast a failure, because a member of a role
        # with rds_iam can't log in with a password.
        say(f"role {role} keeps its right to read the source's tables. If nothing else uses that role, let the "
            f"administrator also run: BEGIN; GRANT {role} TO CURRENT_USER; DROP OWNED BY {role}; DROP ROLE {role}; "
            "COMMIT;")


def recreate(arguments: Namespace) -> None:
    with open_session() as session:
        names = (["the relay with all its pipelines"] if removals.is_removed(session)
                 else [f'pipeline "{name}"' for name in removals.list_dropped(session)])

        # An earlier "recreate" may have created the relay, and then have asked for a code.
        if not names and not arguments.allow:
            raise Problem("nothing was dropped or removed", hint='"kafka-relay apply" applies the settings.')
        if names:
            confirm(["The settings will be applied, and create again:", *shorten(names),
                     "A new pipeline may send all rows of its tables again. It sends no delete of the time in "
                     "between."], arguments.yes)
    run_apply(arguments, recreates=True)
