"""The queries that real clients send, and three mixes of them. bench/README.md gives the sources.

A lookup is what a program does once, such as a call of getaddrinfo. It causes one or more groups of
queries; the queries of a group leave from one source port, and each group has another port.
"""
import dataclasses
import random
import socket
from collections.abc import Callable, Iterator, Sequence

from tests.support import wire

# Of each kind: services, missing services, external names.
NAMES = 1000
INSTANCES = 3
RECORD_NAMES = 10_000
SOURCE_PORTS = 2000
EDNS_BYTES = 1232
DNSSEC_OK = 0x8000
CLIENT_COOKIE = bytes.fromhex("5c1e97a3d4086bf2")
NODE_SEARCH = ("corp.example.com", "example.com")
POD_SEARCH = ("default.svc.cluster.local", "svc.cluster.local", "cluster.local")


@dataclasses.dataclass(frozen=True)
class Query:
    """A query, and the RCODE and number of answer records that its reply must have."""
    name: str
    type: str
    rcode: int
    answers: int
    flags: int = wire.RD
    edns: bool = False
    dnssec_ok: bool = False
    cookie: bool = False

    def message(self, cookie: bytes, ident: int = 0) -> bytes:
        """`cookie` is what fetch_cookie returned for the server that is asked."""
        options = wire.option(wire.COOKIE, cookie) if self.cookie else b""
        opt = wire.opt(EDNS_BYTES, flags=DNSSEC_OK * self.dnssec_ok, options=options)
        return wire.query(self.name, self.type, ident, self.flags, opt if self.edns else None)


Group = tuple[Query, ...]
# The groups that one lookup of name number N causes.
Lookup = Callable[[int], list[Group]]
# Each kind of lookup, and how often it occurs in one block.
Mix = Sequence[tuple[int, Lookup]]


def service(number: int) -> str:
    return f"svc-{number}.service.consul"


def missing(number: int) -> str:
    return f"none-{number}.service.consul"


def external(number: int) -> str:
    """It has one IPv4 address and no IPv6 address."""
    return f"host-{number % NAMES}.example"


def own_name(number: int) -> str:
    """It has one IPv4 address in `dns_config.records`."""
    return f"host-{number}.corp.example"


def found(name: str, addresses: int) -> Group:
    """A and AAAA, as glibc sends them, for a name with only IPv4 addresses."""
    return Query(name, "A", wire.NOERROR, addresses), Query(name, "AAAA", wire.NOERROR, 0)


def not_found(name: str) -> Group:
    return Query(name, "A", wire.NXDOMAIN, 0), Query(name, "AAAA", wire.NXDOMAIN, 0)


def searched(name: str, domains: Sequence[str]) -> list[Group]:
    return [not_found(f"{name}.{domain}") for domain in domains]


def srv(number: int) -> Query:
    return Query(service(number), "SRV", wire.NOERROR, INSTANCES, edns=True)


def by_unbound(*queries: Query) -> list[Group]:
    return [(dataclasses.replace(query, edns=True, dnssec_ok=True),) for query in queries]


def by_bind(*queries: Query) -> list[Group]:
    return [(dataclasses.replace(query, flags=wire.RD | wire.CD, cookie=True),)
            for query, in by_unbound(*queries)]


MIXES: dict[str, Mix] = {
    # glibc with two search domains, which it tries only for a name that does not exist.
    "node": [
        (65, lambda n: [found(service(n), INSTANCES)]),
        (5, lambda n: [(srv(n),)]),
        (5, lambda n: [not_found(missing(n)), *searched(missing(n % NAMES), NODE_SEARCH)]),
        (25, lambda n: [found(external(n), 1)]),
    ],
    # unbound and BIND forward only the zone. BIND repeats a negative query once a second.
    "forwarder": [
        (65, lambda n: by_unbound(*found(service(n), INSTANCES))),
        (5, lambda n: by_unbound(srv(n))),
        (5, lambda n: by_unbound(*not_found(missing(n)))),
        (9, lambda n: by_bind(*found(service(n), INSTANCES))),
        (56, lambda n: by_bind(found(service(n), INSTANCES)[0])),
        (5, lambda n: by_bind(srv(n))),
        (1, lambda n: by_bind(*not_found(missing(n)))),
    ],
    # glibc with ndots:5, which tries three search domains before every name.
    "pod": [
        (65, lambda n: [*searched(service(n), POD_SEARCH), found(service(n), INSTANCES)]),
        (5, lambda n: [(srv(n),)]),
        (5, lambda n: [*searched(missing(n), POD_SEARCH), not_found(missing(n))]),
        (25, lambda n: [*searched(external(n), POD_SEARCH), found(external(n), 1)]),
    ],
}


ADDRESSES: Mix = [(1, lambda n: [found(service(n), INSTANCES)[:1]])]
SRV_RECORDS: Mix = [(1, lambda n: [(srv(n),)])]
OWN_RECORDS: Mix = [(1, lambda n: [found(own_name(n), 1)[:1]])]
EXTERNAL_NAMES: Mix = [(1, lambda n: [found(external(n), 1)])]


def draw(mix: Mix, blocks: int, seed: int, names: int = NAMES) -> Iterator[Group]:
    """Each block has exactly the mix's weights, in random order and with uniformly drawn names."""
    chance = random.Random(seed)
    lookups = [lookup for weight, lookup in mix for _ in range(weight)]
    for _ in range(blocks):
        chance.shuffle(lookups)
        for lookup in lookups:
            yield from lookup(chance.randrange(names))


def every_group(mix: Mix) -> list[Group]:
    """All that `draw` can return, once: what fills a server's caches."""
    return list(dict.fromkeys(group for _, lookup in mix for n in range(NAMES) for group in lookup(n)))


def fetch_cookie(port: int, host: str = "127.0.0.1") -> bytes:
    """The client and server cookie that the server on this port accepts from this machine."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as asker:
        asker.settimeout(30)
        asker.sendto(Query("consul", "SOA", wire.NOERROR, 1, edns=True, cookie=True).message(CLIENT_COOKIE),
                     (host, port))
        cookie = (wire.options(asker.recv(4096)) or {}).get(wire.COOKIE, b"")
    if len(cookie) != 24:
        raise SystemExit(f"the server on port {port} returned a cookie of {len(cookie)} bytes; expected 24")
    return cookie
