"""Decides which differences a warning excuses. The kinds of warnings are those of doc/warnings.md."""

ROWS = {"missing", "outdated", "stale"}
EXCUSES = {
    "truncated": {"stale"},
    "partition_removed": {"stale"},
    "unlogged": {"stale"},
    "partition_not_sent": ROWS,
    "rows_missing": {"missing", "outdated", "unavailable"},
    "rewritten": {"value", "unavailable"},
    "column_added": {"value"},
    "table_gone": {"stale"},
    "replaced": {"stale"},
    "redefined": {"stale"},
    "renamed": {"missing", "unavailable"},
    "not_sent": ROWS | {"value"},
    "children_not_sent": {"missing"},
    "key_changed": {"stale", "unavailable"},
    "field_moved": {"value", "unavailable"},
    "field_reused": {"value", "field"},
    "label_renamed": {"value"},
    "value_missing": {"unavailable"},
}


def judge(scenario, differences, warnings):
    """Returns the failures. warnings: pairs of a kind and a reason."""
    excused = set().union(*(EXCUSES.get(kind, ()) for kind, _ in warnings))
    return ([(kind, text) for kind, text in differences if kind not in excused]
            + [("needless warning", f"{kind}: {reason}") for kind, reason in warnings if kind not in scenario["warns"]])
