"""Usage: python3 -m bench.churn [-follower] [-seconds S] [-samples N] [-rates R,...] [-soak SECONDS]
       [-build FOLDER]

Measures lookups while services are registered. An agent with 1,000 services of three instances, all
of it on one core, is asked for A in turns at rest and under R (1,000 and 10,000) registrations a
second by HTTP over 64 connections, each of which changes a service. The load and who registers share
the other core. With -follower that agent is a node's, which follows a server; the server, where the
services are registered, is on the other core, too.

Told are: lookups a second; what part of its CPU time at rest the load still had; CPU time of the DNS
thread for a lookup and of all other threads for a registration; how many lookups a second the agent's
core would have time for, by those two; p99 at 5,000 lookups a second; how long until a registration
is acknowledged and whether DNS then has it.

-soak does everything together for so long: full load, registrations, reloads, and outside names from
a recursor; then lost replies, what the kernel dropped and memory are told. See bench/README.md.
"""
import argparse
import contextlib
import json
import pathlib
import random
import resource
import signal
import socket
import subprocess
import sys
import time
import urllib.request
from collections.abc import Callable, Iterable
from typing import Any

ROOT = pathlib.Path(__file__).resolve().parent.parent
from bench import rivals
from bench.measure import cpu_seconds, pin, resident_megabytes
from tests.support import namespace

SERVICES, INSTANCES = 1000, 3
AGENT_CORE, LOAD_CORE = 0, 1
A = ["-pattern", "svc-%d.service.consul", "-type", "A", "-rcode", "0", "-answers", "3"]


class Registrations:
    """Registers at a rate (0: not at all) for `seconds`, beginning with the block, which ends no
    sooner; `told` is then what bench/registrations says of it."""

    def __init__(self, build: pathlib.Path, port: int, rate: int, seconds: float) -> None:
        self._command: rivals.Command = [
            *pin(LOAD_CORE), build / "bench/registrations/registrations",
            f"127.0.0.1:{port}", str(rate), "64", str(seconds)]
        self._rate = rate
        self.told: dict[str, float] = {"registered": 0, "refused": 0, "unanswered": 0, "per_second": 0}

    def __enter__(self) -> "Registrations":
        if self._rate:
            self._process = subprocess.Popen(self._command, stdout=subprocess.PIPE, text=True)
        return self

    def __exit__(self, *_: object) -> None:
        if self._rate:
            self.told = json.loads(self._process.communicate()[0])

    def check(self) -> None:
        if self.told["refused"] + self.told["unanswered"] > 0:
            sys.exit(f"not every registration was taken: {self.told}")


def fill(port: int) -> None:
    """The services that are asked for."""
    with socket.create_connection(("127.0.0.1", port)) as connection:
        for j in range(INSTANCES):
            for i in range(SERVICES):
                body = json.dumps({"Node": f"node-{j}", "Address": f"10.0.0.{j + 1}", "Service": {
                    "Service": f"svc-{i}", "Port": 8000 + j,
                    "Address": rivals.address(i, j)}}).encode()
                connection.sendall(b"PUT /v1/catalog/register HTTP/1.1\r\nHost: agent\r\n"
                                   b"Content-Length: " + str(len(body)).encode() + b"\r\n\r\n" + body)
                if b" 200 " not in connection.recv(65536):
                    sys.exit(f"svc-{i} was refused")


def load(build: pathlib.Path, port: int, seconds: float, *options: str,
         judged: bool = True) -> dict[str, Any]:
    run = subprocess.run([*pin(LOAD_CORE), build / "bench/load/load", "-server",
                          f"127.0.0.1:{port}", "-seconds", str(seconds), *options],
                         stdout=subprocess.PIPE, text=True, check=False)
    if judged and run.returncode != 0:
        sys.exit(f"the load generator is not content:\n{run.stdout}")
    return json.loads(run.stdout)


def acknowledgements(http_port: int, dns_port: int, count: int) -> list[float]:
    """Milliseconds until each registration was acknowledged, sorted; each must then be in DNS."""
    took = []
    with socket.create_connection(("127.0.0.1", http_port)) as connection:
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as asker:
            asker.connect(("127.0.0.1", dns_port))
            asker.settimeout(2)
            for i in range(count):
                name = f"fresh-{i}"
                body = json.dumps({"Node": "fresh", "Address": "10.9.0.2", "Service": {
                    "Service": name, "Port": 80}}).encode()
                text = (b"PUT /v1/catalog/register HTTP/1.1\r\nHost: agent\r\nContent-Length: "
                        + str(len(body)).encode() + b"\r\n\r\n" + body)
                began = time.perf_counter()
                connection.sendall(text)
                reply = connection.recv(65536)
                took.append((time.perf_counter() - began) * 1000)
                if b" 200 " not in reply:
                    sys.exit(f"a registration was refused: {reply!r}")
                qname = b"".join(bytes([len(part)]) + part.encode()
                                 for part in (name, "service", "consul"))
                asker.send(b"\0\1\1\0\0\1\0\0\0\0\0\0" + qname + b"\0\0\1\0\1")
                if asker.recv(512)[7] != 1:
                    sys.exit(f"{name} was acknowledged and is not in DNS")
    return sorted(took)


def counters(http_port: int, *names: str) -> dict[str, float]:
    with urllib.request.urlopen(f"http://127.0.0.1:{http_port}/v1/agent/metrics?format=prometheus",
                                timeout=10) as reply:
        text = reply.read().decode()
    return {name: sum(float(line.rpartition(" ")[2]) for line in text.splitlines()
                      if line.startswith(name)) for name in names}


def soak(arguments: argparse.Namespace, server: rivals.Running, ports: dict[str, int]) -> None:
    """All at once, for as long as told."""
    place = pathlib.Path(f"/tmp/pharos-soak-{random.randrange(1 << 30)}")
    with place.open("w") as queries:
        for i in range(20_000):
            queries.write(f"svc-{i % SERVICES}.service.consul {'SRV' if i % 7 == 0 else 'A'} 0 3\n")
            if i % 10 == 0:
                queries.write(f"host-{i % rivals.OUTSIDE_NAMES}.example A 0 1\n")
    began = time.monotonic()
    total: dict[str, Any] = {"sent": 0, "answered": 0, "lost": 0, "wrong": 0}
    memory = []
    try:
        with Registrations(arguments.build, ports["http"], 1000, arguments.soak) as registrations:
            while time.monotonic() - began < arguments.soak:
                result = load(arguments.build, ports["dns"], 10, "-file", str(place), judged=False)
                for name in ("sent", "answered", "lost"):
                    total[name] += result[name]
                total["wrong"] += sum(result["wrong"].values())
                memory.append(server.total(resident_megabytes))
                subprocess.run(["kill", "-HUP", str(server.pid)], check=True)
    finally:
        place.unlink()
    total["registrations"] = registrations.told
    total |= counters(ports["http"], "pharos_dns_udp_kernel_dropped_total",
                      "pharos_dns_udp_send_failed_total", "pharos_dns_shed_total")
    total["resident_mb"] = [round(memory[0], 1), round(memory[len(memory) // 2], 1),
                            round(memory[-1], 1)]
    print(json.dumps(total, indent=1))


def sample(arguments: argparse.Namespace, server: rivals.Running, ports: dict[str, int],
           rate: int) -> dict[str, float]:
    """One measurement under `rate` registrations a second: figures by name."""
    def load_seconds() -> float:
        used = resource.getrusage(resource.RUSAGE_CHILDREN)
        return used.ru_utime + used.ru_stime

    # Somewhat longer than the load, which takes a moment to begin and to end.
    seconds = arguments.seconds + 0.2
    before, before_dns = cpu_seconds(server.pid), cpu_seconds(server.pid, "dns")
    with Registrations(arguments.build, ports["http"], rate, seconds) as registrations:
        before_load = load_seconds()
        full = load(arguments.build, ports["dns"], arguments.seconds, *A, "-merge", "1")
        load_cpu = load_seconds() - before_load
    registrations.check()
    dns = cpu_seconds(server.pid, "dns") - before_dns
    others = cpu_seconds(server.pid) - before - dns
    with Registrations(arguments.build, ports["http"], rate, seconds):
        calm = load(arguments.build, ports["dns"], arguments.seconds, *A, "-rate", "5000")
    return {"per_second": full["answered_per_second"], "load_cpu": load_cpu,
            "lookup_us": dns / full["answered"] * 1e6,
            "registration_us": others / max(registrations.told["registered"], 1) * 1e6,
            "reached": registrations.told["per_second"], "p99": calm["latency_us"]["p99"]}


def report(seen: dict[int, list[dict[str, float]]]) -> None:
    """A row for each rate, of the better quartile of its samples."""
    def at(rate: int, name: str, best: Callable[[Iterable[float]], float] = min) -> float:
        values = sorted((each[name] for each in seen[rate]), reverse=best is max)
        return values[len(values) // 4]

    print(f"{'asked for':>10} {'reached':>8} {'lookups/s':>10} {'of rest':>8} {'load CPU of rest':>17} "
          f"{'us a lookup':>12} {'us a registration':>18} {'core holds/s':>13} {'of rest':>8} "
          f"{'p99 us at 5k':>13}")

    def core_holds(rate: int) -> float:
        registrations = rate * at(rate, "registration_us") / 1e6 if rate else 0
        return (1 - registrations) / at(rate, "lookup_us") * 1e6

    for rate in seen:
        print(f"{rate:10} {at(rate, 'reached', max):8.0f} {at(rate, 'per_second', max):10.0f} "
              f"{at(rate, 'per_second', max) / at(0, 'per_second', max):8.3f} "
              f"{at(rate, 'load_cpu', max) / at(0, 'load_cpu', max):17.3f} "
              f"{at(rate, 'lookup_us'):12.3f} {at(rate, 'registration_us') if rate else 0:18.1f} "
              f"{core_holds(rate):13.0f} {core_holds(rate) / core_holds(0):8.3f} {at(rate, 'p99'):13.0f}")


def main() -> None:
    parser = argparse.ArgumentParser(usage=__doc__.removeprefix("Usage: "), allow_abbrev=False)
    parser.add_argument("-follower", action="store_true")
    parser.add_argument("-seconds", type=float, default=2)
    parser.add_argument("-samples", type=int, default=7)
    parser.add_argument("-rates", default="1000,10000")
    parser.add_argument("-soak", type=float, default=0)
    parser.add_argument("-build", type=pathlib.Path, default=ROOT / "build-release")
    arguments = parser.parse_args()
    arguments.build = arguments.build.resolve()
    namespace.enter()
    with contextlib.ExitStack() as stack:
        upstream = stack.enter_context(rivals.outside([], 3600))
        core = LOAD_CORE if arguments.follower else AGENT_CORE
        server, ports = stack.enter_context(rivals.whole_agent(arguments.build, pin(core), upstream))
        fill(ports["http"])
        if arguments.follower:
            server, own = stack.enter_context(
                rivals.following_agent(arguments.build, pin(AGENT_CORE), ports["server"]))
            ports = ports | {"dns": own["dns"]}
        if arguments.soak:
            return soak(arguments, server, ports)
        rates = [0, *map(int, arguments.rates.split(","))]
        seen: dict[int, list[dict[str, float]]] = {rate: [] for rate in rates}
        for _ in range(arguments.samples):
            for rate in rates:
                seen[rate].append(sample(arguments, server, ports, rate))
        report(seen)
        if arguments.follower:  # Its DNS has a change a moment after the server that acknowledges it.
            return None
        took = acknowledgements(ports["http"], ports["dns"], 2000)
        print(f"acknowledged after ms: p50 {took[1000]:.3f}, p99 {took[1980]:.3f}; "
              "each was in DNS when it was")
    return None


if __name__ == "__main__":
    signal.signal(signal.SIGINT, signal.SIG_DFL)
    main()
