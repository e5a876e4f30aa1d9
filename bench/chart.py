"""Usage: python3 -m bench.chart [-record FILE...]

Draws bench/real_traffic.svg, the chart in bench/README.md, from the ratios in bench/real_traffic.json.
With -record, first replaces those ratios with the results of bench/dns.py, one FILE per run.
"""
import argparse
import json
import math
import pathlib
import statistics
import sys
from collections.abc import Iterable, Mapping
from typing import Any

RECORD = pathlib.Path(__file__).resolve().with_name("real_traffic.json")
ROW_PREFIX = "real: "
LABELS = {"agent": "Pharos", "knot": "Knot DNS", "nsd": "NSD", "unbound": "unbound", "dnsdist": "dnsdist",
          "coredns": "CoreDNS", "consul": "Consul"}

# In pixels.
WIDTH, MARGIN, PLOT_LEFT, PLOT_WIDTH, PLOT_TOP = 720, 16, 190, 450, 68
ROW_HEIGHT, BAR_HEIGHT, GROUP_GAP = 22, 16, 16
TICK_STEPS = (0.5, 1, 2, 5, 10)

# What bench/dns.py writes: by row, then by server.
Results = Mapping[str, Mapping[str, Mapping[str, Any]]]
# By mix, then by server: its CPU time per query divided by the agent's, once for each run.
Ratios = dict[str, dict[str, list[float]]]


def ratios_of(runs: Iterable[Results]) -> Ratios:
    """Empty if no run has a row of real traffic."""
    ratios: Ratios = {}
    for results in runs:
        for row, servers in results.items():
            if not row.startswith(ROW_PREFIX):
                continue
            mix = ratios.setdefault(row.removeprefix(ROW_PREFIX), {})
            for server in (server for server in LABELS if server in servers):
                mix.setdefault(server, []).append(round(servers[server]["cpu_us"] / servers["agent"]["cpu_us"], 2))
    return ratios


def text(x: float, y: float, content: str, attributes: str = "") -> str:
    return f'<text x="{x:.0f}" y="{y:.0f}" {attributes}>{content}</text>'.replace(" >", ">")


def bar(server: str, values: list[float], top: int, scale: float) -> list[str]:
    median = statistics.median(values)
    low, high = PLOT_LEFT + min(values) * scale, PLOT_LEFT + max(values) * scale
    middle, baseline = top + BAR_HEIGHT // 2, top + BAR_HEIGHT - 3
    color = "#0b62c4" if server == "agent" else "#aab2bb"
    shapes = [text(PLOT_LEFT - 8, baseline, LABELS[server], 'text-anchor="end"'),
              f'<rect x="{PLOT_LEFT}" y="{top}" width="{median * scale:.1f}" height="{BAR_HEIGHT}" fill="{color}"/>',
              # The median of two runs often ends in 5: round it up, as the tables do.
              text(high + 6, baseline, f"{median + 1e-9:.2f}")]
    if low < high:
        shapes.append(f'<path d="M{low:.1f} {middle - 4}v8m0 -4H{high:.1f}m0 -4v8" fill="none" stroke="#1f2328"/>')
    return shapes


def draw(ratios: Ratios) -> str:
    """An SVG document with one group of bars for each mix. `ratios` must not be empty."""
    series = [values for servers in ratios.values() for values in servers.values()]
    longest = max(value for values in series for value in values)
    step = next(step for step in TICK_STEPS if longest / step <= 10 or step == TICK_STEPS[-1])
    ticks = math.ceil(longest / step)
    scale = PLOT_WIDTH / (ticks * step)
    bars, top = [], PLOT_TOP
    for mix, servers in ratios.items():
        bars.append(text(MARGIN, top + BAR_HEIGHT - 3, mix, 'font-weight="bold"'))
        for server, values in servers.items():
            bars += bar(server, values, top, scale)
            top += ROW_HEIGHT
        top += GROUP_GAP
    grid = []
    for tick in range(ticks + 1):
        x = PLOT_LEFT + tick * step * scale
        grid += [f'<path d="M{x:.1f} {PLOT_TOP - 6}V{top - GROUP_GAP}" stroke="#e6e9ec"/>',
                 text(x, top, f"{tick * step:g}", 'text-anchor="middle" fill="#59636e"')]
    runs, height = max(map(len, series)), top + MARGIN
    title = "CPU time per query, relative to Pharos (lower is better)"
    method = f"Median and range of {runs} runs" if runs > 1 else "One run"
    return "\n".join([
        f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{height}" viewBox="0 0 {WIDTH} {height}" '
        'role="img" font-family="sans-serif" font-size="13" fill="#1f2328">',
        f"<title>{title}</title>",
        f'<rect width="{WIDTH}" height="{height}" fill="#fff"/>',
        text(MARGIN, 26, title, 'font-size="16" font-weight="bold"'),
        text(MARGIN, 46, f"{method}, by traffic mix; one thread per server", 'fill="#59636e"'),
        *grid, *bars, "</svg>\n"])


def main() -> None:
    parser = argparse.ArgumentParser(usage=__doc__.removeprefix("Usage: "), allow_abbrev=False)
    parser.add_argument("-record", type=pathlib.Path, nargs="+", metavar="FILE")
    files = parser.parse_args().record
    if files:
        ratios = ratios_of(json.loads(file.read_text()) for file in files)
        if not ratios:
            sys.exit("no rows of real traffic found; expected the results of bench/dns.py -only real")
        RECORD.write_text(json.dumps(ratios, indent=1) + "\n")
    out = RECORD.with_suffix(".svg")
    out.write_text(draw(json.loads(RECORD.read_text())))
    print(f"written to {out}")


if __name__ == "__main__":
    main()
