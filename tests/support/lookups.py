"""Single UDP lookups with a deadline. They are never repeated, so a lost query shows."""
import collections
import socket
import time

from tests.support import wire

STALE = 3  # An extended DNS error.

Answer = collections.namedtuple("Answer", "rcode addresses ttls stale truncated")


def resolve(agent, name, seconds=wire.SECONDS, now=time.monotonic):
    """Raises OSError without a reply."""
    with wire.udp(agent.dns_port, agent.address) as client:
        client.send(wire.query(name, edns=wire.opt()))
        deadline = now() + seconds
        client.settimeout(0.05)
        while True:
            is_last_wait = now() + 0.05 >= deadline
            try:
                message = client.recv(65535)
                break
            except TimeoutError:
                if is_last_wait:
                    raise TimeoutError(f"no reply within {seconds} s") from None
    found = [record for record in wire.records(message) if record[:2] == ("answer", wire.TYPES["A"])]
    error = wire.options(message).get(wire.EXTENDED_ERROR, b"")
    return Answer(wire.rcode(message), [socket.inet_ntoa(record[4]) for record in found], {record[3] for record in found},
                  int.from_bytes(error[:2], "big") == STALE, bool(wire.Head(message).flags & wire.TC))
