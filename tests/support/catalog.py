"""A DNS server with a catalog of the test's choice: tests/conformance/catalog_server.cc."""
import subprocess
import unittest

from tests import support
from tests.support import Agent, over_kernel_cache, over_xdp

CATALOG = support.ROOT / "tests" / "conformance" / "catalog.txtpb"


def instances(service, count, network="10.2"):
    """Commands for a service with so many instances, each with an address and port of its own."""
    services = " ".join(
        f'services {{ id: "{service}-{i}" name: "{service}" port: {20000 + i}'
        f' address: "{network}.{i // 256}.{i % 256}" }}' for i in range(count))
    return (f'commands {{ register {{ node {{ name: "many-{service}" address: "10.1.0.1" }}'
            f' {services} }} }}\n')


class CatalogServer(Agent):
    """`config` is laid over a configuration that has nothing but free ports; `commands` is added to catalog.txtpb."""

    stdin = subprocess.PIPE

    def __init__(self, config=None, commands=""):
        dns_port, http_port = support.free_ports(2)
        ports = {"dns": dns_port, "http": http_port if over_xdp.ON or over_kernel_cache.ON else -1,
                 **dict.fromkeys(("grpc", "serf_lan", "serf_wan", "server"), -1)}
        super().__init__({"node_name": "agent-1", "bind_addr": "127.0.0.1", **(config or {}), "ports": ports},
                         binary=support.BUILD / "tests/conformance/catalog_server", mode="plain")
        self.write("commands.txtpb", CATALOG.read_text() + commands)

    def command(self):
        return [self.binary, self.config_path, self.folder / "commands.txtpb"]

    def is_ready(self):
        lines = self.log().splitlines()
        assert not any(line.startswith("refused") for line in lines), "the catalog server refused a command"
        return f"ready 127.0.0.1:{self.dns_port}" in lines

    def ask_to_stop(self, how):
        self.process.stdin.close()

    def expected_statuses(self, how):
        return [0]


def shown(records):
    """Records as `OWNER TTL TYPE RDATA`, sorted."""
    return sorted(f"{each.owner} {each.ttl} {each.type} {each.rdata}" for each in records)


class CatalogTest(unittest.TestCase):
    """Tests that share one server."""

    maxDiff = None
    config = {}
    commands = ""

    @classmethod
    def setUpClass(cls):
        cls.server = cls.enterClassContext(CatalogServer(cls.config, cls.commands))

    def dig(self, name, type="A", *options):
        return self.server.dig(name, type, *options)

    def check(self, name, type, *answer, options=()):
        """That the answer is these records of the name asked, in any order: `TYPE RDATA` with TTL
        0, or a whole record as shown() writes it."""
        with self.subTest(name=name, type=type):
            reply = self.dig(name, type, *options)
            owner = name.rstrip(".") + "."
            want = sorted(each if " " in each and each.split()[1].isdigit()
                          and each.split()[0].endswith(".") else f"{owner} 0 {each}"
                          for each in answer)
            self.assertEqual((reply.status, shown(reply.answer)), ("NOERROR", want), reply)
            self.assertIn("aa", reply.flags, reply)
            return reply
