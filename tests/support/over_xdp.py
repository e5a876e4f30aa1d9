"""With PHAROS_TEST_XDP=1, tests reach DNS through a veth pair and AF_XDP instead of loopback.

Both ends are in the test's network namespace. Routing rules send each of a few ports through a pair of its
own, as only one agent can attach to an interface. Needs root.
"""
import os
import socket

from tests.support import http_client, veth
from tests.support.waiting import until

ON = bool(os.environ.get("PHAROS_TEST_XDP"))
HOST = "10.0.0.2" if ON else "127.0.0.1"
_CLIENT = "10.0.0.1"
_PORTS = range(21000, 21004)
_QUERY = b"\0\1\0\0\0\1\0\0\0\0\0\0\x06consul\0\0\6\0\1"
# Packets that a test sends on purpose, and that AF_XDP must leave to the kernel.
_EXPECTED_PASSES = {"passed_other", "passed_length", "passed_fragment"}
_free_ports = list(_PORTS)
_taken = []


def _set_up():
    if [name for _, name in socket.if_nameindex()] != ["lo"]:
        raise SystemExit("PHAROS_TEST_XDP needs an empty network namespace; use scripts/test")
    veth.sh(f"sysctl -q net.ipv6.conf.default.disable_ipv6=1 net.ipv4.conf.all.accept_local=1 "
            f"net.ipv4.conf.all.rp_filter=0 net.ipv4.conf.default.rp_filter=0\n"
            f"ip address add {HOST}/32 dev lo\nip address add {_CLIENT}/32 dev lo\n"
            "ip rule add pref 100 lookup local\nip rule del pref 0")
    for number, port in enumerate(_PORTS):
        veth.sh(f"""
            ip link add s{port} address {veth.server_mac(number)} type veth \
              peer name c{port} address {veth.client_mac(number)}
            ip link set s{port} up
            ip link set c{port} up
            ethtool -K c{port} tx off
            ip neighbor add {HOST} dev c{port} lladdr {veth.server_mac(number)}
            ip neighbor add {_CLIENT} dev s{port} lladdr {veth.client_mac(number)}
            ip route add {HOST} dev c{port} src {_CLIENT} table {port}
            ip route add {_CLIENT} dev s{port} table {port}
            ip rule add pref 10 iif lo to {HOST} dport {port} lookup {port}
            ip rule add pref 10 iif lo to {_CLIENT} sport {port} lookup {port}""")
    # Datagrams that the kernel cannot route by port must not go by loopback unnoticed.
    veth.sh(f"ip rule add pref 20 iif lo to {HOST} ipproto udp prohibit")


def state(http_port, interface):
    """What an agent reports of AF_XDP on an interface."""
    return http_client.Client(http_port).must("agent/self").json["Stats"][f"xdp_{interface}"]


class Attachment:
    """One agent's use of a pair. It changes `config`, which must have an HTTP port."""

    def __init__(self, config):
        self.port = _free_ports.pop(0)
        self._http_port = config["ports"]["http"]
        config["ports"]["dns"] = self.port
        config["addresses"] = {"dns": f"127.0.0.1 {HOST}"}
        config["dns_config"] = {**config.get("dns_config", {}), "xdp": [f"s{self.port}"]}

    def _state(self):
        return state(self._http_port, f"s{self.port}")

    def begin(self):
        """Returns once AF_XDP has answered."""
        def is_taken():
            with socket.socket(type=socket.SOCK_DGRAM) as asker:
                asker.settimeout(20)
                asker.sendto(_QUERY, (HOST, self.port))
                asker.recv(4096)
            return self._state()["queries"] != "0"
        until(is_taken, lambda: f"AF_XDP answers: {self._state()}", 60, pause=0, strict=True)
        self._before = self._state()

    def end(self):
        """Fails if the sockets got a query that AF_XDP should have taken."""
        _free_ports.append(self.port)
        after = self._state()
        _taken.append(int(after["queries"]) - int(self._before["queries"]))
        if any(after[key] != self._before[key] for key in after.keys() - _EXPECTED_PASSES - {"queries"}):
            raise AssertionError(f"queries went past AF_XDP: from {self._before} to {after}")


def summary():
    return f"AF_XDP took {sum(_taken)} queries of these tests"


if ON:
    _set_up()
