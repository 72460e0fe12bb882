"""Draws the comparison with the peers as SVG: four panels of bars, and the latency by load."""
import math
from collections.abc import Iterator
from html import escape

from loads import keeps_up

WIDTH, PANEL_WIDTH, PANEL_HEIGHT = 880, 440, 150
MARGIN, LABEL_WIDTH, BAR_WIDTH, BAR_HEIGHT, BAR_STEP = 16, 140, 200, 20, 28
# The table of the part "peers", the figure's key and format, a title, and what it measures.
PANELS = [("throughput", "rate", "{:,.0f}", "Throughput with lz4", "records a second; more is better"),
          ("throughput", "cpu_us", "{:.1f}", "CPU time a record", "microseconds; less is better"),
          ("latency", "p50_ms", "{:.1f}", "Median latency at 100 commits a second", "milliseconds; less is better"),
          ("latency", "both_percent", "{:.0f}", "CPU time at 100 commits a second",
           "% of a core, with the broker's; less is better")]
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
    polyline.ours, polyline.peer, circle.behind { fill: none; stroke-width: 2; }
    @media (prefers-color-scheme: dark) {
      text { fill: #f0f6fc; }
      .small { fill: #9198a1; }
      .ours { fill: #4493f8; stroke: #4493f8; }
    }
  </style>"""


def text(x, y, content, attributes=""):
    return f'  <text x="{x:.0f}" y="{y:.0f}"{attributes}>{escape(content)}</text>'


def draw_panel(left, top, title, unit, values, form):
    """The first of the values is ours. The bars begin at zero."""
    yield text(left, top + 24, title, ' class="title"')
    yield text(left, top + 42, unit, ' class="small"')
    for number, (label, value) in enumerate(values.items()):
        x, y = left + LABEL_WIDTH, top + 54 + number * BAR_STEP
        width = max(1, BAR_WIDTH * value / max(values.values()))
        yield text(left, y + 15, label)
        yield (f'  <rect class="{"peer" if number else "ours"}" x="{x}" y="{y}" width="{width:.1f}" '
               f'height="{BAR_HEIGHT}"/>')
        yield text(x + width + 6, y + 15, form.format(value))


def document(part: dict, title: str, described: list[str], height: int, shapes: list[str]) -> str:
    footer = text(MARGIN, height - 12, "{hardware}, shared by all programs. {software}.".format(**part["machine"]),
                  ' class="small"')
    return "\n".join([f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {height}" role="img" '
                      'aria-labelledby="title description">', f'  <title id="title">{title}</title>',
                      f'  <desc id="description">{escape(" ".join(described))}</desc>', STYLE, *shapes, footer,
                      "</svg>\n"])


def draw_bars(part: dict) -> str:
    shapes, described = [], []
    for number, (table, key, form, title, unit) in enumerate(PANELS):
        values = {label: row[key] for label, row in part["tables"][table]["rows"].items()}
        shapes += draw_panel(MARGIN + number % 2 * PANEL_WIDTH, number // 2 * PANEL_HEIGHT, title, unit, values, form)
        described.append(f"{title} ({unit}): " + ", ".join(f"{label} {form.format(value)}"
                                                           for label, value in values.items()) + ".")
    return document(part, "Throughput, latency and CPU time beside Debezium and Flink CDC", described,
                    2 * PANEL_HEIGHT + 30, shapes)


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


def draw_curve(runs: list[dict], label: str, kind: str) -> Iterator[str]:
    """Our figures stand below the line, and the peer's above it."""
    points, away = [(x_of(run["rate"]), y_of(run["p50_ms"])) for run in runs], 18 if kind == "ours" else -10
    yield f'  <polyline class="{kind}" points="{" ".join(f"{x:.0f},{y:.0f}" for x, y in points)}"/>'
    yield text(points[0][0] + 30, points[0][1] + 1.4 * away - (18 if away < 0 else 0), label, f' class="{kind}"')
    for (x, y), run in zip(points, runs, strict=True):
        yield f'  <circle class="{kind}{"" if keeps_up(run) else " behind"}" cx="{x:.0f}" cy="{y:.0f}" r="4"/>'
        yield text(x, y + away, f"{run['p50_ms']:,.0f}", ' class="small" text-anchor="middle"')


def draw_curves(part: dict) -> str:
    title, (ours, debezium, _) = "Median latency by load", part["tables"]["latency"]["rows"]
    shapes, described = [text(MARGIN, 24, title, ' class="title"'), *draw_grid()], []
    shapes.append(text(MARGIN, 42, "from INSERT to a read_committed consumer; logarithmic scales; at an empty circle "
                       "the sender falls behind", ' class="small"'))
    for table, label, kind in (("curve_debezium", debezium + ", tuned for latency", "peer"),
                               ("curve_ours", ours + ", default options", "ours")):
        runs = list(part["tables"][table]["rows"].values())
        shapes += draw_curve(runs, label, kind)
        described.append(f"{label}: " + ", ".join(f"{run['p50_ms']:,.0f} ms at {run['rate']:,.0f} rows/s"
                                                  for run in runs) + ".")
    return document(part, title, described, BOTTOM + 56, shapes)
