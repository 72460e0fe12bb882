"""What the option auto_repair must have done at the end of a round, by doc/repair.md.

The topic must equal the table, and the warnings must be gone. An exception must follow from the scenario's own facts,
and needs a warning that stays and gives this reason.
"""
import functools
import os
import re
import time

import compare
import verification

PATIENCE = int(os.environ.get("PG_TEST_TIMEOUT_DEFAULT", 300))
OF_KEYS_ONLY = {"truncated", "partition_removed"}
OF_KEYS = OF_KEYS_ONLY | {"key_changed", "redefined", "unlogged", "replaced", "skipped"}
TAKEN_UP = OF_KEYS | {"rewritten", "column_added", "label_renamed", "renamed", "field_moved", "field_reused",
                      "rows_missing", "value_missing"}
OBSTACLES = {"no key": "has no key", "an unlogged partition": "the WAL lacks", "rows with the same key": "the same key",
             "no ranges": "store"}
CANCELLED = "was cancelled"
AUTO_DELETE = ([], ["partition_removed"], ["partition_removed", "replaced"], ["partition_removed", "replaced"])


def choose_auto_delete(scenario):
    """The dice aren't asked, so that a seed has the same statements with and without auto_repair."""
    return AUTO_DELETE[scenario.seed % len(AUTO_DELETE)] if scenario.round.auto_repair else []


def read_versions(scenario):
    rows = scenario.round.main.query(f"SELECT v FROM {scenario.schema}.{scenario.table}")
    return {int(version) for version, in rows}


def read_unlogged_rows(scenario):
    """Returns their numbers. A partition that became unlogged while it was empty has no warning to be taken up."""
    rows = scenario.round.main.query(f"SELECT v / 1000 FROM {scenario.schema}.{scenario.table} WHERE tableoid IN "
                                     "(SELECT oid FROM pg_class WHERE relpersistence = 'u')")
    return {int(number) for number, in rows}


def note_loss(scenario, cause, before):
    """Notes the rows that a migration has taken out of the table, and of which the topic now has the only copy."""
    numbers = {version // 1000 for version in read_versions(scenario)}
    is_kept = cause not in scenario["auto_delete"]
    lost = {(scenario["name"], version) for version in before if is_kept and version // 1000 not in numbers}
    scenario.run("SELECT 'the topic may have the only copy of some keys'", losses=scenario["losses"] | {cause},
                 only_copies=scenario["only_copies"] | lost)


def has_unmasked_copy(scenario):
    """A swap copies the table by LIKE, and a new column may have a name like that of a hidden one."""
    options = scenario["options"]
    hidden = [*options.get("mask", ()), *options.get("columns", {}).get("except", ())]
    names = {column.name for columns, _ in scenario.shapes for column in columns}
    return bool(hidden) and ("not_sent" in scenario["warns"] or any(
        re.search(f"(^|_){re.escape(each)}($|_|[0-9])", name) for each in hidden for name in names - {each}))


class Expectation:
    """What may be left of one scenario."""

    def __init__(self, scenario):
        self.scenario = scenario
        self.left = []  # the warnings about its present topic: kind, what auto_repair says, and whether it tries again
        self.lacks_snapshot = False  # No repair takes up the warning of cancel_snapshot().

    @functools.cached_property
    def table(self):
        """Returns the rows that are sent."""
        rows = compare.read_table(self.scenario, only=self.scenario["layout"] == "inheritance")
        unsent = read_unlogged_rows(self.scenario)
        return {number: row for number, row in rows.items() if number not in unsent}

    def list_reasons_to_skip(self):
        obstacle = verification.find_obstacle(self.scenario, self.table)
        return ([OBSTACLES[obstacle]] if obstacle else []) + ["unmasked_copy"] * has_unmasked_copy(self.scenario)

    def list_reasons_for_keys(self):
        """Returns a condition on the version of a stale record, for each reason why keys may stay."""
        scenario, round_, reasons = self.scenario, self.scenario.round, {}
        if round_.auto_repair == "rows":
            reasons['the option auto_repair is "rows"'] = lambda version: True
        for cause in scenario["losses"] - set(scenario["auto_delete"]):
            reasons[f'auto_delete lacks "{cause}"'] = lambda version: True
        if "unlogged" in scenario["warns"] and "crash" in round_.faults.values():  # it may have emptied the table
            reasons.update({} if "replaced" in scenario["auto_delete"] else {'lacks "replaced"': lambda version: True})
        if "topic" in scenario["options"] and (round_.plain or "renamed" in scenario["warns"]):
            reasons["records don't prove them to be this table's"] = lambda version: True
        if "key_changed" in scenario["warns"]:
            reasons["the old keys of rows that have got new ones"] = lambda version: True
        if scenario["widened_rows"] and (round_.format != "json" or "schemas" in round_.options):
            reasons["their deletes will miss"] = lambda version: version // 1000 <= scenario["widened_rows"]
        return reasons

    def find_unexpected_warnings(self):
        def is_expected(kind, says, is_due):
            reasons = [*self.list_reasons_to_skip(), *(self.list_reasons_for_keys() if kind in OF_KEYS else ())]
            return not is_due and any(reason in says for reason in reasons)

        return [("left warning", f"{kind}: {says or 'not taken up'}" + "; to be tried again" * is_due)
                for kind, says, is_due in self.left if not is_expected(kind, says, is_due)]

    def is_given(self, reason):
        return any(reason in says for _, says, _ in self.left)

    def find_unmended(self):
        if not self.scenario.differences or any(map(self.is_given, self.list_reasons_to_skip())):
            return []
        conditions = [condition for reason, condition in self.list_reasons_for_keys().items() if self.is_given(reason)]
        return [("unmended", f"{kind}: {text}")
                for kind, text in compare.find_differences(self.scenario, self.scenario.events, self.table)
                if kind in compare.FINAL and (kind == "stale" or not self.lacks_snapshot)
                and not (kind == "stale" and any(condition(int(text.split()[-1])) for condition in conditions))]


def find_deleted_copies(scenario):
    """Keys of a former form are deleted before their rows are sent again, and a migration may come between the two."""
    if "key_changed" in scenario["warns"]:
        return []
    last, deleted = {}, set()
    for event in (each for each in scenario.events if each.key):
        if event.after:  # A row comes again at once if the delete was that of another row with its deferrable key.
            last[event.place] = event.after["v"]
            deleted.discard((event.place, event.after["v"]))
        elif event.place in last:
            deleted.add((event.place, last.pop(event.place)))
    return [("only copy", f"version {version} was deleted") for _, version in deleted
            if (scenario["name"], version) in scenario["only_copies"]]


def read_left(round_, expectations):
    rows = round_.main.query('SELECT "table"::oid, topic, kind, reason, auto_repair, retry_at FROM kafka.warning')
    for each in expectations:
        scenario = each.scenario
        own = [(kind, says or "", retry_at is not None, scenario["cancelled"] and CANCELLED in reason)
               for oid, topic, kind, reason, says, retry_at in rows
               if kind in TAKEN_UP and oid == scenario.table_oid and (topic == scenario.topic or kind not in OF_KEYS)]
        each.left = [warning for *warning, is_chosen in own if not is_chosen]
        each.lacks_snapshot = len(each.left) < len(own)


def await_end(round_, scenarios):
    """All tables wait for their quiet period together. Returns the expectations of those that are sent."""
    round_.await_everything()
    warnings = round_.read_warnings()
    for scenario in scenarios:
        scenario.warnings = warnings.get(scenario.schema, [])
        if scenario["warns"] & TAKEN_UP - OF_KEYS_ONLY:
            scenario.facts = scenario.facts | {"repeats": True}
    expectations = [Expectation(each) for each in scenarios
                    if not each["outbox"] and "not_sent" not in dict(each.warnings)]
    deadline = time.monotonic() + PATIENCE
    while True:
        read_left(round_, expectations)
        if time.monotonic() > deadline or not any(each.find_unexpected_warnings() for each in expectations):
            return expectations
        round_.look_after_pipeline()
        time.sleep(0.1)


def check(round_, expectations):
    """The consumer must have read the topics, and kafka.verify() must not have been called yet."""
    results = {oid: counts for oid, *counts in round_.main.query(
        'SELECT "table"::oid, repaired, deleted FROM kafka.verifications WHERE automatic')}
    for each in expectations:
        scenario = each.scenario
        scenario.failures += each.find_unexpected_warnings() + each.find_unmended() + find_deleted_copies(scenario)
        repaired, deleted = map(int, results.get(scenario.table_oid, (0, 0)))
        if scenario.table_oid in results and not scenario["warns"] & TAKEN_UP:
            scenario.failures.append(("needless repair", "no statement has given cause for it"))
        if deleted and round_.auto_repair == "rows":
            scenario.failures.append(("only copy", 'keys were deleted with "rows"'))
        scenario.repairs = {"taken up": scenario.table_oid in results, "sent rows": repaired > 0,
                            "deleted keys": deleted > 0, "left": bool(each.left)}
