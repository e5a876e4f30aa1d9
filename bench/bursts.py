"""Sends queries to an agent under callgrind in bursts, checks the replies, and acts as its recursor.

Everything reaches the agent while it is paused, so the size of its batches does not depend on how
the kernel schedules the two processes.
"""
import contextlib
import resource
import select
import socket
import struct
from collections.abc import Iterable, Sequence

from bench import callgrind, traffic
from tests.support import wire

# Nothing expires, or is refreshed, during a run.
TTL_S = 86400


class Recursor:
    """Names that begin with `host-` and end in `.example` have one IPv4 address. No others exist."""

    def __init__(self) -> None:
        self.socket = socket.socket(socket.AF_INET, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK)
        self.socket.bind(("127.0.0.1", 0))
        self.port = self.socket.getsockname()[1]
        self.queries = 0

    def take(self) -> list[tuple[bytes, tuple[str, int]]]:
        """The replies to all queries that have arrived, with their destinations."""
        replies = []
        with contextlib.suppress(BlockingIOError):
            while True:
                query, client = self.socket.recvfrom(4096)
                replies.append((self._reply(query), client))
        self.queries += len(replies)
        return replies

    @staticmethod
    def _reply(query: bytes) -> bytes:
        head, end = wire.Head(query), query.index(0, 12) + 1
        name, question = query[12:end].lower(), query[12:end + 4]
        exists = name[1:].startswith(b"host-") and name.endswith(wire.name("example"))
        has_data = exists and question[-4:-2] == struct.pack("!H", wire.TYPES["A"])
        if has_data:
            record = b"\xc0\x0c" + struct.pack("!HHIH4B", wire.TYPES["A"], 1, TTL_S, 4, 192, 0, 2, 1)
        else:
            record = wire.record("example" if exists else ".", "SOA", TTL_S,
                                 wire.name("ns.example") + wire.name("hostmaster.example") +
                                 struct.pack("!5I", 1, 3600, 600, TTL_S, TTL_S))
        flags = wire.QR | wire.RD | wire.RA | (wire.NOERROR if exists else wire.NXDOMAIN)
        return (wire.header(head.ident, flags, 1, has_data, not has_data, head.additional) + question +
                record + (wire.opt() if head.additional else b""))


class Client:
    def __init__(self, agent: callgrind.Counted, port: int, recursor: Recursor) -> None:
        self.agent, self.recursor = agent, recursor
        _, files_max = resource.getrlimit(resource.RLIMIT_NOFILE)
        resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
        self.sockets = [socket.socket(socket.AF_INET, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK)
                        for _ in range(traffic.SOURCE_PORTS)]
        for each in self.sockets:
            each.connect(("127.0.0.1", port))
        self.cookie = traffic.fetch_cookie(port)

    def ask(self, groups: Iterable[traffic.Group], burst: int) -> int:
        """Returns the number of queries. A wrong or missing reply ends the program."""
        queries = [(self.sockets[number % len(self.sockets)], query)
                   for number, group in enumerate(groups) for query in group]
        for first in range(0, len(queries), burst):
            self._exchange(queries[first:first + burst])
        return len(queries)

    def _exchange(self, burst: Sequence[tuple[socket.socket, traffic.Query]]) -> None:
        def together() -> contextlib.AbstractContextManager[None]:
            return self.agent.paused() if len(burst) > 1 else contextlib.nullcontext()
        messages = [query.message(self.cookie, ident) for ident, (_, query) in enumerate(burst)]
        with together():
            for (source, _), message in zip(burst, messages):
                source.send(message)
        waiting = dict(enumerate(burst))
        while waiting:
            self._wait_for(next(iter(waiting.values())))
            self.agent.wait_until_idle()
            for source in {source for source, _ in waiting.values()}:
                with contextlib.suppress(BlockingIOError):
                    while reply := source.recv(4096):
                        _check(waiting.pop(wire.Head(reply).ident)[1], reply)
            if replies := self.recursor.take():
                with together():
                    for reply, client in replies:
                        self.recursor.socket.sendto(reply, client)

    def _wait_for(self, asked: tuple[socket.socket, traffic.Query]) -> None:
        poll = select.poll()
        for each in asked[0], self.recursor.socket:
            poll.register(each, select.POLLIN)
        if not poll.poll(callgrind.WAIT_SECONDS * 1000):
            raise SystemExit(f"no reply to {asked[1]}:\n{self.agent.log.read_text()}")


def _check(query: traffic.Query, reply: bytes) -> None:
    head = wire.Head(reply)
    if (head.rcode, head.answers) != (query.rcode, query.answers) or head.has(wire.TC):
        raise SystemExit(f"the reply has RCODE {head.rcode}, {head.answers} answers and flags "
                         f"{head.flags:#06x}; expected those of {query}")
    if not reply[12:].startswith(wire.name(query.name)):
        raise SystemExit(f"the reply to {query} has another name: {reply!r}")
