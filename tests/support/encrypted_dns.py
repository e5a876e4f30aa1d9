"""Clients of DNS over TLS and over HTTPS, for what dig and curl do not ask or do not show."""
import base64
import collections
import pathlib
import socket
import ssl
import struct
import subprocess
import tempfile
import unittest

from tests import support
from tests.support import Agent, secured, wire

NAME = "dns.example.com"
WEB, WEB_ADDRESS = "web.service.consul", "10.0.0.1"
TYPE = "application/dns-message"
SECONDS = 20
DATA, HEADERS, RST_STREAM, SETTINGS, GOAWAY, WINDOW_UPDATE = 0, 1, 3, 4, 7, 8
END_STREAM, END_HEADERS = 1, 4
CANCEL = 8


def client_context(ca_file, protocols=(), identity=None, version=None):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.load_verify_locations(ca_file)
    context.options &= ~ssl.OP_IGNORE_UNEXPECTED_EOF
    if protocols:
        context.set_alpn_protocols(protocols)
    if identity:
        context.load_cert_chain(identity["cert_file"], identity["key_file"])
    if version:
        context.maximum_version = version
    return context


def addresses_in(message):
    return sorted(socket.inet_ntoa(rdata) for section, rtype, _, _, rdata in wire.records(message)
                  if section == "answer" and rtype == wire.TYPES["A"])


def get_target(message):
    return "/dns-query?dns=" + base64.urlsafe_b64encode(message).decode().rstrip("=")


class Dot(wire.Tcp):
    """An end of the connection without close_notify is an error."""

    def __init__(self, port, context, host="127.0.0.1", source=None, session=None, name=NAME):
        plain = socket.create_connection((host, port), SECONDS, (source, 0) if source else None)
        plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.socket = context.wrap_socket(plain, server_hostname=name, session=session, suppress_ragged_eofs=False)

    def ask(self, message):
        self.send(message)
        return self.receive()

    def certificate(self):
        return ssl.DER_cert_to_PEM_cert(self.socket.getpeercert(True))


class Http2(Dot):
    """Reads no response headers; curl shows those."""

    def __init__(self, *args, **options):
        super().__init__(*args, **options)
        self.socket.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + self.frame(SETTINGS, 0, 0))
        self.next_stream = 1
        self._bodies = collections.defaultdict(bytes)
        self._reset = set()

    @staticmethod
    def frame(kind, flags, stream, payload=b""):
        return struct.pack("!IBI", len(payload) << 8 | kind, flags, stream) + payload

    def request(self, message):
        """The frames of a POST on the next stream, without Content-Length."""
        stream, self.next_stream = self.next_stream, self.next_stream + 2
        fields = {":method": "POST", ":scheme": "https", ":authority": NAME, ":path": "/dns-query", "content-type": TYPE}
        block = b"".join(bytes([0, len(name)]) + name.encode() + bytes([len(value)]) + value.encode()
                         for name, value in fields.items())
        return self.frame(HEADERS, END_HEADERS, stream, block) + self.frame(DATA, END_STREAM, stream, message)

    def send(self, *messages):
        self.socket.sendall(b"".join(map(self.request, messages)))

    def reset(self, stream):
        """A response that the server sends before it reads the reset is ignored (RFC 9113 section 5.1)."""
        self._reset.add(stream)
        self.socket.sendall(self.frame(RST_STREAM, 0, stream, struct.pack("!I", CANCEL)))

    def read_frame(self):
        length_and_kind, flags, stream = struct.unpack("!IBI", self._exactly(9))
        return length_and_kind & 0xFF, flags, stream, self._exactly(length_and_kind >> 8)

    def receive(self):
        """The next body that is complete."""
        while True:
            kind, flags, stream, payload = self.read_frame()
            assert kind not in (RST_STREAM, GOAWAY), (kind, payload)
            if kind == DATA and payload:
                self._bodies[stream] += payload
                self.socket.sendall(self.frame(WINDOW_UPDATE, 0, 0, struct.pack("!I", len(payload))))
            if kind == DATA and flags & END_STREAM and stream not in self._reset:
                return self._bodies.pop(stream)

    def goaway_code(self):
        while (frame := self.read_frame())[0] != GOAWAY:
            pass
        return struct.unpack_from("!I", frame[3], 4)[0]


HttpReply = collections.namedtuple("HttpReply", "version status headers body")


class EncryptedDnsTest(unittest.TestCase):
    """start() runs an agent with both ports and the service `web`."""

    agent_options = {}

    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="pharos-test-")))
        self.ca = secured.Authority(self.folder)
        self.files = self.ca.issue(NAME)

    def start(self, mode="dev", **config):
        self.tls_port, self.https_port = support.free_ports(2)
        ports = {"dns_tls": self.tls_port, "dns_https": self.https_port, **config.pop("ports", {})}
        self.agent = self.enterContext(Agent(
            {"tls": {"dns": self.files}, "ports": ports, **config},
            {"web.json": {"service": {"name": "web", "address": WEB_ADDRESS, "port": 80}}}, mode=mode, **self.agent_options))
        support.until(lambda: self.agent.addresses(WEB), "web resolves")
        return self.agent

    def context(self, *protocols, **options):
        return client_context(self.ca.pem, protocols, **options)

    def dot(self, context=None, **options):
        return self.enterContext(Dot(self.tls_port, context or self.context("dot"), **options))

    def http2(self, context=None, **options):
        return self.enterContext(Http2(self.https_port, context or self.context("h2"), **options))

    def both(self):
        """The name of each transport, its ALPN name, and the function that connects."""
        return ("tls", "dot", self.dot), ("https", "h2", self.http2)

    def assert_resolves(self, connection):
        self.assertEqual(addresses_in(connection.ask(wire.query(WEB))), [WEB_ADDRESS])

    def handshakes(self, transport, result):
        return self.agent.metric(f'pharos_dns_tls_handshakes_total{{transport="{transport}",result="{result}"}}')

    def curl(self, version, target, *options, body=None):
        """`version` is "1.1" or "2". A body is posted as a DNS message unless the options name a type."""
        if body is not None:
            typed = any("content-type" in option.lower() for option in options)
            options += ("--data-binary", "@-", *(() if typed else ("-H", f"Content-Type: {TYPE}")))
        done = subprocess.run(["curl", "-sSi", f"--http{version}", "--noproxy", "*", "--cacert", self.ca.pem, "-H", "Accept:",
                               "-H", "Expect:", "--resolve", f"{NAME}:{self.https_port}:127.0.0.1", *options,
                               f"https://{NAME}:{self.https_port}{target}"],
                              input=body or b"", capture_output=True, timeout=SECONDS, check=False)
        self.assertEqual(done.returncode, 0, done.stderr)
        head, body = done.stdout.split(b"\r\n\r\n", 1)
        first, *lines = head.decode().split("\r\n")
        reply = HttpReply(first.split()[0], int(first.split()[1]), dict(line.lower().split(": ", 1) for line in lines), body)
        self.assertEqual(reply.version, f"HTTP/{version}")
        return reply
