"""Usage: python3 -m bench.growth [-size N] [-only WORD,...] [-build FOLDER] [-binary FILE]

Checks that a change or a lookup costs about the same in a catalog ten times as large, and that
start-up and complete reads are linear. It runs the agent under callgrind with services of N (200)
and of 10 N instances in several shapes, and counts the instructions of all its threads, or of
the one that a row is about. -only selects the rows whose name contains one of the words.
Ends with `N passed, N failed`.
"""
import argparse
import concurrent.futures
import contextlib
import dataclasses
import functools
import itertools
import json
import pathlib
import re
import subprocess
import sys
import uuid
from collections.abc import Callable, Mapping

ROOT = pathlib.Path(__file__).resolve().parent.parent
from bench import callgrind, rivals
from bench.agent_instructions import Api
from tests.support import namespace, until, wire

# The highest ratios. Trees grow by a level, and sorting is not quite linear.
CONSTANT, LINEAR = 2.0, 13.0
# A zone version copies one bucket of an RRset, which grows until the RRset fills a DNS message.
BUCKET = 3.0
Body = dict[str, object]


def address(number: int, network: int = 10) -> str:
    return f"{network}.{number >> 16}.{number >> 8 & 255}.{number & 255}"


# The node and the service of instance I, by the name of the service.
SHAPES: dict[str, Callable[[int], tuple[int, Body]]] = {
    "own-tags": lambda i: (i + 1, {"Tags": ["http", f"v{i % 2}", f"pod-{i}.eu"], "Meta": {"track": f"t{i % 2}"}}),
    "shared-hosts": lambda i: (i // 4 + 1, {
        "Port": 80 + i % 4, "Weights": {"Passing": 60_000 if i == 5 else 1 + i % 3, "Warning": 1},
        "Locality": {"Region": f"r{i % 2}", "Zone": f"z{i % 3}"}}),
    "one-node": lambda i: (0, {"Address": address(i, 11)}),
    "one-address": lambda i: (i + 1, {"Address": "12.0.0.1", "Port": 1 + i}),
}
QUERIES: dict[str, Body] = {
    "tagged": {"Tags": ["v1"]},
    "filtered": {"Tags": ["!v0"], "ServiceMeta": {"track": "t1"}, "IgnoreCheckIDs": ["own-tags-3"]},
    "near": {"Near": "node-7"},
}
MANAGER = "11111111-2222-3333-4444-555555555555"
AFTER_NODE_0 = "0:6:node-0"  # A cursor. The nodes up to this one have thousands of instances.
READER = "11111111-2222-3333-4444-666666666666"
READER_RULES = """node "many" { policy = "read" } node "node-2" { policy = "read" }
                  service "single-7" { policy = "read" } key_prefix "folder/7/" { policy = "read" }"""
DNS_RULES = 'node_prefix "" { policy = "read" } service_prefix "" { policy = "read" } service "x" { policy = "deny" }'


def registration(shape: str, i: int, status: str = "passing") -> Body:
    node, service = SHAPES[shape](i)
    name = f"{shape}-{i}"
    return {"Node": f"node-{node}", "ID": str(uuid.UUID(int=node + 1)), "Address": address(node), "NodeMeta": {"rack": f"r{node // 10}"},
            "Service": {"ID": name, "Service": shape, "Port": 80, **service},
            "Check": {"CheckID": name, "Name": "alive", "ServiceID": name, "Status": status}}


def prepared_query(name: str) -> Body:
    selection: Body = {"Service": "own-tags", **QUERIES[name]}
    return {"Name": name, "Service": selection}


def local_service(i: int) -> Body:
    return {"ID": f"local-{i}", "Name": "local", "Port": 1 + i, "Check": {"TTL": "24h", "Status": "passing"}}


class Agent:
    """The agent under callgrind, with `size` instances of each shape."""

    def __init__(self, binary: pathlib.Path, size: int, stack: contextlib.ExitStack) -> None:
        place = stack.enter_context(rivals.folder())
        self.size, self.extra = size, place / "mode.json"
        # valgrind 3.19 cannot read the debug information of clang.
        subprocess.run(["objcopy", "--strip-debug", binary, place / "pharos"], check=True)
        file, self.ports = rivals.write_agent_config(
            place, locality={"region": "r0", "zone": "z0"},
            acl={"enabled": True, "default_policy": "deny", "tokens": {"master": MANAGER, "default": MANAGER}})
        self.extra.write_text("{}")
        self.counted = callgrind.Counted(
            [place / "pharos", "agent", "-dev", "-config-file", file, "-config-file", self.extra], place)
        stack.callback(self.counted.close)
        self.wait(lambda: "Pharos agent running" in self.counted.log.read_text(), "the agent starts")
        self.wait(lambda: wire.addresses(self.ports["dns"], "consul.service.consul"), "the token exists")
        self.api = Api(self.ports["http"])
        self.api.call("PUT", "catalog/register", [registration(shape, i) for shape in SHAPES for i in range(size)])
        self.api.call("PUT", "agent/service/register", [local_service(i) for i in range(size)])
        self.api.call("POST", "query", [prepared_query(name) for name in QUERIES])
        self.api.call("PUT", "txn", [[{"KV": {"Verb": "set", "Key": f"folder/{i}/{j}"}} for j in range(10)] for i in range(size)])
        self.api.call("PUT", "catalog/register", [
            {"Node": "many", "Address": "13.0.0.1", "Service": {"Service": f"single-{i}", "Port": 80}} for i in range(size)])
        self.api.call("PUT", "acl/policy", [{"Name": "reader", "Rules": READER_RULES}])
        self.api.call("PUT", "acl/token", [{"SecretID": READER, "Policies": [{"Name": "reader"}]}])
        self.failing: set[str] = set()
        self.socket = stack.enter_context(wire.udp(self.ports["dns"]))
        self.socket.settimeout(callgrind.WAIT_SECONDS)

    def wait(self, condition: Callable[[], object], what: str) -> None:
        def holds() -> object:
            if self.counted.process.poll() is not None:
                sys.exit(f"the agent has ended:\n{self.counted.log.read_text()}")
            with contextlib.suppress(OSError):
                return condition()
            return False
        until(holds, what, callgrind.WAIT_SECONDS, pause=0.2)

    def ask(self, name: str, qtype: str = "A", rcode: int = wire.NOERROR) -> bytes:
        self.socket.send(wire.query(name, qtype, edns=wire.opt()))
        reply = self.socket.recv(4096)
        if (wire.Head(reply).rcode, wire.Head(reply).answers > 0) != (rcode, rcode == 0):
            sys.exit(f"{name} {qtype} has the wrong answer: {reply.hex()}")
        return reply

    def change(self, shape: str) -> None:
        """Adds an instance, fails and passes a check, and removes the instance again."""
        added = registration(shape, self.size)
        for body in added, registration(shape, 1, "critical"), registration(shape, 1):
            self.api.call("PUT", "catalog/register", [body])
            self.counted.wait_for_pool()  # Or a busy machine would merge some of the updates.
        self.api.call("PUT", "catalog/deregister", [{"Node": added["Node"], "ServiceID": f"{shape}-{self.size}"}])
        self.counted.wait_for_pool()

    def change_local(self) -> None:
        self.api.call("PUT", "agent/service/register", [local_service(self.size)])
        for path in "check/fail/service:local-1", "check/pass/service:local-1", f"service/deregister/local-{self.size}":
            self.api.call("PUT", f"agent/{path}")

    def toggle(self, shape: str) -> None:
        self.failing ^= {shape}
        self.api.call("PUT", "catalog/register",
                      [registration(shape, 1, "critical" if shape in self.failing else "passing")])

    def toggle_in_zone(self, shape: str) -> None:
        def serial() -> bytes:
            return next(rdata for *_, rdata in wire.records(self.ask("consul", "SOA")))[-20:-16]
        before = serial()
        self.toggle(shape)
        self.wait(lambda: serial() != before, "the zone has a new version")

    def toggle_and_ask(self, name: str) -> None:
        self.toggle("own-tags")
        self.ask(name)

    def read_page_of_nodes(self) -> None:
        self.api.call("GET", f"ui/nodes?sort=name&limit=20&after={AFTER_NODE_0}&n={uuid.uuid4()}")

    def restrict_dns_token(self) -> None:
        self.api.call("PUT", "acl/policy", [{"Name": "dns", "Rules": DNS_RULES}])
        token = json.loads(self.api.call("PUT", "acl/token", [{"Policies": [{"Name": "dns"}]}]))
        self.api.call("PUT", "agent/token/dns", [{"Token": token["SecretID"]}])

    def enable_transfers(self) -> None:
        self.configure({"zone_transfer": {"allow": ["127.0.0.1"]}})
        self.wait(lambda: self.api.counters("pharos_zone_records")[0], "there is a zone")

    def configure(self, dns_config: Body) -> None:
        self.extra.write_text(json.dumps({"dns_config": dns_config}))
        self.api.call("PUT", "agent/reload")


@dataclasses.dataclass
class Row:
    step: Callable[[Agent], object]
    thread: str = ""  # Empty: all are counted. `pool`: those that have updated the DNS token's view.
    times: int = 3
    limit: float = CONSTANT
    rounds: int = 3  # The lowest count is taken: a timer that fires during a round only adds to it.


def lookup(name: str, qtype: str = "A", rcode: int = wire.NOERROR) -> Row:
    return Row(lambda agent: agent.ask(name if qtype == "PTR" else f"{name}.consul", qtype, rcode), "dns-0", 20)


def read(path: str, limit: float) -> Row:
    """After a change, so that the answer is not cached."""
    def step(agent: Agent) -> None:
        agent.change_local()
        for shape in "own-tags", "one-node":
            agent.toggle(shape)
        agent.api.call("GET", path)
    return Row(step, times=1, limit=limit, rounds=6)


def uncached_read(path: str) -> Row:
    """A parameter that the agent ignores makes each request miss the cache."""
    numbers = itertools.count()
    return Row(lambda agent: agent.api.call("GET", f"{path}n={next(numbers)}"), times=25, rounds=3)


def change(step: Callable[[Agent], object], thread: str = "") -> Row:
    """The timers of all threads together cost as much as a change, so that needs many short rounds."""
    return Row(step, thread) if thread else Row(step, times=1, rounds=6)


def changes(suffix: str, thread: str = "") -> dict[str, Row]:
    return {f"change, {shape}{suffix}": change(functools.partial(Agent.change, shape=shape), thread) for shape in SHAPES}


# Each configuration, and the rows that are measured with it.
MODES: list[tuple[Callable[[Agent], None], dict[str, Row]]] = [
    (lambda _: None, {
        **changes(""),
        "change, agent API": change(Agent.change_local),
        "lookup, A": lookup("own-tags.service"),
        "lookup, SRV": lookup("one-node.service", "SRV"),
        "lookup, own tag": lookup("pod-8.eu.own-tags.service"),
        "lookup, missing tag": lookup("none.own-tags.service", rcode=wire.NXDOMAIN),
        "lookup, weights": lookup("shared-hosts.service", "SRV"),
        "lookup, PTR": lookup("1.0.0.12.in-addr.arpa", "PTR"),
        **{f"lookup, query {name}": lookup(f"{name}.query") for name in QUERIES},
        "lookup after a change, query tagged": Row(lambda agent: agent.toggle_and_ask("tagged.query.consul"), "dns-0"),
        "lookup after a change, query filtered": Row(lambda agent: agent.toggle_and_ask("filtered.query.consul"),
                                                     "dns-0", 10),
        "read, nodes of a rack": uncached_read("catalog/nodes?node-meta=rack:r1&"),
        "read, services of a rack": uncached_read("catalog/services?node-meta=rack:r1&"),
        "read, node by ID": uncached_read(f"catalog/node/{uuid.UUID(int=8)}?"),
        "read, top folder of keys": uncached_read("kv/?keys&separator=/&"),
        "read, one name for a folder of keys": uncached_read("kv/fold?keys&separator=/&"),
        "read, failing checks": uncached_read("health/state/critical?"),
        **{f"read, ui/{page}": uncached_read(f"ui/{page}?limit=20&") for page in ("services", "problems", "changes")},
        "read, ui/nodes with few instances": Row(Agent.read_page_of_nodes, times=25),
        "read, targets of one service": uncached_read("prometheus/sd?service=single-7&"),
        **{f"read, restricted {path}": uncached_read(f"{path}token={READER}&")
           for path in ("health/state/critical?", "catalog/services?", "catalog/nodes?", "kv/?keys&")},
        # From here on, the node with the most checks may be failing.
        "read, one tag": read("health/service/own-tags?tag=pod-8.eu", CONSTANT),
        "read, health of one node's instances": read("health/service/one-node", LINEAR),
    }),
    (lambda agent: agent.configure({"locality": "prefer"}), {
        "lookup, locality": lookup("shared-hosts.service", "SRV"),
    }),
    (Agent.enable_transfers, {
        f"zone version, {shape}": Row(functools.partial(Agent.toggle_in_zone, shape=shape), "zone", 1, BUCKET)
        for shape in SHAPES}),
    (Agent.restrict_dns_token, changes(", restricted DNS token", "pool")),
]


def count(agent: Agent, row: Row) -> int:
    """Instructions for each step."""
    agent.counted.select_thread("dns-0" if row.thread in ("", "pool") else row.thread)
    # callgrind translates code when it first runs, which is slow enough to make timers fire.
    row.step(agent)
    counts = []
    for _ in range(row.rounds):
        agent.counted.zero()
        for _ in range(row.times):
            row.step(agent)
        if row.thread == "pool":
            counts.append(agent.counted.dump_all("VisibleCatalog::Update"))
        else:
            counts.append(agent.counted.dump()[0] if row.thread else agent.counted.dump_all())
    return min(counts) // row.times


def count_startup(program: pathlib.Path, mode: str, instances: int) -> int:
    run = subprocess.run(["valgrind", "--tool=callgrind", "--callgrind-out-file=/dev/null",
                          "--toggle-collect=*Measured*", program, mode, str(instances)],
                         stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
    collected = re.search(r"Collected : (\d+)", run.stdout)
    if run.returncode != 0 or not collected:
        sys.exit(f"{program} {mode} failed:\n{run.stdout}")
    return int(collected[1])


def measure(arguments: argparse.Namespace, size: int) -> Mapping[str, tuple[int, float]]:
    """The count and the limit of each row."""
    def is_wanted(name: str) -> bool:
        return any(word in name for word in arguments.only.split(","))
    results: dict[str, tuple[int, float]] = {}
    with contextlib.ExitStack() as stack:
        agent = Agent(arguments.binary or arguments.build / "agent/pharos", size, stack)
        for prepare, rows in MODES:
            if not any(map(is_wanted, rows)):
                continue
            prepare(agent)
            agent.counted.instrument()
            results |= {name: (count(agent, row), row.limit) for name, row in rows.items() if is_wanted(name)}
            agent.counted.instrument(on=False)
    for mode in "replay", "restore":
        if is_wanted(name := f"start-up, {mode}"):
            results[name] = count_startup(arguments.build / "bench/instructions/startup", mode, 3 * size), LINEAR
    return results


def main() -> None:
    parser = argparse.ArgumentParser(usage=__doc__.removeprefix("Usage: "), allow_abbrev=False)
    parser.add_argument("-size", type=int, default=200)
    parser.add_argument("-only", default="")
    parser.add_argument("-build", type=pathlib.Path, default=ROOT / "build-release")
    parser.add_argument("-binary", type=pathlib.Path)
    arguments = parser.parse_args()
    namespace.enter()
    sizes = arguments.size, 10 * arguments.size
    with concurrent.futures.ThreadPoolExecutor(2) as pool:
        small, large = pool.map(functools.partial(measure, arguments), sizes)
    failed = 0
    print(f"{'':50} {sizes[0]:>12,} {sizes[1]:>13,}  ratio")
    for name, (usual, limit) in small.items():
        good = 0 < large[name][0] <= limit * usual
        failed += not good
        print(f"{'ok  ' if good else 'FAIL'} {name:45} {usual:12,} {large[name][0]:13,} "
              f"{large[name][0] / max(usual, 1):6.2f} (at most {limit:g})")
    print(f"{len(small) - failed} passed, {failed} failed")
    sys.exit(failed > 0 or not small)


if __name__ == "__main__":
    main()
