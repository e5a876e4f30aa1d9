"""Usage: python3 -m bench.chart [-record FILE]

Draws bench/capacity.svg, the chart in the READMEs, from bench/capacity.json. With -record, first replaces that with FILE, the
results of bench/capacity.py.
"""
import argparse
import json
import math
import pathlib
import shutil
from collections.abc import Mapping

RECORD = pathlib.Path(__file__).resolve().with_name("capacity.json")
WORKLOADS = {"A": "Addresses of services", "node": "What programs on a node ask, including external names"}
LABELS = {"echo": "Bare UDP echo", "agent": "Pharos", "knot": "Knot DNS", "nsd": "NSD", "unbound": "unbound", "dnsdist": "dnsdist",
          "coredns": "CoreDNS", "consul": "Consul"}

# In pixels.
WIDTH, MARGIN, PLOT_LEFT, PLOT_WIDTH, PLOT_TOP = 720, 16, 130, 510, 48
ROW_HEIGHT, BAR_HEIGHT, GROUP_GAP = 22, 16, 12

# Answers a second, by workload and then by server.
Results = Mapping[str, Mapping[str, float]]


def text(x: float, y: float, content: str, attributes: str = "") -> str:
    return f'<text x="{x:.0f}" y="{y:.0f}" {attributes}>{content}</text>'.replace(" >", ">")


def bar(server: str, rate: float, top: int, scale: float) -> list[str]:
    baseline, color = top + BAR_HEIGHT - 3, "#0b62c4" if server == "agent" else "#aab2bb"
    return [text(PLOT_LEFT - 8, baseline, LABELS[server], 'text-anchor="end"'),
            f'<rect x="{PLOT_LEFT}" y="{top}" width="{rate * scale:.1f}" height="{BAR_HEIGHT}" fill="{color}"/>',
            text(PLOT_LEFT + rate * scale + 6, baseline, f"{math.floor(rate / 1000 + 0.5):,},000")]


def draw(results: Results) -> str:
    """An SVG document with one group of bars for each workload."""
    scale = PLOT_WIDTH / max(rate for workload in WORKLOADS for rate in results[workload].values())
    shapes, top = [], PLOT_TOP
    for workload, heading in WORKLOADS.items():
        shapes.append(text(MARGIN, top + BAR_HEIGHT - 3, heading, 'font-weight="bold"'))
        for server in sorted(LABELS.keys() & results[workload].keys(), key=results[workload].__getitem__, reverse=True):
            top += ROW_HEIGHT
            shapes += bar(server, results[workload][server], top, scale)
        top += ROW_HEIGHT + GROUP_GAP
    title = "Queries per second on one core"
    return "\n".join([
        f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{top}" viewBox="0 0 {WIDTH} {top}" '
        'role="img" font-family="sans-serif" font-size="13" fill="#1f2328">',
        f"<title>{title}</title>",
        f'<rect width="{WIDTH}" height="{top}" fill="#fff"/>',
        text(MARGIN, 28, title, 'font-size="16" font-weight="bold"'),
        *shapes, "</svg>\n"])


def main() -> None:
    parser = argparse.ArgumentParser(usage=(__doc__ or "").removeprefix("Usage: "), allow_abbrev=False)
    parser.add_argument("-record", type=pathlib.Path, metavar="FILE", default=RECORD)
    source = parser.parse_args().record
    results = json.loads(source.read_text())
    if missing := WORKLOADS.keys() - results.keys():
        parser.error(f"{source} lacks {', '.join(sorted(missing))}; expected the results of bench/capacity.py")
    if source.resolve() != RECORD:
        shutil.copy(source, RECORD)
    out = RECORD.with_suffix(".svg")
    out.write_text(draw(results))
    print(f"written to {out}")


if __name__ == "__main__":
    main()
