"""Compares the changes that a relay's pipeline has sent with those of a pipeline in the source.

A change is a record that has come from the stream. The rows of snapshots and the deletes of repairs are no changes:
they depend on timing, and the verdicts look after them. Both pipelines have the option metadata_headers, so the changes
of all of a scenario's topics and partitions have one order.
"""
import collections
import itertools
import json
import re
from dataclasses import dataclass, field, replace

import compare

MOVED = ".second"  # how the topic of migrations.new_topic() ends
OVERTAKEN_US = 500_000  # a commit takes less than this between taking its time and writing its record


@dataclass
class Change:
    topic: str  # the end of its name, after the scenario's schema
    event: compare.Event
    place: tuple  # the position of its commit, and its number in the transaction
    committed_at: int  # at the source
    may_be_raised: bool = False  # that time is a microsecond after that of a row which the pipeline has read


@dataclass
class Publishing:
    """What a second slot has read from the relay's publications."""
    positions: set = field(default_factory=set)  # of the changes in the source's WAL
    events: set = field(default_factory=set)  # the ids of inserted rows, for outboxes

    def has(self, change):
        """A row that is sent again for a shared key has the position of a delete plus 1."""
        if change.event.op == "event":
            return change.event.key["id"] in self.events
        return not isinstance(change.event.position[-1], tuple) or change.event.lsn & ~1 in self.positions


def decode_event(record):
    key = {"id": record.headers["id"].decode(), "key": record.key}
    return compare.Event((record.partition, record.key), "event", key, None, json.loads(record.value), [], ())


def list_read_times(topics: dict[str, list], pipeline: str) -> set[int]:
    """Returns the times of a pipeline's snapshots, fetched rows and repairs."""
    return {int(record.headers["pg.ts"]) for topic, records in topics.items() for record in records
            if topic.removeprefix("outbox.event.").startswith(pipeline + ".") and record.headers.get("pg.xid") == b"0"}


def list_changes(scenario, topics, reader, read_times):
    """topics: the records by the ends of their topics' names. Each partition's changes keep their order."""
    changes, last = [], {}
    for topic, records in topics.items():
        events = (map(decode_event, records) if scenario["outbox"]
                  else compare.decode(records, reader, scenario.round.plain))
        for record, event in zip(records, events, strict=True):
            headers, previous = record.headers, last.pop((topic, record.partition), None)
            if event.op == "tombstone" and previous and previous.event.op == "d":
                event.position = previous.event.position
                changes.append(replace(previous, event=event, place=(*previous.place, 1)))
            elif event.op != "tombstone" and headers["pg.op"] != b"r" and headers["pg.xid"] != b"0":
                changes.append(Change(topic, event, (int(headers["pg.lsn"]), int(headers["pg.seq"])),
                                      int(headers["pg.ts"]), int(headers["pg.ts"]) - 1 in read_times))
                last[topic, record.partition] = changes[-1]
    return changes


def describe(change):
    if change is None:
        return "nothing"
    event = change.event
    return f"{event.op} v={(event.after or event.before or {}).get('v')} {event.key!s:.100} in \"{change.topic}\""


def may_withhold(scenario) -> bool:
    """Could a relay be unable to tell a hidden column from the others? See "With a relay" in README."""
    script = "\n".join(step.sql for step in scenario.steps if step.turn > 0)
    return bool({"columns", "mask"} & set(scenario.features) and re.search(r"ALTER TABLE \S+ (ADD|RENAME)", script)
                and re.search(r"DROP TABLE|ALTER TABLE \S+ DROP (?!CONSTRAINT)", script))


def list_withheld(event: compare.Event) -> set[str]:
    return {*event.unavailable, *(name for name, value in (event.after or {}).items() if value in compare.PLACEHOLDERS)}


class Comparison:
    def __init__(self, scenario, theirs, ours, publishing, warned):
        """theirs: the changes of the source's pipeline. warned: what the relay's warnings have said of the table."""
        self.scenario, self.theirs, self.ours = scenario, theirs, ours
        self.publishing, self.warned = publishing, warned
        self.consumer = compare.Consumer(scenario) if scenario.shapes and not scenario["outbox"] else None
        self.counts = collections.Counter()
        self.failures = []
        self.pairs = []
        self.check_order()
        self.pair_changes()
        self.check_transactions()

    def fail(self, kind, text):
        self.failures.append((kind, text))

    def check_order(self):
        last = {}
        for change in self.ours:
            partition = change.topic, change.event.place[0]
            if change.place <= last.get(partition, ()):
                self.fail("change out of order", describe(change))
            last[partition] = change.place

    def is_excused(self, change):
        """PostgreSQL publishes a TRUNCATE of a partitioned table only as a TRUNCATE of its partitions."""
        is_truncate = change.event.op == "t" and self.scenario["truncated_tree"]
        if self.publishing.has(change) and not is_truncate:
            return False
        self.counts.update(["excused", "truncates of trees" if is_truncate else "unpublished"])
        if not is_truncate and not self.scenario["misplaced"]:
            self.fail("needlessly unpublished", describe(change))
        if ("truncated" if is_truncate else "skipped") not in self.warned:
            self.fail("loss without a warning", describe(change))
        return True

    def pair_changes(self):
        theirs, ours = (sorted(each, key=lambda change: change.place) for each in (self.theirs, self.ours))
        for expected, found in itertools.zip_longest([each for each in theirs if not self.is_excused(each)], ours):
            if expected and found and "skipped" in self.warned and may_withhold(self.scenario):
                found = self.fill_withheld(expected, found)
            if not (expected and found) or self.identify(expected, found) != self.identify(found, expected):
                self.fail("other change", f"{describe(found)} instead of {describe(expected)}")
                return
            self.pairs.append((expected, found))
            self.compare_rows(expected.event, found.event)
        for name, applies in (("compared", True), ("copied again", self.scenario.is_copied_again),
                              ("moved", "topic" in self.scenario["options"]), ("of outboxes", self.scenario["outbox"])):
            self.counts[name] += len(self.pairs) * bool(applies)

    def fill_withheld(self, expected: Change, found: Change) -> Change:
        """Gives the relay's change the source's values where it has withheld some. All others must still be equal."""
        names = list_withheld(found.event) - list_withheld(expected.event)
        if not (names and expected.event.after):
            return found
        self.counts["with withheld values"] += 1
        after = {name: value for name, value in expected.event.after.items() if name in names}
        after |= {name: value for name, value in found.event.after.items() if name not in names}
        order = {name: after[name] for name in expected.event.after if name in after} | after
        unavailable = [name for name in found.event.unavailable if name not in names]
        before = found.event.before
        if before and expected.event.before:
            given = {name: value for name, value in before.items() if value is not None or name not in names}
            known = names | given.keys()
            before = {name: value for name, value in expected.event.before.items() if name in known} | given
        return replace(found, event=replace(found.event, before=before, after=order, unavailable=unavailable))

    def identify(self, change, other):
        """A new topic also gets the earlier changes that a pipeline hasn't sent yet. And a Relation message
        doesn't name the table's parent, so without event triggers only the survey finds that parent's new name.

        A key that names its schema has other bytes in another topic, and so another partition.
        """
        round_, event = self.scenario.round, change.event
        is_moved = "topic" in self.scenario["options"] and MOVED in (change.topic, other.topic)
        is_moved |= (not round_.has_event_triggers and "renamed" in self.scenario["warns"]
                     and self.scenario["layout"] != "one table")
        has_same_bytes = round_.format == "json" and "schemas" not in round_.options and event.key is not None
        has_same_partition = has_same_bytes or "partition_by" in self.scenario["options"]
        return (event.op, repr(event.key), (event.after or {}).get("v"), is_moved or change.topic,
                has_same_partition and event.place[0])

    def check_transactions(self):
        commits = {(theirs.place[0], ours.place[0]) for theirs, ours in self.pairs}
        if any(len(set(side)) < len(commits) for side in zip(*commits, strict=True)):
            self.fail("other transaction", f"the commits of source and relay are {sorted(commits)}")
        for theirs, ours in self.pairs:
            later = max(theirs, ours, key=lambda change: change.committed_at)
            if theirs.committed_at != ours.committed_at and not (later.may_be_raised and abs(
                    theirs.committed_at - ours.committed_at) < OVERTAKEN_US):
                self.fail("other transaction", f"{describe(ours)} has another time of commit")

    def list_lacking(self, event, lsn):
        """Returns the numbers of the columns that each field without a value may be, and the readings of the row."""
        if self.consumer is None or event.after is None:
            return {}, {}
        row = self.consumer.read_row(event.after, lsn, event.unavailable, event.later)
        meanings = {name: [column for column in self.consumer.known if column.name == name]
                    for name in event.unavailable} | self.consumer.meanings[tuple(event.after)]
        return {name: {column.number for column in columns} for name, columns in meanings.items()
                if any(compare.UNAVAILABLE in row[column.number] for column in columns)}, row

    def knows_order(self):
        """A Relation message doesn't tell whether a partition's last column is a dropped one or its namesake."""
        return "reuse_column_name" not in self.scenario.features

    def compare_rows(self, theirs, ours):
        (their_gaps, _), (our_gaps, our_row) = (self.list_lacking(each, theirs.lsn) for each in (theirs, ours))
        for image, left_out in (("before", ()), ("after", their_gaps | our_gaps)):
            expected, found = ({name: repr(value) for name, value in (getattr(each, image) or {}).items()
                                if name not in left_out} for each in (theirs, ours))
            if expected != found or list(expected) != list(found) and self.knows_order():
                names = [name for name in expected | found if expected.get(name) != found.get(name)]
                self.fail("other value", f"{image} of {ours.op} {ours.key} {(ours.after or ours.before or {}).get('v')}"
                          + "".join(f", {name} is {found.get(name)!s:.100} instead of {expected.get(name)!s:.100}"
                                    for name in names) + ", has another order of fields" * (not names))
        for name in our_gaps.keys() - their_gaps.keys():
            if theirs.before and name in theirs.before and theirs.before[name] == theirs.after.get(name):
                self.fail("needless placeholder", f"the source has logged {name} of version {ours.after['v']}")
        for name, numbers in (their_gaps | our_gaps).items():
            self.check_toasted(ours.after["v"], name, numbers, our_row)

    def check_toasted(self, version, name, lacking, ours):
        """Whether a record has an unchanged TOASTed value depends on timing. So the UPDATE's own result decides."""
        returned = self.scenario.versions.get(version, {})
        if not returned.keys() & lacking:
            self.fail("needless placeholder", f"{name} of version {version} can't be TOASTed")
        for number in returned.keys() & lacking:
            value, may_lack = returned[number]
            self.counts["TOASTed values"] += 1
            if compare.UNAVAILABLE not in ours.get(number, []):
                if value not in ours.get(number, []):
                    self.fail("other value", f"version {version} has {compare.abridge(ours.get(number))} "
                              f"instead of {compare.abridge(value)}")
            elif not may_lack:
                self.fail("needless placeholder", f"version {version} lacks {compare.abridge(value)}")
