"""What a row is, and the kinds of step that several stages use."""
import contextlib
import dataclasses
import enum
import itertools
import json
import urllib.parse
from collections.abc import Callable, Iterator, Sequence
from typing import Any

from bench.breadth.clients import Request, Wrong, check_dns
from bench.breadth.site import Site
from tests.support import wire

Step = Callable[[], object]
Make = Callable[[Site], Step]  # Prepares what is not timed.
Write = Callable[[Site, int], Request]  # The number is new each time.
IN_FLIGHT = 8
SOLOS = [f"solo-{n}.service.consul" for n in range(98)]


class Kind(enum.Enum):
    """Says which goals apply."""
    SAME_RESULT = enum.auto()  # With either catalog.
    GROWS = enum.auto()  # The result grows, or the request filters or searches everything.
    LARGE_JSON = enum.auto()
    ONCE = enum.auto()  # It cannot be repeated, and its work grows.
    IDLE = enum.auto()  # The figure is what is subtracted from all others.
    LOADS = enum.auto()  # As ONCE, for loading a catalog or a first lookup, which Consul's agents do not do.


@dataclasses.dataclass
class Row:
    name: str
    make: Make
    kind: Kind = Kind.SAME_RESULT
    count: int = 1  # Operations in a step.
    # True: Consul does the same. False: it has nothing like it. Otherwise its nearest equivalent, with the same count.
    consul: bool | Make = True
    shows_wall: bool = False


@dataclasses.dataclass
class Stage:
    """`prepare` is a context manager's generator. Later stages may get a site that a stage has changed."""
    name: str
    rows: Sequence[Row]
    prepare: Callable[[Site], Iterator[None]] | None = None


def udp(names: Sequence[str], qtype: str = "A", at: str = "server", edns: bytes | None = None, rcode: int = wire.NOERROR) -> Make:
    """IN_FLIGHT queries, each from a port of its own."""
    def make(site: Site) -> Step:
        queries = itertools.cycle([wire.query(name, qtype, edns=edns) for name in names])
        sockets = [site.row.enter_context(wire.udp(8600, site.agents[at].address)) for _ in range(IN_FLIGHT)]

        def step() -> None:
            for each in sockets:
                each.send(next(queries))
            for each in sockets:
                check_dns(each.recv(65535), rcode)
        for _ in range(len(names) // IN_FLIGHT):  # Fills the caches.
            step()
        return step
    return make


def lookup(name: str, names: Sequence[str], qtype: str = "A", **options: Any) -> Row:
    return Row(name, udp(names, qtype, **options), count=IN_FLIGHT)


def get(path: str, at: str = "server", where: str = "", token: str | None = None, gzip: bool = False) -> Make:
    """A parameter that both programs ignore makes each request miss the response cache. `where` is a filter."""
    prefix = path + ("&" if "?" in path else "?") + (f"filter={urllib.parse.quote(where)}&" if where else "")

    def make(site: Site) -> Step:
        connection = site.http(at, token, gzip)

        def step() -> None:
            if len(body := connection.call("GET", f"{prefix}n={next(site.serial)}")) < 10:
                raise Wrong(f"{path} returned only {body!r}")
        return step
    return make


def write(request: Write, at: str = "server", writers: int = 1) -> Make:
    def make(site: Site) -> Step:
        connections = [site.http(at) for _ in range(writers)]

        def step() -> None:
            for connection in connections:
                connection.send(*request(site, next(site.serial)))
            if b"false" in [connection.receive() for connection in connections]:
                raise Wrong("a write returned false")
        return step
    return make


def create_and_delete(create: Write, delete: Callable[[Site, int, Any], Request], at: str = "server", writers: int = 1) -> Make:
    """Two operations for each writer. `delete` also gets the response to `create`."""
    def make(site: Site) -> Step:
        connections = [site.http(at) for _ in range(writers)]

        def step() -> None:
            numbered = list(zip(connections, site.serial))
            for connection, number in numbered:
                connection.send(*create(site, number))
            for connection, number in numbered:
                connection.send(*delete(site, number, json.loads(connection.receive() or "null")))
            for connection in connections:
                connection.receive()
        return step
    return make


def both(first: Make, second: Make) -> Make:
    def make(site: Site) -> Step:
        steps = first(site), second(site)
        return lambda: [step() for step in steps]
    return make


def watchers(path: str, change: Write, count: int, at: str = "server") -> Make:
    """One change wakes `count` blocking queries, which then ask again."""
    def make(site: Site) -> Step:
        writer, connections = site.http(), [site.http(at, gzip=True) for _ in range(count)]

        def wait() -> None:
            for connection in connections:
                connection.send("GET", f"{path}{'&' if '?' in path else '?'}index={connections[0].index}")

        def step() -> None:
            writer.call(*change(site, next(site.serial)))
            for connection in connections:
                connection.receive()
            wait()
        connections[0].call("GET", path)
        wait()
        return step
    return make


def toggle(instance: str) -> Write:
    return lambda site, _: site.toggle(instance)


def put_key(_: Site, number: int) -> Request:
    return "PUT", f"kv/state/{number % 100}", b"%0200d" % number


def set_ready(_: Site, number: int) -> Request:
    return "PUT", "kv/ready", b"%d" % number


def agent_service(_: Site, number: int) -> Request:
    return "PUT", "agent/service/register", {"ID": f"new-{number}", "Name": "new", "Port": 80, "Tags": ["http", "v1"],
                                             "Meta": {"version": "1"}, "Check": {"TTL": "1h", "Status": "passing"}}


def at_agent(at: str = "server", writers: int = 1) -> Make:
    return create_and_delete(agent_service, lambda _, number, __: ("PUT", f"agent/service/deregister/new-{number}", b""), at, writers)


def in_catalog(name: str = "new", writers: int = 1) -> Make:
    def host(site: Site, number: int) -> str:
        return f"host-{number % site.size.nodes}"
    return create_and_delete(
        lambda site, number: ("PUT", "catalog/register", {
            "Node": host(site, number), "Address": "10.0.0.1", "SkipNodeUpdate": True,
            "Service": {"ID": f"new-{number}", "Service": name, "Port": 80, "Tags": ["http", "v1"]},
            "Check": {"CheckID": f"new-{number}", "Name": "new", "ServiceID": f"new-{number}", "Status": "passing"}}),
        lambda site, number, _: ("PUT", "catalog/deregister", {"Node": host(site, number), "ServiceID": f"new-{number}"}), writers=writers)


def renew_ttl(services: str) -> Write:
    """Checks take turns, because a second renewal within a millisecond would store nothing."""
    return lambda _, number: ("PUT", f"agent/check/pass/service:{services}-{10 + number % 20}", b"")


def change_ttl(service: str, at: str = "server") -> Make:
    def make(site: Site) -> Step:
        verbs = itertools.cycle(["warn", "pass"])
        return write(lambda *_: ("PUT", f"agent/check/{next(verbs)}/service:{service}", b""), at)(site)
    return make


def lock(at: str) -> Make:
    def make(site: Site) -> Step:
        session = site.call("PUT", "session/create", {"TTL": "600s", "LockDelay": "0s"}, at)["ID"]
        verbs = itertools.cycle(["acquire", "release"])
        return write(lambda *_: ("PUT", f"kv/locks/{session}?{next(verbs)}={session}", b"holder"), at)(site)
    return make


def command(*words: str, at: str = "server", statuses: tuple[int, ...] = (0,)) -> Make:
    return lambda site: lambda: site.run(*words, at=at, statuses=statuses)


@contextlib.contextmanager
def prepared(stage: Stage, site: Site) -> Iterator[None]:
    with contextlib.contextmanager(stage.prepare)(site) if stage.prepare else contextlib.nullcontext():
        yield
