"""Usage: python3 -m bench.threads [-rounds R] [-build FOLDER]

Measures how much more two DNS threads on two cores answer than one thread on one core, beside one and two bare echoes. Two cores
cannot also run the generator, so it fills the receive queues of a paused server, which then drains them. Needs root and two
cores. bench/README.md has the method.
"""
import argparse
import contextlib
import dataclasses
import itertools
import json
import os
import pathlib
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Iterator, Sequence

from bench import dns, mix_servers, rivals, traffic
from bench.generator import GENERATOR_PIN, Generator, Target, enter_namespaces, queries_of, spread
from tests import support
from tests.support import veth

FILL_SECONDS = 0.15
CHANGES_PER_SECOND_AND_CORE = 500
CHANGING = "node, changing catalog"
WORKLOADS = {"A": traffic.ADDRESSES, "cached external names": traffic.EXTERNAL_NAMES, "node": traffic.MIXES["node"],
             CHANGING: traffic.MIXES["node"]}


@dataclasses.dataclass
class Server:
    target: Target
    pids: Sequence[int]
    cores: int


def start_echo(stack: contextlib.ExitStack, build: pathlib.Path, link: Target, cores: int) -> Server:
    """A process on each core."""
    [port], pids = support.free_ports(1), []
    for core in range(cores):
        process = stack.enter_context(subprocess.Popen([build / "bench/echo/echo", str(port)], stdout=subprocess.PIPE))
        stack.callback(process.kill)
        if process.stdout is None or not process.stdout.readline():
            sys.exit("the echo did not start")
        os.sched_setaffinity(process.pid, {core})
        pids.append(process.pid)
    return Server(dataclasses.replace(link, port=port, is_echo=True), pids, cores)


def start_agent(stack: contextlib.ExitStack, build: pathlib.Path, link: Target, cores: int, upstream: rivals.Running) -> Server:
    """A DNS thread on each core. The drain is too short for the scheduler to spread them."""
    server = stack.enter_context(rivals.agent(build, ["taskset", "-c", f"0-{cores - 1}"], mix_servers.CATALOG, cores, upstream=upstream))
    threads = {(task / "comm").read_text().strip(): int(task.name) for task in pathlib.Path(f"/proc/{server.pid}/task").iterdir()}
    for core in range(cores):
        os.sched_setaffinity(threads[f"dns-{core}"], {core})
    groups = traffic.every_group(traffic.MIXES["node"])
    dns.warm_up(build, server, dns.write_replay(stack.enter_context(rivals.folder()) / "all", groups, bytes(24), "agent"), groups)
    return Server(dataclasses.replace(link, port=server.port, http_port=server.http_port), [server.pid], cores)


def has_queued_queries(port: int) -> bool:
    rows = [line.split() for line in pathlib.Path("/proc/net/udp").read_text().splitlines()[1:]]
    return any(row[1].endswith(f":{port:04X}") and int(row[4].split(":")[1], 16) for row in rows)


def changes() -> Iterator[bytes]:
    """Requests that each give an instance of another service a new port."""
    for serial in itertools.count():
        i = serial % traffic.NAMES
        body = json.dumps({"Node": f"node-{i // 10}-0", "Address": f"100.0.0.{i // 10}",
                           "Service": {"Service": f"svc-{i}", "Address": rivals.address(i, 0), "Port": 1 + serial % 60001}})
        yield f"PUT /v1/catalog/register HTTP/1.1\r\nHost: localhost\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode()


def measure_drain(generator: Generator, server: Server, records: pathlib.Path, requests: Iterator[bytes] | None) -> float:
    """Answers a second. With `requests`, the catalog changes meanwhile; this process sends them from the server's cores."""
    def send_signal(number: signal.Signals) -> None:
        for pid in server.pids:
            os.kill(pid, number)

    with contextlib.ExitStack() as stack:
        api = stack.enter_context(socket.create_connection(("127.0.0.1", server.target.http_port))) if requests else None

        def drain() -> None:
            os.sched_setaffinity(0, range(server.cores))
            send_signal(signal.SIGCONT)
            while has_queued_queries(server.target.port):
                if api is None or requests is None:
                    time.sleep(0.1)
                    continue
                for _ in range(10):
                    api.sendall(next(requests))
                    time.sleep(1 / (CHANGES_PER_SECOND_AND_CORE * server.cores))
            if api is not None and not api.recv(4096).startswith(b"HTTP/1.1 200"):
                sys.exit("the agent has refused a change")
            time.sleep(0.01)  # For the last batch.

        stack.callback(os.sched_setaffinity, 0, os.sched_getaffinity(0))
        stack.callback(send_signal, signal.SIGCONT)
        send_signal(signal.SIGSTOP)
        counts = generator.fill_queues(server.target, records, drain)
    counts.check(f"port {server.target.port}")
    return counts.answers


def compare(generator: Generator, pairs: dict[str, list[Server]], title: str, rounds: int) -> None:
    """`pairs` has each server with one core and with two."""
    queries, requests = queries_of(WORKLOADS[title]), changes()
    records = {server.target.port: generator.write_records(server.target, queries) for pair in pairs.values() for server in pair}
    rates: dict[str, list[list[float]]] = {name: [] for name in pairs}
    for _ in range(rounds):
        for name, pair in pairs.items():
            rates[name].append([measure_drain(generator, server, records[server.target.port],
                                              requests if title == CHANGING and name == "agent" else None) for server in pair])
    print(title)
    for name, own in rates.items():
        gains = [two / one for one, two in own]
        relative = [gain / (two / one) for gain, (one, two) in zip(gains, rates["echo"])]
        print(f"  {name:8} {spread([one for one, _ in own], ',.0f'):32} {spread([two for _, two in own], ',.0f'):32} "
              f"{spread(gains, '.2f'):22} {spread(relative, '.2f')}", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(usage=(__doc__ or "").removeprefix("Usage: "), allow_abbrev=False)
    parser.add_argument("-rounds", type=int, default=21)
    parser.add_argument("-build", type=pathlib.Path, default=support.ROOT / "build-release")
    options = parser.parse_args()
    if options.rounds < 2:
        sys.exit(f"-rounds is {options.rounds}; expected at least 2")
    enter_namespaces()
    with contextlib.ExitStack() as stack:
        generator = Generator(stack, options.build.resolve(), FILL_SECONDS)
        link = generator.route_loopback(generator.receive_in_batches(generator.connect(queues=2)))
        # As with a card, each core sends on a queue of its own.
        veth.sh(f"cd /sys/class/net/{link.link}/queues; echo 1 >tx-0/xps_cpus; echo 2 >tx-1/xps_cpus")
        upstream = stack.enter_context(mix_servers.upstream(GENERATOR_PIN, True))
        pairs = {"echo": [start_echo(stack, generator.build, link, cores) for cores in (1, 2)],
                 "agent": [start_agent(stack, generator.build, link, cores, upstream) for cores in (1, 2)]}
        print(f"Answers a second: median and quartiles of {options.rounds} rounds. The control is the echo again.")
        print(f"  {'':8} {'one core':32} {'two cores':32} {'gain':22} relative to the echo's gain")
        for title in WORKLOADS:
            compare(generator, pairs | {"control": pairs["echo"]}, title, options.rounds)


if __name__ == "__main__":
    main()
