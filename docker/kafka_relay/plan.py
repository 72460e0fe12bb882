"""kafka-relay plan: shows what "apply" would do, and changes nothing."""
from argparse import Namespace
from collections.abc import Iterator, Sequence
from contextlib import ExitStack
from dataclasses import replace

from . import volume
from .capacity import format_defaults
from .checks import CheckRow, warn_of_gone_names
from .conninfo import lend_access
from .defaults import complete_stored
from .guards import State, Table
from .heirs import list_awaited, object_to_lacking
from .inputs import read_settings
from .login import read_login
from .options import Options, omit, show
from .permission import Permission, Refusal, list_texts
from .pipeline import OWN_NAMES, PipelineStep
from .problems import NoServer, Problem, Problems, log, make_printable, raise_all
from .progress import show_progress
from .remarks import shorten, warn_of_differing_topics, warn_of_left_out, warn_of_owners_code, warn_of_unreadable
from .removals import Removed, omit_removed
from .scratch import open_scratch_session
from .session import Facts, Notice, Session
from .settings import Settings
from .terminal import DIFFERS, print_json
from .trial import Outcome, Trial

PRELOAD = "-c", "wal_level=logical", "-c", "shared_preload_libraries=transactional_kafka"

# With "snapshot: initial" a pipeline reads each table that has had no snapshot, also if it has been sent for long.
LIST_READ = """
SELECT unnest(ARRAY["table"::regclass, pg_partition_root("table"::regclass)])::text
FROM kafka.snapshot JOIN kafka.pipeline USING (pipeline_id) WHERE name = %s"""

ACTIONS = {"+": "add", "~": "change", "-": "remove", "=": "keep", "!": "warn"}
MOVES = "~ it moves to the empty cluster"


def describe_new_table(name: str, table: Table) -> Iterator[str]:
    yield f"+ table {name}, to {table.topic or 'the topics of an outbox'}"
    by_form: dict[str, list[str]] = {}
    for column, sent in table.columns.items():
        by_form.setdefault(str(sent), []).append(column)
    yield from (f"    {form}: {', '.join(columns)}" for form, columns in by_form.items())


def compare_tables(before: State, after: State) -> Iterator[str]:
    yield from (f"- table {name}" for name in before.tables if name not in after.tables)
    for name, table in after.tables.items():
        if name not in before.tables:
            yield from describe_new_table(name, table)
            continue
        old = before.tables[name]
        if table.topic != old.topic:
            yield f"~ table {name}, to {table.topic or 'the topics of an outbox'}"
        for column, now in table.columns.items():
            was = old.columns.get(column, now)
            if str(now) != str(was):
                verb = "revealed" if now.exposure > was.exposure else "hidden"
                yield f'~ column "{column}" of table {name} is {verb}: {now} instead of {was}'


def list_topics(outcome: Outcome, kind: str) -> list[str]:
    return [row.item.removeprefix("topic ") for row in outcome.rows
            if row.kind == kind and not OWN_NAMES.fullmatch(row.item)]


def describe_old_defaults(kept: Options) -> list[str]:
    return [f"= the default of an earlier release stays until the file has another value: {key}: {show(value)}"
            for key, value in kept.items()]


class Plan:
    def __init__(self, session: Session, settings: Settings, conninfo: str) -> None:
        self.settings, self.dropped = omit_removed(session, settings)
        self.trial = Trial(session, self.settings, conninfo)
        self.warnings: list[Problem] = []
        self.unneeded_codes: list[str] | None = None  # None: the plan may lack objections
        self.lost: list[str] = []  # the pipelines in the notes of a relay that this one would replace
        self.sections: dict[tuple[str, str | None], list[str]] = {}  # the lines of each object, by its kind and name

    def run(self) -> None:
        trial = self.trial
        trial.run(is_whole=True)
        if trial.is_removed:
            raise Removed(exists=False)
        self.dropped += trial.dropped
        self.warnings += trial.warnings
        if self.has_unjudged_heirs():
            self.review_successor()
        self.describe()
        if trial.has_valid_relay and (trial.relay.expects_tables() or not all(
                outcome.step.exists for outcome in trial.outcomes)):
            self.warnings += warn_of_left_out(trial.preview.tables.values())
            self.warnings += warn_of_owners_code(trial.preview.tables.values())

        # With an error of the source this warning would only repeat its cause.
        if trial.preview.failure and not trial.problems:
            self.warnings.append(trial.preview.failure)

    def has_unjudged_heirs(self) -> bool:
        """An heir can be compared with the lost pipeline only when the relay has adopted the slot (heirs.py)."""
        return any(outcome.is_heir for outcome in self.trial.outcomes)

    def review_successor(self) -> None:
        trial, named = self.trial, [wanted.name for wanted in self.settings.pipelines]
        self.lost = trial.lost.list_pipelines() if trial.lost else list_awaited(trial.session)
        if trial.lost:
            trial.objections += [object_to_lacking(name) for name in self.lost if name not in named]
        self.warnings.append(Problem(
            "this container would replace a lost relay, and the plan can't compare the pipelines with the lost ones",
            "If their tables, masks, filters or options differ, the container may send nothing until you allow that.",
            'Run "kafka-relay plan" in the container that has the relay, whose codes are valid for its successor. If '
            "that container is lost, start this one, and read its log."))

    def judge(self, codes: Sequence[str]) -> list[Problem]:
        """Returns the refusal, if any, and notes which of the file's codes allow nothing."""
        permission = Permission(codes, self.settings.allow)
        refusals = self.trial.judge(permission)
        if not (self.trial.problems or self.trial.awaits_tables or self.has_unjudged_heirs()):
            self.unneeded_codes = permission.list_unneeded()
        if self.unneeded_codes:
            self.warnings.append(Problem(f'"allow" has codes that no change needs: {", ".join(self.unneeded_codes)}',
                                         hint="Remove them from the settings, or they allow the same change again."))
        return refusals

    def estimate_rows(self, name: str) -> str:
        table = self.trial.preview.tables.get(name) if self.trial.has_valid_relay else None
        rows = table.rows if table else None
        return "an unknown number of rows" if rows is None else f"about {rows:,} rows"

    def describe_snapshots(self, pipeline: str, before: State, after: State) -> Iterator[str]:
        had, has = (complete_stored(state.options)["snapshot"] == "initial" for state in (before, after))
        tables = after.snapshots - before.snapshots
        if has:
            read = before.tables if had else self.trial.session.fetch_list(LIST_READ, pipeline)
            tables |= after.tables.keys() - read
        if pipeline in self.trial.cluster.moving:
            tables |= after.snapshots | {name for name, table in after.tables.items() if has and table.topic}
        tables &= after.tables.keys()
        if tables and self.trial.has_valid_relay:
            store = self.trial.relay.foresee_store()
            unreadable = {name: root for name, root in self.trial.preview.list_unreadable(store).items()
                          if name in tables}
            self.warnings += warn_of_unreadable(pipeline, unreadable, store)
            tables -= unreadable.keys() | self.trial.preview.list_withheld(store)
        for name in sorted(tables):
            yield f"+ snapshot of table {name}, {self.estimate_rows(name)}"
        if had and not has:
            yield from (f"- snapshot of table {name}, which is under way" for name in sorted(before.snapshots))

    def describe_tables(self, pipeline: str, before: State, after: State) -> Iterator[str]:
        after = replace(after, tables=omit(after.tables, self.trial.leaving))
        yield from compare_tables(before, after)
        yield from self.describe_snapshots(pipeline, before, after)

    def describe_warnings(self, before: State, after: State, repaired: list[str]) -> Iterator[str]:
        yield from (f"! warning {kind}: {reason}" for kind, reason in after.list_new_warnings(before))
        yield from (f"! auto_repair may send the rows of table {name} again" for name in repaired
                    if name in after.tables and name not in self.trial.leaving)

    def describe_unnamed(self, name: str) -> Iterator[str]:
        yield "= the file lacks it, and it stays"
        if name in self.trial.cluster.moving:
            yield MOVES
        if name in self.trial.effects_on_unnamed:
            before, (after, repaired) = self.trial.before_of_unnamed[name], self.trial.effects_on_unnamed[name]
            yield from self.describe_tables(name, before, after)
            yield from self.describe_warnings(before, after, repaired)

    def describe_pipeline(self, outcome: Outcome) -> Iterator[str]:
        step, before, after = outcome.step, outcome.before, outcome.after
        if outcome.is_heir and step.name in self.lost:
            yield "+ it continues the lost pipeline of this name"
        elif not step.exists:
            yield "+ it takes over from its connector" if step.wanted.connector else "+ it is created"
        elif step.name in self.trial.cluster.moving:
            yield MOVES
        elif step.has_failed():
            yield "~ it is resumed"
        if step.exists and step.wanted.offset and step.awaits_offset():
            yield "~ it begins at the connector's offset"
        yield from (f"~ {line}" for line in outcome.changes)
        if not after and not step.exists and not outcome.is_heir:
            yield from (f"+ table {name}" for name in outcome.list_planned_tables())
        gone = set()
        if after:
            yield from self.describe_tables(step.name, before, after)
            gone = {table.topic for name, table in after.tables.items() if name in self.trial.leaving}
            if step.exists:
                yield from self.describe_warnings(before, after, outcome.repaired)
        yield from (f"+ topic {topic}" for topic in list_topics(outcome, "new_topic") if topic not in gone)
        yield from (f"= {row.found}" for row in outcome.rows if row.kind == "held_back")
        origin = "SQL or by a former rule" if "table_rules" in before.options else "SQL"
        yield from (f"= set by {origin}, and stays: {line}" for line in outcome.set_by_sql)
        yield from describe_old_defaults(outcome.old_defaults)

    def list_warnings(self, outcome: Outcome) -> Iterator[Problem]:
        name = outcome.step.name

        # The rows of the check repeat what the extension's call has said about options.
        yield from (each for each in outcome.warnings
                    if not (isinstance(each, Notice) and each.item.startswith("option ")))
        if not self.trial.relay.row and not outcome.is_heir and "transactional_id_prefix" not in outcome.step.options:
            if any(row.state == "missing" and OWN_NAMES.fullmatch(row.item) for row in outcome.rows):
                yield Problem(f'the names "pg.*" in the ACLs of pipeline "{name}" differ with each volume',
                              hint='To grant the ACLs beforehand, give it "transactional_id_prefix: relay".')
        if not (outcome.step.exists or outcome.after or outcome.is_heir or self.trial.problems
                or self.trial.awaits_tables):
            yield Problem(f'the plan can\'t show the columns of pipeline "{name}"')
        rows = []
        if not outcome.step.exists:
            rows = [row for row in outcome.rows if row.state == "warning" and row.item.startswith(("table", "topic"))]
        rows += [row for row in outcome.rows if row.item == "erasure"]
        yield from warn_of_differing_topics(name, outcome.rows)
        yield from self.warn_of_gone_names(outcome.step)

        # Options are judged by the tables, so all must be known. Only the source knows the excluded ones (excludes.py).
        if not self.trial.awaits_tables and not outcome.has_slip():
            rows += [row for row in outcome.rows if row.item.startswith("option ") and row.item != "option exclude"]
        yield from (Problem(f'pipeline "{name}", {row.item}: {row.found}', hint=self.extend_hint(row), kind=row.kind)
                    for row in rows)

    def warn_of_gone_names(self, step: PipelineStep) -> Iterator[Problem]:
        """New options with such a name are refused instead, and new patterns may bring a table back."""
        given = step.wanted.given.get("tables")
        if step.exists and isinstance(given, dict) and not self.trial.relay.expects_tables():
            earlier, wanted = (options.get("tables", {}) for options in (step.earlier, step.options))
            kept = {table: given[table] for table in given if table in earlier and earlier[table] == wanted.get(table)}
            for warning in warn_of_gone_names(step.session, step.name, kept):
                yield warning.at(f'pipeline "{step.name}", tables')

    def extend_hint(self, row: CheckRow) -> str | None:
        if (self.trial.has_valid_relay and row.item.startswith("table ")
                and not any(map(self.settings.relay.options.get, ("set_replica_identity", "publication")))
                and row.item.removeprefix("table ") in self.trial.preview.keyless):
            return f'{row.hint} "set_replica_identity: true" below "source" gives all such tables a replica identity.'
        if row.item == "erasure" and row.kind != "left_topics":
            return '"kafka-relay rebuild <pipeline> <table>" removes the deleted rows of a table with a key at once.'
        return row.hint

    def describe(self) -> None:
        trial = self.trial
        self.sections = {
            ("relay", self.settings.relay.name): [
                *([] if trial.relay.row else ["+ it is created"]), *trial.relay.list_changes(),
                *(volume.list_changes(self.settings.access) if trial.relay.row else []),
                *(f"= set by SQL, and stays: {line}" for line in trial.relay.list_set_by_sql()),
                *describe_old_defaults(trial.relay.find_old_defaults())],
            ("kafka", None): [*trial.cluster.list_changes(),
                              *(f"= set by SQL, and stays: {name}" for name in trial.cluster.list_set_by_sql())],
        }
        for outcome in trial.outcomes:
            self.sections["pipeline", outcome.step.name] = list(self.describe_pipeline(outcome))
            self.warnings += self.list_warnings(outcome)
        self.sections |= {("pipeline", name): list(self.describe_unnamed(name)) for name in trial.unnamed}
        self.sections |= {("pipeline", name): ["= it was dropped, and is not created again"] for name in self.dropped}

        # A running pipeline may get a warning during the trial. Without a change, the file is not its cause.
        if not self.has_changes():
            self.sections = {key: [line for line in lines if line[0] != "!"] for key, lines in self.sections.items()}

    def has_changes(self) -> bool:
        return any(line[0] not in "=!" for lines in self.sections.values() for line in lines)

    def list_changes(self) -> list[Facts]:
        changes: list[Facts] = []
        for (kind, name), lines in self.sections.items():
            for line in lines:
                if line[0] in ACTIONS:
                    changes.append({"object": kind, "name": name, "action": ACTIONS[line[0]], "text": line[2:],
                                    "details": []})
                else:
                    changes[-1]["details"].append(line.strip())
        return changes

    def count_changes(self) -> dict[str, int]:
        actions = [change["action"] for change in self.list_changes()]
        return {action: actions.count(action) for action in ("add", "change", "remove")}

    def print(self, is_refused: bool) -> None:
        """All warnings come after all changes, where no long list of tables pushes them off the screen."""
        for are_warnings in False, True:
            for (kind, name), lines in self.sections.items():
                if shown := [line for line in lines if (line[0] == "!") == are_warnings]:
                    print(f'{kind} "{name}"' if name else kind, *map(make_printable, shown), sep="\n  ")
        for warning in shorten(self.warnings):
            print(warning.format("WARNING"))
        totals = ", ".join(f"{count} to {action}" for action, count in self.count_changes().items())
        if is_refused:
            print(f'Plan: {totals}, but "apply" would refuse the settings.')
        elif self.has_unjudged_heirs():
            print(f"Plan: {totals}, but it is unknown whether the pipelines need permission.")
        else:
            print(f"Plan: {totals}." if self.has_changes() else "Nothing would change.")


def open_session(stack: ExitStack, arguments: Sequence[str]) -> Session:
    try:
        session = stack.enter_context(Session(read_login()))
        if session.has_extension():
            return session
    except NoServer:
        pass
    log("No relay runs here, so this is the plan for an empty volume.")
    return stack.enter_context(open_scratch_session([*PRELOAD, *format_defaults(), *arguments]))


def make_plan(arguments: Namespace) -> tuple[Plan, list[Problem]]:
    """Also returns what would make "apply" fail."""
    settings = read_settings()
    with ExitStack() as stack, show_progress("planning"):
        session = open_session(stack, arguments.of_server)
        plan = Plan(session, settings, stack.enter_context(lend_access(settings)))
        plan.run()
        refusals = plan.judge(arguments.allow)
    return plan, plan.trial.problems + refusals


def print_as_json(plan: Plan | None, problems: list[Problem]) -> None:
    """plan: None if an error has come before it, as with a file that isn't YAML"""
    refusal = next((each for each in problems if isinstance(each, Refusal)), None)
    print_json({"has_changes": plan.has_changes() if plan else None,
                "creates_relay": not plan.trial.relay.row if plan else None,
                "changes": plan.list_changes() if plan else [],
                "totals": plan.count_changes() if plan else None,
                "warnings": [each for warning in (plan.warnings if plan else []) for each in warning.to_json()],
                "errors": Problems(problems).to_json() if problems else [],
                "allow": refusal.code if refusal else None,
                "needed_codes": [{"code": code, "changes": list_texts(group)}
                                 for code, group in (refusal.groups.items() if refusal else ())],
                "unneeded_codes": plan.unneeded_codes if plan else None})


def show_plan(arguments: Namespace) -> int:
    try:
        plan, problems = make_plan(arguments)
    except Problem as problem:
        if arguments.json:
            print_as_json(None, [problem])
        raise
    if arguments.json:
        print_as_json(plan, problems)
    else:
        plan.print(is_refused=bool(problems))
    raise_all(problems)
    return DIFFERS if arguments.exit_code and plan.has_changes() else 0
