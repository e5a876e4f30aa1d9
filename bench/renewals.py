"""Usage: python3 -m bench.renewals [-checks N] [-watchers N] [-rounds N] [-build FOLDER]
Measures how long the renewal of a TTL check waits at a client agent, beside Consul's. Meanwhile 16 programs watch all 8,000 checks
through that agent, with gzip as Go clients do. In each of 5 rounds, one check changes in each cluster in turn. Needs root.
"""
import argparse
import contextlib
import http.client
import os
import pathlib
import shutil
import statistics
import subprocess
import time

from bench.footprint import ROOT, start_agent
from tests.support import Agent, Cluster, namespace, until
from tests.support.consul import CONSUL

CHECKS_PER_NODE, OUTPUT_BYTES, PAUSE_SECONDS, SECONDS = 10, 2000, 0.01, 300


def put(agent: Agent, path: str, body: object) -> None:
    reply = agent.ask("PUT", f"/v1/{path}", body, seconds=SECONDS)
    assert reply.status == 200, reply.text


class Site:
    """A server and a client agent."""

    def __init__(self, cluster: Cluster, binary: pathlib.Path, network: str, checks: int) -> None:
        self.waits: list[float] = []
        self.deliveries: list[float] = []
        self.server = start_agent(cluster, binary, network, 1, server=True, bootstrap_expect=1)
        self.client = start_agent(cluster, binary, network, 2, retry_join=[self.server.address])
        until(self.client.leader, "the client has a leader", SECONDS, pause=0.5)
        for number in range(checks // CHECKS_PER_NODE):
            self.set_checks(number, CHECKS_PER_NODE)
        put(self.client, "agent/check/register", {"Name": "beat", "TTL": "1h", "Status": "passing"})

    def set_checks(self, node: int, count: int) -> None:
        put(self.server, "catalog/register", {"Node": f"host-{node}", "Address": "192.0.2.1", "Checks": [
            {"Name": f"check-{n}", "Status": "passing", "Output": os.urandom(OUTPUT_BYTES // 2).hex()} for n in range(count)]})

    def run_round(self, count: int) -> None:
        index = self.client.ask("GET", "/v1/health/state/any", seconds=SECONDS).headers["X-Consul-Index"]
        url = f"http://{self.client.address}:8500/v1/health/state/any?stale&index={index}"
        watchers = [subprocess.Popen(["curl", "-fsSo", os.devnull, "-H", "Accept-Encoding: gzip", url]) for _ in range(count)]
        time.sleep(2)
        assert all(watcher.poll() is None for watcher in watchers), "a watcher returned before the change"
        changed = time.monotonic()
        self.set_checks(0, 1)
        while any(watcher.poll() is None for watcher in watchers):
            self.renew()
            time.sleep(PAUSE_SECONDS)
        self.deliveries.append(time.monotonic() - changed)
        assert not any(watcher.returncode for watcher in watchers), "a watcher failed"

    def renew(self) -> None:
        start = time.monotonic()
        with contextlib.closing(http.client.HTTPConnection(self.client.address, 8500, timeout=SECONDS)) as connection:
            connection.request("PUT", "/v1/agent/check/pass/beat")
            assert connection.getresponse().status == 200
        self.waits.append(time.monotonic() - start)


def main() -> None:
    parser = argparse.ArgumentParser(usage=__doc__.removeprefix("Usage: "), allow_abbrev=False)
    parser.add_argument("-checks", type=int, default=8000)
    parser.add_argument("-watchers", type=int, default=16)
    parser.add_argument("-rounds", type=int, default=5)
    parser.add_argument("-build", type=pathlib.Path, default=ROOT / "build-release")
    options = parser.parse_args()
    namespace.enter()
    with Cluster() as ours, Cluster() as theirs:
        sites = {"Pharos": Site(ours, options.build.resolve() / "agent/pharos", "127.0.1", options.checks),
                 "Consul": Site(theirs, pathlib.Path(shutil.which("consul") or CONSUL), "127.0.2", options.checks)}
        time.sleep(5)  # Until both clients have synchronized their checks.
        for site in list(sites.values()) * options.rounds:
            site.run_round(options.watchers)
        print("| | Median renewal, ms | Longest renewal, ms | Until all watchers have the change, median, s |\n" + "| --- " * 4 + "|")
        for name, site in sites.items():
            print(f"| {name} | {1000 * statistics.median(site.waits):.1f} | {1000 * max(site.waits):.0f} | "
                  f"{statistics.median(site.deliveries):.1f} |", flush=True)


if __name__ == "__main__":
    main()
