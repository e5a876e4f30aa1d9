"""Usage: scripts/bench breadth [-only PATTERN] [-sides small,large,Consul] [-rounds R] [-seconds S] [-binary FILE] [-list]

Times every feature through every interface, with a small and a large catalog, and Consul with the large one. They take R (7)
turns of S (0.03) seconds each. PATTERN is a regular expression that selects rows by name. Needs root. bench/README.md has the method.
"""
import argparse
import concurrent.futures
import contextlib
import dataclasses
import http.server
import pathlib
import re
import shutil
import threading
from collections.abc import Callable, Iterator, Mapping

from tests.support import grpc_client, namespace

grpc_client.use_debian_python()
from bench.breadth import acl_stage, catalog, cluster_stages, command_stage, dns_stages, grpc_stage, http_stages, report, timing
from bench.breadth.rows import Row, Stage, prepared
from bench.breadth.site import Site
from tests.support import ROOT, Cluster, wire
from tests.support.consul import CONSUL
from tests.support.upstream import Upstream

STAGES = [dns_stages.DNS, http_stages.READS, http_stages.WRITES, http_stages.WATCHES, grpc_stage.GRPC, dns_stages.STEERING,
          command_stage.COMMANDS, dns_stages.OPTIONS, cluster_stages.CLIENT, cluster_stages.ON_DEMAND, cluster_stages.FILES,
          cluster_stages.CHECKS, cluster_stages.WAN, acl_stage.ACLS, cluster_stages.SERVERS]


class Healthy(http.server.BaseHTTPRequestHandler):
    """The target of checks."""

    def do_GET(self) -> None:
        self.wfile.write(b"HTTP/1.0 200 OK\r\nContent-Length: 2\r\n\r\nok")


class CheckTarget(http.server.HTTPServer):
    request_queue_size = 4096

    def handle_error(self, *_: object) -> None:
        """A TCP check may reset its connection."""


def at_once(sites: Mapping[str, Site], work: Callable[[Site], object]) -> None:
    with concurrent.futures.ThreadPoolExecutor() as pool:
        list(pool.map(work, sites.values()))


def open_sites(stack: contextlib.ExitStack, options: argparse.Namespace) -> dict[str, Site]:
    recursor = stack.enter_context(Upstream())
    recursor.add("db.example.com", "A", wire.record("db.example.com", "A", 3600, bytes([192, 0, 2, 1])))
    threading.Thread(target=CheckTarget(cluster_stages.CHECK_TARGET, Healthy).serve_forever, daemon=True).start()
    sites = {}
    for number, side in enumerate(options.sides.split(","), 1):
        is_consul = side == timing.CONSUL
        binary = pathlib.Path(shutil.which("consul") or CONSUL) if is_consul else options.binary.resolve()
        sites[side] = Site(stack.enter_context(Cluster()), binary, is_consul, catalog.SMALL if side == timing.SMALL else catalog.LARGE,
                           f"127.0.{number}", recursor.address)
        stack.callback(sites[side].kill_all)
    at_once(sites, Site.begin)
    return sites


def run_stage(stage: Stage, rows: list[Row], sites: Mapping[str, Site], options: argparse.Namespace) -> Iterator[report.Result]:
    with contextlib.ExitStack() as stack:
        at_once(sites, lambda site: stack.enter_context(prepared(stage, site)))
        idle = {side: timing.idle_share(site) for side, site in sites.items()}
        for row in rows:
            result = report.Result(f"{stage.name}: {row.name}", row.kind, timing.time_row(row, sites, idle, options.rounds, options.seconds))
            print(result.line(), flush=True)
            if row.shows_wall:
                print(dataclasses.replace(result, figure="wall").line(), flush=True)
            yield result


def main() -> None:
    parser = argparse.ArgumentParser(usage=(__doc__ or "").removeprefix("Usage: "), allow_abbrev=False)
    parser.add_argument("-only", default="")
    parser.add_argument("-sides", default=",".join([timing.SMALL, timing.LARGE, timing.CONSUL]))
    parser.add_argument("-rounds", type=int, default=7)
    parser.add_argument("-seconds", type=float, default=0.03)
    parser.add_argument("-binary", type=pathlib.Path, default=ROOT / "build-release/agent/pharos")
    parser.add_argument("-list", action="store_true")
    options = parser.parse_args()
    sides = set(options.sides.split(","))
    if timing.LARGE not in sides or not sides <= {timing.SMALL, timing.LARGE, timing.CONSUL}:
        parser.error(f'-sides is "{options.sides}"; expected large, and any of small and Consul')
    chosen = [(stage, rows) for stage in STAGES if (rows := [row for row in stage.rows if re.search(options.only, f"{stage.name}: {row.name}")])]
    if not chosen:
        parser.error("-only selects no row; -list prints their names")
    if options.list:
        print("\n".join(f"{stage.name}: {row.name}" for stage, rows in chosen for row in rows))
        return
    namespace.enter()
    with contextlib.ExitStack() as stack:
        sites = open_sites(stack, options)
        print(report.HEADER, flush=True)
        results = [result for stage, rows in chosen for result in run_stage(stage, rows, sites, options)]
        print(f"\n{report.summarize(results)}")


if __name__ == "__main__":
    main()
