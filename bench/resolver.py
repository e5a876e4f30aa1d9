"""Usage: python3 -m bench.resolver [-lookups N] [-build FOLDER]

What the clients of a node's resolver notice, of the agent, unbound and dnsmasq, in a network
namespace of their own: how long the slowest of N (1000) look-ups takes while the first of two
recursors is dead, and of the agent with 16 DNS threads how many look-ups the cache answers. What a
look-up costs in CPU, scripts/bench resolver measures beside this (bench/dns.py).
"""
import argparse
import concurrent.futures
import contextlib
import json
import pathlib
import socket
import time
import urllib.request
from collections.abc import Iterator, Sequence

ROOT = pathlib.Path(__file__).resolve().parent.parent
from bench import rivals
from tests import support
from tests.support import namespace, wire

THREADS = 16
CLIENTS = 8


@contextlib.contextmanager
def dead() -> Iterator[int]:
    """A recursor that reads and says nothing."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as silent:
        silent.bind(("127.0.0.1", 0))
        yield silent.getsockname()[1]


@contextlib.contextmanager
def agent(build: pathlib.Path, recursors: Sequence[int]) -> Iterator[dict[str, int]]:
    with rivals.folder() as place:
        config, ports = rivals.write_agent_config(
            place, threads=THREADS, recursors=[f"127.0.0.1:{port}" for port in recursors])
        with rivals.run([build / "agent/pharos", "agent", "-dev", "-config-file", config],
                        ports["dns"], place / "log",
                        ready=lambda: rivals.loaded(ports["dns"], "consul.service.consul")):
            yield ports


@contextlib.contextmanager
def unbound(_build: pathlib.Path, recursors: Sequence[int]) -> Iterator[dict[str, int]]:
    [port] = support.free_ports(1)
    addresses = "".join(f"  forward-addr: 127.0.0.1@{each}\n" for each in recursors)
    with rivals.folder() as place:
        (place / "unbound.conf").write_text(f"""server:
  interface: 127.0.0.1@{port}
  chroot: ""
  username: ""
  directory: "{place}"
  pidfile: ""
  use-syslog: no
  do-not-query-localhost: no
  module-config: "iterator"
forward-zone:
  name: "."
{addresses}remote-control:
  control-enable: no
""")
        with rivals.run([rivals.PROGRAMS["unbound"], "-d", "-c", place / "unbound.conf"], port,
                        place / "log"):
            yield {"dns": port}


@contextlib.contextmanager
def dnsmasq(_build: pathlib.Path, recursors: Sequence[int]) -> Iterator[dict[str, int]]:
    [port] = support.free_ports(1)
    with rivals.folder() as place:
        command = ["/usr/sbin/dnsmasq", "--keep-in-foreground", "--conf-file=/dev/null", "--no-hosts",
                   "--no-resolv", "--listen-address=127.0.0.1", "--bind-interfaces", f"--port={port}",
                   "--pid-file=", "--log-facility=-", "--user=root",
                   *[f"--server=127.0.0.1#{each}" for each in recursors]]
        with rivals.run(command, port, place / "log"):
            yield {"dns": port}


def look_up(port: int, name: str) -> float:
    """The seconds until the answer; as many as a client waits where none comes."""
    began = time.monotonic()
    with wire.udp(port) as asker:
        asker.settimeout(5)
        asker.send(wire.query(name))
        with contextlib.suppress(socket.timeout):
            asker.recv(4096)
    return time.monotonic() - began


def look_up_all(port: int, names: Sequence[str]) -> list[float]:
    with concurrent.futures.ThreadPoolExecutor(CLIENTS) as pool:
        return sorted(pool.map(lambda name: look_up(port, name), names))


def main() -> None:
    parser = argparse.ArgumentParser(usage=__doc__.removeprefix("Usage: "), allow_abbrev=False)
    parser.add_argument("-lookups", type=int, default=1000)
    parser.add_argument("-build", type=pathlib.Path, default=ROOT / "build-release")
    arguments = parser.parse_args()
    namespace.enter()
    build = arguments.build.resolve()
    names = [f"host-{i % rivals.OUTSIDE_NAMES}.example" for i in range(arguments.lookups)]
    print(f"{arguments.lookups} look-ups, the first of two recursors is dead\n"
          f"{'':10} {'median ms':>10} {'slowest ms':>11} {'over 1 s':>9}")
    with rivals.outside([], 3600) as alive, dead() as silent:
        for make in agent, unbound, dnsmasq:
            with make(build, [silent, alive.port]) as ports:
                took = look_up_all(ports["dns"], names)
            print(f"{make.__name__:10} {took[len(took) // 2] * 1e3:10.1f} {took[-1] * 1e3:11.1f} "
                  f"{sum(each > 1 for each in took):9}", flush=True)
        with agent(build, [alive.port]) as ports:
            for _ in range(5):
                look_up_all(ports["dns"], names[:100])
            with urllib.request.urlopen(f"http://127.0.0.1:{ports['http']}/v1/dns/cache") as reply:
                cache = json.load(reply)
    share = cache["Hits"] / (cache["Hits"] + cache["Misses"])
    print(f"\n100 names, each 5 times, at {THREADS} threads: {share:.1%} from the cache (80 % is all "
          "there is)")


if __name__ == "__main__":
    main()
