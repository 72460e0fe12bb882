"""Checks the counts of kafka.verify() against the independent consumer. doc/repair.md says what they mean."""
import collections

import compare

COUNTS = ("matching", "missing", "stale", "different")
# After these changes our consumer knows more than the records tell: a column's old name, type or key.
FOLLOWED = {"field_moved", "field_reused", "rewritten", "key_changed"}


def read_results(round_):
    """Returns the rows of kafka.verifications by the OIDs of their tables."""
    names = ("result", "reason", *COUNTS, "unsettled", "foreign_records", "damaged_records", "examples")
    rows = round_.main.query(f'SELECT "table"::oid, {", ".join(names)} FROM kafka.verifications')
    return {oid: dict(zip(names, values, strict=True)) for oid, *values in rows}


def list_key(scenario):
    """Returns the numbers of the key's columns."""
    names = scenario["options"].get("key") or ([] if scenario["keyless"] else scenario["index"])
    return [column.number for column in scenario.columns if column.name in names]


def find_obstacle(scenario, table):
    """Returns the documented reason why there can be no verdict, or None."""
    key = list_key(scenario)
    if not key:
        return "no key"
    if scenario["lacks_ranges"]:
        return "no ranges"
    if "partition_not_sent" in dict(scenario.warnings):
        return "an unlogged partition"
    if len({tuple(row[number] for number in key) for row in table.values()}) < len(table):
        return "rows with the same key"
    return None


def count_keys(scenario, table):
    """Compares by keys, as kafka.verify() does. It takes a TOASTed value from the key's previous record."""
    consumer, key = compare.Consumer(scenario), list_key(scenario)
    consumer.fills_placeholders = True
    for event in scenario.events:
        consumer.apply(event)
    topic = collections.defaultdict(list)  # after a new type a key has two forms, which the consumer can't order
    for row in consumer.rows.values():
        topic[tuple(row.get(number, [None])[-1] for number in key)].append(row)
    counts = collections.Counter()
    for values in table.values():
        rows = topic.pop(tuple(values[number] for number in key), [])
        matches = any(all(value in row.get(number, [None]) for number, value in values.items()) for row in rows)
        counts["matching" if matches else "different" if rows else "missing"] += 1
    counts["stale"] = len(topic)
    return {name: counts[name] for name in COUNTS}


def has_rows_in_children(scenario):
    name = f"{scenario.schema}.{scenario.table}"
    comparison = f"SELECT (SELECT count(*) FROM {name}) > (SELECT count(*) FROM ONLY {name})"
    return scenario.round.read_rows(comparison) == [["t"]]


def is_incomplete(scenario, found):
    """Does the topic lack rows or values, although the records that it has match?"""
    return (scenario["layout"] == "inheritance" and has_rows_in_children(scenario)
            or not scenario.round.sends_generated and any(column.generated for column in scenario.columns)
            or scenario["lacks_generated"]
            or not scenario.round.fetches and "have a placeholder" in (found["reason"] or ""))


def find_fault(scenario, found):
    """Returns a text if the result is wrong."""
    if "not_sent" in dict(scenario.warnings):
        return found and found["result"] != "no verdict" and "a table that isn't sent has a verdict"
    if found is None:
        return "the table has no result"
    table = {} if scenario["outbox"] else compare.read_table(scenario, only=scenario["layout"] == "inheritance")
    obstacle = "an outbox" if scenario["outbox"] else find_obstacle(scenario, table)
    # The new topic of a renamed table is created with its first record.
    if "renamed" in dict(scenario.warnings) and not scenario.events and "does not exist" in (found["reason"] or ""):
        obstacle = "no topic"
    if obstacle or found["result"] == "no verdict":
        return None if obstacle and found["result"] == "no verdict" else f"the obstacle is {obstacle}"
    counts, expected = {name: int(found[name]) for name in COUNTS}, count_keys(scenario, table)
    is_equal = expected["matching"] == sum(expected.values())
    equal = "incomplete" if is_incomplete(scenario, found) else "equal"
    if found["unsettled"] != "0" or found["damaged_records"] != "0":
        return "nothing is unsettled or damaged"
    warnings, has_all_rows = set(dict(scenario.warnings)), sum(counts.values()) - counts["stale"] == len(table)
    if "replaced" in warnings:  # It stands for the predecessor's warning, whose keys count_keys() takes for new ones.
        warnings |= scenario["warns"] & {"key_changed"}
    if {"field_reused", "field_moved"} <= warnings:
        # The consumer takes a dropped column's values along with the name. By their field they belong to no column.
        is_right = has_all_rows and counts["missing"] >= expected["missing"]
    elif FOLLOWED & warnings:
        is_right = (has_all_rows and counts["matching"] <= expected["matching"]
                    and (is_equal or found["result"] == "different"))
    else:
        is_right = counts == expected and found["result"] == (equal if is_equal else "different")
    return None if is_right else f"the consumer has {expected}"


def check(round_, scenarios):
    round_.main.query(f"CALL kafka.verify('{round_.pipeline}')")
    results = read_results(round_)
    for scenario in (each for each in scenarios if not each.failures):
        found = results.get(scenario.table_oid)
        scenario.verification = found and found["result"]
        if fault := find_fault(scenario, found):
            scenario.failures.append(("verify", f"{fault}, but verify() says {found}"))
