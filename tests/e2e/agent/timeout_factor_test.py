"""PHAROS_TEST_TIMEOUT_FACTOR stretches the agent's fixed timeouts."""
import signal
import time
import unittest

from tests import support
from tests.support import Agent, Cluster, until

NAME = "PHAROS_TEST_TIMEOUT_FACTOR"


class TimeoutFactor(unittest.TestCase):
    def test_a_lookup_waits_longer_for_a_stalled_server(self):
        cluster = Cluster.datacenter(1, 1, client_config={"catalog_replica": "on-demand"})
        server, client = cluster.agents
        client.env = {NAME: "2"}
        with cluster:
            until(lambda: client.addresses("consul.service.consul"), "the client agent resolves names")
            server.signal(signal.SIGSTOP)
            began = time.monotonic()
            self.assertEqual(client.dig("web.service.consul").status, "SERVFAIL")
            self.assertGreater(time.monotonic() - began, 3.9)

    def test_a_bad_value_is_reported(self):
        with Agent(env={NAME: "0"}) as agent:
            agent.wait_for_log(f'Ignoring {NAME}: it is "0"; expected 1 to 100')


if __name__ == "__main__":
    support.main()
