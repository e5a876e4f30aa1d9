"""The DNS servers that bench/dns.py compares, each with one thread on one core and the same names.

A catalog is (services, instances): service `svc-I` has N instances, of which J has the address
(10+J).(I as three octets) and port 8000+J. The agent under test gets it from catalog_agent, the
rivals as a zone file. Each server is a context manager that yields a Running.
"""
import contextlib
import json
import os
import pathlib
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Mapping, Sequence

from bench import measure
from tests import support

READY_SECONDS = 600
# Made by `scripts/setup bench`.
PROGRAMS = {name: str(support.ROOT / "build-packages/rivals/bin" / file)
            for name, file in {"knot": "knotd", "nsd": "nsd", "unbound": "unbound", "dnsdist": "dnsdist"}.items()}
# For glibc: all memory of malloc in one heap, which the kernel is asked to put in pages of 2 MiB.
HUGE_PAGES = "glibc.malloc.hugetlb=1:glibc.malloc.arena_max=1"

Catalog = tuple[int, int]
Command = Sequence[str | pathlib.Path]


class Running:
    """A server that answers: its process and its UDP and TCP port on 127.0.0.1."""

    def __init__(self, pid: int, port: int) -> None:
        self.pid, self.port = pid, port
        self.http_port = 0

    def total(self, of: Callable[[int], float]) -> float:
        """The sum of what `of` (of bench/measure.py) says of the process and all below it."""
        return sum(of(pid) for pid in measure.family(self.pid))


Server = contextlib.AbstractContextManager[Running]


def address(i: int, j: int) -> str:
    return f"{10 + j}.{i >> 16}.{i >> 8 & 255}.{i & 255}"


def zone_records(catalog: Catalog) -> Iterator[tuple[str, str, str]]:
    """The zone as (owner, type, rdata), as the agent answers it."""
    services, instances = catalog
    for i in range(services):
        for j in range(instances):
            ip = address(i, j)
            target = "".join(f"{int(part):02x}" for part in ip.split(".")) + ".addr.dc1.consul."
            yield f"svc-{i}.service.consul.", "A", ip
            yield f"svc-{i}.service.consul.", "SRV", f"1 1 {8000 + j} {target}"
            yield target, "A", ip


def write_zone(path: pathlib.Path, catalog: Catalog, ttl_s: int = 0) -> None:
    with path.open("w") as zone:
        zone.write(f"$TTL {ttl_s}\nconsul. IN SOA ns.consul. hostmaster.consul. 1 3600 600 86400 {ttl_s}\n"
                   "consul. IN NS ns.consul.\nns.consul. IN A 127.0.0.1\n")
        zone.writelines(f"{owner} IN {rtype} {rdata}\n"
                        for owner, rtype, rdata in zone_records(catalog))


@contextlib.contextmanager
def run(command: Command, port: int, output: pathlib.Path, ready: Callable[[], bool] = lambda: True,
        env: Mapping[str, str] | None = None) -> Iterator[Running]:
    """Runs until the block ends."""
    with open(output, "wb") as log:
        process = subprocess.Popen(command, stdout=log, stderr=log, stdin=subprocess.PIPE, env=env)
        try:
            deadline = time.monotonic() + READY_SECONDS
            while not (ready() and support.answers(port)):
                if process.poll() is not None or time.monotonic() > deadline:
                    sys.exit(f"{command} does not answer:\n{pathlib.Path(output).read_text()}")
                time.sleep(0.05)
            if command[0] == "taskset":  # Knot DNS moves its first worker to core 0.
                subprocess.run(["taskset", "-apc", command[2], str(process.pid)], stdout=subprocess.DEVNULL, check=True)
            yield Running(process.pid, port)
        finally:
            process.terminate()
            try:
                process.wait(10)
            except subprocess.TimeoutExpired:
                process.kill()
                process.wait()


@contextlib.contextmanager
def folder() -> Iterator[pathlib.Path]:
    with tempfile.TemporaryDirectory(prefix="pharos-bench-") as name:
        pathlib.Path(name).chmod(0o755)
        yield pathlib.Path(name)


@contextlib.contextmanager
def echo(build: pathlib.Path, pin: Sequence[str], catalog: Catalog | Running,
         *words: str) -> Iterator[Running]:
    [port] = support.free_ports(1)
    with folder() as place, run([*pin, build / "bench/echo/echo", str(port), *words], port,
                                place / "log") as server:
        yield server


def merging_echo(build: pathlib.Path, pin: Sequence[str],
                 catalog: Catalog) -> Server:
    """The echo that sends replies to one client as one message."""
    return echo(build, pin, catalog, "merge")


def write_agent_config(place: pathlib.Path, threads: int = 1, upstream: Running | None = None,
                       **more: object) -> tuple[pathlib.Path, dict[str, int]]:
    """A configuration with free ports, and `more`; all else as it comes: (its file, the ports by name)."""
    ports = dict(zip(["dns", "http", "grpc", "serf_lan", "serf_wan", "server"], support.free_ports(6)))
    config: dict[str, object] = {
        "node_name": "bench", "bind_addr": "127.0.0.1", "log_level": "WARN", "ports": ports,
        "dns_config": {"threads": threads}, **more}
    if upstream is not None:
        config["recursors"] = [f"127.0.0.1:{upstream.port}"]
    file = place / "agent.json"
    file.write_text(json.dumps(config))
    return file, ports


@contextlib.contextmanager
def agent(build: pathlib.Path, pin: Sequence[str], catalog: Catalog, threads: int = 1,
          environment: dict[str, str] | None = None, upstream: Running | None = None,
          dnssec: bool = False, settings: Mapping[str, object] | None = None, records: Sequence[str] = ()) -> Iterator[Running]:
    """A whole agent, with everything on that is on by default, and with `settings`."""
    services, instances = catalog
    with folder() as place:
        config, ports = write_agent_config(place, threads, upstream, **(settings or {}),
                                           dns_config={"threads": threads, "dnssec": {"enabled": dnssec}, "records": list(records)})
        log = place / "log"
        binary = build / "bench/catalog_agent/catalog_agent"
        command: Command = [*pin, binary, config, str(services), str(instances)]
        with run(command, ports["dns"], log, ready=lambda: "ready" in log.read_text(),
                 env=os.environ | (environment or {})) as server:
            server.http_port = ports["http"]
            yield server


def agent_in_huge_pages(build: pathlib.Path, pin: Sequence[str],
                        catalog: Catalog) -> Server:
    """The agent as docs/reference/tuning.md has it for large catalogs."""
    return agent(build, pin, catalog, environment={"GLIBC_TUNABLES": HUGE_PAGES})


def write_knot_config(place: pathlib.Path, port: int, zones: Mapping[str, str], cookies: bool = False) -> None:
    """`zones` are the files by domain."""
    (place / "knot.conf").write_text(f"""
server:
  rundir: {place}
  listen: 127.0.0.1@{port}
  udp-workers: 1
  tcp-workers: 1
  background-workers: 1
  tcp-max-clients: 1000
database:
  storage: {place}
log:
  - target: stderr
    any: warning
template:
  - id: default
    storage: {place}
    semantic-checks: off
    zonefile-sync: -1
    journal-content: none
    {"global-module: mod-cookies" if cookies else ""}
zone:
""" + "".join(f"  - domain: {zone}\n    file: {file}\n" for zone, file in zones.items()))


@contextlib.contextmanager
def knot(build: pathlib.Path, pin: Sequence[str], catalog: Catalog) -> Iterator[Running]:
    [port] = support.free_ports(1)
    with folder() as place:
        write_zone(place / "consul.zone", catalog)
        write_knot_config(place, port, {"consul.": "consul.zone"})
        command: Command = [*pin, PROGRAMS["knot"], "-c", place / "knot.conf"]
        with run(command, port, place / "log", ready=lambda: loaded(port)) as server:
            yield server


def write_nsd_config(place: pathlib.Path, port: int, zones: Mapping[str, str], cookies: bool = False) -> None:
    """Without rate limit, and without the NS records that the agent does not add either."""
    (place / "nsd.conf").write_text(f"""
server:
  server-count: 1
  ip-address: 127.0.0.1@{port}
  username: ""
  chroot: ""
  zonesdir: "{place}"
  pidfile: "{place}/nsd.pid"
  xfrdfile: "{place}/xfrd.state"
  xfrdir: "{place}"
  zonelistfile: "{place}/zone.list"
  database: ""
  verbosity: 0
  tcp-count: 1000
  rrl-ratelimit: 0
  rrl-whitelist-ratelimit: 0
  minimal-responses: yes
  answer-cookie: {"yes" if cookies else "no"}
remote-control:
  control-enable: no
""" + "".join(f'zone:\n  name: "{zone}"\n  zonefile: {file}\n' for zone, file in zones.items()))


@contextlib.contextmanager
def nsd(build: pathlib.Path, pin: Sequence[str], catalog: Catalog) -> Iterator[Running]:
    [port] = support.free_ports(1)
    with folder() as place:
        write_zone(place / "consul.zone", catalog)
        write_nsd_config(place, port, {"consul.": "consul.zone"})
        command: Command = [*pin, PROGRAMS["nsd"], "-d", "-c", place / "nsd.conf"]
        with run(command, port, place / "log", ready=lambda: loaded(port)) as server:
            yield server


@contextlib.contextmanager
def unbound(build: pathlib.Path, pin: Sequence[str], catalog: Catalog, settings: str = "") -> Iterator[Running]:
    [port] = support.free_ports(1)
    with folder() as place:
        with (place / "unbound.conf").open("w") as config:
            config.write(f"""server:
  interface: 127.0.0.1@{port}
  access-control: 127.0.0.0/8 allow
  num-threads: 1
  chroot: ""
  username: ""
  directory: "{place}"
  pidfile: ""
  use-syslog: no
  do-daemonize: no
  module-config: "iterator"
  incoming-num-tcp: 1000
  local-zone: "consul." static
  local-data: "consul. SOA ns.consul. hostmaster.consul. 1 3600 600 86400 0"
{settings}""")
            config.writelines(f"  local-data: \"{owner} 0 IN {rtype} {rdata}\"\n"
                              for owner, rtype, rdata in zone_records(catalog))
            config.write("remote-control:\n  control-enable: no\n")
        command: Command = [*pin, PROGRAMS["unbound"], "-d", "-c", place / "unbound.conf"]
        with run(command, port, place / "log") as server:
            yield server


OUTSIDE_ZONE = "example."
OUTSIDE_NAMES = 1000


@contextlib.contextmanager
def outside(pin: Sequence[str], ttl_s: int) -> Iterator[Running]:
    """Who answers for OUTSIDE_ZONE, with an address a name: the recursor of those that forward. With
    a TTL of 0 it is asked each time."""
    [port] = support.free_ports(1)
    with folder() as place:
        with (place / "example.zone").open("w") as zone:
            zone.write(f"$TTL {ttl_s}\n"
                       "example. IN SOA ns.example. root.example. 1 3600 600 86400 60\n"
                       "example. IN NS ns.example.\nns.example. IN A 127.0.0.1\n")
            zone.writelines(f"host-{i}.example. IN A 192.0.2.{i % 250}\n"
                            for i in range(OUTSIDE_NAMES))
        write_knot_config(place, port, {OUTSIDE_ZONE: "example.zone"})
        command: Command = [*pin, PROGRAMS["knot"], "-c", place / "knot.conf"]
        with run(command, port, place / "log",
                 ready=lambda: loaded(port, "ns.example")) as server:
            yield server


@contextlib.contextmanager
def forwarding_agent(build: pathlib.Path, pin: Sequence[str], upstream: Running) -> Iterator[Running]:
    with folder() as place:
        config, ports = write_agent_config(place, upstream=upstream)
        log = place / "log"
        binary = build / "bench/catalog_agent/catalog_agent"
        with run([*pin, binary, config, "10", "1"], ports["dns"], log,
                 ready=lambda: "ready" in log.read_text()) as server:
            yield server


@contextlib.contextmanager
def whole_agent(build: pathlib.Path, pin: Sequence[str],
                upstream: Running) -> Iterator[tuple[Running, dict[str, int]]]:
    """`pharos agent` with one DNS thread, forwarding to `upstream`: (Running, its ports)."""
    with folder() as place:
        config, ports = write_agent_config(place, upstream=upstream)
        command: Command = [*pin, build / "agent/pharos", "agent", "-dev", "-config-file", config]
        with run(command, ports["dns"], place / "log",
                 ready=lambda: loaded(ports["dns"], "consul.service.consul")) as server:
            yield server, ports


@contextlib.contextmanager
def following_agent(build: pathlib.Path, pin: Sequence[str],
                    server_port: int) -> Iterator[tuple[Running, dict[str, int]]]:
    """`pharos agent` on a node, which follows the catalog of a server: (Running, its ports)."""
    with folder() as place:
        config, ports = write_agent_config(place, server=False, data_dir=str(place / "data"),
                                           retry_join=[f"127.0.0.1:{server_port}"])
        with run([*pin, build / "agent/pharos", "agent", "-config-file", config], ports["dns"],
                 place / "log", ready=lambda: loaded(ports["dns"], "consul.service.consul")) as server:
            yield server, ports


def write_forwarding_unbound_config(place: pathlib.Path, port: int, upstream_port: int) -> None:
    (place / "unbound.conf").write_text(f"""server:
  interface: 127.0.0.1@{port}
  access-control: 127.0.0.0/8 allow
  access-control: 10.0.0.0/8 allow
  num-threads: 1
  chroot: ""
  username: ""
  directory: "{place}"
  pidfile: ""
  use-syslog: no
  do-daemonize: no
  do-not-query-localhost: no
  msg-cache-size: 64m
  rrset-cache-size: 64m
  so-rcvbuf: 4m
  module-config: "iterator"
forward-zone:
  name: "."
  forward-addr: 127.0.0.1@{upstream_port}
remote-control:
  control-enable: no
""")


@contextlib.contextmanager
def forwarding_unbound(build: pathlib.Path, pin: Sequence[str], upstream: Running) -> Iterator[Running]:
    [port] = support.free_ports(1)
    with folder() as place:
        write_forwarding_unbound_config(place, port, upstream.port)
        command: Command = [*pin, PROGRAMS["unbound"], "-d", "-c", place / "unbound.conf"]
        with run(command, port, place / "log") as server:
            yield server


@contextlib.contextmanager
def forwarding_dnsdist(build: pathlib.Path, pin: Sequence[str], upstream: Running,
                       cache: bool = False, settings: str = "") -> Iterator[Running]:
    """It receives and sends in batches, as the agent does."""
    [port] = support.free_ports(1)
    with folder() as place:
        (place / "dnsdist.conf").write_text(f"""
setLocal("127.0.0.1:{port}")
newServer("127.0.0.1:{upstream.port}")
setSecurityPollSuffix("")
setUDPMultipleMessagesVectorSize(64)
{'getPool(""):setCache(newPacketCache(200000))' if cache else ""}
{settings}""")
        command: Command = [*pin, PROGRAMS["dnsdist"], "--supervised", "-C", place / "dnsdist.conf"]
        with run(command, port, place / "log",
                 ready=lambda: loaded(port, "ns.example")) as server:
            yield server


def loaded(port: int, name: str = "ns.consul") -> bool:
    """Whether a name that is in the zone is answered: the server has loaded it."""
    try:
        return support.dig(port, name, seconds=1).status == "NOERROR"
    except AssertionError:
        return False


SERVERS: dict[str, Callable[[pathlib.Path, Sequence[str], Catalog], Server]] = {
    "echo": echo, "echo merge": merging_echo, "agent": agent,
    "agent, huge": agent_in_huge_pages, "knot": knot, "nsd": nsd, "unbound": unbound}
FORWARDERS: dict[str, Callable[[pathlib.Path, Sequence[str], Running], Server]] = {
    "echo": echo, "agent": forwarding_agent, "unbound": forwarding_unbound, "dnsdist": forwarding_dnsdist}
