"""The servers that bench/dns.py and bench/capacity.py compare on the traffic mixes, each with one thread and every name of
the mix in memory: Knot DNS and NSD have the external names as a zone beside ours, and unbound and
dnsdist have ours in their caches beside the external ones. CoreDNS reads ours from a file, and Consul
has them in its catalog; both are measured only if they are on the PATH. Each is a context manager
that yields a rivals.Running.
"""
import contextlib
import dataclasses
import itertools
import pathlib
from collections.abc import Callable, Iterator, Sequence

from bench import rivals, traffic
from tests import support
from tests.support import http_client, secured

CATALOG = (traffic.NAMES, traffic.INSTANCES)
LARGE_CATALOG = (33_334, traffic.INSTANCES)
DNS_TOKEN = "5ec5ec5e-0000-4000-8000-0000000000d5"
# Nothing expires, or is refreshed, while a row is measured.
CACHED_TTL_S = 86400
CORE_DNS_CACHE = f"cache {CACHED_TTL_S} {{\n success 100000\n denial 100000\n }}"
OPTIONAL = ("coredns", "consul")


@dataclasses.dataclass
class Setup:
    build: pathlib.Path
    pin: Sequence[str]
    # The recursor of those that forward.
    upstream: rivals.Running
    # Whether clients send cookies. Only then do Knot DNS and NSD have them on, which costs time.
    cookies: bool
    # Whether answers may be cached. If not, dnsdist has no cache to look in.
    cached: bool


def write_root_zone(path: pathlib.Path, ttl_s: int) -> None:
    """One zone has it all, so search expansions are NXDOMAIN."""
    with path.open("w") as zone:
        zone.write(f"$TTL {ttl_s}\n. IN SOA ns.example. hostmaster.example. 1 3600 600 86400 {ttl_s}\n"
                   ". IN NS ns.example.\nns.example. IN A 127.0.0.1\n")
        zone.writelines(f"{traffic.external(i)}. IN A 192.0.2.{i % 250}\n" for i in range(traffic.NAMES))


@contextlib.contextmanager
def knot_with_zones(pin: Sequence[str], own_ttl_s: int, external_ttl_s: int, cookies: bool) -> Iterator[rivals.Running]:
    [port] = support.free_ports(1)
    with rivals.folder() as place:
        rivals.write_zone(place / "consul.zone", CATALOG, own_ttl_s)
        write_root_zone(place / "root.zone", external_ttl_s)
        rivals.write_knot_config(place, port, {"consul.": "consul.zone", ".": "root.zone"}, cookies)
        with rivals.run([*pin, rivals.PROGRAMS["knot"], "-c", place / "knot.conf"], port, place / "log",
                        ready=lambda: has_both_zones(port)) as server:
            yield server


def has_both_zones(port: int) -> bool:
    return rivals.loaded(port) and rivals.loaded(port, "ns.example")


def upstream(pin: Sequence[str], cached: bool) -> rivals.Server:
    return knot_with_zones(pin, CACHED_TTL_S, CACHED_TTL_S if cached else 0, cookies=False)


@contextlib.contextmanager
def nsd(setup: Setup) -> Iterator[rivals.Running]:
    [port] = support.free_ports(1)
    with rivals.folder() as place:
        rivals.write_zone(place / "consul.zone", CATALOG)
        write_root_zone(place / "root.zone", CACHED_TTL_S)
        rivals.write_nsd_config(place, port, {"consul.": "consul.zone", ".": "root.zone"}, setup.cookies)
        with rivals.run([*setup.pin, rivals.PROGRAMS["nsd"], "-d", "-c", place / "nsd.conf"], port, place / "log",
                        ready=lambda: has_both_zones(port)) as server:
            yield server


@contextlib.contextmanager
def coredns(setup: Setup) -> Iterator[rivals.Running]:
    [port] = support.free_ports(1)
    with rivals.folder() as place:
        rivals.write_zone(place / "consul.zone", CATALOG)
        (place / "Corefile").write_text(f"""
consul:{port} {{
  bind 127.0.0.1
  file {place}/consul.zone
  minimal
}}
.:{port} {{
  bind 127.0.0.1
  forward . 127.0.0.1:{setup.upstream.port}
  {CORE_DNS_CACHE if setup.cached else ""}
}}
""")
        with rivals.run([*setup.pin, "coredns", "-conf", place / "Corefile"], port, place / "log",
                        ready=lambda: has_both_zones(port)) as server:
            yield server


@contextlib.contextmanager
def consul(setup: Setup) -> Iterator[rivals.Running]:
    """One server that answers from its agent cache, which is faster than its default."""
    with rivals.folder() as place:
        config, ports = rivals.write_agent_config(place, disable_update_check=True,
                                                  dns_config={"use_cache": True, "cache_max_age": "24h"})
        with rivals.run([*setup.pin, "consul", "agent", "-dev", "-config-file", config], ports["dns"], place / "log",
                        ready=lambda: rivals.loaded(ports["dns"], "consul.service.consul")) as server:
            client = http_client.Client(ports["http"])
            for i, j in itertools.product(range(traffic.NAMES), range(traffic.INSTANCES)):
                client.put("/v1/catalog/register", {
                    "Node": f"node-{i // 10}-{j}", "Address": f"{100 + j}.0.0.{i // 10}",
                    "Service": {"Service": f"svc-{i}", "Address": rivals.address(i, j), "Port": 8000 + j}})
            yield server


def signs(port: int) -> bool:
    return rivals.loaded(port) and "RRSIG" in support.dig(port, "consul", "SOA", "+dnssec").types("answer")


@contextlib.contextmanager
def signing_agent(setup: Setup) -> Iterator[rivals.Running]:
    with rivals.agent(setup.build, setup.pin, CATALOG, dnssec=True) as server:
        support.until(lambda: signs(server.port), "the agent signs")
        yield server


@contextlib.contextmanager
def signing_knot(setup: Setup, how: str) -> Iterator[rivals.Running]:
    """`how` is a setting of the zone."""
    [port] = support.free_ports(1)
    with rivals.folder() as place:
        rivals.write_zone(place / "consul.zone", CATALOG)
        rivals.write_knot_config(place, port, {"consul.": f"consul.zone\n    {how}"}, setup.cookies)
        with rivals.run([*setup.pin, rivals.PROGRAMS["knot"], "-c", place / "knot.conf"], port, place / "log",
                        ready=lambda: signs(port)) as server:
            yield server


@contextlib.contextmanager
def production_agent(setup: Setup) -> Iterator[rivals.Running]:
    """On the wildcard address, with a large catalog, and with ACLs that let DNS read by a policy."""
    settings = {"addresses": {"dns": "0.0.0.0"}, "acl": secured.deny(initial_management=secured.MANAGER, dns=DNS_TOKEN)}
    with rivals.agent(setup.build, setup.pin, LARGE_CATALOG, upstream=setup.upstream, settings=settings) as server:
        client, headers = http_client.Client(server.http_port), http_client.token_header(secured.MANAGER)
        rules = 'node_prefix "" { policy = "read" } service_prefix "" { policy = "read" }'
        client.ask("PUT", "acl/policy", {"Name": "dns", "Rules": rules}, headers)
        client.ask("PUT", "acl/token", {"SecretID": DNS_TOKEN, "Policies": [{"Name": "dns"}]}, headers)
        support.until(lambda: rivals.loaded(server.port, traffic.service(0)), "DNS has its token")
        yield server


@contextlib.contextmanager
def steering_agent(setup: Setup, is_large: bool) -> Iterator[rivals.Running]:
    """Every name is split 90:10 between two subsets: of its own instances, or by an alias, of one service with 1,000."""
    with rivals.agent(setup.build, setup.pin, CATALOG, upstream=setup.upstream) as server:
        client, names = http_client.Client(server.http_port), [f"svc-{i}" for i in range(traffic.NAMES)]
        for i in range(1000 if is_large else 0):
            client.put("/v1/catalog/register", {"Node": f"large-{i}", "Address": f"10.200.{i // 250}.{i % 250}",
                                                "Service": {"Service": "large", "Port": 1 if i % 10 else 2}})
        # No other instance has these ports, so every answer has three addresses.
        subsets = {"stable": {"Filter": "Service.Port != 2"}, "canary": {"Filter": "Service.Port != 1"}}
        for name in ["large"] if is_large else names:
            client.put("/v1/config", {"Kind": "service-resolver", "Name": name, "Subsets": subsets})
            client.put("/v1/config", {"Kind": "service-splitter", "Name": name, "Splits": [
                {"Weight": 90, "ServiceSubset": "stable"}, {"Weight": 10, "ServiceSubset": "canary"}]})
        for name in names if is_large else ():
            client.put("/v1/config", {"Kind": "service-resolver", "Name": name, "Redirect": {"Service": "large"}})
        yield server


SERVERS: dict[str, Callable[[Setup], rivals.Server]] = {
    "agent": lambda setup: rivals.agent(setup.build, setup.pin, CATALOG, upstream=setup.upstream),
    "agent, split": lambda setup: steering_agent(setup, False),
    "agent, large split": lambda setup: steering_agent(setup, True),
    "agent, 2 threads": lambda setup: rivals.agent(setup.build, setup.pin, CATALOG, 2, upstream=setup.upstream),
    "agent, 8 threads": lambda setup: rivals.agent(setup.build, setup.pin, CATALOG, 8, upstream=setup.upstream),
    "agent, production": production_agent,
    "agent, records": lambda setup: rivals.agent(setup.build, setup.pin, CATALOG, upstream=setup.upstream, records=[
        f"{traffic.own_name(i)} A 10.0.{i // 250}.{i % 250}" for i in range(traffic.RECORD_NAMES)]),
    "relay": lambda setup: rivals.echo(setup.build, setup.pin, CATALOG, "relay", str(setup.upstream.port)),
    "knot": lambda setup: knot_with_zones(setup.pin, 0, CACHED_TTL_S, setup.cookies),
    "nsd": nsd,
    "unbound": lambda setup: rivals.forwarding_unbound(setup.build, setup.pin, setup.upstream),
    "dnsdist": lambda setup: rivals.forwarding_dnsdist(setup.build, setup.pin, setup.upstream, setup.cached),
    "coredns": coredns,
    "consul": consul,
    "agent, signed": signing_agent,
    "knot, signed": lambda setup: signing_knot(setup, "dnssec-signing: on"),
    "knot, online": lambda setup: signing_knot(setup, "module: mod-onlinesign"),
}
