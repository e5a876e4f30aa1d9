"""The load generator of bench/xdp/, at the other end of a veth pair. Needs root and two cores."""
import contextlib
import dataclasses
import functools
import os
import pathlib
import statistics
import subprocess
import sys
from collections.abc import Callable, Sequence

from bench import measure, rivals, traffic
from tests.support import namespace, veth

# As in bench/xdp/shared.h.
FIRST_PORT, RECORD_BYTES = 10000, 256
SERVER_PIN, GENERATOR_PIN = measure.pin(0), measure.pin(1)
UNLIMITED = 1e8
# Threads of this class do not preempt each other, so a whole burst is sent before it is received.
BATCH = ["chrt", "--batch"]

# Each with the group of its client: 0, or 1 for the quiet one.
Queries = Sequence[tuple[int, traffic.Query]]


@dataclasses.dataclass
class Target:
    """A server at the end of the veth pair with this number."""
    number: int
    port: int = 53
    http_port: int = 0
    has_cookies: bool = True
    pid: int = 0
    is_echo: bool = False
    signs: bool = False
    on_loopback: bool = False  # See Generator.route_loopback.

    @property
    def link(self) -> str:
        return f"x{os.getpid() % 100000}n{self.number}"  # It also names a thread of the kernel.

    @property
    def address(self) -> str:
        return "127.0.0.1" if self.on_loopback else str(veth.server_address(self.number))

    @property
    def quiet_address(self) -> str:
        return f"10.1.{self.number}.1"

    def query_id(self, query: traffic.Query, serial: int) -> int:
        """It tells the generator which RCODE and how many answers the response must have."""
        answers = query.answers + (self.signs and query.answers > 0)
        return (serial % 256) << 8 | (0 if self.is_echo else query.rcode << 4 | answers)


@dataclasses.dataclass
class Counts:
    """Of one group of clients, per second."""
    sent: float
    answers: float
    wrong: float
    truncated: float

    def check(self, server: str) -> None:
        if not self.answers or self.wrong or self.truncated:
            sys.exit(f"{server}: {self}; expected only responses with the right RCODE and number of answers")


class Generator:
    def __init__(self, stack: contextlib.ExitStack, build: pathlib.Path, seconds: float) -> None:
        self.stack, self.build, self.seconds = stack, build, seconds
        self.clients = stack.enter_context(veth.Network())
        self.folder = stack.enter_context(rivals.folder())
        self.links = 0

    def connect(self, queues: int = 1) -> Target:
        target = Target(self.links)
        self.links += 1
        self.clients.connect(target.link, target.number, queues)
        veth.sh(f"ip route add {target.quiet_address} via {veth.client_address(target.number)}")
        return target

    def route_loopback(self, target: Target) -> Target:
        """Lets the clients reach all servers on the caller's 127.0.0.1 through this link."""
        allow = f"echo 1 >/proc/sys/net/ipv4/conf/{target.link}/route_localnet"
        veth.sh(allow)
        self.clients.sh(f"{allow}; ip address flush dev lo; ip route add 127.0.0.1 via {target.address}")
        return dataclasses.replace(target, on_loopback=True)

    @staticmethod
    def receive_in_batches(target: Target) -> Target:
        """A veth receives each packet as it is sent. A thread on the generator's core takes them in batches, as
        a card's driver does. Without it, the generator is no faster than the echo."""
        veth.sh(f"""ethtool -K {target.link} gro on
                    echo 1 >/sys/class/net/{target.link}/threaded
                    for thread in $(pgrep '^napi/{target.link}-'); do
                      taskset -p -c 1 $thread
                      {' '.join(BATCH)} -p 0 $thread
                    done""")
        return target

    def write_records(self, target: Target, queries: Queries) -> pathlib.Path:
        """Each call makes another file."""
        has_cookies = target.has_cookies and any(query.cookie for _, query in queries)
        with self.clients.inside():
            cookie = traffic.fetch_cookie(target.port, target.address) if has_cookies else bytes(24)
        head = veth.ethernet(veth.server_mac(target.number), veth.client_mac(target.number), veth.IPV4)
        sources = [veth.client_address(target.number), target.quiet_address]
        path = self.folder / str(len(list(self.folder.iterdir())))
        with path.open("wb") as file:
            for i, (group, query) in enumerate(queries):
                frame = head + veth.packet((sources[group], FIRST_PORT + i % traffic.SOURCE_PORTS),
                                           (target.address, target.port), query.message(cookie, target.query_id(query, i)))
                file.write((bytes([len(frame), group]) + frame).ljust(RECORD_BYTES, b"\0"))
        return path

    def _start(self, target: Target, records: pathlib.Path, *words: object) -> subprocess.Popen[str]:
        with self.clients.inside():
            return subprocess.Popen([*GENERATOR_PIN, *BATCH, "0", self.build / "bench/xdp/generator", target.link, records,
                                     *map(str, words)], text=True, stdin=subprocess.PIPE, stdout=subprocess.PIPE)

    @staticmethod
    def _finish(process: subprocess.Popen[str], seconds: float) -> list[Counts]:
        """Without `seconds`, the time is that from the first response to the last."""
        output = process.communicate()[0]
        if process.returncode != 0:
            sys.exit("the generator has failed")
        *groups, span_ns = output.splitlines()
        seconds = seconds or max(int(span_ns), 1) / 1e9
        return [Counts(*(int(word) / seconds for word in line.split())) for line in groups]

    def send(self, target: Target, records: pathlib.Path, rate: float, seconds: float = 0) -> list[Counts]:
        seconds = seconds or self.seconds
        return self._finish(self._start(target, records, rate, seconds), seconds)

    def fill_queues(self, target: Target, records: pathlib.Path, drain: Callable[[], None]) -> Counts:
        """For a paused server. `drain` lets it continue, and returns when it has answered."""
        with self._start(target, records, UNLIMITED, self.seconds, "wait") as process:
            if process.stdout is not None and process.stdout.readline():
                drain()
            return self._finish(process, 0)[0]


def enter_namespaces() -> None:
    if os.geteuid() != 0 or not GENERATOR_PIN:
        sys.exit("this benchmark needs root and two cores")
    namespace.enter()
    namespace.put_empty_over("/run")
    veth.sh("mount -t sysfs sysfs /sys")


@functools.cache
def kernel_threads(pattern: str) -> list[int]:
    return [int(pid) for pid in veth.sh(f"pgrep '^({pattern})'").split()]


def kernel_seconds(pattern: str) -> float:
    """The CPU time of the kernel's threads whose names begin with this regular expression."""
    return sum(map(measure.cpu_seconds, kernel_threads(pattern)))


def queries_of(mix: traffic.Mix, names: int = traffic.NAMES) -> Queries:
    """About 10,000 lookups, or one for each name if that is more."""
    blocks = max(10_000, names) // sum(weight for weight, _ in mix)
    return [(0, query) for group in traffic.draw(mix, blocks, seed=1, names=names) for query in group]


def spread(values: Sequence[float], form: str) -> str:
    low, median, high = statistics.quantiles(values, method="inclusive")
    return f"{median:{form}} ({low:{form}} to {high:{form}})"
