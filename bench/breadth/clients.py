"""Clients that keep their connections. One thread can have a request in flight on each of many."""
import json
import socket
import ssl
from collections.abc import Iterable
from typing import Any

from tests.support import wire

SECONDS = 120
Request = tuple[str, str, object]  # The method, the path below /v1/, and the body: bytes, or a value for JSON.


class Wrong(Exception):
    """The agent did not give the expected response."""


def connect(address: str, port: int, tls: ssl.SSLContext | None = None) -> socket.socket:
    opened = socket.create_connection((address, port), SECONDS)
    opened.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return tls.wrap_socket(opened) if tls else opened


def trusting_context() -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    return context


class Http:
    """http.client would take longer for a small response than the agent does, and its caches would be cold."""

    def __init__(self, address: str, token: str = "", gzip: bool = False, tls: ssl.SSLContext | None = None) -> None:
        self.token, self.index = token, 0
        self._fixed = f"Host: {address}\r\n" + ("Accept-Encoding: gzip\r\n" if gzip else "")
        self._socket = connect(address, 8501 if tls else 8500, tls)
        self._reader = self._socket.makefile("rb")
        self._asked = ""

    def close(self) -> None:
        self._reader.close()
        self._socket.close()

    def send(self, method: str, path: str, body: object = b"") -> None:
        data = body if isinstance(body, bytes) else json.dumps(body).encode()
        self._asked = f"{method} /v1/{path}"
        token = f"X-Consul-Token: {self.token}\r\n" if self.token else ""
        self._socket.sendall(f"{self._asked} HTTP/1.1\r\n{self._fixed}{token}Content-Length: {len(data)}\r\n\r\n".encode() + data)

    def receive(self) -> bytes:
        status = self._reader.readline()
        lines = (self._need(line).rstrip().lower().partition(b": ") for line in iter(self._reader.readline, b"\r\n"))
        headers = {name: value for name, _, value in lines}
        if b"transfer-encoding" in headers:
            chunks = iter(lambda: self._reader.read(int(self._reader.readline(), 16) + 2)[:-2], b"")
            body = b"".join(chunks)
        else:
            body = self._reader.read(int(headers.get(b"content-length", 0)))
        if not status.startswith(b"HTTP/1.1 200"):
            raise Wrong(f"{self._asked}: {status.decode().strip()} {body[:200]!r}")
        self.index = int(headers.get(b"x-consul-index", 0))
        return body

    def _need(self, line: bytes) -> bytes:
        if not line:
            raise Wrong(f"{self._asked}: the connection was closed")
        return line

    def call(self, method: str, path: str, body: object = b"") -> bytes:
        self.send(method, path, body)
        return self.receive()

    def json(self, method: str, path: str, body: object = b"") -> Any:
        return json.loads(self.call(method, path, body) or "null")


def call_all(connections: list[Http], requests: Iterable[Request]) -> list[bytes]:
    """Keeps one request in flight on each connection, and returns the bodies in order."""
    bodies: list[bytes] = []
    sent = 0
    for sent, request in enumerate(requests, 1):
        connection = connections[(sent - 1) % len(connections)]
        if sent > len(connections):
            bodies.append(connection.receive())
        connection.send(*request)
    return bodies + [connections[number % len(connections)].receive() for number in range(len(bodies), sent)]


def check_dns(reply: bytes, rcode: int = wire.NOERROR) -> bytes:
    head = wire.Head(reply)
    if head.rcode != rcode or (rcode == wire.NOERROR and head.answers == 0):
        raise Wrong(f"unexpected DNS response: {reply[:80]!r}")
    return reply


def ask_dns(address: str, name: str) -> bytes:
    with wire.udp(8600, address) as asker:
        asker.settimeout(3)
        asker.send(wire.query(name))
        return check_dns(asker.recv(65535))
