"""Usage: python3 -m bench.capacity [-seconds S] [-rounds R] [-only WORKLOAD,...] [-servers NAME,...] [-build FOLDER] [-out FILE]

Measures how many queries a second one core answers over sockets, from 2,000 source ports: the agent, a bare echo, Knot DNS, NSD,
unbound and dnsdist, and CoreDNS and Consul if they are on the PATH. They take R (31) turns of S (0.2) seconds each. Writes the
medians to FILE (build-release/capacity.json). Needs root and two cores. bench/README.md has the method.
"""
import argparse
import contextlib
import dataclasses
import json
import pathlib
import random
import shutil
import socket
import statistics
import sys
import time
from collections.abc import Sequence

from bench import dns, measure, mix_servers, rivals, traffic
from bench.generator import GENERATOR_PIN, SERVER_PIN, Generator, Queries, Target, enter_namespaces, kernel_seconds, queries_of, spread
from tests import support

# The offered load, as a multiple of the server's capacity. Much more would measure how it copes with overload.
OFFERED = 1.3
# A turn counts if the server left this share of the queries unanswered, and was this busy.
UNANSWERED_MIN, BUSY_MIN = 0.03, 0.95
RECURSOR_BUSY_MAX = 0.01
PADDED_ECHO, CONTROL = "echo, padded", "control"
AUTHORITATIVE = ("knot", "nsd", "coredns", "consul")
CACHING = ("knot", "nsd", "unbound", "dnsdist", "coredns")


@dataclasses.dataclass
class Workload:
    """The first server is the agent, which the others are compared with."""
    mix: traffic.Mix
    servers: Sequence[str]
    names: int = traffic.NAMES


WORKLOADS = {
    "A": Workload(traffic.ADDRESSES, ("agent", "echo", *CACHING, "consul")),
    "records": Workload(traffic.OWN_RECORDS, ("agent, records", "echo"), traffic.RECORD_NAMES),
    "SRV": Workload(traffic.SRV_RECORDS, ("agent", PADDED_ECHO, "knot", "nsd")),
    "node": Workload(traffic.MIXES["node"], ("agent", "echo", *CACHING)),
    "steered": Workload(traffic.ADDRESSES, ("agent", "agent, split", "agent, large split")),
    "forwarder": Workload(traffic.MIXES["forwarder"], ("agent", "echo", *AUTHORITATIVE)),
    "pod": Workload(traffic.MIXES["pod"], ("agent", "echo", *CACHING)),
    "production": Workload(traffic.MIXES["node"], ("agent, production", PADDED_ECHO), mix_servers.LARGE_CATALOG[0]),
    "signed": Workload(traffic.MIXES["forwarder"], ("agent, signed", "echo", PADDED_ECHO, "knot, signed")),
}


@dataclasses.dataclass
class Contestant:
    name: str
    server: rivals.Running
    target: Target
    records: pathlib.Path
    estimate: float = 0


@dataclasses.dataclass
class Turn:
    answers: float  # A second.
    unanswered: float  # A share of the queries.
    busy: float  # A share of the core.

    @property
    def counts(self) -> bool:
        """Whether the server was the limit."""
        return self.unanswered >= UNANSWERED_MIN and self.busy >= BUSY_MIN


def cpu_seconds(server: rivals.Running) -> float:
    """With the softirqs that were deferred on its core."""
    return server.total(measure.cpu_seconds) + kernel_seconds("ksoftirqd/0$")


def wait_until_idle(server: rivals.Running) -> None:
    """A server that is still answering would slow the next one."""
    def is_idle() -> bool:
        before = server.total(measure.cpu_seconds)
        time.sleep(0.02)
        return server.total(measure.cpu_seconds) - before < 0.002
    support.until(is_idle, "the server is idle", 60, pause=0)


def take_turn(generator: Generator, contestant: Contestant, rate: float) -> Turn:
    before = cpu_seconds(contestant.server)
    counts = generator.send(contestant.target, contestant.records, rate)[0]
    busy = (cpu_seconds(contestant.server) - before) / generator.seconds
    counts.check(contestant.name)
    wait_until_idle(contestant.server)
    return Turn(counts.answers, 1 - counts.answers / counts.sent, busy)


def estimate_capacity(generator: Generator, contestant: Contestant) -> float:
    """The most that it answers under a rising load."""
    rate, best = 5_000.0, 0.0
    while rate < 3 * best or not best:
        best = max(best, take_turn(generator, contestant, rate).answers)
        rate *= 1.6
    return best


def mean_growth(port: int, queries: Queries) -> int:
    """By how many bytes the server's responses are longer than the queries."""
    with socket.socket(type=socket.SOCK_DGRAM) as client:
        client.settimeout(5)
        client.connect(("127.0.0.1", port))
        growth = []
        for _, query in queries[:2000]:
            sent = client.send(query.message(bytes(24)))
            growth.append(len(client.recv(4096)) - sent)
    return round(statistics.mean(growth))


def start_contestants(stack: contextlib.ExitStack, generator: Generator, link: Target, recursor: rivals.Running, workload: Workload,
                      names: Sequence[str]) -> list[Contestant]:
    queries, every_group = queries_of(workload.mix, workload.names), traffic.every_group(workload.mix)
    cookies = any(query.cookie for _, query in queries)
    place = stack.enter_context(rivals.folder())
    setup = mix_servers.Setup(generator.build, SERVER_PIN, recursor, cookies, True)
    contestants: list[Contestant] = []
    for name in names:
        is_echo = name.startswith("echo")
        padding = ["pad", str(mean_growth(contestants[0].server.port, queries))] if name == PADDED_ECHO else []
        server = stack.enter_context(rivals.echo(setup.build, setup.pin, mix_servers.CATALOG, *padding) if is_echo
                                     else mix_servers.SERVERS[name](setup))
        target = dataclasses.replace(link, port=server.port, is_echo=is_echo, signs=name.endswith("signed"),
                                     has_cookies=cookies and not is_echo and name not in mix_servers.OPTIONAL)
        if not is_echo:
            # This fills the caches, and also checks the ID and question of each response.
            cookie = traffic.fetch_cookie(server.port) if target.has_cookies else bytes(24)
            dns.warm_up(setup.build, server, dns.write_replay(place / "all", every_group, cookie, name), every_group)
        contestants.append(Contestant(name, server, target, generator.write_records(target, queries)))
        contestants[-1].estimate = estimate_capacity(generator, contestants[-1])
    return [*contestants, dataclasses.replace(contestants[0], name=CONTROL)]


def compare(generator: Generator, contestants: Sequence[Contestant], rounds: int) -> dict[str, float]:
    """Prints a table, and returns the medians of those that were the limit in most of their turns."""
    turns: dict[str, list[Turn]] = {each.name: [] for each in contestants}
    for seed in range(rounds):
        # In a fixed order, one server would always follow the slowest.
        for each in random.Random(seed).sample(contestants, len(contestants)):
            turns[each.name].append(turn := take_turn(generator, each, OFFERED * each.estimate))
            # A guess that is too low would hide a faster turn.
            each.estimate = max(each.estimate, turn.answers)
    print(f"  {'':18} {'answers a second':32} {'agent / this':22} turns that count")
    medians = {}
    for name, own in turns.items():
        counted = [turn.answers for turn in own if turn.counts]
        ratios = [ours.answers / theirs.answers for ours, theirs in zip(turns[contestants[0].name], own) if ours.counts and theirs.counts]
        if len(ratios) <= max(rounds // 2, 1):
            print(f"  {name:18} left out: only in {len(ratios)} of {rounds} rounds were both it and the agent the limit; "
                  f"it was {statistics.median(turn.busy for turn in own):.0%} busy, "
                  f"and left {statistics.median(turn.unanswered for turn in own):.0%} unanswered")
            continue
        medians[name] = round(statistics.median(counted), -2)
        print(f"  {name:18} {spread(counted, ',.0f'):32} {spread(ratios, '.2f'):22} {len(counted)}", flush=True)
    return medians


def main() -> None:
    parser = argparse.ArgumentParser(usage=(__doc__ or "").removeprefix("Usage: "), allow_abbrev=False)
    parser.add_argument("-seconds", type=float, default=0.2)
    parser.add_argument("-rounds", type=int, default=31)
    parser.add_argument("-only", default=",".join(WORKLOADS))
    parser.add_argument("-servers", default=",".join([*rivals.PROGRAMS, *filter(shutil.which, mix_servers.OPTIONAL)]))
    parser.add_argument("-build", type=pathlib.Path, default=support.ROOT / "build-release")
    parser.add_argument("-out", type=pathlib.Path)
    options = parser.parse_args()
    if not set(options.only.split(",")) <= set(WORKLOADS):
        sys.exit(f'-only is "{options.only}"; expected some of {",".join(WORKLOADS)}')
    if options.rounds < 2:
        sys.exit(f"-rounds is {options.rounds}; expected at least 2")
    enter_namespaces()
    wanted, results = {"agent", "echo", *options.servers.split(",")}, {}
    with contextlib.ExitStack() as stack:
        generator = Generator(stack, options.build.resolve(), options.seconds)
        link = generator.route_loopback(generator.receive_in_batches(generator.connect()))
        print(f"Median and quartiles of {options.rounds} rounds.")
        for title in options.only.split(","):
            print(title, flush=True)
            names = [name for name in WORKLOADS[title].servers if name.split(",")[0] in wanted]
            with contextlib.ExitStack() as servers:
                recursor = servers.enter_context(mix_servers.upstream(GENERATOR_PIN, True))
                contestants = start_contestants(servers, generator, link, recursor, WORKLOADS[title], names)
                before = recursor.total(measure.cpu_seconds)
                results[title] = compare(generator, contestants, options.rounds)
                # A server that misses its cache would be measured unfairly.
                used = recursor.total(measure.cpu_seconds) - before
                if used > RECURSOR_BUSY_MAX * options.rounds * options.seconds * len(contestants):
                    sys.exit(f"the recursor used {used:.2f} s of CPU time; expected all answers to be cached")
    out = options.out or options.build / "capacity.json"
    out.write_text(json.dumps(results, indent=1) + "\n")
    print(f"written to {out}")


if __name__ == "__main__":
    main()
