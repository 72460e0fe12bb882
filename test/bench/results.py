"""What a part has found: tables of figures, and goals that it must reach."""
import json
import os
import pathlib
import statistics

from servers import BUILD, TOP

PARTS = sorted(path.stem.removeprefix("part_") for path in pathlib.Path(TOP, "test/bench").glob("part_*.py"))
RESULTS = BUILD + "/results.json"
MEMORY_MB = 128


def medians(runs):
    """Merges the rounds of one measurement: medians, but the most memory, and exact only if each round was."""
    merge = {"exact": all, "finished": all, "private_mb": max}
    return {key: merge.get(key, statistics.median)([run[key] for run in runs if key in run]) for key in runs[0]}


def medians_by_label(rounds):
    """Merges rounds that each map labels to runs. A label that one of them lacks is left out."""
    return {label: medians([found[label] for found in rounds]) for label in rounds[0]
            if all(label in found for found in rounds)}


def median_ratio(rounds, above, below):
    """Divides two figures, each given as (label, key), within each round, so that a slow phase cancels out."""
    return statistics.median(found[above[0]][above[1]] / found[below[0]][below[1]] for found in rounds)


def compare_with(base: str, rounds: list[dict], *keys: str) -> dict[str, dict]:
    """Merges the rounds without the run "base", and adds KEY_ratio for each key: a run's figure divided by the base's.

    This is for a base whose own figures another part publishes. If it wasn't exact, no row is.
    """
    found = medians_by_label(rounds)
    exact = found.pop(base).get("exact", True)
    return {label: {**row, "exact": exact and row.get("exact", True),
                    **{key + "_ratio": median_ratio(rounds, (label, key), (base, key)) for key in keys}}
            for label, row in found.items()}


class Results:
    def __init__(self):
        self.tables, self.goals = {}, []

    def table(self, name, title, rows, columns):
        """Adds a table. "rows" maps labels to figures by key, and a column is (heading, key, format).

        The benchmark fails if a row has the key "exact" or "finished", and it is false.
        """
        self.tables[name] = {"title": title, "rows": rows, "columns": columns}

    def at_most(self, what, value, bound, unit=""):
        self.goals.append({"what": what, "value": value, "unit": unit, "bound": f"at most {bound}{unit}",
                           "met": value <= bound})

    def at_least(self, what, value, bound, unit=""):
        self.goals.append({"what": what, "value": value, "unit": unit, "bound": f"at least {bound}{unit}",
                           "met": value >= bound})

    def memory(self, what, runs):
        self.at_most(f"private memory, {what}", max(run["private_mb"] for run in runs), MEMORY_MB, " MB")


def read_results():
    """Returns the last results of each part that has run."""
    if not os.path.exists(RESULTS):
        return {}
    with open(RESULTS) as file:
        return json.load(file)


def store_results(parts):
    with open(RESULTS, "w") as file:
        json.dump(parts, file, indent=1)


def failed_runs(part, check):
    return [f"{name}: {label}" for name, table in part["tables"].items() for label, row in table["rows"].items()
            if not row.get(check, True)]


def table_cells(table):
    lines = [["", *(heading for heading, _, _ in table["columns"])]]
    for label, row in table["rows"].items():
        lines.append([label, *(form.format(row[key]) if key in row else "" for _, key, form in table["columns"])])
    return lines


def goal_cells(goals):
    return [["", "measured", "goal", "met"]] + [
        [goal["what"], f"{goal['value']:,.{0 if goal['unit'] == ' MB' else 2}f}{goal['unit']}", goal["bound"],
         "yes" if goal["met"] else "NO"] for goal in goals]


def print_cells(title, lines):
    print(f"\n{title}\n")
    widths = [max(map(len, column)) for column in zip(*lines, strict=True)]
    for label, *cells in lines:
        print("  " + "  ".join([label.ljust(widths[0]), *map(str.rjust, cells, widths[1:], strict=True)]))
