"""The victim's only recursor is silent, refuses or is slow, over each transport."""
import collections
import contextlib
import select
import ssl
import time

from tests.faults.failures.base import ONE_AGENT, NoFault
from tests.support import secured, upstream, wire

NAME = "recursor.example"
DELAY_SECONDS = 1.5  # Less than the default recursor_timeout.


class Recursor(upstream.Upstream):
    """`failure` affects only its transport. For TCP, it truncates every reply over UDP."""

    failure = None

    def __init__(self, transport, files):
        super().__init__()
        self.transport, self.truncate = transport, transport == "tcp"
        if transport == "tls":
            self._context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            self._context.load_cert_chain(files["cert_file"], files["key_file"])

    def _reply_udp(self, udp, message, client):
        failure = self.failure if self.transport == "udp" else None
        self.rcode = wire.REFUSED if failure == "refusing" else None
        if failure == "slow":
            time.sleep(DELAY_SECONDS)
        if failure != "silent":
            super()._reply_udp(udp, message, client)

    def _serve_connection(self, connection):
        with contextlib.suppress(OSError), connection:
            while self.failure == "silent":
                time.sleep(0.1)
            if self.failure != "refusing":
                with self._context.wrap_socket(connection, server_side=True) if self.transport == "tls" else connection as stream:
                    self._serve_stream(stream)

    def _serve_stream(self, stream):
        """A slow reply does not delay the next."""
        received, due = b"", collections.deque()
        while not self._stop and self.failure != "refusing":
            if select.select([stream], [], [], 0.05)[0]:
                if not (more := stream.recv(65535)):
                    return
                received += more
            while len(received) >= (end := 2 + int.from_bytes(received[:2], "big")):
                if self.failure != "silent":
                    due.append((time.monotonic() + (DELAY_SECONDS if self.failure else 0), received[2:end]))
                received = received[end:]
            while due and due[0][0] <= time.monotonic():
                stream.sendall(wire.framed(self._reply(due.popleft()[1], False) or b""))


class RecursorFault(NoFault):
    roles = ONE_AGENT
    failure = transport = None
    lasts = 2  # A cached answer expires.

    def __init__(self, victim):
        super().__init__(victim)
        authority = secured.Authority(victim.folder)
        self.recursor = self.enter_context(Recursor(self.transport, authority.issue(NAME)))
        self.recursor.zone = self.deployment.recursor.zone
        victim.configure(recursors=[f"tls://{self.recursor.address}#{NAME}" if self.transport == "tls" else self.recursor.address],
                         dns_config=victim.settings["dns_config"] | {"recursor_ca_file": str(authority.pem)})

    @property
    def is_a_warning(self):
        return self.transport == "tcp"  # Small answers would not need it.

    def symptom(self, restarted):
        return None if self.failure == "slow" else self.recursor.address

    def begin(self):
        self.recursor.failure = self.failure

    def end(self):
        self.recursor.failure = None


FAULTS = [type("RecursorFault", (RecursorFault,), {"name": f"{failure}_{transport}_recursor", "group": f"{failure}_recursor",
                                                   "failure": failure, "transport": transport})
          for failure in ("silent", "refusing", "slow") for transport in ("udp", "tcp", "tls")]
