"""Usage: python3 -m bench.dns [-samples N] [-seconds S] [-only WORD,...] [-servers NAME,...] [-build FOLDER]
                    [-out FILE] [-large]

Compares the CPU time that a query costs the agent with what it costs a bare UDP echo, Knot DNS, NSD,
unbound and dnsdist, and CoreDNS and Consul if they are on the PATH. They have the same names. All get the same load in turns, a sample of S (1)
seconds each, N (9) times, in a network namespace of their own: servers on core 0, the load on core 1.
With many source ports, this load is no faster than the servers; bench/capacity.py measures that.
-only measures the rows whose name has one of the words in it, -large adds the rows of 100,000 and a
million names. Prints tables, and writes FILE (build-release/dns.json).
bench/README.md explains the columns.
"""
import argparse
import concurrent.futures
import contextlib
import dataclasses
import json
import pathlib
import random
import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any

ROOT = pathlib.Path(__file__).resolve().parent.parent
from bench import encrypted, mix_servers, rivals, traffic
from bench.measure import cpu_seconds, pin, resident_megabytes, thread_seconds, user_seconds
from tests import support
from tests.support import namespace, wire
from tests.support.encrypted_dns import get_target

USUAL = (1000, 3)
USUAL_SERVERS = ("echo", "agent", "knot", "nsd", "unbound")
LARGE_SERVERS = ("echo", "agent", "agent, huge", "knot", "nsd")
MERGING = ("echo", "echo merge", *USUAL_SERVERS[1:])
PLAIN = ["-pattern", "svc-%d.service.consul", "-type", "A"]
FEW_SOURCES = ["-sockets", "1", "-window", "128"]
MERGED_SOURCE = ["-burst", "64", "-merge", "1"]
MERGED = ["-burst", "16", "-merge", "1"]
FEW_NAMES = ["-names", "100", "-edns", "1232"]
OUTSIDE = ["-pattern", "host-%d.example", "-type", "A"]


class Row:
    """A load: what the servers have, the options of bench/load, what the replies must have (which
    the echo's have not), who takes part, and for names that are forwarded, their TTL."""

    def __init__(self, catalog: rivals.Catalog, options: Sequence[str], expected: Sequence[str] = (),
                 servers: Sequence[str] = USUAL_SERVERS, mixed: bool = False,
                 outside_ttl_s: int | None = None) -> None:
        self.catalog, self.options, self.expected = catalog, list(options), list(expected)
        self.servers, self.mixed, self.outside_ttl_s = servers, mixed, outside_ttl_s


@dataclasses.dataclass
class UncachedRow:
    """Names with TTL 0 for the servers of bench/mix_servers.py."""
    mix: traffic.Mix
    servers: Sequence[str]


@dataclasses.dataclass
class FloodRow:
    """One client sends the mix at a low rate, and another asks for random missing names with DO."""
    mix: traffic.Mix
    servers: Sequence[str]
    quiet_rate: int = 2000
    flood_rate: int = 50_000


@dataclasses.dataclass
class EncryptedRow:
    """Open connections, each with `outstanding` queries, to the servers of bench/encrypted.py."""
    mode: str
    connections: int
    outstanding: int


REAL_LOAD = ["-sockets", str(traffic.SOURCE_PORTS), "-window", "128"]
UNCACHED: traffic.Mix = [(1, lambda n: [(traffic.Query(traffic.external(n), "A", wire.NOERROR, 1),)])]
THREADED = ("agent, 2 threads", "agent, 8 threads")
SIGNED_A: traffic.Mix = [(1, lambda n: traffic.by_unbound(traffic.found(traffic.service(n), traffic.INSTANCES)[0]))]
FLOOD_NAMES = 400_000

ROWS: dict[str, Row | UncachedRow | EncryptedRow | FloodRow] = {
    "uncached": UncachedRow(UNCACHED, ("relay", "agent", *THREADED, "dnsdist", "coredns")),
    "DNSSEC: flood": FloodRow(SIGNED_A, ("agent", "agent, signed", "knot, online")),
    "A": Row(USUAL, PLAIN, ["-rcode", "0", "-answers", "3"]),
    "mixed": Row(USUAL, [], mixed=True),
    "SRV": Row(USUAL, [*PLAIN[:2], "-type", "SRV", "-edns", "1232"], ["-rcode", "0", "-answers", "3"]),
    "A, merged": Row(USUAL, [*PLAIN, *MERGED], ["-rcode", "0", "-answers", "3"]),
    "A, one port": Row(USUAL, [*PLAIN, *FEW_SOURCES], ["-rcode", "0", "-answers", "3"], MERGING),
    "mixed, one port": Row(USUAL, FEW_SOURCES, (), MERGING, mixed=True),
    "A, one port, merged": Row(USUAL, [*PLAIN, *FEW_SOURCES, *MERGED_SOURCE],
                               ["-rcode", "0", "-answers", "3"], MERGING),
    "mixed, one port, merged": Row(USUAL, [*FEW_SOURCES, *MERGED_SOURCE], (), MERGING, mixed=True),
    "5,000 a second": Row(USUAL, [*PLAIN, "-rate", "5000"], ["-rcode", "0", "-answers", "3"]),
    "20,000 a second": Row(USUAL, [*PLAIN, "-rate", "20000"], ["-rcode", "0", "-answers", "3"]),
    "TCP": Row(USUAL, ["dnsperf", "-m", "tcp", "-c", "8", "-q", "128"], servers=("agent", "knot", "nsd", "unbound")),
    "DoT": EncryptedRow("dot", 8, 16),
    "DoT, one at a time": EncryptedRow("dot", 16, 1),
    "DoH": EncryptedRow("doh", 8, 16),
    "DoH, one at a time": EncryptedRow("doh", 16, 1),
    "forwarded, cached": Row(USUAL, OUTSIDE, ["-rcode", "0", "-answers", "1"],
                             ("echo", "agent", "unbound"), outside_ttl_s=3600),
    # So few at a time that they have different names: the same would be asked once.
    "forwarded, not cached": Row(USUAL, [*OUTSIDE, "-sockets", "8", "-window", "4"],
                                 ["-rcode", "0", "-answers", "1"], ("echo", "agent", "dnsdist"),
                                 outside_ttl_s=0),
    "A, 100 instances": Row((100, 100), [*PLAIN, *FEW_NAMES], ["-rcode", "0"]),
    "A, 100 instances, merged": Row((100, 100), [*PLAIN, *FEW_NAMES, *MERGED], ["-rcode", "0"]),
}
LARGE = {
    "A, 100,000 names": Row((100_000, 1), [*PLAIN, "-names", "100000"],
                            ["-rcode", "0", "-answers", "1"]),
    "A, 100,000 names, merged": Row((100_000, 1), [*PLAIN, "-names", "100000", *MERGED],
                                    ["-rcode", "0", "-answers", "1"]),
    "A, 1,000,000 names": Row((1_000_000, 1), [*PLAIN, "-names", "1000000"],
                              ["-rcode", "0", "-answers", "1"], LARGE_SERVERS),
    "A, 1,000,000 names, merged": Row((1_000_000, 1), [*PLAIN, "-names", "1000000", *MERGED],
                                      ["-rcode", "0", "-answers", "1"], LARGE_SERVERS),
}


def mixed_queries(names: int, seed: int = 1) -> Iterator[tuple[str, str]]:
    """Lines for bench/load: 80 % A, 15 % SRV, 5 % of names that do not exist."""
    chance = random.Random(seed)
    for _ in range(20_000):
        i, kind = chance.randrange(names), chance.random()
        if kind < 0.8:
            yield f"svc-{i}.service.consul A 0 3\n", f"svc-{i}.service.consul A\n"
        elif kind < 0.95:
            yield f"svc-{i}.service.consul SRV 0 3\n", f"svc-{i}.service.consul SRV\n"
        else:
            yield f"none-{i}.service.consul A 3 0\n", f"none-{i}.service.consul A\n"


def sample(build: pathlib.Path, server: rivals.Running, seconds: float,
           options: Sequence[str]) -> dict[str, float]:
    """One run of the load."""
    cpu, user = server.total(cpu_seconds), server.total(user_seconds)
    before = thread_seconds(server.pid)
    load = {"dnsperf": ask_by_tcp, "h2load": ask_by_https}.get(options[0], ask)(build, server.port, seconds, options)
    answered = load["answered"]
    spent = [after - before.get(thread, 0) for thread, after in thread_seconds(server.pid).items()]
    return {"cpu_us": (server.total(cpu_seconds) - cpu) / answered * 1e6,
            "busiest": max(spent) / sum(spent) if any(spent) else 1,
            "user_ns": (server.total(user_seconds) - user) / answered * 1e9,
            "per_second": load["answered_per_second"], "p50_us": load["latency_us"]["p50"],
            "p99_us": load["latency_us"]["p99"], "lost": load["lost"]}


def ask(build: pathlib.Path, port: int, seconds: float, options: Sequence[str]) -> dict[str, Any]:
    """What bench/load says."""
    run = subprocess.run([*pin(1), build / "bench/load/load", "-server", f"127.0.0.1:{port}",
                          "-seconds", str(seconds), *options],
                         stdout=subprocess.PIPE, text=True, check=False)
    if run.returncode != 0:
        sys.exit(f"the load generator is not content with port {port}:\n{run.stdout}")
    return json.loads(run.stdout)


def ask_by_tcp(_build: pathlib.Path, port: int, seconds: float, options: Sequence[str]) -> dict[str, Any]:
    """What dnsperf says of connections that are kept open and pipelined."""
    with tempfile.NamedTemporaryFile("w", suffix=".queries") as queries:
        queries.writelines(f"svc-{i}.service.consul A\n" for i in range(USUAL[0]))
        queries.flush()
        run = subprocess.run([*pin(1), *options, "-s", "127.0.0.1", "-p", str(port),
                              "-d", queries.name, "-l", str(max(1, round(seconds)))],
                             stdout=subprocess.PIPE, text=True, check=False)

    def figure(text: str) -> float:
        found = re.search(text + r":\s+([0-9.]+)", run.stdout)
        assert found, run.stdout
        return float(found[1])
    if not re.search(r"NOERROR \d+ \(100\.00%\)", run.stdout):
        sys.exit(f"port {port} gave answers other than NOERROR:\n{run.stdout}")
    return {"answered": figure("Queries completed"), "lost": figure("Queries lost"),
            "answered_per_second": figure("Queries per second"),
            "latency_us": {"p50": figure(r"Average Latency \(s\)") * 1e6, "p99": 0}}


def ask_by_https(_build: pathlib.Path, port: int, seconds: float, options: Sequence[str]) -> dict[str, Any]:
    """What h2load says of GET requests. Debian 12's dnsperf loses DoH responses that arrive together."""
    seconds = max(1, round(seconds))
    with tempfile.NamedTemporaryFile("w", suffix=".urls") as urls:
        urls.writelines(f"https://127.0.0.1:{port}{get_target(wire.query(f'svc-{i}.service.consul', ident=0))}\n"
                        for i in range(USUAL[0]))
        urls.flush()
        run = subprocess.run([*pin(1), *options, "-i", urls.name, "-D", str(seconds)],
                             stdout=subprocess.PIPE, text=True, check=False)
    counts = re.search(r"(\d+) succeeded, (\d+) failed", run.stdout)
    mean = re.search(r"time for request: +\S+ +\S+ +([0-9.]+)(us|ms|s)", run.stdout)
    assert counts and mean and int(counts[1]) > 0, run.stdout
    return {"answered": int(counts[1]), "lost": int(counts[2]), "answered_per_second": int(counts[1]) / seconds,
            "latency_us": {"p50": float(mean[1]) * {"us": 1, "ms": 1e3, "s": 1e6}[mean[2]], "p99": 0}}


def best(values: Sequence[float], quantile: float = 0.25) -> float:
    """Disturbances only ever add, so the truth is at the low end; the least of all may be a fluke."""
    return sorted(values)[int(len(values) * quantile)]


def summary(samples: Sequence[dict[str, float]]) -> dict[str, float]:
    return {"cpu_us": best([s["cpu_us"] for s in samples]),
            "busiest": best([s["busiest"] for s in samples], 0.5),
            "user_ns": best([s["user_ns"] for s in samples]),
            "per_second": -best([-s["per_second"] for s in samples]),
            "p50_us": best([s["p50_us"] for s in samples]),
            "p99_us": best([s["p99_us"] for s in samples]),
            "lost": sum(s["lost"] for s in samples)}


def compare(loads: Mapping[str, tuple[rivals.Running, Sequence[str]]],
            arguments: argparse.Namespace) -> dict[str, dict[str, Any]]:
    """Samples of all servers in turns, so that what disturbs the machine disturbs all of them.
    `loads` has each server with its options of bench/load."""
    # The same server under another name: how far apart two figures of one thing are.
    first = next(iter(loads))
    loads = {**loads, f"{first} again": loads[first]}
    samples: dict[str, list[dict[str, float]]] = {name: [] for name in loads}
    for _ in range(arguments.samples):
        for name, (server, options) in loads.items():
            samples[name].append(sample(arguments.build, server, arguments.seconds, options))
    return {name: {**summary(samples[name]), "resident_mb": server.total(resident_megabytes), "samples": samples[name]}
            for name, (server, _) in loads.items()}


def write_replay(stem: pathlib.Path, groups: Iterable[traffic.Group], cookie: bytes, server: str) -> list[str]:
    """Returns the options of bench/load that replay the groups. Servers that can share a file do."""
    checked, signed = server != "echo", server.endswith(("signed", "online"))

    def word(query: traffic.Query) -> str:
        answers = query.answers + (signed and query.answers > 0)
        return query.message(cookie).hex() + (f":{query.rcode}:{answers}" if checked else "")
    path = stem.with_suffix(f".{cookie.hex()}-{checked}-{signed}")
    if not path.exists():
        path.write_text("".join(" ".join(map(word, group)) + "\n" for group in groups))
    return ["-replay", str(path)]


def warm_up(build: pathlib.Path, server: rivals.Running, replay: Sequence[str], groups: Sequence[traffic.Group]) -> None:
    """Slowly enough for a signing agent's limit on new signatures."""
    ask(build, server.port, 60, [*replay, "-sockets", "16", "-rate", "8000", "-count", str(2 * sum(map(len, groups)))])


def measure_flood(row: FloodRow, arguments: argparse.Namespace, wanted: set[str]) -> dict[str, dict[str, Any]]:
    """The share of the quiet client's queries that get the right answer, and the server's CPU share."""
    groups, seconds = traffic.every_group(row.mix), arguments.samples * arguments.seconds
    missing = [traffic.by_unbound(traffic.not_found(traffic.missing(n))[0])[0] for n in range(FLOOD_NAMES)]
    result = {}
    for name in (name for name in row.servers if name in wanted):
        with rivals.folder() as place, mix_servers.upstream(pin(1), True) as upstream, \
                mix_servers.SERVERS[name](mix_servers.Setup(arguments.build, pin(0), upstream, False, True)) as server:
            quiet = write_replay(place / "quiet", groups, b"", name)
            warm_up(arguments.build, server, quiet, groups)
            # Each socket has one query in flight. With this many, lost queries do not slow the clients down.
            unlimited = ["-window", "32768", "-timeout", "0.2"]
            flood = [*write_replay(place / "flood", missing, b"", "echo"), *unlimited, "-sockets", "12000",
                     "-rate", str(row.flood_rate)]
            cpu = server.total(cpu_seconds)
            with concurrent.futures.ThreadPoolExecutor() as pool:
                flooding = pool.submit(ask, arguments.build, server.port, seconds + 1, flood)
                support.until(lambda: server.total(cpu_seconds) > cpu + 0.01, "the flood has begun")  # noqa: B023
                load = ask(arguments.build, server.port, seconds, [*quiet, *unlimited, "-sockets", "2000", "-rate", str(row.quiet_rate)])
            result[name] = {"kept": load["answered"] / load["sent"], "p99_us": load["latency_us"]["p99"],
                            "flood_per_second": flooding.result()["sent"] / (seconds + 1),
                            "core": (server.total(cpu_seconds) - cpu) / (seconds + 1)}
    return result


def show_flood(name: str, result: dict[str, dict[str, Any]]) -> None:
    print(f"\n{name}\n{'':14} {'answered':>9} {'p99 us':>8} {'flood/s':>8} {'core':>6}")
    for server, row in result.items():
        print(f"{server:14} {row['kept']:9.1%} {row['p99_us']:8.0f} {row['flood_per_second']:8.0f} {row['core']:6.2f}", flush=True)


def measure_uncached(row: UncachedRow, arguments: argparse.Namespace, wanted: set[str]) -> dict[str, dict[str, Any]]:
    # The names go in turn, so that none is in flight twice: a server would forward it only once.
    groups = traffic.every_group(row.mix)
    with contextlib.ExitStack() as stack:
        place = stack.enter_context(rivals.folder())
        upstream = stack.enter_context(mix_servers.upstream(pin(1), cached=False))
        setup = mix_servers.Setup(arguments.build, pin(0), upstream, cookies=False, cached=False)
        loads = {}
        for name in (name for name in row.servers if name in wanted):
            server = stack.enter_context(mix_servers.SERVERS[name](setup))
            replay = write_replay(place / "all", groups, bytes(24), name)
            warm_up(arguments.build, server, replay, groups)
            loads[name] = server, [*replay, *REAL_LOAD]
        result = compare(loads, arguments)
    return result


def measure(row: Row, arguments: argparse.Namespace, wanted: set[str]) -> dict[str, dict[str, Any]]:
    build = arguments.build
    with contextlib.ExitStack() as stack:
        place = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="pharos-bench-")))
        echoed = []
        if row.mixed:
            lines = list(mixed_queries(row.catalog[0]))
            (place / "judged").write_text("".join(judged for judged, _ in lines))
            (place / "plain").write_text("".join(plain for _, plain in lines))
            echoed = ["-file", str(place / "plain")]
        servers = {}
        upstream = None
        if row.outside_ttl_s is not None:
            upstream = stack.enter_context(rivals.outside(pin(1), row.outside_ttl_s))
        for name in row.servers:
            if name not in wanted:
                continue
            if upstream is None and name in rivals.SERVERS:
                servers[name] = stack.enter_context(rivals.SERVERS[name](build, pin(0), row.catalog))
            elif upstream is not None and name in rivals.FORWARDERS:
                servers[name] = stack.enter_context(rivals.FORWARDERS[name](build, pin(0), upstream))
        judged = ["-file", str(place / "judged")] if row.mixed else row.expected
        result = compare({name: (server, row.options + (echoed if name.startswith("echo") else judged))
                          for name, server in servers.items()}, arguments)
    return result


def measure_encrypted(row: EncryptedRow, arguments: argparse.Namespace, wanted: set[str]) -> dict[str, dict[str, Any]]:
    options = (["dnsperf", "-m", "dot", "-q", str(row.connections * row.outstanding)] if row.mode == "dot"
               else ["h2load", "-m", str(row.outstanding)]) + ["-c", str(row.connections)]
    # Long enough that the handshakes hardly count.
    arguments = argparse.Namespace(**vars(arguments) | {"seconds": max(arguments.seconds, 2)})
    with contextlib.ExitStack() as stack:
        setup = stack.enter_context(encrypted.setup(arguments.build, pin(0), USUAL, row.mode))
        servers = {name: stack.enter_context(start(setup)) for name, start in encrypted.SERVERS.items() if name in wanted}
        for server in servers.values():
            sample(arguments.build, server, 1, options)  # Fills dnsdist's cache.
        result = compare({name: (server, options) for name, server in servers.items()}, arguments)
    return result


def show(name: str, result: dict[str, dict[str, Any]]) -> None:
    first, agent = next(iter(result)), result.get("agent")
    echo = result[first]["cpu_us"]
    print(f"\n{name}\n{'':16} {'CPU us':>8} {'x ' + first:>7} {'user ns':>8} {'queries/s':>10} "
          f"{'agent x':>8} {'p50 us':>8} {'p99 us':>8} {'lost':>6} {'MB':>7} {'busiest thread':>15}")
    for server, row in result.items():
        gain = agent["per_second"] / row["per_second"] if agent else 0
        print(f"{server:16} {row['cpu_us']:8.3f} {row['cpu_us'] / echo:7.3f} {row['user_ns']:8.0f} "
              f"{row['per_second']:10.0f} {gain:8.2f} {row['p50_us']:8.0f} {row['p99_us']:8.0f} {row['lost']:6} "
              f"{row['resident_mb']:7.0f} {row['busiest']:15.0%}", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(usage=__doc__.removeprefix("Usage: "), allow_abbrev=False)
    parser.add_argument("-samples", type=int, default=9)
    parser.add_argument("-seconds", type=float, default=1)
    parser.add_argument("-only", default="")
    parser.add_argument("-servers", default=",".join([*rivals.PROGRAMS, *(name for name in mix_servers.OPTIONAL if shutil.which(name))]))
    parser.add_argument("-large", action="store_true")
    parser.add_argument("-build", type=pathlib.Path, default=ROOT / "build-release")
    parser.add_argument("-out", type=pathlib.Path)
    arguments = parser.parse_args()
    arguments.build = arguments.build.resolve()
    wanted = {"echo", "echo merge", "relay", "agent", *THREADED, "agent, huge", "agent, signed", *arguments.servers.split(",")}
    if "knot" in wanted:
        wanted.add("knot, online")
    for name in sorted(wanted & set(rivals.PROGRAMS)):
        if not pathlib.Path(rivals.PROGRAMS[name]).exists():
            sys.exit(f"{rivals.PROGRAMS[name]} is not here; scripts/bench installs it")
    rows = ROWS | (LARGE if arguments.large else {})
    words = [word for word in arguments.only.split(",") if word]
    chosen = {name: row for name, row in rows.items()
              if not words or any(word in name for word in words)}
    if not chosen:
        sys.exit(f"-only is \"{arguments.only}\"; expected words of {', '.join(rows)}")
    namespace.enter()
    results = {}
    for name, row in chosen.items():
        if isinstance(row, FloodRow):
            results[name] = measure_flood(row, arguments, wanted)
            show_flood(name, results[name])
            continue
        results[name] = (measure_uncached(row, arguments, wanted) if isinstance(row, UncachedRow)
                         else measure_encrypted(row, arguments, wanted) if isinstance(row, EncryptedRow)
                         else measure(row, arguments, wanted))
        show(name, results[name])
    out = arguments.out or arguments.build / "dns.json"
    out.write_text(json.dumps(results, indent=1) + "\n")
    print(f"\nwritten to {out}")


if __name__ == "__main__":
    main()
