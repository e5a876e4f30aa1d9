"""One program with one catalog, on a loopback network of its own."""
import contextlib
import itertools
import os
import pathlib
import subprocess
import time
from collections.abc import Callable, Iterable
from typing import Any, TypeVar

from bench.breadth import catalog
from bench.breadth.clients import SECONDS, Http, Request, Wrong, ask_dns, call_all
from tests.support import Agent, Cluster, until

T = TypeVar("T")
Config = dict[str, Any]


def wait_for(condition: Callable[[], T], what: str, pause: float = 0.01) -> T:
    def attempt() -> T | None:
        with contextlib.suppress(Wrong):
            return condition()
        return None
    result: T = until(attempt, what, SECONDS, pause)
    return result


def ttl_services(name: str, count: int) -> list[Config]:
    return [{"name": f"{name}-{n}", "port": 9000 + n, "tags": ["http"], "check": {"ttl": "24h", "status": "passing"}} for n in range(count)]


class Site:
    def __init__(self, cluster: Cluster, binary: pathlib.Path, is_consul: bool, size: catalog.Size, network: str, recursor: str) -> None:
        self.cluster, self.binary, self.is_consul, self.size, self.network = cluster, binary, is_consul, size, network
        self.folder = pathlib.Path(cluster.folder)
        self.agents: dict[str, Agent] = {}  # By role.
        self.token = ""
        self.serial = itertools.count(1)
        self.row = contextlib.ExitStack()  # Closed at the end of each row.
        self.secrets: list[str] = []  # Of the services' tokens.
        self._recursor = recursor
        self._hosts = itertools.count(1)
        self._commands_cpu = 0.0
        self._positions = {f"{name}-{number}": (position, name, number) for position, (name, number) in enumerate(catalog.names(size))}
        self._failing: set[str] = set()

    def add(self, role: str, **config: object) -> Agent:
        """An agent that is not started yet, with a configuration that both programs accept."""
        address = f"{self.network}.{next(self._hosts)}"
        name = f"{role}-{address.rpartition('.')[2]}"
        agent: Agent = self.cluster.add_plain(name, {
            "node_name": name, "bind_addr": address, "client_addr": address, "disable_update_check": True, "recursors": [self._recursor],
            "limits": {"http_max_conns_per_client": 10_000}, "enable_local_script_checks": True, **config}, binary=self.binary)
        agent.args = ["-config-dir", agent.folder / "conf.d"]
        agent.address = address
        self.agents[role] = agent
        return agent

    def add_client(self, role: str, **config: object) -> Agent:
        return self.add(role, retry_join=[self.agents["server"].address], **config)

    def remove(self, role: str) -> None:
        agent = self.agents.pop(role)
        agent.kill()
        with contextlib.suppress(Wrong):
            self.call("PUT", f"agent/force-leave/{agent.name}?prune=1")

    def kill_all(self) -> None:
        for agent in self.agents.values():
            agent.kill()

    def begin(self) -> None:
        subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days", "365",
                        "-subj", "/CN=localhost", "-keyout", "key.pem", "-out", "cert.pem"], cwd=self.folder, check=True, capture_output=True)
        files = {"cert_file": str(self.folder / "cert.pem"), "key_file": str(self.folder / "key.pem")}
        own: Config = {"ports": {"https": 8501, "grpc": 8502, "dns_tls": 8853}, "tls": {"https": files, "dns": files}}
        if self.is_consul:
            own = {"ports": {"https": 8501}, "telemetry": {"prometheus_retention_time": "60s"}, **files}
        self.add("server", server=True, bootstrap_expect=1, ui=True, services=ttl_services("local", 30),
                 autopilot={"server_stabilization_time": "1s"}, **own).start()
        self.wait_writable()
        self.call_all(catalog.in_transactions(catalog.node_operations(self.size)))
        self.call_all(catalog.other_requests(self.size))

    # Requests.

    def http(self, at: str = "server", token: str | None = None, gzip: bool = False) -> Http:
        """A connection that lasts until the end of the row."""
        return self.row.enter_context(contextlib.closing(Http(self.agents[at].address, self.token if token is None else token, gzip)))

    def call(self, method: str, path: str, body: object = b"", at: str = "server") -> Any:
        with contextlib.closing(Http(self.agents[at].address, self.token)) as connection:
            return connection.json(method, path, body)

    def call_all(self, requests: Iterable[Request]) -> list[bytes]:
        with contextlib.ExitStack() as stack:
            address = self.agents["server"].address
            bodies = call_all([stack.enter_context(contextlib.closing(Http(address, self.token))) for _ in range(8)], requests)
        return bodies

    def wait_writable(self, at: str = "server") -> None:
        wait_for(lambda: self.call("PUT", "kv/ready", b"1", at), f"{at} accepts writes")

    def wait_resolves(self, at: str, name: str, pause: float = 0.01) -> None:
        wait_for(lambda: ask_dns(self.agents[at].address, name), f"{at} resolves {name}", pause)

    def reload(self, **config: object) -> None:
        self.agents["server"].configure(**config)
        self.call("PUT", "agent/reload")

    def toggled_check(self, instance: str) -> catalog.Body:
        """The instance's check with the other of two statuses."""
        self._failing ^= {instance}
        return catalog.check(self.size, *self._positions[instance], "critical" if instance in self._failing else "passing")

    def toggle(self, instance: str) -> Request:
        check = self.toggled_check(instance)
        return "PUT", "catalog/register", {"Node": check["Node"], "Address": "10.0.0.1", "SkipNodeUpdate": True, "Check": check}

    def run(self, *words: str, at: str = "server", statuses: tuple[int, ...] = (0,)) -> None:
        """Runs a command of the program. Its CPU time counts like that of an agent."""
        environment = {**os.environ, "CONSUL_HTTP_ADDR": f"{self.agents[at].address}:8500", "CONSUL_HTTP_TOKEN": self.token}
        with subprocess.Popen([self.binary, *words], cwd=self.folder, env=environment, stdin=subprocess.DEVNULL,
                              stdout=subprocess.DEVNULL, stderr=subprocess.PIPE) as command:
            assert command.stderr
            errors = command.stderr.read()
            _, status, usage = os.wait4(command.pid, 0)
            command.returncode = os.waitstatus_to_exitcode(status)
        self._commands_cpu += usage.ru_utime + usage.ru_stime
        if command.returncode not in statuses:
            raise Wrong(f"{words[0]} ended with {command.returncode}: {errors[:200]!r}")

    # CPU time.

    def cpu_seconds(self) -> float:
        # The clock of a process, as clock_getcpuclockid(3) names it, includes the threads that have ended.
        return self._commands_cpu + sum(time.clock_gettime(~agent.process.pid << 3 | 2) for agent in self.agents.values() if agent.process)

    def busy_share(self, seconds: float) -> float:
        """Of one core."""
        before = self.cpu_seconds()
        time.sleep(seconds)
        return (self.cpu_seconds() - before) / seconds
