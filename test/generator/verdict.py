"""Decides which differences a warning excuses. The kinds of warnings are those of doc/repair.md."""

ROWS = {"missing", "outdated", "stale"}
EXCUSES = {
    "truncated": {"stale"},
    "partition_removed": {"stale"},
    "unlogged": {"stale"},
    "partition_not_sent": ROWS | {"value"},
    "rows_missing": {"missing", "outdated", "unavailable"},
    "skipped": ROWS | {"value", "unavailable"},
    "rewritten": {"value", "unavailable"},
    "column_added": {"value"},
    "table_gone": {"stale"},
    "replaced": {"stale"},
    "redefined": {"stale"},
    "renamed": {"missing", "unavailable"},
    "not_sent": ROWS | {"value", "unavailable"},
    "children_not_sent": {"missing"},
    "key_changed": {"stale", "unavailable"},
    "field_moved": {"value", "unavailable"},
    "field_reused": {"value", "field"},
    "label_renamed": {"value"},
    "value_missing": {"unavailable"},
}
SETTLED_BY_RESYNC = {"rewritten", "column_added", "label_renamed", "renamed", "field_moved", "field_reused",
                     "rows_missing", "value_missing"}


def judge(scenario, differences, warnings):
    """Returns the failures. warnings: pairs of a kind and a reason."""
    kinds = {kind for kind, _ in warnings}
    # A relay without a copy warns of the worst. That excuses only what the statements can have caused.
    if scenario["only_doubted"] and "skipped" in kinds:
        kinds = (kinds | scenario["warns"]) - {"skipped"}
    excused = set().union(*(EXCUSES.get(kind, ()) for kind in kinds))
    # The snapshot of a table that comes back replaces the warning about values, until it is cancelled or refused,
    # because the table has left without its warnings.
    has_lost_warning = any("value" in EXCUSES[kind] for kind in SETTLED_BY_RESYNC.intersection(scenario["left_with"]))
    if (has_lost_warning
            and any("was cancelled" in reason or "cannot read it by ranges" in reason for _, reason in warnings)):
        excused.add("value")
    # A relay has this reason where a rewrite has made other values than its cast.
    if any("may lack rows or values" in reason for _, reason in warnings):
        excused.add("value")
    hides = scenario["options"].keys() & {"mask", "columns"}
    caused = {*scenario["warns"], *["unmasked_copy", "sent_otherwise"] * bool(hides)}
    return ([(kind, text) for kind, text in differences if kind not in excused]
            + [("needless warning", f"{kind}: {reason}") for kind, reason in warnings if kind not in caused])


def judge_resync(scenario, warnings):
    """Returns the failures, from the warnings that a resync has left. It can't copy what isn't sent or read."""
    if scenario["lacks_ranges"] or any(kind in ("not_sent", "partition_not_sent") for kind, _ in warnings):
        return []
    return [("unsettled warning", f"{kind}: {reason}") for kind, reason in warnings if kind in SETTLED_BY_RESYNC]
