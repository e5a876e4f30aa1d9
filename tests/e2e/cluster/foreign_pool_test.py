"""Pharos stays out of Consul's gossip pools. A `serf` agent with Consul's tags stands in for a Consul agent."""
import shutil
import unittest

from tests import support
from tests.e2e.cluster.gossip_test import KEY, Serf, agent, members, pharos

REASON = "it is a Consul agent, and Consul and Pharos cannot share a gossip pool"
SERVER_TAGS = ["role=consul", "dc=dc1", "port=8300"]


@unittest.skipUnless(shutil.which("serf"), "Debian's package serf is not installed")
class ForeignPool(unittest.TestCase):
    def test_a_consul_agent_cannot_join_and_learns_nothing(self):
        with agent("ours", {"encrypt": KEY}) as ours, Serf("theirs.dc1", tags=SERVER_TAGS) as theirs:
            for port in ours.ports["serf_lan"], ours.ports["serf_wan"]:
                self.assertIn(REASON, theirs.run("join", f"127.0.0.1:{port}", check=False).stdout)
            ours.wait_for_log(f"member theirs.dc1 at 127.0.0.1:{theirs.port}: {REASON}")
            self.assertEqual((list(theirs.members()), list(members(ours))), (["theirs.dc1"], ["ours"]))

    def test_a_consul_agent_is_not_joined(self):
        with agent("ours", {"encrypt": KEY}) as ours, Serf("theirs", tags=["role=node", "dc=dc1"]) as theirs:
            self.assertIn(REASON, pharos(ours, "join", f"127.0.0.1:{theirs.port}").stdout)
            self.assertEqual(list(members(ours)), ["ours"])
            self.assertEqual(members(ours)["ours"]["Tags"]["segment"], "")
            support.until(lambda: theirs.members().get("ours", {}).get("tags", {}).get("segment") == "pharos",
                          "the tag for which Consul refuses it")


if __name__ == "__main__":
    support.main()
