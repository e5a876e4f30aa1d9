"""Lookups of every form, with the options that change their path."""
import contextlib
import itertools
import struct
from collections.abc import Iterator

from bench.breadth import http_stages
from bench.breadth.clients import ask_dns, check_dns, connect, trusting_context
from bench.breadth.rows import IN_FLIGHT, SOLOS, Kind, Make, Row, Stage, Step, both, get, lookup, toggle, udp, write
from bench.breadth.site import Config, Site, wait_for
from tests.support import wire

WEBS = [f"web-{n}.service.consul" for n in range(4)]
HOSTS = [f"host-{n}.node.consul" for n in range(10)]
BIG = ["big.service.consul"]
AXFR = 252


def tcp(names: list[str], qtype: str = "A", queries: int = 50, tls: bool = False) -> Make:
    """A connection for so many queries. Consul closes one after 128."""
    def make(site: Site) -> Step:
        messages = itertools.cycle([wire.framed(wire.query(name, qtype)) for name in names])
        context = trusting_context() if tls else None

        def step() -> None:
            with connect(site.agents["server"].address, 8853 if tls else 8600, context) as opened, opened.makefile("rb") as reader:
                for message in itertools.islice(messages, queries):
                    opened.sendall(message)
                    check_dns(reader.read(int.from_bytes(reader.read(2), "big")))
        return step
    return make


def after_change(name: str) -> Make:
    return both(write(toggle("big-3")), lambda site: lambda: ask_dns(site.agents["server"].address, name))


DNS = Stage("dns", [
    lookup("A, 1 instance", SOLOS),
    lookup("A, by tag", [f"v1.{name}" for name in WEBS]),
    lookup("A, weights", ["web-4.service.consul"], edns=wire.opt()),
    lookup("SRV", WEBS, "SRV", edns=wire.opt()),
    lookup("SRV, _service._tag", [f"_web-{n}._v1.service.consul" for n in range(4)], "SRV"),
    lookup("ANY", WEBS, "ANY"),
    lookup("A, address is a host name", ["solo-99.service.consul"]),
    lookup("all instances critical", ["job-0.service.consul"], rcode=wire.NXDOMAIN),
    lookup("missing tag of the big service", ["none.big.service.consul"], rcode=wire.NXDOMAIN),
    lookup("external name", ["db.example.com"]),
    lookup("node, A", HOSTS),
    lookup("node, TXT", HOSTS, "TXT"),
    lookup("node, missing", ["none.node.consul"], rcode=wire.NXDOMAIN),
    lookup("addr", [f"0a6400{n:02x}.addr.dc1.consul" for n in range(1, 50)]),
    lookup("PTR of a node", [f"{n}.0.0.10.in-addr.arpa" for n in range(1, 11)], "PTR"),
    lookup("PTR of an instance", [f"{n}.0.100.10.in-addr.arpa" for n in range(1, 11)], "PTR"),
    lookup("SOA", ["consul"], "SOA"),
    lookup("NS", ["consul"], "NS"),
    *(lookup(f"prepared query, {name}", [f"{name}.query.consul"]) for name in ("tagged", "filtered", "near", "any-web-1")),
    lookup("big service, A", BIG),
    lookup("big service, SRV", BIG, "SRV", edns=wire.opt()),
    Row("big service, A, TCP", tcp(BIG, queries=5), Kind.GROWS, 5),
    Row("big service, SRV, TCP", tcp(BIG, "SRV", 5), Kind.GROWS, 5),
    Row("new TCP connection", tcp(SOLOS, queries=1)),
    Row("new TLS connection", tcp(SOLOS, queries=1, tls=True), consul=http_stages.new_connection(tls=True)),
    Row("a change of the big service, and its lookup", after_change(BIG[0])),
    Row("a change of the big service, and its filtered query", after_change("filtered.query.consul")),
    Row("a change of the big service, and its query with near", after_change("near.query.consul")),
])


def configured(make: Make, dns_config: Config | None = None, **config: object) -> Make:
    def make_configured(site: Site) -> Step:
        site.reload(dns_config=dns_config or {}, query_log=config.get("query_log", {}))
        return make(site)
    return make_configured


def with_option(name: str, names: list[str], dns_config: Config | None = None, consul: list[str] | None = None, **config: object) -> Row:
    return Row(name, configured(udp(names), dns_config, **config), count=IN_FLIGHT, consul=udp(consul or names))


def transfer(site: Site) -> bool:
    with connect(site.agents["server"].address, 8600) as opened, opened.makefile("rb") as reader:
        opened.sendall(wire.framed(wire.header() + wire.name("consul") + struct.pack("!HH", AXFR, 1)))
        messages = iter(lambda: check_dns(reader.read(int.from_bytes(reader.read(2), "big"))), b"")
        first = next(messages)
        # The zone ends with its first record, whose last 20 bytes have no compressed name.
        ending = wire.records(first)[0][-1][-20:]
        return any(message.endswith(ending) for message in itertools.chain([first], messages))


def transfers(site: Site) -> Step:
    wait_for(lambda: transfer(site), "there is a zone", 0.2)
    return lambda: transfer(site)


def restore_options(site: Site) -> Iterator[None]:
    yield
    if not site.is_consul:
        site.reload(dns_config={}, query_log={})


OPTIONS = Stage("options", [
    with_option("query log", SOLOS, query_log={"file": "queries.log", "sample": 1}),
    with_option("rate limit", SOLOS, {"rate_limit": {"responses_per_second": 1000, "exempt": ["127.0.0.0/8"]}}),
    with_option("locality", BIG, {"locality": "prefer"}),
    with_option("own records", [f"host-{n}.corp.example" for n in range(98)],
                {"records": [f"host-{n}.corp.example A 10.0.0.{n}" for n in range(98)]}, SOLOS),
    Row("AXFR", configured(transfers, {"zone_transfer": {"allow": ["127.0.0.0/8"]}}), Kind.GROWS, consul=False),
], restore_options)


def splitter(percent: int) -> Config:
    return {"Kind": "service-splitter", "Name": "web-3",
            "Splits": [{"Weight": 100 - percent, "ServiceSubset": "v0"}, {"Weight": percent, "ServiceSubset": "v1"}]}


def steer(site: Site) -> Iterator[None]:
    """Consul stores these entries too, but only its mesh applies them."""
    subsets = {f"v{n}": {"Filter": f"Service.Meta.version == {n}"} for n in range(2)}
    entries: list[Config] = [{"Kind": "service-defaults", "Name": "web-3", "Protocol": "http"}] if site.is_consul else []
    entries += [{"Kind": "service-resolver", "Name": "web-3", "Subsets": subsets}, splitter(10),
                {"Kind": "service-resolver", "Name": "alias", "Redirect": {"Service": "big"}},
                {"Kind": "service-resolver", "Name": "job-0", "Failover": {"*": {"Service": "web-0"}}}]
    with contextlib.ExitStack() as stack:
        for entry in entries:
            site.call("PUT", "config", entry)
            stack.callback(site.call, "DELETE", f"config/{entry['Kind']}/{entry['Name']}")
        yield


STEERING = Stage("steering", [
    lookup("split", WEBS[3:]),
    Row("redirect to the big service", udp(["alias.service.consul"]), count=IN_FLIGHT, consul=udp(BIG)),
    Row("failover", udp(["job-0.service.consul"]), count=IN_FLIGHT, consul=udp(WEBS[:1])),
    Row("read a splitter", get("config/service-splitter/web-3")),
    Row("write a splitter", write(lambda _, number: ("PUT", "config", splitter(1 + number % 98)))),
], steer)
