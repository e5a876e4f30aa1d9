"""A rollover of the DNSSEC zone key while agents fail."""
import re
import unittest

from tests import support
from tests.support import namespace, until
from tests.support.askers import Askers
from tests.support.dnssec import SIGNS, SteppedCluster, anchors_of, tags, validates, wait_for_keys


class RolloverWithCrashes(unittest.TestCase):
    def test_it_waits_for_agents_and_survives_a_crash_of_the_leader(self):
        cluster = self.enterContext(SteppedCluster())
        servers = cluster.start_three_servers()
        signer, absent = (cluster.start(name, address, retry_join=[servers[0].address], dns_config=SIGNS)
                          for name, address in (("signer", "127.0.0.5"), ("absent", "127.0.0.6")))
        old, anchors = wait_for_keys(signer), anchors_of(signer)
        self.assertEqual(wait_for_keys(absent), old)
        askers = self.enterContext(Askers({"delv": lambda: validates(signer.dns_port, "signer.node.consul", anchors)}))
        absent.kill()
        self.assertEqual(signer.cli("dnssec", "rotate")[0], 0)
        new = tags(signer, "zone")["next"]
        leader = until(lambda: {server.raft_address: server for server in servers}[signer.leader()], "a leader")
        leader.kill()
        survivor = next(server for server in servers if server is not leader)
        until(lambda: survivor.leader() not in ("", leader.raft_address), "a new leader", 60)
        until(lambda: re.search(r"dc1 +2 +absent\n", survivor.cli("dnssec", "status")[1]), "only the absent agent delays it", 60)
        self.assertEqual(survivor.get("operator/dnssec")["NextStep"], "")
        self.assertIn("in progress", survivor.cli("dnssec", "rotate")[1])

        until(lambda: re.search(r"absent .* failed", survivor.cli("members")[1]), "it has failed", 60)
        self.assertEqual(survivor.cli("force-leave", "absent")[0], 0)
        cluster.take_step(survivor)
        until(lambda: wait_for_keys(signer) == new, "the new key signs")
        self.assertEqual(tags(survivor, "zone"), {"previous": old, "active": new})
        self.assertEqual(askers.failures_of(1), [])


if __name__ == "__main__":
    namespace.enter()
    support.main()
