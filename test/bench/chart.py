"""Draws the comparison with the peers as SVG: four panels of bars, each with one bar for each peer."""
from html import escape

WIDTH, PANEL_WIDTH, PANEL_HEIGHT = 880, 440, 150
MARGIN, LABEL_WIDTH, BAR_WIDTH, BAR_HEIGHT, BAR_STEP = 16, 140, 200, 20, 28
# The table of the part "peers", the figure's key and format, a title, and what it measures.
PANELS = [("throughput", "rate", "{:,.0f}", "Throughput", "records a second; more is better"),
          ("throughput", "cpu_us", "{:.1f}", "CPU time a record", "microseconds; less is better"),
          ("latency", "p50_ms", "{:.1f}", "Median latency at 100 commits a second", "milliseconds; less is better"),
          ("latency", "cpu_percent", "{:.0f}", "CPU time at 100 commits a second", "% of a core; less is better")]
STYLE = """  <style>
    text { font-family: system-ui, sans-serif; font-size: 13px; fill: #1f2328; }
    .title { font-size: 15px; font-weight: 600; }
    .small { font-size: 12px; fill: #59636e; }
    .ours { fill: #0969da; }
    .peer { fill: #8c959f; }
    @media (prefers-color-scheme: dark) {
      text { fill: #f0f6fc; }
      .small { fill: #9198a1; }
      .ours { fill: #4493f8; }
      .peer { fill: #656c76; }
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


def draw_chart(part):
    height, shapes, described = 2 * PANEL_HEIGHT + 30, [], []
    for number, (table, key, form, title, unit) in enumerate(PANELS):
        values = {label: row[key] for label, row in part["tables"][table]["rows"].items()}
        shapes += draw_panel(MARGIN + number % 2 * PANEL_WIDTH, number // 2 * PANEL_HEIGHT, title, unit, values, form)
        described.append(f"{title} ({unit}): " + ", ".join(f"{label} {form.format(value)}"
                                                           for label, value in values.items()) + ".")
    shapes.append(text(MARGIN, height - 12, "{hardware}, shared by all programs. {software}.".format(**part["machine"]),
                       ' class="small"'))
    return "\n".join([f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {height}" role="img" '
                      'aria-labelledby="title description">',
                      '  <title id="title">Throughput, latency and CPU time beside Debezium and Flink CDC</title>',
                      f'  <desc id="description">{escape(" ".join(described))}</desc>', STYLE, *shapes, "</svg>\n"])
