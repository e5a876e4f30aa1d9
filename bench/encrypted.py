"""The servers of bench/dns.py for DNS over TLS and over HTTPS. All have the same P-256 certificate and use TLS 1.3.
Each yields a Running whose port is the encrypted one. dnsdist answers from its packet cache."""
import contextlib
import dataclasses
import pathlib
from collections.abc import Callable, Iterator, Sequence

from bench import measure, rivals
from tests import support
from tests.support import secured

CACHED_TTL_S = 3600


@dataclasses.dataclass
class Setup:
    build: pathlib.Path
    pin: Sequence[str]
    catalog: rivals.Catalog
    mode: str  # dot or doh.
    cert_file: str
    key_file: str


@contextlib.contextmanager
def setup(build: pathlib.Path, pin: Sequence[str], catalog: rivals.Catalog, mode: str) -> Iterator[Setup]:
    with rivals.folder() as place:
        files = secured.Authority(place).issue("bench")
        yield Setup(build, pin, catalog, mode, files["cert_file"], files["key_file"])


@contextlib.contextmanager
def agent(given: Setup) -> Iterator[rivals.Running]:
    port, plain = support.free_ports(2)
    with rivals.folder() as place:
        ports = {"dns": plain, "dns_tls" if given.mode == "dot" else "dns_https": port,
                 **dict(zip(["http", "grpc", "serf_lan", "serf_wan", "server"], support.free_ports(5)))}
        config, _ = rivals.write_agent_config(
            place, ports=ports, tls={"dns": {"cert_file": given.cert_file, "key_file": given.key_file}})
        log = place / "log"
        command: rivals.Command = [*given.pin, given.build / "bench/catalog_agent/catalog_agent", config,
                                   *map(str, given.catalog)]
        with rivals.run(command, plain, log, ready=lambda: "ready" in log.read_text()) as server:
            yield rivals.Running(server.pid, port)


@contextlib.contextmanager
def unbound(given: Setup) -> Iterator[rivals.Running]:
    [port] = support.free_ports(1)
    settings = f"""
  interface: 127.0.0.1@{port}
  {"tls-port" if given.mode == "dot" else "https-port"}: {port}
  tls-service-pem: "{given.cert_file}"
  tls-service-key: "{given.key_file}"
"""
    with rivals.unbound(given.build, given.pin, given.catalog, settings) as server:
        yield rivals.Running(server.pid, port)


@contextlib.contextmanager
def dnsdist(given: Setup) -> Iterator[rivals.Running]:
    port, backend_port = support.free_ports(2)
    listener = "addTLSLocal" if given.mode == "dot" else "addDOHLocal"
    pipelining = ", {maxInFlight=128}" if given.mode == "dot" else ""
    settings = f"""
setMaxTCPClientThreads(1)
{listener}("127.0.0.1:{port}", "{given.cert_file}", "{given.key_file}"{pipelining})
"""
    with rivals.folder() as place:
        rivals.write_zone(place / "consul.zone", given.catalog, CACHED_TTL_S)
        (place / "example.zone").write_text("example. 0 IN SOA ns.example. root.example. 1 1 1 1 0\nns.example. 0 IN A 127.0.0.1\n")
        rivals.write_knot_config(place, backend_port, {"consul.": "consul.zone", rivals.OUTSIDE_ZONE: "example.zone"})
        command: rivals.Command = [*measure.pin(1), rivals.PROGRAMS["knot"], "-c", place / "knot.conf"]
        with (rivals.run(command, backend_port, place / "log", ready=lambda: rivals.loaded(backend_port)) as backend,
              rivals.forwarding_dnsdist(given.build, given.pin, backend, cache=True, settings=settings) as server):
            yield rivals.Running(server.pid, port)


SERVERS: dict[str, Callable[[Setup], rivals.Server]] = {"agent": agent, "dnsdist": dnsdist, "unbound": unbound}
