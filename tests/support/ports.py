"""Free ports on loopback."""
import errno
import itertools
import random
import socket


def _shuffled(first, end):
    """In another order in each process, whatever the seed, so that tests which share a network rarely collide."""
    return itertools.cycle(random.Random().sample(range(first, end), end - first))


# Both are below the kernel's range for outgoing connections, which would take the port of an agent that has
# not started yet or is being restarted.
_SERVER_PORTS = _shuffled(22000, 31000)
_SOURCE_PORTS = _shuffled(10000, 15000)


def _next_free(candidates):
    while True:
        port = next(candidates)
        with socket.socket() as tcp, socket.socket(type=socket.SOCK_DGRAM) as udp:
            try:
                tcp.bind(("127.0.0.1", port))
                udp.bind(("127.0.0.1", port))
                return port
            except OSError as error:
                if error.errno != errno.EADDRINUSE:
                    raise


def free_ports(count):
    """Ports for servers, free for both UDP and TCP, none of which this process was given lately."""
    return [_next_free(_SERVER_PORTS) for _ in range(count)]


def source_port():
    """A port for a client, which is never that of a server."""
    return _next_free(_SOURCE_PORTS)
