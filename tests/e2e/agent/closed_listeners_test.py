"""An agent serves again after its sockets were closed from outside."""
import socket
import subprocess
import unittest

from tests import support
from tests.support import PORTS, SERVER, Cluster, namespace, until


class ClosedListeners(unittest.TestCase):
    def test_every_port_serves_again(self):
        cluster = self.enterContext(Cluster())
        server = cluster.start("server", "127.0.0.2", **SERVER)
        cluster.wait_ready([server])
        server.register("web", "192.0.2.1")
        for _ in range(2):
            closed = subprocess.check_output(["ss", "-HKltun", "src", server.address], text=True)
            if not closed:
                self.skipTest("the kernel lacks CONFIG_INET_DIAG_DESTROY")
            self.assertEqual(server.addresses("web.service.consul"), ["192.0.2.1"])
            for port in PORTS["dns"], PORTS["http"], PORTS["server"], PORTS["serf_lan"]:
                until(lambda port=port: subprocess.check_output(["ss", "-Hltn", "src", f"{server.address}:{port}"]), f"{port} listens")
            self.assertEqual(server.dig("web.service.consul", "A", "+tcp").status, "NOERROR")
        self.assertIn("was closed from outside, and is open again", server.log())
        client = cluster.start("client", "127.0.0.3", retry_join=[server.address])
        cluster.wait_ready([server, client])
        self.assertEqual(client.addresses("web.service.consul"), ["192.0.2.1"])
        with socket.socket(type=socket.SOCK_DGRAM) as sender:
            sender.sendto(b"?", (server.address, PORTS["serf_lan"]))
        gossip = ["ss", "-Hlun", "src", f"{server.address}:{PORTS['serf_lan']}"]
        until(lambda: subprocess.check_output(gossip, text=True).split()[1] == "0", "gossip reads its datagrams")


if __name__ == "__main__":
    namespace.enter()
    support.main()
