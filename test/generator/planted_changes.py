"""Shows that the comparison of a relay's changes finds differences, also in tables that were copied again or moved.

In every round the relay's changes are damaged in each way. And one round has statements that cause real differences.
"""
from dataclasses import replace

import changes
import compare
from planted import write_story


def find(comparison, condition):
    """Returns the last pair of changes for which the condition holds."""
    return [pair for pair in comparison.pairs if condition(*(change.event for change in pair))][-1]


def put(comparison, old, *new):
    return {"ours": [each for change in comparison.ours for each in (new if change is old else [change])]}


def alter(comparison, change, **fields):
    return put(comparison, change, replace(change, event=replace(change.event, **fields)))


def lose_update(comparison):
    return put(comparison, find(comparison, lambda _, ours: ours.op == "u")[1])


def lose_event(comparison):
    return put(comparison, find(comparison, lambda _, ours: ours.op == "event")[1])


def lose_deleted_row(comparison):
    """No comparison of a topic with its table can find this loss."""
    key = find(comparison, lambda _, ours: ours.op == "d" and ours.key)[1].event.key
    return {"ours": [change for change in comparison.ours if change.event.key != key]}


def repeat(comparison):
    last = comparison.pairs[-1][1]
    return put(comparison, last, last, replace(last, place=(*last.place, 1)))


def exchange(comparison):
    """The headers stay, so only the order in the partition is wrong."""
    last = comparison.pairs[-1][1]
    earlier = [change for _, change in comparison.pairs[:-1]
               if (change.topic, change.event.place[0]) == (last.topic, last.event.place[0])][-1]
    return {"ours": [last if each is earlier else earlier if each is last else each for each in comparison.ours]}


def split_transaction(comparison):
    (_, earlier), (_, last) = comparison.pairs[-2], comparison.pairs[-1]
    if earlier.place[0] != last.place[0]:
        raise LookupError
    return put(comparison, last, replace(last, place=(last.place[0] + 1, 1)))


def delay_commit(comparison):
    last = comparison.pairs[-1][1]
    return put(comparison, last, replace(last, committed_at=last.committed_at + 1, may_be_raised=False))


def change_value(comparison):
    change = find(comparison, lambda _, ours: ours.after and "p" in ours.after)[1]
    return alter(comparison, change, after=change.event.after | {"p": -1})


def change_before(comparison):
    change = find(comparison, lambda _, ours: ours.before and ours.before.get("v"))[1]
    return alter(comparison, change, before=change.event.before | {"v": -1})


def invent_toasted_value(comparison):
    """The source's pipeline has the placeholder here, so its records don't show the difference."""
    def list_placeholders(event):
        return [name for name, value in (event.after or {}).items() if value == compare.PLACEHOLDER]

    theirs, ours = find(comparison, lambda theirs, _: list_placeholders(theirs))
    return alter(comparison, ours, after=ours.event.after | {list_placeholders(theirs.event)[0]: "an older value"},
                 unavailable=[])


def withhold_value(comparison):
    change = find(comparison, lambda _, ours: ours.op == "u" and "p" in ours.after)[1]
    unwarned = {"warned": {"truncated"}} if changes.may_withhold(comparison.scenario) else {}
    return alter(comparison, change, unavailable=[*change.event.unavailable, "p"]) | unwarned


def unpublish(comparison):
    """Takes the last UPDATE out of the stream."""
    lsn = find(comparison, lambda theirs, _: theirs.op == "u" and not comparison.scenario.round.plain)[0].event.lsn & ~1
    lost = [id(ours) for theirs, ours in comparison.pairs if theirs.event.lsn & ~1 == lsn]
    return {"ours": [change for change in comparison.ours if id(change) not in lost],
            "publishing": replace(comparison.publishing, positions=comparison.publishing.positions - {lsn})}


def unpublish_silently(comparison):
    return unpublish(comparison) | {"warned": set()}


def unpublish_needlessly(comparison):
    if comparison.scenario["misplaced"]:
        raise LookupError
    return unpublish(comparison)


DAMAGES = {lose_update: "other change", lose_event: "other change", lose_deleted_row: "other change",
           repeat: "other change", exchange: "change out of order", split_transaction: "other transaction",
           delay_commit: "other transaction",
           change_value: "other value", change_before: "other value", invent_toasted_value: "other value",
           withhold_value: "needless placeholder", unpublish_silently: "loss without a warning",
           unpublish_needlessly: "needlessly unpublished"}


def damage_records(scenarios):
    """Tries each damage on each scenario that it fits, with all warnings. Returns for each whether it was found."""
    results = {}
    for sound in (each.comparison for each in scenarios if each.comparison and not each.failures):
        if sound.counts["with withheld values"]:  # Its pairs have copies of changes, which put() can't find.
            continue
        given = {"theirs": sound.theirs, "ours": sound.ours, "publishing": sound.publishing,
                 "warned": {"skipped", "truncated"}}
        for damage, kind in DAMAGES.items():
            try:
                damaged = damage(sound)
            except LookupError:
                continue
            failures = changes.Comparison(sound.scenario, **given | damaged).failures
            results[damage.__name__] = results.get(damage.__name__, True) and kind in dict(failures)
    return results


def tell_relay(options):
    call = f"SELECT kafka.set_table('relayed_$pipeline', 't', '{options}')"
    return f"INSERT INTO aside.calls VALUES (DEFAULT, '$schema', $${call}$$)", {}


def write_unpublished(**facts):
    return ("""DO $$ BEGIN EXECUTE (SELECT format('ALTER PUBLICATION %I DROP TABLE t', pubname)
        FROM pg_publication_tables WHERE schemaname = '$schema' AND pubname ~ '^kafka_relay_'); END $$;
        UPDATE t SET v = v + 1""", facts)


REWRITE = ("ALTER TABLE t ALTER n TYPE bigint USING n + 1",
           {"warns": ["rewritten"], "new_values": True, "repeats": True, "gaps": True})
UPDATE = ("UPDATE t SET v = v + 1", {})

# What each is about, the kinds of failures that it must have, and its steps
STORIES = [
    ("a table that is copied again", set(), write_story(REWRITE, UPDATE)),
    ("an UPDATE of such a table that only the relay leaves out", {"other change"},
     write_story(REWRITE, tell_relay('{"operations": ["insert", "delete"]}'), UPDATE,
                 tell_relay('{"operations": null}'), UPDATE)),
    ("an UPDATE that the source doesn't publish", set(), write_story(write_unpublished(misplaced=True))),
    ("such an UPDATE without a cause", {"needlessly unpublished", "needless copy", "needless warning on the relay"},
     write_story(write_unpublished())),
]
