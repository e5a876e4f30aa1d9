"""Usage: python3 -m bench.agent_instructions [-only WORD,...] [-burst N] [-profiles FOLDER] BINARY
       python3 -m bench.agent_instructions -check | -record BINARY

Runs BINARY as an agent under callgrind, and prints for three traffic mixes and for each kind of
query the user-mode instructions a query of its one DNS thread, event loop included, and the share
of queries on the fast path. Queries arrive in bursts of N (64). -only selects the rows whose name
contains one of the words. -profiles saves each row's profile for callgrind_annotate.

-check compares the mixes and the main rows with bench/agent_instructions.json, which is of the
release build, and ends with `N passed, N failed`: a count more than 3 % (uncached: 8 %) from the record fails, and
so does a mix with less than 95 % on the fast path. -record rewrites that file.
"""
import argparse
import contextlib
import dataclasses
import http.client
import json
import pathlib
import re
import shutil
import subprocess
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence

ROOT = pathlib.Path(__file__).resolve().parent.parent
from bench import bursts, callgrind, rivals, traffic
from bench.traffic import Group, Query
from tests.support import Agent, namespace, until, wire

RECORD = ROOT / "bench" / "agent_instructions.json"
TOLERANCE = 0.03
# Uncached names count more on a slow machine, because source ports are replaced by age.
UNCACHED_TOLERANCE = 0.08
# A timer collects the DNS thread's metrics, which costs as much as 200 queries. That is not counted.
# So would the sample of names, which is taken then, and fills again from the next thousand queries.
PERIODIC = "*pharos::agent::CollectDns*::_M_invoke*", "*DnsListener::EndInterval*::_M_invoke*", "pharos::dns::ReplyFinisher::NoteName*"
WITHOUT_METRICS = *(f"--toggle-collect={name}" for name in PERIODIC), "--collect-atstart=yes"
FAST_SHARE_MIN = 0.95
BURST = 64
# Rounds do equal work, and the lower count is taken: a timer that fires during one only adds to it.
ROUNDS = 2
ROUND_QUERIES = 1280
ROUND_BLOCKS = 10
SERVICES = 100
# Of the kinds of service that only one row asks for.
FEW = 10
COUNTERS = "pharos_dns_fast_path_total", 'pharos_dns_cookies_total{state="valid"'


@dataclasses.dataclass
class Row:
    warm_up: Callable[[], Sequence[Group]]
    # The queries of round number N.
    round: Callable[[int], Sequence[Group]]
    recorded: bool = False
    # Added to the agent's configuration while the row is measured.
    config: Mapping[str, object] = dataclasses.field(default_factory=dict)
    # Whether every query is meant to reach the recursor. Otherwise none may.
    uncached: bool = False


def mix_row(mix: traffic.Mix) -> Row:
    groups = list(traffic.draw(mix, ROUND_BLOCKS, seed=1))
    # The fourth hit on a cache entry schedules its renewal, once. The warm-up goes beyond that hit.
    return Row(lambda: traffic.every_group(mix) + 2 * list(dict.fromkeys(groups)), lambda _: groups, recorded=True)


def query_row(pattern: str, names: int, qtype: str, answers: int, rcode: int = wire.NOERROR, *,
              edns: bool = False, cookie: bool = False, recorded: bool = False,
              config: Mapping[str, object] | None = None) -> Row:
    """Asks for `names` names in turn."""
    def groups(numbers: range) -> list[Group]:
        return [(Query(pattern.format(n % names), qtype, rcode, answers, edns=edns or cookie, cookie=cookie),)
                for n in numbers]
    return Row(lambda: groups(range(names)), lambda n: groups(range(n * ROUND_QUERIES, (n + 1) * ROUND_QUERIES)),
               recorded, config or {})


def new_names(round_number: int) -> list[Group]:
    return [(Query(f"host-new-{round_number}-{n}.example", "A", wire.NOERROR, 1),) for n in range(ROUND_QUERIES)]


SERVICE, EXTERNAL, ABSENT = "svc-{}.service.consul", "host-{}.example", "none-{}.example.com"
OTHER_DATACENTER = "other datacenter"
ROWS = {
    **{f"mix {name}": mix_row(mix) for name, mix in traffic.MIXES.items()},
    "A": query_row(SERVICE, SERVICES, "A", 3, recorded=True),
    "SRV": query_row(SERVICE, SERVICES, "SRV", 3, edns=True, recorded=True),
    "AAAA, no data": query_row(SERVICE, SERVICES, "AAAA", 0),
    "NXDOMAIN": query_row("none-{}.service.consul", SERVICES, "A", 0, wire.NXDOMAIN),
    "A, valid cookie": query_row(SERVICE, SERVICES, "A", 3, cookie=True),
    "SRV, five instances, no EDNS": query_row("five-{}.service.consul", FEW, "SRV", 3, recorded=True),
    "SRV, five instances, EDNS": query_row("five-{}.service.consul", FEW, "SRV", 5, edns=True, recorded=True),
    "SRV, node metadata": query_row("meta-{}.service.consul", FEW, "SRV", 3, edns=True, recorded=True),
    "SRV, five instances, node metadata": query_row("metafive-{}.service.consul", FEW, "SRV", 5, edns=True,
                                                    recorded=True),
    "node": query_row("node-{}-0.node.consul", FEW, "A", 1, recorded=True),
    "PTR": query_row("{}.0.0.100.in-addr.arpa", FEW, "PTR", 1, recorded=True),
    "prepared query": query_row("query-{}.query.consul", FEW, "A", 3, recorded=True),
    "prepared query, tag": query_row("tagged-{}.query.consul", FEW, "A", 3, recorded=True),
    "prepared query, template": query_row("geo-svc-{}.query.consul", FEW, "A", 3, recorded=True),
    "address is a host name, cached": query_row("hosted-{}.service.consul", FEW, "A", 2, recorded=True),
    OTHER_DATACENTER: query_row("svc-{}.service.dc2.consul", FEW, "A", 3),
    "external, cached, 10 names": query_row(EXTERNAL, 10, "A", 1),
    "external, cached, 10 names, cookie": query_row(EXTERNAL, 10, "A", 1, cookie=True),
    "external, cached, 20,000 names": query_row(EXTERNAL, 20_000, "A", 1),
    "external, cached, 20,000 names, cookie": query_row(EXTERNAL, 20_000, "A", 1, cookie=True),
    "external NXDOMAIN, cached, 10 names": query_row(ABSENT, 10, "A", 0, wire.NXDOMAIN),
    "external NXDOMAIN, cached, 10 names, cookie": query_row(ABSENT, 10, "A", 0, wire.NXDOMAIN, cookie=True),
    "external NXDOMAIN, cached, 3,000 names": query_row(ABSENT, 3000, "A", 0, wire.NXDOMAIN),
    "external, uncached": Row(lambda: [], new_names, recorded=True, uncached=True),
    "A, rate limit never reached": query_row(SERVICE, SERVICES, "A", 3, recorded=True, config={
        "dns_config": {"rate_limit": {"responses_per_second": 100_000, "exempt": []}}}),
    "A, query log of 1 %": query_row(SERVICE, SERVICES, "A", 3, recorded=True, config={
        "query_log": {"file": "/dev/null", "sample": 0.01}}),
    "A, locality": query_row("zoned-{}.service.consul", FEW, "A", 3, recorded=True, config={
        "dns_config": {"locality": "prefer"}}),
}


class Api:
    """An agent's HTTP API."""

    def __init__(self, port: int) -> None:
        self.port = port

    def call(self, method: str, path: str, bodies: Sequence[object] = (None,)) -> str:
        """Sends one request for each body, and returns the last response."""
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.port, callgrind.WAIT_SECONDS)) as link:
            for body in bodies:
                link.request(method, f"/v1/{path}", None if body is None else json.dumps(body))
                response = link.getresponse()
                text = response.read().decode()
                if response.status != 200:
                    sys.exit(f"{method} /v1/{path} returned {response.status}: {text}")
        return text

    def counters(self, *names: str) -> list[float | None]:
        """The sum of the samples that begin with each name; None where the binary has none."""
        text = self.call("GET", "agent/metrics?format=prometheus")
        samples = [re.findall(rf"^{re.escape(name)}\S* (\S+)$", text, re.MULTILINE) for name in names]
        return [sum(map(float, values)) if values else None for values in samples]


def instances(prefix: str, services: int, count: int) -> Iterator[tuple[dict[str, object], dict[str, object]]]:
    """(node, service) of each instance, with the addresses of bench/rivals.py."""
    for i in range(services):
        for j in range(count):
            yield ({"Node": f"node-{i % FEW}-{j}", "Address": f"{100 + j}.0.0.{i % FEW}"},
                   {"Service": f"{prefix}-{i}", "Address": rivals.address(i, j), "Port": 8000 + j})


def register_services(api: Api, services: int) -> None:
    api.call("PUT", "catalog/register", [node | {"Service": service}
                                         for node, service in instances("svc", services, traffic.INSTANCES)])


def register_special_cases(api: Api) -> None:
    bodies = [node | {"Service": service} for node, service in instances("five", FEW, 5)]
    for number, (node, service) in enumerate(instances("zoned", FEW, 3)):
        bodies.append(node | {"Service": service | {"Locality": {"Region": "r", "Zone": f"z{number % 3}"}}})
    for number, (_, service) in enumerate([*instances("meta", FEW, 3), *instances("metafive", FEW, 5)]):
        bodies.append({"Node": f"meta-{number}", "Address": f"99.0.0.{number}", "Service": service | {"Address": ""},
                       "NodeMeta": {"rack": "r1", "instance-type": "m5.large"}})
    for number, (node, service) in enumerate(instances("tags", FEW, 5)):
        bodies.append(node | {"Service": service | {"Tags": ["v2" if number % 5 < 3 else "v1"]}})
    for number, (node, service) in enumerate(instances("hosted", FEW, 1)):
        bodies.append(node | {"Service": service | {"Address": traffic.external(number)}})
    api.call("PUT", "catalog/register", bodies)
    api.call("POST", "query", [{"Name": f"query-{i}", "Service": {"Service": f"svc-{i}"}} for i in range(FEW)])
    api.call("POST", "query", [{"Name": f"tagged-{i}", "Service": {"Service": f"tags-{i}", "Tags": ["v2"]}}
                               for i in range(FEW)])
    api.call("POST", "query", [{"Name": "geo-", "Template": {"Type": "name_prefix_match"},
                                "Service": {"Service": "${name.suffix}"}}])


class Bench:
    """The agent under callgrind with its catalog filled."""

    def __init__(self, binary: pathlib.Path, stack: contextlib.ExitStack, services: int) -> None:
        place = stack.enter_context(rivals.folder())
        self.binary, self.stack = place / "pharos", stack
        # valgrind 3.19 cannot read the debug information of clang. Function names remain.
        subprocess.run(["objcopy", "--strip-debug", binary, self.binary], check=True)
        self.recursor = bursts.Recursor()
        self.file, self.ports = rivals.write_agent_config(
            place, recursors=[f"127.0.0.1:{self.recursor.port}"], locality={"region": "r", "zone": "z0"})
        self.extra = place / "row.json"
        self.extra.write_text("{}")
        self.agent = callgrind.Counted(
            [self.binary, "agent", "-dev", "-config-file", self.file, "-config-file", self.extra], place, WITHOUT_METRICS)
        stack.callback(self.agent.close)
        until(lambda: self.agent.process.poll() is not None or "Pharos agent running" in self.agent.log.read_text(),
                  "the agent starts", callgrind.WAIT_SECONDS, pause=0.1)
        if self.agent.process.poll() is not None:
            sys.exit(f"the agent does not start:\n{self.agent.log.read_text()}")
        self.api = Api(self.ports["http"])
        register_services(self.api, services)
        register_special_cases(self.api)
        self.agent.select_thread("dns-0")
        self.client = bursts.Client(self.agent, self.ports["dns"], self.recursor)
        # COUNTERS after the last row, as reading them is slow. Empty: there were queries since.
        self.counters: list[float | None] = []

    def add_datacenter(self) -> None:
        other = self.stack.enter_context(Agent({"datacenter": "dc2"}, binary=self.binary))
        register_services(Api(other.ports["http"]), FEW)
        self.api.call("PUT", f"agent/join/127.0.0.1:{other.ports['serf_wan']}?wan=1")
        until(lambda: wire.addresses(self.ports["dns"], "svc-0.service.dc2.consul"), "dc2 is known",
                  callgrind.WAIT_SECONDS)

    def warm_up(self, row: Row) -> None:
        """Twice: first to fill the caches, then for whatever a first cache hit prepares."""
        self.client.ask([*row.warm_up()] * 2, BURST)
        self.counters = []

    def configure(self, row: Row) -> None:
        if json.loads(self.extra.read_text()) == row.config:
            return
        self.extra.write_text(json.dumps(row.config))
        self.api.call("PUT", "agent/reload")
        self.warm_up(row)

    def measure(self, row: Row, burst: int) -> tuple[int, float | None, pathlib.Path]:
        """Instructions a query, the share on the fast path if the binary counts it, and a profile."""
        self.configure(row)
        before, forwarded_before = self.counters or self.api.counters(*COUNTERS), self.recursor.queries
        # callgrind translates code when it first runs, which is slow enough to make timers fire.
        first = row.round(ROUNDS)[:2 * BURST]
        self.client.ask(first, burst)
        rounds, asked = [], [query for group in first for query in group]
        for number in range(ROUNDS):
            groups = row.round(number)
            self.agent.zero()
            queries = self.client.ask(groups, burst)
            instructions, profile = self.agent.dump()
            rounds.append((round(instructions / queries), profile))
            asked += [query for group in groups for query in group]
        self.counters = self.api.counters(*COUNTERS)
        fast, valid_cookies = [None if old is None or new is None else new - old
                               for old, new in zip(before, self.counters)]
        cookies, forwarded = sum(query.cookie for query in asked), self.recursor.queries - forwarded_before
        if valid_cookies != cookies:
            sys.exit(f"the agent counted {valid_cookies} valid cookies; expected {cookies}")
        if forwarded < len(asked) if row.uncached else forwarded > 0:
            sys.exit(f"{forwarded} of {len(asked)} queries were forwarded; expected {'all' if row.uncached else 'none'}")
        instructions, profile = min(rounds)
        return instructions, None if fast is None else fast / len(asked), profile


def measure(rows: Mapping[str, Row], arguments: argparse.Namespace) -> Iterator[tuple[str, int, float | None]]:
    with contextlib.ExitStack() as stack:
        mixed = any(name.startswith("mix") for name in rows)
        bench = Bench(arguments.binary, stack, traffic.NAMES if mixed else SERVICES)
        if OTHER_DATACENTER in rows:
            bench.add_datacenter()
        for row in rows.values():
            bench.warm_up(row)
        bench.agent.instrument()
        for name, row in rows.items():
            instructions, fast, profile = bench.measure(row, arguments.burst)
            if arguments.profiles:
                arguments.profiles.mkdir(parents=True, exist_ok=True)
                shutil.copy(profile, arguments.profiles / (re.sub(r"\W+", "-", name).strip("-") + ".callgrind"))
            yield name, instructions, fast


def line(name: str, instructions: int, fast: float | None) -> str:
    return f"{name:44} {instructions:6}  fast path {'unknown' if fast is None else f'{fast:7.1%}'}"


def check(counted: Sequence[tuple[str, int, float | None]]) -> bool:
    recorded = json.loads(RECORD.read_text())
    failed = 0
    for name, instructions, fast in counted:
        known = recorded.get(name)
        tolerance = UNCACHED_TOLERANCE if ROWS[name].uncached else TOLERANCE
        good = known is not None and abs(instructions - known) <= tolerance * known
        good = good and (not name.startswith("mix") or (fast or 0) >= FAST_SHARE_MIN)
        failed += not good
        print("ok  " if good else "FAIL", line(name, instructions, fast),
              f" recorded {known:6} {instructions / known - 1:+.1%}" if known else " not recorded")
    print(f"{len(counted) - failed} passed, {failed} failed")
    return failed == 0


def main() -> None:
    parser = argparse.ArgumentParser(usage=__doc__.removeprefix("Usage: ").replace("%", "%%"), allow_abbrev=False)
    parser.add_argument("binary", type=lambda text: pathlib.Path(text).resolve())
    parser.add_argument("-only", default="")
    parser.add_argument("-burst", type=int, default=BURST, choices=range(1, BURST + 1), metavar="N")
    parser.add_argument("-profiles", type=pathlib.Path)
    parser.add_argument("-check", action="store_true")
    parser.add_argument("-record", action="store_true")
    arguments = parser.parse_args()
    against_record = arguments.check or arguments.record
    if against_record and (arguments.only or arguments.burst != BURST):
        sys.exit("-check and -record take neither -only nor -burst")
    if not arguments.binary.is_file():
        sys.exit(f"{arguments.binary} is not a file; expected a pharos binary")
    words = [word for word in arguments.only.split(",") if word]
    rows = {name: row for name, row in ROWS.items()
            if (row.recorded if against_record else not words or any(word in name for word in words))}
    if not rows:
        sys.exit(f"-only is \"{arguments.only}\"; expected words of: {'; '.join(ROWS)}")
    namespace.enter()
    if not against_record:
        for result in measure(rows, arguments):
            print(line(*result), flush=True)
        return
    counted = list(measure(rows, arguments))
    if arguments.record:
        RECORD.write_text(json.dumps({name: instructions for name, instructions, _ in counted}, indent=1) + "\n")
    sys.exit(not check(counted))


if __name__ == "__main__":
    main()
