"""The rules for the rows that a relay reads at its source: see "With a relay that stores no rows" in README."""
import collections
import re

import compare
from scenario import Scenario

# After statements with other warnings a row may have other values without a new version.
KEEP_VALUES = {"child_identity", "children_not_sent", "key_not_unique", "rows_missing", "truncated", "value_missing"}
# These statements rewrite a table without declaring it, or move it to another publication.
RAISES_DOUBT = re.compile(r"ADD .* amount|DROP CONSTRAINT|ATTACH PARTITION")


def write_script(scenario: Scenario) -> str:
    return "\n".join(step.sql for step in scenario.steps if step.turn > 0)


def lacks_ranges(scenario: Scenario) -> bool:
    return bool(scenario["keyless"]) or scenario["identity"] == "deferrable_key"


def joins_late(scenario: Scenario) -> bool:
    """The first snapshots end before the first changes, but those of later tables and partitions meet changes."""
    return not scenario["first"] or scenario["misplaced"] or "ATTACH PARTITION" in write_script(scenario)


def list_facts(scenario: Scenario, warns: frozenset[str]) -> dict[str, object]:
    """Returns the facts that the scenario has only on such a relay. warns: the causes that any relay has.

    An UPDATE that the source hasn't published may have moved an event behind the cursor of an outbox's snapshot.
    """
    is_doubted = scenario["new_values"] or "rewritten" in warns or bool(RAISES_DOUBT.search(write_script(scenario)))
    kinds = {"rows_missing": lacks_ranges(scenario),
             "skipped": is_doubted and (not scenario["outbox"] or joins_late(scenario)),
             "value_missing": lacks_ranges(scenario) and "toasted" in scenario.features}
    return {"lacks_ranges": lacks_ranges(scenario), "joins_late": joins_late(scenario),
            "only_doubted": "skipped" not in warns,
            "warns": warns | {kind for kind, has_cause in kinds.items() if has_cause}}


class Consumer(compare.Consumer):
    def __init__(self, scenario: Scenario) -> None:
        super().__init__(scenario)
        self.wanted_rows: set[int] = set()  # the numbers of the rows that have had a key for which a value was fetched
        self.reads: collections.Counter[int] = collections.Counter()
        self.keeps_values = scenario["warns"] <= KEEP_VALUES

    def may_read_again(self, number: int) -> bool:
        return (super().may_read_again(number) or number in self.wanted_rows
                or self.scenario["joins_late"] and self.reads[number] <= 1)

    def apply_all(self, events: list[compare.Event]) -> None:
        """Partitions have no common order, so the cause of a read may come later in the list."""
        fetches = self.round.fetches or self.scenario["joins_late"]
        rows = [(event, event.after) for event in events if event.after]
        places = {event.place for event, _ in rows
                  if lacks_value(event) and (fetches or event.op == "c" or event.before)}
        self.wanted_rows = {after["v"] // 1000 for event, after in rows if event.place in places}
        super().apply_all(events)

    def apply(self, event: compare.Event) -> None:
        if event.op == "r" and event.after:
            self.reads[event.after["v"] // 1000] += 1
            self.check_read(event, event.after["v"])
        super().apply(event)

    def check_read(self, event: compare.Event, version: int) -> None:
        if lacks_value(event):
            self.differ("partial read", f"version {version} has a placeholder")
        if not self.keeps_values:
            return
        known = self.rows.get(event.place, {})
        if not known and self.newest.get((event.place, version // 1000)) == version and self.scenario["unique"]:
            self.differ("order", f"version {version} is read after its delete")
        expected = {number: [value] for number, (value, _) in self.scenario.versions.get(version, {}).items()}
        if known and known[self.v][0] == version:
            expected = {number: each for number, each in known.items() if compare.UNAVAILABLE not in each} | expected
        for number, readings in self.read_row(event.after, event.lsn).items():
            if not any(reading in expected.get(number, readings) for reading in readings):
                self.differ("mixed read", f"version {version} has {compare.abridge(readings[0])} "
                                          f"instead of {compare.abridge(expected[number][0])}")


def lacks_value(event: compare.Event) -> bool:
    return bool(event.unavailable) or any(value in compare.PLACEHOLDERS for value in (event.after or {}).values())
