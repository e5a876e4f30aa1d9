"""The generated catalog, keys and prepared queries."""
import base64
import dataclasses
import itertools
import random
import uuid
from collections.abc import Iterable, Iterator

from bench.breadth.clients import Request

Body = dict[str, object]
INSTANCES_PER_NODE, KEYS_PER_FOLDER = 10, 20
# Consul takes at most this many operations in a transaction, and about this many coordinates in five seconds.
TRANSACTION_OPERATIONS, COORDINATES_MAX = 64, 600


@dataclasses.dataclass(frozen=True)
class Size:
    """The catalog has the service `big`, five services `web-N` with 30 instances, a hundred `solo-N` with one, and `job-N` with five
    for the rest. Each instance has a check, and those of `job-0` are critical. There is a key for each instance."""
    instances: int
    big: int
    files: int  # Service definitions at one agent.

    @property
    def nodes(self) -> int:
        return self.instances // INSTANCES_PER_NODE


SMALL, LARGE = Size(500, 100, 50), Size(20_000, 1_000, 2_000)


def address(network: int, number: int) -> str:
    return f"10.{network + number // 65536}.{number // 256 % 256}.{number % 256}"


def node_id(number: int) -> str:
    return str(uuid.UUID(int=number + 1))


def node(number: int) -> Body:
    return {"Node": f"host-{number}", "ID": node_id(number), "Address": address(0, number + 1),
            "TaggedAddresses": {"lan": address(0, number + 1), "wan": address(200, number + 1)},
            "Meta": {"rack": f"r{number // 10}", "zone": f"z{number % 3}", "os": "linux", "class": "general-purpose"}}


def names(size: Size) -> Iterator[tuple[str, int]]:
    """The service of each instance, and its number there."""
    counts = itertools.chain([("big", size.big)], ((f"web-{n}", 30) for n in range(5)), ((f"solo-{n}", 1) for n in range(100)),
                             ((f"job-{n}", 5) for n in itertools.count()))
    return itertools.islice(((name, number) for name, count in counts for number in range(count)), size.instances)


def check(size: Size, position: int, name: str, number: int, status: str) -> Body:
    return {"Node": f"host-{position % size.nodes}", "CheckID": f"service:{name}-{number}", "Name": f"Service '{name}' check",
            "ServiceID": f"{name}-{number}", "Status": status,
            "Output": f"HTTP GET http://{address(100, position + 1)}/health: 200 OK Output: all dependencies are up"}


def service(position: int, name: str, number: int) -> Body:
    return {"ID": f"{name}-{number}", "Service": name, "Port": 8000 + position % 1000,
            "Address": "db.example.com" if name == "solo-99" else address(100, position + 1),
            "Tags": ["http", f"v{number % 2}", f"team-{name[-1]}"], "Weights": {"Passing": 1 + number * (name == "web-4"), "Warning": 1},
            "Meta": {"version": str(number % 2), "build": f"{position:08x}", "owner": f"owner-of-{name}"}}


def set_key(key: str, value: bytes) -> Body:
    return {"KV": {"Verb": "set", "Key": key, "Value": base64.b64encode(value).decode()}}


def in_transactions(operations: Iterable[Body]) -> Iterator[Request]:
    rest = iter(operations)
    while batch := list(itertools.islice(rest, TRANSACTION_OPERATIONS)):
        yield "PUT", "txn", batch


def node_operations(size: Size) -> Iterator[Body]:
    for number in range(size.nodes):
        yield {"Node": {"Verb": "set", "Node": node(number)}}
        yield {"Check": {"Verb": "set", "Check": {"Node": f"host-{number}", "CheckID": "up", "Name": "Host is up", "Status": "passing"}}}


def instance_operations(size: Size) -> Iterator[Body]:
    for position, (name, number) in enumerate(names(size)):
        own = check(size, position, name, number, "critical" if name == "job-0" else "passing")
        yield {"Service": {"Verb": "set", "Node": own["Node"], "Service": service(position, name, number)}}
        yield {"Check": {"Verb": "set", "Check": own}}


QUERIES: dict[str, Body] = {
    "tagged": {"Service": {"Service": "web-0", "Tags": ["v1"], "OnlyPassing": True}},
    "filtered": {"Service": {"Service": "big", "Tags": ["!v0"], "NodeMeta": {"zone": "z1"}}},
    "near": {"Service": {"Service": "big", "Near": "host-7"}},
    "any-": {"Template": {"Type": "name_prefix_match", "Regexp": "^any-(.+)$"}, "Service": {"Service": "${match(1)}"}},
}


def other_requests(size: Size) -> Iterator[Request]:
    """All that needs the nodes."""
    draw = random.Random(0)
    for number in range(min(size.nodes, COORDINATES_MAX)):
        yield "PUT", "coordinate/update", {"Node": f"host-{number}", "Coord": {
            "Vec": [draw.random() / 1000 for _ in range(8)], "Error": 0.2, "Adjustment": 0, "Height": 1e-5}}
    yield from in_transactions(instance_operations(size))
    yield from in_transactions(set_key(f"config/{number // KEYS_PER_FOLDER}/{number % KEYS_PER_FOLDER}", draw.randbytes(100).hex().encode())
                               for number in range(size.instances))
    for name, query in QUERIES.items():
        yield "POST", "query", dict(query, Name=name)
    for number in range(size.instances // 100):
        yield "POST", "query", {"Name": f"of-job-{number}", "Service": {"Service": f"job-{number}"}}
