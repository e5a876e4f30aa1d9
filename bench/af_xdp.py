"""Usage: python3 -m bench.af_xdp [-seconds S] [-rounds R] [-build FOLDER] [-only cache]

Measures answers a second over veth, with the `forwarder` mix from 2,000 source ports: a bare AF_XDP echo,
and the agent and Knot DNS, each with AF_XDP and with sockets. Also the CPU time of the kernel cache with XDP_TX,
overload, a flood under the rate limit, and TCP beside AF_XDP. Needs root and two cores. bench/README.md has the method.
"""
import argparse
import contextlib
import json
import pathlib
import statistics
import subprocess
import sys
import time
import urllib.request
from collections.abc import Iterator

ROOT = pathlib.Path(__file__).resolve().parent.parent
from bench import measure, rivals, traffic
from bench.generator import GENERATOR_PIN, SERVER_PIN, UNLIMITED, Counts, Generator, Target, enter_namespaces, kernel_seconds, queries_of, spread
from tests import support
from tests.support import veth

CATALOG = (traffic.NAMES, traffic.INSTANCES)
# Offered load, as a multiple of the capacity.
BELOW_CAPACITY, SATURATED, OVERLOADED = 0.8, 1.15, 2.15
# The capabilities of debian/xdp.conf. Without CAP_PERFMON the kernel adds barriers to the BPF program.
DROP_IN = ["setpriv", "--bounding-set=-all,+bpf,+net_admin,+net_raw,+ipc_lock"]
RATE_LIMIT = {"responses_per_second": 100}
FLOOD_PER_QUIET = 99
ECHO, XDP, SOCKETS, KNOT, KNOT_XDP = "echo, AF_XDP", "Pharos, AF_XDP", "Pharos, sockets", "Knot, sockets", "Knot, AF_XDP"
CACHE = "Pharos, XDP_TX"
GOALS = {ECHO: 0.88, SOCKETS: 1.5, KNOT: 2.9}


class Bench(Generator):
    def start_echo(self) -> Target:
        target = self.connect()
        process = subprocess.Popen([*SERVER_PIN, self.build / "bench/xdp/echo", target.link], stdout=subprocess.PIPE)
        self.stack.callback(process.kill)
        if process.stdout is None or not process.stdout.readline():
            sys.exit("the echo did not start")
        target.has_cookies, target.is_echo, target.pid = False, True, process.pid
        return self.receive_in_batches(target)

    def start_agent(self, xdp: bool, limited: bool = False, cache: bool = False) -> Target:
        target, place = self.connect(), self.stack.enter_context(rivals.folder())
        config, ports = rivals.write_agent_config(
            place, addresses={"dns": f"127.0.0.1 {target.address}"},
            dns_config={"threads": 1, "xdp": [target.link] if xdp else [], "rate_limit": RATE_LIMIT if limited else {},
                        "kernel_cache": [target.link] if cache else []})
        target.port, target.http_port = ports["dns"], ports["http"]
        command: rivals.Command = [*SERVER_PIN, *DROP_IN, self.build / "bench/catalog_agent/catalog_agent", config,
                                   *map(str, CATALOG)]
        log = place / "log"
        target.pid = self.stack.enter_context(rivals.run(command, target.port, log, ready=lambda: "ready" in log.read_text())).pid
        return self.receive_in_batches(target)

    def start_knot(self, xdp: bool) -> Target | None:
        """None if its XDP mode does not start."""
        target, place = self.connect(), self.stack.enter_context(rivals.folder())
        [target.port] = support.free_ports(1)
        rivals.write_zone(place / "consul.zone", CATALOG)
        rivals.write_knot_config(place, target.port, {"consul.": "consul.zone"}, cookies=True)
        with (place / "knot.conf").open("a") as config:
            config.write(f"server:\n  listen: {target.address}@{target.port}\n")
            config.write(f"xdp:\n  listen: {target.link}@{target.port}\n" if xdp else "")
        try:
            server = self.stack.enter_context(rivals.run(
                [*SERVER_PIN, rivals.PROGRAMS["knot"], "-c", place / "knot.conf"], target.port, place / "log",
                ready=lambda: rivals.loaded(target.port)))
        except SystemExit as error:
            if not xdp:
                raise
            print(f"{KNOT_XDP} is left out: " + str(error).strip().splitlines()[-2])
            return None
        # Its XDP threads choose their own cores.
        subprocess.run(["taskset", "-a", "-p", "-c", "0", str(server.pid)], check=True, stdout=subprocess.DEVNULL)
        return self.receive_in_batches(target)


def flood_with_quiet_client() -> Iterator[tuple[int, traffic.Query]]:
    [[flood]] = traffic.by_unbound(traffic.srv(0))
    for number in range(500):
        yield from [(0, flood)] * FLOOD_PER_QUIET
        yield 1, traffic.by_unbound(*traffic.found(traffic.service(number), traffic.INSTANCES))[0][0]


def check_xdp_answered(target: Target) -> None:
    with urllib.request.urlopen(f"http://127.0.0.1:{target.http_port}/v1/agent/self") as reply:
        state = json.load(reply)["Stats"][f"xdp_{target.link}"]
    passed = sum(int(count) for key, count in state.items() if key.startswith("passed_"))
    if int(state["queries"]) < 100 * passed or state["mode"] == "sockets":
        sys.exit(f"AF_XDP took less than 99 % of the packets: {state}")


def measure_throughput(bench: Bench, targets: dict[str, Target], rounds: int) -> None:
    mix = queries_of(traffic.MIXES["forwarder"])
    records = {name: bench.write_records(target, mix) for name, target in targets.items()}
    runs: dict[str, list[Counts]] = {name: [] for name in targets}
    for _ in range(rounds):
        for name, target in targets.items():
            runs[name].append(bench.send(target, records[name], UNLIMITED)[0])
            runs[name][-1].check(name)
    check_xdp_answered(targets[XDP])
    print(f"Median and quartiles of {rounds} rounds. A server is saturated if it is sent more than it answers.")
    print(f"  {'':16} {'answers a second':30} {'sent / answers':22} {XDP} / this")
    for name, own in runs.items():
        ratio = spread([ours.answers / theirs.answers for ours, theirs in zip(runs[XDP], own)], ".2f")
        print(f"  {name:16} {spread([run.answers for run in own], ',.0f'):30} "
              f"{spread([run.sent / run.answers for run in own], '.2f'):22} "
              f"{'' if name == XDP else ratio}{f', goal {GOALS[name]}' if name in GOALS else ''}")


def cpu_seconds(target: Target) -> float:
    """Of the server, of the thread that receives on its interface, and of deferred softirqs. Other softirqs run in these."""
    return measure.cpu_seconds(target.pid) + kernel_seconds(f"napi/{target.link}-|ksoftirqd/")


def measure_cache(bench: Bench, targets: dict[str, Target], rounds: int) -> None:
    """At a rate that all of them answer. A run takes a second, as XDP_TX begins a moment after the generator has attached."""
    whole = queries_of(traffic.MIXES["forwarder"])
    print(f"Nanoseconds of CPU time for each answer, with all softirq time, in {rounds} rounds; and relative to the echo.")
    for title, mix in ("without cookies", [each for each in whole if not each[1].cookie]), ("the whole mix", whole):
        records = {name: bench.write_records(target, mix) for name, target in targets.items()}
        rate = BELOW_CAPACITY * bench.send(targets[XDP], records[XDP], UNLIMITED)[0].answers
        costs: dict[str, list[float]] = {name: [] for name in targets}
        for _ in range(rounds):
            for name, target in targets.items():
                before = cpu_seconds(target)
                counts = bench.send(target, records[name], rate, seconds=1)[0]
                counts.check(name)
                costs[name].append(1e9 * (cpu_seconds(target) - before) / counts.answers)
        for name, own in costs.items():
            ratio = spread([ours / echo for ours, echo in zip(own, costs[ECHO])], ".2f")
            print(f"  {title:16} {name:16} {spread(own, ',.0f'):26} {'' if name == ECHO else ratio}{', goal below 1' * (name == CACHE)}")


@contextlib.contextmanager
def third_of_the_core() -> Iterator[None]:
    """Two busy loops take the rest, so that the generator can send twice what the server answers."""
    with contextlib.ExitStack() as stack:
        for _ in range(2):
            stack.callback(stack.enter_context(subprocess.Popen([*SERVER_PIN, "sh", "-c", "while :; do :; done"])).kill)
        yield


def measure_overload(bench: Bench, target: Target, limited: Target, rounds: int) -> None:
    """`limited` is the same server with the rate limit on."""
    records = bench.write_records(target, queries_of(traffic.MIXES["forwarder"]))
    flood = bench.write_records(limited, list(flood_with_quiet_client()))
    estimate = statistics.median(bench.send(target, records, UNLIMITED)[0].answers for _ in range(5))
    sent, kept, flooded, quiet_share = [], [], [], []
    for _ in range(rounds):
        capacity = bench.send(target, records, SATURATED * estimate)[0].answers
        overloaded = bench.send(target, records, OVERLOADED * capacity)[0]
        sent.append(overloaded.sent / capacity)
        kept.append(overloaded.answers / capacity)
        loud, quiet = bench.send(limited, flood, 2 * capacity)
        flooded.append((loud.sent + quiet.sent) / capacity)
        quiet_share.append(quiet.answers / quiet.sent)
    print(f"  sent {spread(sent, '.2f')} times the capacity, it answers {spread(kept, '.2f')} times it; goal 0.95")
    print(f"  with a flood of {spread(flooded, '.2f')} times it, a quiet client gets {spread(quiet_share, '.1%')} answered")


def measure_tcp(bench: Bench, targets: dict[str, Target]) -> None:
    print("One TCP stream into the server's interface, Gbit/s.")
    for name in XDP, SOCKETS:
        target = targets[name]
        # As a veth is by default.
        veth.sh(f"echo 0 >/sys/class/net/{target.link}/threaded\nethtool -K {target.link} gro off")
        bench.clients.sh(f"ethtool -K {target.link} tx on")
        with subprocess.Popen([*SERVER_PIN, "iperf3", "-s", "-1", "-B", target.address], stdout=subprocess.DEVNULL):
            while not veth.sh("ss -Hltn sport 5201"):
                time.sleep(0.01)
            report = json.loads(bench.clients.sh(" ".join(GENERATOR_PIN) + f" iperf3 -J -t 2 -c {target.address}"))
        print(f"  {name:16} {report['end']['sum_received']['bits_per_second'] / 1e9:.1f}")


def main() -> None:
    parser = argparse.ArgumentParser(usage=(__doc__ or "").removeprefix("Usage: "))
    parser.add_argument("-seconds", type=float, default=0.3)
    parser.add_argument("-rounds", type=int, default=41)
    parser.add_argument("-build", default="build-release")
    parser.add_argument("-only", choices=["cache"])
    options = parser.parse_args()
    if options.rounds < 2:
        sys.exit(f"-rounds is {options.rounds}; expected at least 2")
    enter_namespaces()
    with contextlib.ExitStack() as stack:
        bench = Bench(stack, ROOT / options.build, options.seconds)
        started = {ECHO: bench.start_echo(), XDP: bench.start_agent(xdp=True), SOCKETS: bench.start_agent(xdp=False),
                   KNOT: bench.start_knot(xdp=False), KNOT_XDP: bench.start_knot(xdp=True)}
        targets = {name: target for name, target in started.items() if target is not None}
        measure_cache(bench, {ECHO: targets[ECHO], XDP: targets[XDP], CACHE: bench.start_agent(xdp=True, cache=True)},
                      max(options.rounds // 4, 2))
        if options.only:
            return
        measure_throughput(bench, targets, options.rounds)
        print(f"Overload of {SOCKETS}:")
        measure_overload(bench, targets[SOCKETS], bench.start_agent(xdp=False, limited=True), options.rounds)
        print(f"Overload of {XDP}, on a third of a core:")
        limited = bench.start_agent(xdp=True, limited=True)
        with third_of_the_core():
            measure_overload(bench, targets[XDP], limited, options.rounds)
        check_xdp_answered(limited)
        measure_tcp(bench, targets)


if __name__ == "__main__":
    main()
