"""Usage: python3 -m bench.lookup [-rounds R] [-build FOLDER] [-only single|latency|paced|mixes|tcp]

Compares one getaddrinfo over sockets with unbound and a bare responder, in short turns.
Measures getaddrinfo through Pharos with and without the kernel cache, dnsmasq, unbound and systemd-resolved, on an idle
and on a busy machine, with /etc/hosts and the simplest BPF program as limits. Then the share of the `node` and `pod` mixes
that the kernel answers while services change, and TCP beside the cache. Needs root. bench/README.md has the method.
"""
import argparse
import contextlib
import itertools
import json
import os
import pathlib
import random
import shutil
import statistics
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator, Mapping, Sequence

from bench import dns, generator, measure, mix_servers, rivals, traffic
from tests import support
from tests.support import http_client, namespace, over_kernel_cache, veth

NAME = "web.service.consul"
ADDRESSES = [f"127.1.0.{number}" for number in (1, 2, 3)]
LOOKUPS = 5000
PACED_LOOKUPS, PAUSE_US = 2000, 500
SOCKETS, KERNEL, FLOOR, HOSTS = "Pharos, sockets", "Pharos, kernel cache", "floor program", "/etc/hosts"
CHANGES_PER_SECOND, MIX_QUERIES_PER_SECOND, MIX_SECONDS = 100, 10000, 10
# Blocks of a mix that are replayed over and over: enough to ask for each service some ten times.
MIX_BLOCKS = 200
# A Debian that has systemd-resolved, which would change this machine's resolver if it were installed here.
DEBIAN = support.ROOT / "build-packages/debian"
# Without CAP_PERFMON the kernel adds barriers to the BPF programs.
CAPABILITIES = ["setpriv", "--bounding-set=-all,+bpf,+net_admin,+net_bind_service,+sys_nice"]  # The unit has LimitNICE instead.
SERVICES = [{"name": "web", "id": address, "address": address} for address in ADDRESSES]

Way = Callable[[], contextlib.AbstractContextManager[object]]


class Bench:
    """Each way to resolve NAME is a context manager. Servers listen on 127.0.0.1:53."""

    def __init__(self, build: pathlib.Path, place: pathlib.Path) -> None:
        self.build, self.place = build, place
        sources = support.ROOT / "bench/getaddrinfo"
        for program in "lookups", "responder":
            subprocess.run(["cc", "-O2", "-Wall", "-Werror", sources / f"{program}.c", "-o", place / program], check=True)
        clang = next(name for name in ("clang-14", "clang-19", "clang") if shutil.which(name))
        veth.sh(f"{clang} -target bpf -O2 -g -Wall -Werror -I{support.ROOT} -idirafter /usr/include/$({clang} -print-multiarch) "
                f"-c {sources}/floor.bpf.c -o {place}/floor.o")
        # systemd-resolved answers SERVFAIL while no interface has a routable address.
        veth.sh("ip link add uplink up type veth peer name router\nip link set router up\nip address add 192.0.2.1/24 dev uplink")
        for name, text in ("resolv.conf", "nameserver 127.0.0.1\n"), ("hosts", "127.0.0.1 localhost\n"):
            (place / name).write_text(text)
            namespace.put_over(f"/etc/{name}", place / name)

    @contextlib.contextmanager
    def agent(self, port: int = 53, **dns_config: object) -> Iterator[http_client.Client]:
        with rivals.folder() as place:
            config, ports = rivals.write_agent_config(place, services=SERVICES, dns_config=dns_config)
            command: rivals.Command = [*CAPABILITIES, self.build / "agent/pharos", "agent", "-dev", "-config-file", config,
                                       f"-dns-port={port}"]
            with rivals.run(command, port, place / "log", ready=lambda: rivals.loaded(port, NAME)):
                yield http_client.Client(ports["http"])

    @contextlib.contextmanager
    def cache(self, command: rivals.Command) -> Iterator[None]:
        """The command forwards to port 8600, which it asks only once."""
        with self.agent(8600, service_ttl={"*": "1h"}, soa={"min_ttl": 3600}), \
                rivals.run(command, 53, self.place / "log", ready=lambda: rivals.loaded(53, NAME)):
            yield

    def dnsmasq(self) -> contextlib.AbstractContextManager[None]:
        return self.cache(["/usr/sbin/dnsmasq", "-k", "-C", "/dev/null", "-R", "-h", "-z", "-a", "127.0.0.1", "--pid-file=",
                           "-S", "127.0.0.1#8600"])

    def unbound(self) -> contextlib.AbstractContextManager[None]:
        rivals.write_forwarding_unbound_config(self.place, 53, 8600)
        return self.cache([rivals.PROGRAMS["unbound"], "-d", "-c", self.place / "unbound.conf"])

    def resolved(self) -> contextlib.AbstractContextManager[None]:
        (self.place / "resolved.conf").write_text("[Resolve]\nDNS=127.0.0.1:8600\nCacheFromLocalhost=yes\nLLMNR=no\n"
                                                  "MulticastDNS=no\nDNSSEC=no\nDNSStubListenerExtra=127.0.0.1\n")
        return self.cache(["unshare", "--mount", "sh", "-ec", f"""cd {DEBIAN}
            mount -t tmpfs none run; mkdir run/systemd; mount -t proc none proc; mount --rbind /dev dev
            mount --bind {self.place}/resolved.conf etc/systemd/resolved.conf
            exec chroot . /lib/systemd/systemd-resolved"""])

    @contextlib.contextmanager
    def floor(self) -> Iterator[None]:
        veth.sh(f"tc qdisc add dev lo clsact\ntc filter add dev lo egress bpf da obj {self.place}/floor.o sec tc")
        yield
        veth.sh("tc qdisc del dev lo clsact")

    @contextlib.contextmanager
    def hosts(self) -> Iterator[None]:
        (self.place / "hosts").write_text("".join(f"{address} {NAME}\n" for address in ADDRESSES))
        yield
        (self.place / "hosts").write_text("127.0.0.1 localhost\n")

    def look_up(self, count: int = LOOKUPS, pause_us: int = 0) -> list[float]:
        output = subprocess.check_output([self.place / "lookups", NAME, str(count), str(pause_us)], text=True)
        return [float(word) for word in output.split()]


@contextlib.contextmanager
def busy_machine() -> Iterator[None]:
    with contextlib.ExitStack() as stack:
        for _ in os.sched_getaffinity(0):
            stack.callback(stack.enter_context(subprocess.Popen(["sh", "-c", "while :; do :; done"])).kill)
        yield


def measure_single(bench: Bench, rounds: int) -> None:
    """The differences are a few percent, so all servers run at once and take many short turns."""
    hosts = {SOCKETS: "127.0.0.1", "unbound": "127.0.0.2", "bare responder": "127.0.0.3", "control": "127.0.0.1"}
    config = bench.place / "local.conf"
    config.write_text(f'server:\n interface: {hosts["unbound"]}\n username: ""\n chroot: ""\n pidfile: ""\n local-zone: "consul." static\n'
                      + "".join(f' local-data: "{NAME}. A {address}"\n' for address in ADDRESSES))
    commands: list[rivals.Command] = [[rivals.PROGRAMS["unbound"], "-d", "-c", config], [bench.place / "responder", hosts["bare responder"]]]

    def median_at(host: str, count: int, pause_us: int) -> float:
        (bench.place / "resolv.conf").write_text(f"nameserver {host}\n")
        return bench.look_up(count, pause_us)[0]
    with bench.agent(), contextlib.ExitStack() as stack:
        for command in commands:
            stack.callback(stack.enter_context(subprocess.Popen(command, stderr=subprocess.DEVNULL)).kill)
        support.until(lambda: all(f"{host}:53" in veth.sh("ss -Hlun") for host in hosts.values()), "the servers listen")
        for count, pause_us in (300, 0), (20, 2000):
            turns = [[median_at(host, count, pause_us) for host in hosts.values()] for _ in range(10 * rounds)]
            print(f"getaddrinfo with pauses of {pause_us} microseconds: its time, and that divided by the agent's in the same turn.")
            for column, name in enumerate(hosts):
                print(f"  {name:22}{statistics.median(turn[column] for turn in turns):8.1f}"
                      f"{statistics.median(turn[column] / turn[0] for turn in turns):8.3f}")


def measure_latency(bench: Bench, rounds: int) -> None:
    ways: dict[str, Way] = {
        HOSTS: bench.hosts, FLOOR: bench.floor, KERNEL: lambda: bench.agent(kernel_cache=["lo"]), SOCKETS: bench.agent,
        "dnsmasq": bench.dnsmasq, "unbound": bench.unbound, "systemd-resolved": bench.resolved}
    runs: dict[str, list[list[float]]] = {name: [] for name in ways}
    for _, (name, way) in itertools.product(range(rounds), ways.items()):
        with way():
            bench.look_up()
            idle = bench.look_up()
            with busy_machine():
                runs[name].append(idle + bench.look_up())
    print(f"getaddrinfo in microseconds; the median of {rounds} rounds.")
    print(f"  {'':22}{'idle: median':>14}{'99th':>8}{'busy: median':>14}{'99th':>8}")
    for name, own in runs.items():
        print("  {:22}{:14.1f}{:8.1f}{:14.1f}{:8.1f}".format(name, *map(statistics.median, zip(*own))))

    def ratio(name: str, other: str, column: int) -> str:
        return generator.spread([ours[column] / theirs[column] for ours, theirs in zip(runs[name], runs[other])], ".2f")
    print(f"  Idle median, kernel cache / floor: {ratio(KERNEL, FLOOR, 0)}; goal 1.15")
    print(f"  Busy 99th percentile, sockets / kernel cache: {ratio(SOCKETS, KERNEL, 3)}; goal 10")


def measure_paced(bench: Bench, rounds: int) -> None:
    """A caller that sleeps between lookups is not preempted, so what remains is the wait for the server."""
    ways: dict[str, Way] = {FLOOR: bench.floor, KERNEL: lambda: bench.agent(kernel_cache=["lo"]), SOCKETS: bench.agent}
    runs: dict[str, list[list[float]]] = {name: [] for name in ways}
    for _, (name, way) in itertools.product(range(rounds), ways.items()):
        with way(), busy_machine():
            runs[name].append(bench.look_up(PACED_LOOKUPS, PAUSE_US))
    print(f"On the busy machine, with pauses of {PAUSE_US} microseconds: the median and the 99th percentile.")
    for name, own in runs.items():
        print("  {:22}{:14.1f}{:8.1f}".format(name, *map(statistics.median, zip(*own))))


@contextlib.contextmanager
def changing_services(http: http_client.Client) -> Iterator[list[int]]:
    """Moves an instance of a random service to another port, CHANGES_PER_SECOND times a second. Yields their statuses."""
    end, chance = threading.Event(), random.Random(1)
    statuses: list[int] = []

    def change() -> None:
        began = time.monotonic()
        while not end.wait(max(began + len(statuses) / CHANGES_PER_SECOND - time.monotonic(), 0)):
            number = chance.randrange(traffic.NAMES)
            statuses.append(http.put("catalog/register", {
                "Node": f"node-{number // 10}-0", "SkipNodeUpdate": True, "Service": {
                    "Service": f"svc-{number}", "Address": rivals.address(number, 0), "Port": 1 + len(statuses)}}).status)
    thread = threading.Thread(target=change)
    thread.start()
    try:
        yield statuses
    finally:
        end.set()
        thread.join()


@contextlib.contextmanager
def catalog_agent(build: pathlib.Path, place: pathlib.Path, interfaces: Sequence[str],
                  upstream: rivals.Running | None = None) -> Iterator[Mapping[str, int]]:
    config, ports = rivals.write_agent_config(place, upstream=upstream, dns_config={"kernel_cache": interfaces})
    log = place / "log"
    command: rivals.Command = [*CAPABILITIES, build / "bench/catalog_agent/catalog_agent", config, *map(str, mix_servers.CATALOG)]
    with rivals.run(command, ports["dns"], log, ready=lambda: "ready" in log.read_text()):
        yield ports


def measure_mix(build: pathlib.Path, name: str) -> None:
    mix = traffic.MIXES[name]
    with rivals.folder() as place, mix_servers.upstream([], cached=True) as upstream, \
            catalog_agent(build, place, ["lo"], upstream) as ports:
        http = http_client.Client(ports["http"])
        every_group = traffic.every_group(mix)
        dns.ask(build, ports["dns"], 60, [*dns.write_replay(place / "all", every_group, b"", "agent"), "-sockets", "16",
                                          "-count", str(2 * sum(map(len, every_group)))])
        replay = dns.write_replay(place / "mix", traffic.draw(mix, MIX_BLOCKS, seed=1), b"", "agent")
        before = int(over_kernel_cache.state(http)["hits"])
        with changing_services(http) as statuses:
            result = dns.ask(build, ports["dns"], MIX_SECONDS, [*replay, *dns.REAL_LOAD, "-rate", str(MIX_QUERIES_PER_SECOND)])
        share = (int(over_kernel_cache.state(http)["hits"]) - before) / result["sent"]
    print(f"  {name:5} {share:.1%} of {result['answered_per_second']:,} queries a second, during "
          f"{statuses.count(200) / result['seconds']:.0f} changes a second; goal 90%")


def measure_tcp(build: pathlib.Path, rounds: int) -> None:
    def stream(clients: veth.Network, address: str) -> float:
        with subprocess.Popen([*measure.pin(0), "iperf3", "-s", "-1", "-B", address], stdout=subprocess.DEVNULL):
            support.until(lambda: veth.sh("ss -Hltn sport 5201"), "iperf3 listens")
            report = json.loads(clients.sh(" ".join(measure.pin(1)) + f" iperf3 -J -n 1G -c {address}"))
        return float(report["end"]["sum_received"]["bits_per_second"])

    with veth.Network() as clients, rivals.folder() as place:
        for number, link in enumerate(["cached", "plain"]):
            clients.connect(link, number)
            clients.sh(f"ethtool -K {link} tx on")
        with catalog_agent(build, place, ["cached"]):
            ratios = [stream(clients, veth.server_address(0)) / stream(clients, veth.server_address(1)) for _ in range(rounds)]
    print(f"One TCP stream over a veth with the cache, relative to one without: {generator.spread(ratios, '.3f')}; goal 0.97")


def main() -> None:
    parser = argparse.ArgumentParser(usage=(__doc__ or "").removeprefix("Usage: "))
    parser.add_argument("-rounds", type=int, default=9)
    parser.add_argument("-build", default="build-release")
    parser.add_argument("-only", choices=["single", "latency", "paced", "mixes", "tcp"])
    options = parser.parse_args()
    if os.geteuid() != 0:
        sys.exit("this benchmark needs root")
    if options.rounds < 2:
        sys.exit(f"-rounds is {options.rounds}; expected at least 2")
    namespace.enter()
    namespace.put_empty_over("/run")
    build = support.ROOT / options.build
    parts = {"single": measure_single, "latency": measure_latency, "paced": measure_paced}
    if options.only in (None, *parts):
        with rivals.folder() as place:
            bench = Bench(build, place)
            for name in [options.only] if options.only else parts:
                parts[name](bench, options.rounds)
    if options.only in (None, "mixes"):
        print("Answered in the kernel:")
        for name in "node", "pod":
            measure_mix(build, name)
    if options.only in (None, "tcp"):
        measure_tcp(build, 5 * options.rounds)


if __name__ == "__main__":
    main()
