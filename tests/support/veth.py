"""Clients on the far side of veth pairs, in a network namespace of their own, and frames built by hand.
Needs root."""
import contextlib
import ctypes
import json
import os
import socket
import struct
import subprocess

_NEW_NETWORK = 0x40000000  # CLONE_NEWNET
_LIBC = ctypes.CDLL(None, use_errno=True)
IPV4, IPV6, UDP = 0x0800, 0x86DD, 17


def sh(script):
    """Runs shell commands in the current network namespace and returns their output."""
    done = subprocess.run(["sh", "-ec", script], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                          check=False)
    if done.returncode != 0:
        raise AssertionError(f"{script}\nended with {done.returncode}:\n{done.stdout}")
    return done.stdout


def _call(function, *arguments):
    if function(*arguments) != 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))


def _current_network():
    return os.open("/proc/thread-self/ns/net", os.O_RDONLY)


class Network:
    """A new network namespace, for use in `with`."""

    def __enter__(self):
        self._home = _current_network()
        _call(_LIBC.unshare, _NEW_NETWORK)
        self._own = _current_network()
        _call(_LIBC.setns, self._home, _NEW_NETWORK)
        self.prefix = ["nsenter", f"--net=/proc/{os.getpid()}/fd/{self._own}"]  # For a command that runs there.
        self.sh("ip link set lo up")
        return self

    def __exit__(self, *unused):
        os.close(self._own)
        os.close(self._home)

    @contextlib.contextmanager
    def inside(self):
        """Sockets and processes that this thread creates meanwhile belong to the namespace."""
        before = _current_network()
        _call(_LIBC.setns, self._own, _NEW_NETWORK)
        try:
            yield
        finally:
            _call(_LIBC.setns, before, _NEW_NETWORK)
            os.close(before)

    def sh(self, script):
        with self.inside():
            return sh(script)

    def connect(self, name, number=0, queues=1):
        """A veth pair to the caller's namespace, with `name` at both ends. The caller's end has
        server_address(number) and server_mac(number); this end has the client's. As a card does, it sends
        finished checksums."""
        counts = f"numrxqueues {queues} numtxqueues {queues}"
        sh(f"ip link add {name} address {server_mac(number)} {counts} type veth peer name {name} "
           f"address {client_mac(number)} {counts} netns /proc/{os.getpid()}/fd/{self._own}")
        self._set_up(name, number)

    def connect_cards(self, name, number):
        """The same with two cards on one cable, which have those MAC addresses."""
        names = {link.get("address"): link["ifname"] for link in json.loads(sh("ip -json link"))}
        sh(f"ip link set {names[client_mac(number)]} netns /proc/{os.getpid()}/fd/{self._own} name {name}\n"
           f"ip link set {names[server_mac(number)]} name {name}")
        self._set_up(name, number)

    def _set_up(self, name, number):
        for run, address in (sh, server_address), (self.sh, client_address):
            # A link-local address would change the routes a second later.
            run(f"ip link set {name} addrgenmode none\nip address add {address(number)}/24 dev {name}\n"
                f"ip address add {address(number, 6)}/64 dev {name} nodad\nip link set {name} up")
        self.sh(f"ethtool -K {name} tx off")
        for run in sh, self.sh:
            run(f"timeout 30 sh -c 'until ip link show {name} | grep -Eq \"LOWER_UP.*state (UP|UNKNOWN)\"; do sleep 0.01; done'")


def server_address(number=0, version=4):
    return f"10.0.{number}.2" if version == 4 else f"fd00:{number + 1:x}::2"


def client_address(number=0, version=4):
    return f"10.0.{number}.1" if version == 4 else f"fd00:{number + 1:x}::1"


def server_mac(number=0):
    return f"02:00:00:00:{number:02x}:02"


def client_mac(number=0):
    return f"02:00:00:00:{number:02x}:01"


def checksum(data):
    """RFC 1071."""
    data += bytes(len(data) % 2)
    total = sum(struct.unpack(f"!{len(data) // 2}H", data))
    return struct.pack("!H", 0xFFFF - total % 0xFFFF)


def ethernet(destination, source, ether_type):
    return bytes.fromhex((destination + source).replace(":", "")) + struct.pack("!H", ether_type)


def packet(source, destination, message, options=b""):
    """IP and UDP around the message. `source` and `destination` are (address, port). `options` are IPv4 options,
    or an IPv6 destination options header."""
    family = socket.AF_INET6 if ":" in source[0] else socket.AF_INET
    addresses = socket.inet_pton(family, source[0]) + socket.inet_pton(family, destination[0])
    length = 8 + len(message)
    head = struct.pack("!3H", source[1], destination[1], length)
    udp = head + checksum(addresses + struct.pack("!HH", UDP, length) + head + message) + message
    if family == socket.AF_INET6:
        return struct.pack("!IHBB", 6 << 28, len(options) + length, 60 if options else UDP, 64) + addresses + options + udp
    head = struct.pack("!BBHHHBB", 0x45 + len(options) // 4, 0, 20 + len(options) + length, 0, 0, 64, UDP)
    return head + checksum(head + addresses + options) + addresses + options + udp
