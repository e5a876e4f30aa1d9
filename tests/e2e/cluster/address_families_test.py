"""Clusters on IPv6, and agents that bind to all addresses of a machine that has both families."""
import subprocess
import unittest

from tests import support
from tests.support import PORTS, SERVER, Cluster, namespace, until

IPV6 = "fd00::2"


class AllAddresses(unittest.TestCase):
    def check_reached_at(self, address, **config):
        with Cluster() as cluster:
            server = cluster.start("server", "127.0.0.2", **SERVER, **config)
            client = cluster.start("client", "127.0.0.3", bind_addr=address, services=[{"name": "web"}],
                                   retry_join=[f"[{address}]:8301" if ":" in address else f"{address}:8301"],
                                   ports={**PORTS, "serf_lan": 9301, "grpc": -1})
            for agent in server, client:
                for name in "web.service.consul", "server.node.consul":
                    until(lambda: agent.dig(name, "AAAA" if ":" in address else "A").rdata() == [address], name)

    def test_those_of_ipv6_and_the_machines_own_is_advertised(self):
        self.check_reached_at(IPV6, bind_addr="[::]")

    def test_ipv6_is_advertised(self):
        self.check_reached_at(IPV6, bind_addr="0.0.0.0", advertise_addr=IPV6)

    def test_ipv4_is_advertised(self):
        self.check_reached_at("127.0.0.2", bind_addr="::", advertise_addr="127.0.0.2")


if __name__ == "__main__":
    namespace.enter()
    subprocess.run(["ip", "address", "add", f"{IPV6}/128", "dev", "lo", "nodad"], check=True)
    support.main()
