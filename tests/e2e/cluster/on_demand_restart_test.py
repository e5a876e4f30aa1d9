"""An on-demand agent keeps denying nonexistent names through a restart in place."""
import collections
import signal
import unittest

from tests import support
from tests.support import SERVER, Cluster, namespace, until, wire

NAMES = [f"none-{number}.service.consul" for number in range(400)]


class Restart(unittest.TestCase):
    def test_cached_nonexistent_names_get_nxdomain(self):
        cluster = self.enterContext(Cluster())
        server = cluster.start("server", "127.0.0.2", **SERVER)
        client = cluster.start("client", "127.0.0.10", retry_join=[server.address], catalog_replica="on-demand")
        cluster.wait_ready()
        connection = self.enterContext(wire.udp(client.dns_port, client.address))
        rcodes = collections.Counter()

        def ask(names):
            for name in names:
                connection.send(wire.query(name))
                rcodes[wire.rcode(connection.recv(65535))] += 1

        def has_started(count):
            ask(NAMES[::20])
            return client.log().count("Pharos agent running!") == count

        ask(NAMES)
        for count in range(2, 6):
            client.signal(signal.SIGUSR2)
            until(lambda: has_started(count), "the agent is back", pause=0)
            ask(NAMES)
        self.assertEqual(set(rcodes), {wire.NXDOMAIN}, rcodes)


if __name__ == "__main__":
    namespace.enter()
    support.main()
