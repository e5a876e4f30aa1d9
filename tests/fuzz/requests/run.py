"""Sends odd requests to one server with ACLs on. It must go on answering with valid JSON, stop when it
is told to, and start again from its data. Needs a network namespace with nothing but loopback."""
import collections
import random
import subprocess
import urllib.parse

from tests import support
from tests.support import Cluster, until, wire
from . import grpc_requests, http_requests, values

TOKEN = "f022f022-0000-4000-8000-000000000001"
GOSSIP_KEY = "ZmVkY2JhOTg3NjU0MzIxMA=="
PATIENCE_SECONDS = 60
# Requests that may end or restart the agent.
LEAVE, RELOAD = "/v1/agent/leave", "/v1/agent/reload"


class Fuzzer:
    def __init__(self, cluster, seed):
        names = ["dns", "http", "server", "grpc", "serf_lan", "serf_wan"]
        self.agent = cluster.add_on_ports(0, dict(zip(names, support.free_ports(len(names)))), [], 1, {
            "node_name": "agent-1", "leave_on_terminate": False, "encrypt": GOSSIP_KEY,
            "performance": {"raft_multiplier": 1}, "gossip_lan": {"profile": "local"},
            "acl": {"enabled": True, "default_policy": "deny",
                    "tokens": {"initial_management": TOKEN, "agent": TOKEN, "dns": TOKEN}}})
        self.odd = values.Values(random.Random(seed))
        self.http = http_requests.HttpRequests(self.agent.ports["http"], TOKEN, self.odd)
        self.grpc = grpc_requests.GrpcRequests(self.agent.ports, TOKEN, self.odd)
        self.outcomes = collections.defaultdict(collections.Counter)
        self.last = collections.deque(maxlen=3)

    def wait_ready(self):
        def is_ready():
            return not self.agent.running or self.http.ask("GET", "/v1/catalog/nodes?consistent")[0] == 200
        until(is_ready, "the agent answers", PATIENCE_SECONDS)
        assert self.agent.running, f"the agent ended with {self.agent.process.returncode}"
        self.grpc.connect()

    def start(self):
        self.agent.start()
        self.wait_ready()
        self.http.spared.add(self.http.ask("GET", "/v1/acl/token/self", seconds=PATIENCE_SECONDS)[1]["AccessorID"])

    def starts(self):
        return self.agent.log().count("Pharos agent running!")

    def stop(self):
        status = self.agent.stop(seconds=support.STOP_SECONDS)
        assert status in (0, 1), f"the agent ended with {status}"

    def send_http(self, method, path):
        request = self.http.make(method, path)
        self.last.append(request)
        starts = self.starts() if path == RELOAD else None
        try:
            # An agent that leaves or restarts must be seen to do so.
            status, value = self.http.ask(*request, **({"seconds": PATIENCE_SECONDS} if path in (LEAVE, RELOAD) else {}))
            self.http.learn(path, value)
        except OSError:
            status = "no answer"
        self.outcomes[f"{method} {path}"][status] += 1
        if path == LEAVE and status == 200:
            assert self.agent.wait_exit() == 0
            self.start()
        elif path == RELOAD and status == 200 and "restart=" in request[1]:
            until(lambda: not self.agent.running or self.starts() > starts, "the agent restarts", PATIENCE_SECONDS)
            self.wait_ready()
        elif status == "no answer":
            self.wait_ready()

    def send_grpc(self, path):
        request = self.grpc.make(path)
        self.last.append(request)
        self.outcomes[path][self.grpc.ask(*request)] += 1

    def read_everything(self, routes):
        """What the odd requests have stored must be readable, too."""
        def ask(path):
            return self.http.ask("GET", path, seconds=PATIENCE_SECONDS)
        for method, path in routes:
            if method == "GET" and not path.endswith("/"):
                ask(path)
        status, services = ask("/v1/catalog/services")
        assert status == 200, status
        for name in services:
            ask("/v1/health/service/" + urllib.parse.quote(name, safe=""))
        for name in "web.service", "web.query", "web.node", "web.ingress", "web.connect":
            for qtype in "A", "SRV", "TXT":
                wire.records(wire.ask(self.agent.ports["dns"], wire.query(f"{name}.consul", qtype)))
        return {policy["ID"] for policy in ask("/v1/acl/policies")[1]}

    def run(self, rounds):
        self.start()
        routes = self.http.routes()
        for number in range(rounds):
            # Leaving takes seconds and ignores its input.
            targets = [route for route in routes if route[1] != LEAVE or number % 100 == 0]
            targets += [route for route in targets if "register" in route[1]] * 4 + list(self.grpc.methods)
            self.odd.random.shuffle(targets)
            for target in targets:
                if isinstance(target, str):
                    self.send_grpc(target)
                else:
                    self.send_http(*target)
                assert self.agent.running, f"the agent ended with {self.agent.process.returncode}"
        # Once from the log, and once from the snapshot of an orderly stop.
        for end in self.agent.kill, self.stop:
            policies = self.read_everything(routes)
            end()
            self.start()
            assert self.read_everything(routes) == policies, "a restart changed the policies"
        self.stop()
        assert not support.sanitizer_report(self.agent.log()), "a sanitizer reported a fault"


def run(seed, rounds):
    """Sends `rounds` requests to each route and method; returns their outcomes. AssertionError for a finding."""
    print(f"seed {seed}, {rounds} rounds", flush=True)
    with Cluster() as cluster:
        fuzzer = Fuzzer(cluster, seed)
        try:
            fuzzer.run(rounds)
        except (AssertionError, OSError, subprocess.TimeoutExpired):
            log = fuzzer.agent.log()
            print(support.sanitizer_report(log) or "\n".join(line[:300] for line in log.splitlines()[-25:]))
            print("the last requests:", *(repr(request)[:2000] for request in fuzzer.last), sep="\n")
            raise
    return fuzzer.outcomes
