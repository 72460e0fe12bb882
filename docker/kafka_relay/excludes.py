"""Finds the slips in new patterns of "exclude".

A pattern that matches no table may be for future tables, so it only gets a warning. But if it nearly matches a table
that would be sent, as public\\.api_key does public.api_keys, it needs the user's permission. A pattern that this relay
or the lost one has applied is not new.
"""
from functools import cached_property

from .defaults import OF_RELAY
from .guards import list_alternatives
from .options import Options, as_list
from .patterns import list_matching, review_patterns, split_option
from .permission import Objection
from .pipeline import PipelineStep
from .problems import Problem
from .relay import RelayStep

# A released relay doesn't contact its source.
LIST_COPIES = """
SELECT jsonb_build_object('notes', '[]'::jsonb,
    'tables', coalesce(jsonb_agg(name) FILTER (WHERE NOT relispartition), '[]'),
    'partitions', coalesce(jsonb_agg(name) FILTER (WHERE relispartition), '[]'))
FROM kafka.relay_table JOIN pg_class c ON c.oid = "table" JOIN pg_namespace n ON n.oid = relnamespace,
    concat(nspname, '.', relname) name"""


def list_spellings(alternative: str) -> list[str]:
    """Version 1.7 has stored a pattern of a YAML block with its line break."""
    return [alternative, alternative + "\n"]


class Excludes:
    def __init__(self, relay: RelayStep, conninfo: str, is_successor: bool) -> None:
        self.session, self.relay, self.conninfo, self.is_successor = relay.session, relay, conninfo, is_successor
        self.objections: list[Objection] = []
        self.warnings: list[Problem] = []

    @cached_property
    def source(self) -> Options:
        """Only a new pattern needs the source. If the source doesn't answer, the error refuses the file."""
        if self.relay.row.get("released"):
            return dict(self.session.fetch(LIST_COPIES))
        login = self.relay.options.get("login") or self.relay.present["login"] or OF_RELAY["login"]
        return dict(self.session.fetch("SELECT kafka.relay_list_source(%s, %s, %s, %s)", self.relay.wanted.name,
                                       self.conninfo, login, self.is_successor))

    def list_copied(self, names: list[str]) -> list[str]:
        return list_matching(self.session, names, [self.relay.wanted.include], as_list(self.relay.wanted.exclude))

    def list_new(self, wanted: str | list[str] | None, *applied: str | list[str] | None) -> list[str]:
        known = {part for patterns in applied for part in list_alternatives(patterns, self.session.split_pattern)}
        return [part for part in list_alternatives(wanted, self.session.split_pattern)
                if known.isdisjoint(list_spellings(part))]

    def has_lost_one_applied(self, pipeline: str | None, alternative: str, near: list[str]) -> bool:
        """The notes of version 1.7 lack the patterns. There it suffices that the near tables were sent anyway."""
        notes = [note for note in self.source["notes"] if pipeline is None or note.get("pipeline") == pipeline]
        own: Options = next((note for note in notes if note["is"] == ("pipeline" if pipeline else "relay")), {})
        if "rules" in own:
            return not self.list_new([alternative], own["rules"].get("exclude"))
        return {note["name"].replace('"', "") for note in notes if note["is"] == "table"}.issuperset(near)

    def check(self, pipeline: str | None, new: list[str], names: list[str], sent: list[str],
              has_commas: bool = False) -> None:
        """pipeline: None for the source's patterns. names: all tables that a pattern could exclude.

        has_commas: the patterns come from a string, in which commas separate them
        """
        owner = f'pipeline "{pipeline}"' if pipeline else "source"
        alternatives = {part: each for each in new for part in (split_option(each) if has_commas else [each])}
        for row in review_patterns(self.session, "argument exclude", list(alternatives), names, [], sent):
            for pattern, near in row["new_words"].items():
                text = f'{owner}: "{pattern}" in "exclude" matches no table'
                if near and not self.has_lost_one_applied(pipeline, alternatives[row["pattern"]], near):
                    self.objections += [
                        Objection("exclude_slip", (name,), None, pattern,
                                  f"{text}, but nearly matches table {name}, which would be sent", pipeline)
                        for name in near]
                elif self.relay.row or pipeline:  # a new relay warns by itself
                    self.warnings.append(Problem(text, hint="Correct it, unless it is for future tables.",
                                                 kind="unmatched_exclude"))

    def check_source(self) -> None:
        wanted = self.relay.wanted
        if new := self.list_new(wanted.exclude, self.relay.row.get("exclude")):
            tables = self.source["tables"]
            self.check(None, new, tables, self.list_copied(tables))

    def check_pipeline(self, step: PipelineStep, present: Options) -> None:
        wanted, options = self.relay.wanted, step.options
        if new := self.list_new(step.wanted.given.get("exclude"), present.get("exclude"), step.earlier.get("exclude"),
                                wanted.exclude):
            names = self.source["tables"] + (self.source["partitions"] if options.get("partitions") == "leaf" else [])
            sent = list_matching(self.session, self.list_copied(names), split_option(options.get("include", ".*")),
                                 split_option(options["exclude"]))
            self.check(step.name, new, names, sent, has_commas=isinstance(options["exclude"], str))
