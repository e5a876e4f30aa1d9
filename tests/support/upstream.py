"""A DNS server to be asked by the server under test: a scripted zone over UDP and TCP on one port
of loopback, that can be slow, silent or refuse, and counts what it is asked."""
import collections
import contextlib
import socket
import struct
import threading
import time

from tests import support
from tests.support import wire

Answer = collections.namedtuple("Answer", "rcode answer authority")
# For dns_config where timeouts are not the subject: the agent waits for a recursor for longer than any test does.
PATIENT = {"recursor_timeout": "5m", "recursor_deadline": "15m"}
# After this long without a reply, at the earliest, the agent repeats a query, probes the recursor and asks the next one.
LATE_SECONDS = 0.2


class Upstream:
    """For use in `with`. What is not added is NXDOMAIN with an SOA. All may be changed while it
    runs."""

    def __init__(self, port=None, host="127.0.0.1"):
        self.port, self.host = port or support.free_ports(1)[0], host
        self.address = f"{host}:{self.port}"
        self.zone = {}
        self.negative_ttl = 60
        self.rcode = None        # When set, the answer to everything.
        self.silent = False      # Reads and does not answer.
        self.truncate = False    # TC and no records by UDP.
        self.hold = None         # An Event that replies wait for.
        self.udp_count = self.tcp_count = 0
        self._asked = collections.Counter()
        self._datagrams = []
        self._drained = threading.Semaphore(0)
        self._lock = threading.Lock()
        self._stop = False

    def add(self, name, qtype, *records, rcode=wire.NOERROR):
        """Records in wire form; none is NODATA."""
        self.zone[name.lower(), wire.TYPES[qtype]] = Answer(rcode, records, ())

    def asked(self, name=None):
        """How many questions came, about this name or in all; what is sent again counts again."""
        with self._lock:
            return self._asked[name] if name else sum(self._asked.values())

    def received(self, name=None):
        """(message, client) of each UDP query that has been sent to it so far, about this name or any."""
        if not self._stop:
            self._udp.sendto(b"", (self.host, self.port))
            assert self._drained.acquire(timeout=wire.SECONDS), "the upstream does not read"
        return [each for each in self._datagrams if name in (None, _read_name(each[0])[0].lower())]

    def lookups(self, name):
        """How many UDP queries came about this name. A retransmission by a PATIENT agent does not count again."""
        return len({(message[:2], client) for message, client in self.received(name)})

    @contextlib.contextmanager
    def only_as_fallback(self, name):
        """Fails if it is asked about the name in the block, unless that lasted until another recursor could be late."""
        began = time.monotonic()
        yield
        may_be_late = time.monotonic() - began >= LATE_SECONDS
        assert may_be_late or not self.received(name), f"{self.address} was asked about {name}"

    def __enter__(self):
        self._udp = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self._tcp = socket.socket(socket.AF_INET, socket.SOCK_STREAM)
        self._tcp.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        self._udp.bind((self.host, self.port))
        self._tcp.bind((self.host, self.port))
        self._tcp.listen()
        self._stop = False
        for serve in self._serve_udp, self._serve_tcp:
            threading.Thread(target=serve, daemon=True).start()
        return self

    def __exit__(self, *unused):
        self.stop()

    def stop(self):
        """Nobody listens any more, until it is entered again."""
        self._stop = True
        if self.hold:
            self.hold.set()
        for each in self._udp, self._tcp:
            try:
                each.shutdown(socket.SHUT_RDWR)  # Wakes the thread that waits in it.
            except OSError:
                pass
            each.close()

    def _serve_udp(self):
        while not self._stop:
            try:
                message, client = self._udp.recvfrom(65535)
            except OSError:
                return
            if not message:
                if client:  # Without one, the socket was shut down.
                    self._drained.release()
                continue
            self._datagrams.append((message, client))
            self.udp_count += 1
            if self.hold or type(self) is not Upstream:  # The reply may have to wait.
                threading.Thread(target=self._reply_udp, args=(self._udp, message, client), daemon=True).start()
            else:  # In order: after a stall, a reply to a probe that came first would make the agent start its query again.
                self._reply_udp(self._udp, message, client)

    def _reply_udp(self, udp, message, client):
        reply = self._reply(message, self.truncate)
        if reply:
            try:
                udp.sendto(reply, client)
            except OSError:
                pass

    def _serve_tcp(self):
        while not self._stop:
            try:
                connection, _ = self._tcp.accept()
            except OSError:
                return
            threading.Thread(target=self._serve_connection, args=(connection,),
                             daemon=True).start()

    def _serve_connection(self, connection):
        with connection, connection.makefile("rb") as stream:
            try:
                while not self._stop:
                    length = stream.read(2)
                    if len(length) < 2:
                        return
                    message = stream.read(struct.unpack("!H", length)[0])
                    self.tcp_count += 1
                    reply = self._reply(message, False)
                    if reply:
                        connection.sendall(wire.framed(reply))
            except OSError:
                return

    def _reply(self, message, truncate):
        name, end = _read_name(message)
        qtype, = struct.unpack_from("!H", message, end)
        with self._lock:
            self._asked[name.lower()] += 1
        if self.hold:
            self.hold.wait()
        if self.silent or self._stop:
            return None
        head = wire.Head(message)
        question = message[12:end + 4]
        answer = self.zone.get((name.lower(), qtype))
        if answer is None:
            soa = wire.name("ns.example") + wire.name("host.example") + struct.pack(
                "!5I", 1, 2, 3, 4, self.negative_ttl)
            exists = any(known == name.lower() for known, _ in self.zone)
            answer = Answer(wire.NOERROR if exists else wire.NXDOMAIN, (),
                            (wire.record("example.com", "SOA", self.negative_ttl, soa),))
        if self.rcode is not None:
            answer = Answer(self.rcode, (), ())
        flags = wire.QR | wire.RA | (head.flags & wire.RD) | answer.rcode
        if truncate:
            return wire.header(head.ident, flags | wire.TC) + question
        return (wire.header(head.ident, flags, 1, len(answer.answer), len(answer.authority)) +
                question + b"".join(answer.answer) + b"".join(answer.authority))


def _read_name(message):
    """The name of the question as text, and where it ends."""
    labels, at = [], 12
    while message[at]:
        labels.append(message[at + 1:at + 1 + message[at]].decode())
        at += 1 + message[at]
    return ".".join(labels), at + 1
