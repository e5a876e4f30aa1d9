"""Usage: python3 -m bench.compare_grpc [-rounds R] [-watchers N] [-instances N] [-kills N] [-build FOLDER]

Compares registration, removal after a kill and delivery to watchers with etcd's leases and watches, and prints a
Markdown table. bench/README.md describes the method.
"""
import argparse
import collections
import os
import pathlib
import statistics
import subprocess
import sys
import time

ROOT = pathlib.Path(__file__).resolve().parent.parent
parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
parser.add_argument("-rounds", type=int, default=3)
parser.add_argument("-watchers", type=int, default=10_000)
parser.add_argument("-instances", type=int, default=2_000)
parser.add_argument("-kills", type=int, default=4, help="in each round")
parser.add_argument("-seconds", type=float, default=220, help="begin no round that would end later")
parser.add_argument("-build", default="build-release")
options = parser.parse_args()
os.environ["PHAROS_BUILD"] = str(ROOT / options.build)
from bench import measure
from bench.etcd_cluster import Etcd
from tests import support
from tests.support import Cluster

CLIENTS = 64
CONNECTIONS = 100
Figures = dict[tuple[str, str], float]  # By row and unit; less is better.


def load(system: str, ports: list[int], mode: str, count: int, number: int) -> dict[str, list[float]]:
    """The samples in milliseconds, by name."""
    addresses = ",".join(f"127.0.0.1:{port}" for port in ports)
    command = [str(support.BUILD / "bench/grpc_compare/grpc_compare"), system, addresses, mode, str(count), str(number)]
    samples = collections.defaultdict(list)
    for line in subprocess.run(command, check=True, text=True, stdout=subprocess.PIPE, timeout=120).stdout.splitlines():
        name, value = line.split()
        samples[name].append(float(value))
    return samples


def run_workloads(system: str, ports: list[int], pids: list[int]) -> Figures:
    """`ports` begins with the leader's."""
    def cpu_seconds() -> float:
        return sum(measure.cpu_seconds(pid) for pid in pids)

    alone = sorted(load(system, ports, "register", max(3, options.instances // 6), 1)["each"])
    together = load(system, ports, "register", options.instances, CLIENTS)
    killed = load(system, ports, "kill", options.kills, 1)
    before = cpu_seconds()
    watched = load(system, ports, "watch", options.watchers, CONNECTIONS)
    watchers = f"{options.watchers:,} watchers"
    return {
        ("One registration, p50", "ms"): statistics.median(alone),
        ("One registration, p99", "ms"): alone[len(alone) * 99 // 100],
        (f"{options.instances:,} registrations by {CLIENTS} clients", "ms"): together["all"][0],
        ("Removal after `SIGKILL`", "ms"): statistics.median(killed["each"]),
        (f"A change reaches half of {watchers}", "ms"): statistics.median(watched["half"]),
        (f"A change reaches all {watchers}", "ms"): statistics.median(watched["all"]),
        (f"Servers' CPU time for {watchers} and 10 changes", "s"): cpu_seconds() - before,
        ("Servers' resident memory afterwards", "MB"): sum(measure.resident_megabytes(pid) for pid in pids),
    }


def measure_pharos() -> Figures:
    cluster = Cluster.of_servers(3, config={"log_level": "warn"})
    for server, port in zip(cluster, support.free_ports(3)):
        server.ports["grpc"] = server.settings["ports"]["grpc"] = port
    with cluster:
        leader = cluster.wait_leader()
        servers = sorted(cluster, key=lambda server: server is not leader)
        return run_workloads("pharos", [each.ports["grpc"] for each in servers], [each.process.pid for each in servers])


def measure_etcd() -> Figures:
    with Etcd() as etcd:
        ports = sorted(etcd.clients, key=lambda port: port != etcd.leader_port)
        return run_workloads("etcd", ports, [process.pid for process in etcd.processes])


def format_number(value: float) -> str:
    return f"{value:,.0f}" if value >= 100 else f"{value:.1f}" if value >= 10 else f"{value:.2f}"


def format_cell(values: list[float], unit: str) -> str:
    spread = f" ({format_number(min(values))}–{format_number(max(values))})" if len(values) > 1 else ""
    return f"{format_number(statistics.median(values))}{spread} {unit}"


def main() -> None:
    began = time.monotonic()
    rounds: list[tuple[Figures, Figures]] = []
    while len(rounds) < options.rounds:
        rounds.append((measure_pharos(), measure_etcd()))
        spent = time.monotonic() - began
        print(f"round {len(rounds)} ended after {spent:.0f} s", file=sys.stderr)
        if spent + spent / len(rounds) > options.seconds:
            break
    print(f"| Median of {len(rounds)} {'round' if len(rounds) == 1 else 'rounds'} | Pharos | etcd | etcd / Pharos |")
    print("| --- | --- | --- | --- |")
    for key in rounds[0][0]:
        row, unit = key
        ours, theirs = ([figures[key] for figures in side] for side in zip(*rounds))
        ratio = statistics.median(theirs) / statistics.median(ours)
        print(f"| {row} | {format_cell(ours, unit)} | {format_cell(theirs, unit)} | {format_number(ratio)} |")


if __name__ == "__main__":
    main()
