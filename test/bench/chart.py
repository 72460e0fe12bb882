"""Draws tables of the pages as SVG: the throughput beside the peers, and the latency by load."""
import math
from collections.abc import Iterator
from html import escape

from pages import Pages, to_number

WIDTH, PANEL_WIDTH, PANEL_HEIGHT = 880, 440, 150
MARGIN, LABEL_WIDTH, BAR_WIDTH, BAR_HEIGHT, BAR_STEP = 16, 140, 200, 20, 28
# A column of the peers' throughput, a title, and what it measures
PANELS = [("records/s", "Throughput", "records a second; more is better"),
          ("CPU, us a record", "CPU time a record", "microseconds; less is better")]
# The frame of the curves, and the powers of ten at its edges
LEFT, RIGHT, TOP, BOTTOM = 70, 850, 60, 340
RATES, LATENCIES = (1.9, 5.4), (0, 3.5)
STYLE = """  <style>
    text { font-family: system-ui, sans-serif; font-size: 13px; fill: #1f2328; }
    .title { font-size: 15px; font-weight: 600; }
    .small { font-size: 12px; fill: #59636e; }
    .ours { fill: #0969da; stroke: #0969da; }
    .peer { fill: #8c959f; stroke: #8c959f; }
    .grid { stroke: #8c959f; stroke-opacity: 0.3; }
    text.ours, text.peer { stroke: none; font-weight: 600; }
    polyline.ours, polyline.peer { fill: none; stroke-width: 2; }
    @media (prefers-color-scheme: dark) {
      text { fill: #f0f6fc; }
      .small { fill: #9198a1; }
      .ours { fill: #4493f8; stroke: #4493f8; }
    }
  </style>"""


def text(x, y, content, attributes=""):
    return f'  <text x="{x:.0f}" y="{y:.0f}"{attributes}>{escape(content)}</text>'


def draw_panel(left, top, title, unit, cells):
    """The first of the cells is ours. The bars begin at zero."""
    yield text(left, top + 24, title, ' class="title"')
    yield text(left, top + 42, unit, ' class="small"')
    for number, (label, cell) in enumerate(cells.items()):
        x, y = left + LABEL_WIDTH, top + 54 + number * BAR_STEP
        width = max(1, BAR_WIDTH * to_number(cell) / max(map(to_number, cells.values())))
        yield text(left, y + 15, label)
        yield (f'  <rect class="{"peer" if number else "ours"}" x="{x}" y="{y}" width="{width:.1f}" '
               f'height="{BAR_HEIGHT}"/>')
        yield text(x + width + 6, y + 15, cell)


def document(run: dict, title: str, described: list[str], height: int, shapes: list[str]) -> str:
    footer = text(MARGIN, height - 12, "{hardware}, shared by all programs. {software}.".format(**run),
                  ' class="small"')
    return "\n".join([f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {height}" role="img" '
                      'aria-labelledby="title description">', f'  <title id="title">{title}</title>',
                      f'  <desc id="description">{escape(" ".join(described))}</desc>', STYLE, *shapes, footer,
                      "</svg>\n"])


def draw_bars(pages: Pages) -> str:
    shapes, described = [], []
    for number, (column, title, unit) in enumerate(PANELS):
        cells = {label: row[column] for label, row in pages.rows("peers.throughput").items()}
        shapes += draw_panel(MARGIN + number * PANEL_WIDTH, 0, title, unit, cells)
        described.append(f"{title} ({unit}): " + ", ".join(f"{label} {cell}" for label, cell in cells.items()) + ".")
    return document(pages.rows("runs")["peers"], "Throughput and CPU time beside Debezium and Flink CDC", described,
                    PANEL_HEIGHT + 30, shapes)


def x_of(rate: float) -> float:
    return LEFT + (RIGHT - LEFT) * (math.log10(rate) - RATES[0]) / (RATES[1] - RATES[0])


def y_of(ms: float) -> float:
    return max(TOP, BOTTOM - (BOTTOM - TOP) * (math.log10(ms) - LATENCIES[0]) / (LATENCIES[1] - LATENCIES[0]))


def draw_grid() -> Iterator[str]:
    for rate in 100, 1000, 10_000, 100_000:
        yield f'  <line class="grid" x1="{x_of(rate):.0f}" y1="{TOP}" x2="{x_of(rate):.0f}" y2="{BOTTOM}"/>'
        yield text(x_of(rate), BOTTOM + 18, f"{rate:,} rows/s", ' class="small" text-anchor="middle"')
    for ms in 1, 10, 100, 1000:
        yield f'  <line class="grid" x1="{LEFT}" y1="{y_of(ms):.0f}" x2="{RIGHT}" y2="{y_of(ms):.0f}"/>'
        yield text(LEFT - 6, y_of(ms) + 4, f"{ms:,} ms", ' class="small" text-anchor="end"')


def draw_curve(medians: dict[str, str], label: str, kind: str) -> Iterator[str]:
    """Our figures stand below the line, and the peer's above it."""
    points = [(x_of(to_number(rate)), y_of(to_number(ms))) for rate, ms in medians.items()]
    away = 18 if kind == "ours" else -10
    yield f'  <polyline class="{kind}" points="{" ".join(f"{x:.0f},{y:.0f}" for x, y in points)}"/>'
    yield text(points[0][0] + 30, points[0][1] + 1.4 * away - (18 if away < 0 else 0), label, f' class="{kind}"')
    for (x, y), ms in zip(points, medians.values(), strict=True):
        yield f'  <circle class="{kind}" cx="{x:.0f}" cy="{y:.0f}" r="4"/>'
        yield text(x, y + away, ms, ' class="small" text-anchor="middle"')


def draw_curves(pages: Pages) -> str:
    """The two curves are from different parts, so Debezium's is drawn only if their runs are comparable."""
    title, runs = "Median latency by load", pages.rows("runs")
    shapes, described = [text(MARGIN, 24, title, ' class="title"'), *draw_grid()], []
    shapes.append(text(MARGIN, 42, "from INSERT to a read_committed consumer; logarithmic scales", ' class="small"'))
    curves = [("transactional_kafka, default options", "ours",
               [row for label, row in pages.rows("latency.load").items() if label.endswith("default options")])]
    if pages.are_comparable("latency", "peers_latency"):
        curves.append(("Debezium, tuned for latency", "peer", pages.rows("peers_latency.curve").values()))
    for label, kind, rows in curves:
        medians = {row["rows/s written"]: row["median, ms"] for row in rows}
        shapes += draw_curve(medians, label, kind)
        described.append(f"{label}: " + ", ".join(f"{ms} ms at {rate} rows/s" for rate, ms in medians.items()) + ".")
    return document(runs["latency"], title, described, BOTTOM + 56, shapes)
