"""Servers for x86-64 and arm64 form one secured cluster, and read each other's snapshots and data directories."""
import base64
import os
import unittest

from tests.support import namespace

namespace.enter()
from tests import support
from tests.machines.arm64 import emulated
from tests.support import Cluster, secured, until
from tests.support.secured import MANAGER, retried

ARM = emulated.FOLDER / "agent/pharos"
ADDRESSES = [f"127.0.0.{number}" for number in (2, 3, 4)]
SECONDS = 240
TEXT = "é\u00ff\U0001f6a8"  # Its bytes are negative where char is signed.


class BothArchitectures(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster())
        authority, key = secured.Authority(self.cluster.folder), base64.b64encode(os.urandom(32)).decode()
        self.x86, self.arm, self.late = self.servers = [self.cluster.add(
            f"server-{address[-1]}", address, server=True, bootstrap_expect=3, retry_join=ADDRESSES, encrypt=key,
            performance={"raft_multiplier": 10}, gossip_lan={"profile": "wan"}, raft_snapshot_threshold=16, raft_trailing_logs=8,
            acl=secured.deny(initial_management=MANAGER, agent=MANAGER, dns=MANAGER), dns_config={"dnssec": {"enabled": True}},
            tls={"internal_rpc": {**authority.issue(secured.SERVER_NAME), **secured.VERIFY}}) for address in ADDRESSES]
        self.arm.binary = self.late.binary = ARM
        self.names = []
        for server in self.servers:
            server.start()
        self.cluster.wait_ready(self.servers, SECONDS)
        self.token = secured.make_token(self.x86, secured.READS + 'key_prefix "" { policy = "read" }')

    def write(self, server, count):
        for _ in range(count):
            self.names.append(name := f"web-{len(self.names)}")
            retried(server, "PUT", "catalog/register", {"Node": "outside", "Address": "192.0.2.1", "Service": {
                "Service": name, "Tags": [TEXT, "z"], "Meta": {"text": TEXT}, "Port": 65535}})
            retried(server, "PUT", f"kv/%C3%BF/{name}", TEXT)

    def expect_the_same_everywhere(self):
        def state(server):
            found = [secured.must(server, "GET", f"{path}&stale", token=self.token) for path in ("catalog/node/outside?", "kv/?recurse")]
            assert sorted(found[0]["Services"]) == sorted(self.names), found[0]
            return found
        until(lambda: state(self.x86) == state(self.arm) == state(self.late), "all servers have the same state", SECONDS, pause=0.5)
        index = self.x86.get("kv/?recurse", MANAGER)[-1]["ModifyIndex"]
        for server in self.servers:
            until(lambda: server.dig(f"{self.names[-1]}.service.consul", "A", "+dnssec").rdata(type="RRSIG"),
                  f"{server.name} signs its answer", SECONDS, pause=0.5)
            self.assertEqual(server.addresses(f"{self.names[-1]}.service.consul"), ["192.0.2.1"])
        return index

    def lead(self, server):
        peer, = (each for each in retried(server, "GET", "operator/raft/configuration")["Servers"] if each["Node"] == server.name)
        until(lambda: server.leader() == peer["Address"] or not secured.must(
            server, "PUT", f"operator/raft/transfer-leader?id={peer['ID']}"), f"{server.name} leads", SECONDS, pause=1)

    def test_they_exchange_snapshots_and_data_directories(self):
        self.assertEqual([retried(server, "GET", "agent/self")["Stats"]["runtime"]["arch"] for server in self.servers],
                         ["amd64", "arm64", "arm64"])
        # Each falls behind the other architecture's log, and needs its snapshot.
        for leader, behind in (self.x86, self.late), (self.arm, self.x86):
            self.lead(leader)
            behind.stop()
            self.write(leader, 40)
            behind.start()
            self.expect_the_same_everywhere()
            behind.wait_for_log("Received a snapshot")

        for saver, restorer in (self.x86, self.arm), (self.arm, self.x86):
            self.lead(saver)
            snapshot, names = saver.ask("GET", "snapshot", token=MANAGER, seconds=SECONDS).body, list(self.names)
            self.write(saver, 1)
            self.lead(restorer)
            self.assertEqual(restorer.ask("PUT", "snapshot", snapshot, MANAGER, SECONDS).status, 200)
            self.names = names
            self.expect_the_same_everywhere()

        for server in self.servers:
            server.kill()
        for server in self.servers:
            server.binary = support.PHAROS if server.binary == ARM else ARM
            server.start()
        self.write(self.x86, 1)
        index = self.expect_the_same_everywhere()
        for server in self.servers:
            until(lambda: server.metric("pharos_raft_verified_index", MANAGER) >= index, f"{server.name} has compared its checksum", SECONDS, pause=1)
            self.assertNotIn("diverge", server.log().lower())


if __name__ == "__main__":
    support.main()
