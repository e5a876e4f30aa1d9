"""`pharos status` and `pharos doctor` print what the troubleshooting guide shows."""
import ctypes
import pathlib
import socket
import subprocess
import unittest

from tests import support
from tests.support import Cluster, namespace
from tests.support.guide import Guide
from tests.support.transcript import Terminal

SERVERS = ["10.0.0.1", "10.0.0.2", "10.0.0.3"]
CLIENT = "10.0.0.17"
SCMP_ACT_ALLOW, SCMP_ACT_RETURN_ZERO = 0x7fff0000, 0x00050000


def pretend_the_clock_is_synchronized():
    """For this process and its children. `doctor` asks the kernel, whose answer no namespace changes."""
    seccomp = ctypes.CDLL("libseccomp.so.2")
    seccomp.seccomp_init.restype = ctypes.c_void_p
    rules = ctypes.c_void_p(seccomp.seccomp_init(SCMP_ACT_ALLOW))
    for call in b"adjtimex", b"clock_adjtime":
        assert seccomp.seccomp_rule_add(rules, SCMP_ACT_RETURN_ZERO, seccomp.seccomp_syscall_resolve_name(call), 0) == 0
    assert seccomp.seccomp_load(rules) == 0


class Troubleshooting(unittest.TestCase):
    def test_a_healthy_and_a_failing_node(self):
        pretend_the_clock_is_synchronized()
        for address in *SERVERS, CLIENT:
            subprocess.run(["ip", "address", "add", address, "dev", "lo"], check=True)
        cluster = self.enterContext(Cluster())
        # The machine has no systemd, and the agent is its resolver.
        resolv_conf = pathlib.Path(cluster.folder, "resolv.conf")
        resolv_conf.write_text("nameserver 127.0.0.1\n")
        namespace.put_over("/etc/resolv.conf", resolv_conf)
        namespace.put_empty_over("/run")
        web = self.enterContext(socket.create_server(("127.0.0.1", 8080), backlog=1024))
        servers = [cluster.add(f"server-{address[-1]}", address, server=True, bootstrap_expect=3, retry_join=SERVERS).start()
                   for address in SERVERS]
        client = cluster.add("app-17", CLIENT, client_addr="127.0.0.1", ports={"dns": 53, "http": 8500}, retry_join=SERVERS,
                             service={"name": "web", "port": 8080, "check": {"tcp": "127.0.0.1:8080", "interval": "1s"}}).start()
        terminal = self.enterContext(Terminal(cluster.folder))
        terminal.run(f'pharos() {{ [ "$1" != doctor ] || set -- "$@" -config-file {client.config_path}; {support.PHAROS} "$@"; }}')
        guide = Guide("troubleshooting")

        terminal.follow(guide.section("A healthy node"))
        self.assertEqual([terminal.type(f"pharos {command}")[0] for command in ("status", "doctor")], [0, 0])

        web.close()
        servers[2].kill()
        terminal.follow(guide.section("A failing node"))
        self.assertEqual([terminal.type(f"pharos {command}")[0] for command in ("status", "doctor")], [1, 1])


if __name__ == "__main__":
    namespace.enter()
    support.main()
