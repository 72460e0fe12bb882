"""The blocks of figures in the PAGES, each between "<!-- figures: NAME -->" and "<!-- end -->".

The pages are the only store of published figures. So whatever repeats a figure, such as the headline, copies its cell.
"""
import pathlib
import re

from servers import TOP

PAGES = "README.md", "doc/performance.md", "test/bench/README.md"
BLOCK = re.compile(r"(<!-- figures: ([\w.]+) -->\n)(.*?)(<!-- end -->)", re.DOTALL)

Cells = list[list[str]]  # the heading, and then the rows


def format_table(lines: Cells, align: str = "---:", labels: int = 1) -> str:
    """The first "labels" columns are aligned to the left."""
    heading, *rows = lines
    rule = ["---"] * labels + [align] * (len(heading) - labels)
    return "".join("| " + " | ".join(cells) + " |\n" for cells in (heading, rule, *rows))


def to_number(cell: str) -> float:
    return float(cell.replace(",", ""))


class Pages:
    def __init__(self) -> None:
        self.texts = {page: pathlib.Path(TOP, page).read_text() for page in PAGES}

    def names(self) -> list[str]:
        """A name is listed once for each of its blocks."""
        return [block[2] for text in self.texts.values() for block in BLOCK.finditer(text)]

    def replace(self, name: str, content: str) -> None:
        for page, text in self.texts.items():
            self.texts[page] = BLOCK.sub(lambda block: block[1] + content + block[4] if block[2] == name else block[0],
                                         text)

    def content(self, name: str) -> str:
        return next(block[3] for text in self.texts.values() for block in BLOCK.finditer(text) if block[2] == name)

    def cells(self, name: str) -> Cells:
        """Reads a block that has one table."""
        heading, _, *rows = ([cell.strip() for cell in line.split("|")[1:-1]]
                             for line in self.content(name).splitlines() if line.startswith("|"))
        return [heading, *rows]

    def rows(self, name: str) -> dict[str, dict[str, str]]:
        """Returns that table's cells by the row's label and the column's heading."""
        heading, *rows = self.cells(name)
        return {row[0]: dict(zip(heading, row, strict=True)) for row in rows}

    def are_comparable(self, *parts: str) -> bool:
        """Have these parts measured the same commit, on the same kind of machine?"""
        runs = self.rows("runs")
        return len({tuple(runs[part][key] for key in ("commit", "hardware", "software")) for part in parts}) == 1
