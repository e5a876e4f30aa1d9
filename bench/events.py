"""Usage: python3 -m bench.events [-instances N] [-servers NAME,...] [-events NAME,...] [-build FOLDER]
Measures the latency of 5,000 lookups a second while something else happens, with N (100,000) instances in the catalog.
The measured program runs on core 0. Other agents, the commands and the load run on core 1, the load with real-time
priority, so this needs root. The servers are "pharos server", "pharos client", the same of Consul if it is on the PATH,
"knot" and "unbound". "idle again" is the control. "one core" floods three servers that share core 0, and counts elections
and suspected nodes. See bench/README.md.
"""
import argparse
import concurrent.futures
import contextlib
import dataclasses
import functools
import json
import os
import pathlib
import shutil
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator

from bench import measure, rivals
from tests.support import Agent, Cluster, namespace, until

ROOT = pathlib.Path(__file__).resolve().parent.parent
MEASURED_CORE, OTHER_CORE = 0, 1
NAMES, PER_NODE = 1000, 50
LOOKUPS = ["-rate", "5000", "-names", str(NAMES), "-rcode", "0", "-answers", "1"]
FLOOD = ["-rate", "50000", "-pattern", "missing-%d.service.consul", "-names", "1000000", "-edns", "1232", "-dnssec", "1"]
SECONDS_MIN, SECONDS_MAX, FLOOD_SECONDS = 4, 600, 30


@dataclasses.dataclass
class Subject:
    """What is measured. `agent` is None for a plain DNS server."""
    name: str
    build: pathlib.Path
    dns: str
    nodes: int = 0
    agent: Agent | None = None
    server: Agent | None = None
    start_peer: Callable[[int], Agent] | None = None

    def load(self, *options: str, prefix: tuple[str, ...] = ()) -> subprocess.Popen[str]:
        command: rivals.Command = [*prefix, self.build / "bench/load/load", "-server", self.dns, "-sockets", "1",
                                   "-seconds", str(SECONDS_MAX), *options]
        return subprocess.Popen(command, stdout=subprocess.PIPE, text=True)

    def call(self, method: str, path: str, body: object = None, at: Agent | None = None) -> None:
        agent = at or self.server
        assert agent
        reply = agent.ask(method, path, body, seconds=SECONDS_MAX)
        assert reply.status == 200, f"{path}: {reply.status} {reply.text}"

    def run(self, *words: str) -> None:
        assert self.agent
        address = f"{self.agent.address}:{self.agent.ports['http']}"
        subprocess.run([self.agent.binary, *words], env=os.environ | {"CONSUL_HTTP_ADDR": address}, stdout=subprocess.DEVNULL, check=True)

    def register(self, node: str, service: Callable[[int], str], port: int = 80) -> None:
        self.call("PUT", "txn", [{"Node": {"Verb": "set", "Node": {"Node": node, "Address": "10.0.0.1"}}}, *(
            {"Service": {"Verb": "set", "Node": node, "Service": {"ID": f"i{i}", "Service": service(i), "Port": port}}}
            for i in range(PER_NODE))])

    def register_others(self, port: int) -> None:
        for_each(lambda n: self.register(f"n{n}", lambda i: f"other-{(n * PER_NODE + i) % 10_000}", port), self.nodes)


def for_each(action: Callable[[int], object], count: int) -> None:
    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        list(pool.map(action, range(count)))


def run_beside(process: subprocess.Popen[str]) -> None:
    time.sleep(SECONDS_MIN)
    process.terminate()
    process.communicate()


def busy_neighbor(subject: Subject) -> None:
    run_beside(subprocess.Popen([*measure.pin(MEASURED_CORE), "sh", "-c", "while :; do :; done"], text=True))


def writing_neighbor(subject: Subject) -> None:
    """The control for a machine that stalls during fsync, as some virtual ones do. The file stays small, because they
    also stall when gigabytes of memory are freed, which would count against the next event."""
    end = time.monotonic() + SECONDS_MIN
    with tempfile.NamedTemporaryFile() as file:
        while time.monotonic() < end:
            subprocess.run(["dd", "if=/dev/zero", f"of={file.name}", "bs=20k", "count=100", "oflag=dsync", "status=none"], check=True)


def large_reads(subject: Subject) -> None:
    for path in "catalog/nodes?filter=Node+matches+%22.*9%22", "catalog/services":
        for _ in range(100):
            subject.call("GET", path, at=subject.agent)


def add_peers(subject: Subject) -> list[Agent]:
    """Two more servers, of which the first leads."""
    assert subject.server and subject.start_peer
    server, peers = subject.server, [subject.start_peer(number) for number in (1, 2)]
    until(lambda: len(Cluster.voters(server)) == 3, "three voters", SECONDS_MAX, pause=0.5)
    for _ in range(20):
        leader = until(server.leader, "a leader", SECONDS_MAX, pause=0.2)
        if leader != server.raft_address:
            return sorted(peers, key=lambda peer: peer.raft_address != leader)
        server.kill()
        until(lambda: peers[0].leader() not in ("", None, server.raft_address), "another leader", SECONDS_MAX, pause=0.2)
        server.start()
    raise RuntimeError("the first server keeps its leadership")


def election(subject: Subject, leader: Agent) -> None:
    leader.kill()
    server = subject.server
    assert server
    until(lambda: server.ask("PUT", "kv/led", "yes").status == 200, "a new leader", SECONDS_MAX, pause=0.2)


ANY_SERVER: dict[str, Callable[[Subject], object]] = {
    "idle": lambda subject: None,
    "busy neighbor": busy_neighbor,
    "writing neighbor": writing_neighbor,
}
AGENTS: dict[str, Callable[[Subject], object]] = {
    "reload": lambda subject: subject.run("reload"),
    "every instance changes": lambda subject: subject.register_others(81),
    "large reads": large_reads,
    "snapshot save": lambda subject: subject.run("snapshot", "save", "saved"),
    "snapshot restore": lambda subject: subject.run("snapshot", "restore", "saved"),
}
PHAROS: dict[str, Callable[[Subject], object]] = {
    "signed flood": lambda subject: run_beside(subject.load(*FLOOD)),
    "reload -restart": lambda subject: subject.run("reload", "-restart", "-wait"),
}


def measure_event(subject: Subject, event: str, action: Callable[[Subject], object]) -> None:
    load = subject.load(*LOOKUPS, prefix=("chrt", "--fifo", "1"))
    began = time.monotonic()
    time.sleep(0.3)
    try:
        action(subject)
        time.sleep(max(0.3, SECONDS_MIN - (time.monotonic() - began)))
    finally:
        load.terminate()
    result = json.loads(load.communicate()[0])
    figures = result["sent"], result["lost"] + sum(result["wrong"].values()), *map(result["latency_us"].get, ("p50", "p99", "max"))
    print(f"{subject.name:15}{event:24}" + "".join(f"{figure:10,.0f}" for figure in figures), flush=True)


def add_agent(cluster: Cluster, binary: pathlib.Path, address: str, core: int, **config: object) -> Agent:
    """With the default timeouts."""
    agent = cluster.add(f"node-{address.rpartition('.')[2]}", address, measure.pin(core), **config)
    agent.binary = binary
    for key in "gossip_lan", "gossip_wan":
        agent.settings.pop(key, None)
    if binary.name == "pharos":
        agent.settings["dns_config"] = {"dnssec": {"enabled": True}}
    else:
        del agent.settings["ports"]["grpc_tls"]  # Consul knows it only since 1.14.
    return agent


@contextlib.contextmanager
def start_agents(name: str, build: pathlib.Path, instances: int) -> Iterator[Subject]:
    program, role = name.split()
    with Cluster() as cluster, contextlib.chdir(cluster.folder):
        binary = build / "agent/pharos" if program == "pharos" else pathlib.Path(shutil.which(program) or program)

        def start(address: str, core: int, **config: object) -> Agent:
            return add_agent(cluster, binary, address, core, log_level="ERR", **config).start()
        join = {"retry_join": ["127.0.0.2"]}
        server = start("127.0.0.2", MEASURED_CORE if role == "server" else OTHER_CORE, server=True, bootstrap_expect=1)
        until(server.leader, "a leader", SECONDS_MAX, pause=0.2)
        agent = server if role == "server" else start("127.0.0.10", MEASURED_CORE, **join)
        subject = Subject(name, build, f"{agent.address}:{agent.dns_port}", instances // PER_NODE, agent, server,
                          lambda number: start(f"127.0.0.{2 + number}", OTHER_CORE, server=True, **join))
        subject.register_others(80)
        for_each(lambda n: subject.register(f"asked-{n}", lambda i: f"svc-{n * PER_NODE + i}"), NAMES // PER_NODE)
        for number in range(0, NAMES, PER_NODE):
            until(functools.partial(agent.addresses, f"svc-{number}.service.consul"), "the names resolve", SECONDS_MAX)
        time.sleep(SECONDS_MIN)  # For the snapshot that follows so many changes.
        try:
            yield subject
        finally:
            for each in cluster.agents:
                if each.process:
                    each.kill()


def measure_one_core(build: pathlib.Path) -> None:
    with Cluster() as cluster:
        addresses = [f"127.0.0.{i}" for i in (2, 3, 4)]
        service = {"name": "checked", "check": {"tcp": "127.0.0.2:8500", "interval": "1s"}}
        servers = [add_agent(cluster, build / "agent/pharos", address, MEASURED_CORE, server=True, bootstrap_expect=3,
                             retry_join=addresses, services=[service]).start() for address in addresses]
        until(lambda: len(Cluster.voters(servers[0])) == 3 and len(servers[0].addresses("checked.service.consul")) == 3,
              "three healthy voters", SECONDS_MAX, pause=0.5)
        offsets = [len(server.log()) for server in servers]
        loads = [Subject("", build, f"{server.address}:{server.dns_port}").load(
            "-pattern", "checked.service.consul", "-merge", "1", "-window", "512") for server in servers]
        time.sleep(FLOOD_SECONDS)
        for load in loads:
            load.terminate()
        rate = sum(json.loads(load.communicate()[0])["answered_per_second"] for load in loads)
        log = "".join(server.log()[offset:] for server, offset in zip(servers, offsets))
        print(f"one core: {rate:,} answers a second for {FLOOD_SECONDS} s; {log.count('leadership')} changes of leadership, "
              f"{log.count('Suspect')} suspected nodes, {log.count('now critical')} failed checks")


def measure_server(name: str, options: argparse.Namespace) -> None:
    def measure_all(subject: Subject, events: dict[str, Callable[[Subject], object]]) -> None:
        for event, action in (events | {"idle again": lambda subject: None}).items():
            if not options.events or event in options.events:
                measure_event(subject, event, action)

    if name in rivals.SERVERS:
        with rivals.SERVERS[name](options.build, measure.pin(MEASURED_CORE), (NAMES, 1)) as running:
            measure_all(Subject(name, options.build, f"127.0.0.1:{running.port}"), ANY_SERVER)
        return
    with start_agents(name, options.build, options.instances) as subject:
        measure_all(subject, ANY_SERVER | AGENTS | (PHAROS if name.startswith("pharos") else {}))
        if not options.events or "election" in options.events:
            leader = add_peers(subject)[0]
            time.sleep(SECONDS_MIN)
            measure_event(subject, "election", lambda subject: election(subject, leader))
        if not options.events or "every node leaves" in options.events:
            measure_event(subject, "every node leaves", lambda subject: for_each(
                lambda n: subject.call("PUT", "catalog/deregister", {"Node": f"n{n}"}), subject.nodes))


def main() -> None:
    def names(text: str) -> list[str]:
        return text.split(",")
    consul = ["consul server", "consul client"] if shutil.which("consul") else []
    parser = argparse.ArgumentParser(usage=__doc__.removeprefix("Usage: "), allow_abbrev=False)
    parser.add_argument("-instances", type=int, default=100_000)
    parser.add_argument("-servers", type=names, default=["pharos server", "pharos client", *consul, "knot", "unbound", "one core"])
    parser.add_argument("-events", type=names, default=[])
    parser.add_argument("-build", type=pathlib.Path, default=ROOT / "build-release")
    options = parser.parse_args()
    options.build = options.build.resolve()
    namespace.enter()
    os.sched_setaffinity(0, {OTHER_CORE})
    print(f"{'':39}" + "".join(f"{title:>10}" for title in ("sent", "failed", "median µs", "p99", "max")))
    for name in options.servers:
        if name == "one core":
            measure_one_core(options.build)
        else:
            measure_server(name, options)


if __name__ == "__main__":
    main()
