"""Answers stay valid while the DNSSEC keys are replaced. The agents' clocks are stepped over the waits."""
import pathlib
import re
import time
import unittest

from tests import support
from tests.support import SERVER, Cluster, namespace, secured, until
from tests.support.askers import Askers
from tests.support.dnssec import SIGNS, private_keys, tags, validates, wait_for_keys
from tests.support.secured import MANAGER
from tests.support.wall_clock import WallClock


class Rollover(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster())
        self.clock, self.ahead = WallClock(pathlib.Path(self.cluster.folder, "clock")), 0

    def start(self, name, number, **config):
        agent = self.cluster.add(name, f"127.0.0.{number}", **config)
        agent.env = self.clock.env
        return agent.start()

    def dnssec(self, agent, *words):
        status, said = agent.cli("dnssec", *words, "-token", MANAGER)
        self.assertEqual(status, 0, said)
        return said

    def skip_wait(self):
        self.ahead += 302
        self.clock.set(self.ahead)

    def take_step(self, server):
        before = tags(server, "zone", MANAGER)
        until(lambda: server.get("operator/dnssec", MANAGER)["NextStep"], "all agents have the keys", 60)
        self.skip_wait()
        until(lambda: tags(server, "zone", MANAGER) != before, "the next step")

    def test_two_secured_datacenters(self):
        authority = secured.Authority(self.cluster.folder)

        def start(name, number, datacenter, certificate, tokens, **config):
            return self.start(name, number, datacenter=datacenter, primary_datacenter="dc1", **secured.VERIFY,
                              **authority.issue(f"{certificate}.{datacenter}.consul"), **config,
                              acl=secured.deny(dns=MANAGER, **tokens) | {"enable_token_replication": True})
        first = start("first", 2, "dc1", "server", {"initial_management": MANAGER}, **SERVER, dns_config=SIGNS)
        wait_for_keys(first, MANAGER)
        replicates = secured.make_token(first, 'acl = "read"')
        signs = secured.make_token(first, 'node_prefix "" { policy = "write" } keyring = "write"')
        second = start("second", 3, "dc2", "server", {"replication": replicates}, **SERVER, retry_join_wan=[first.address])
        client = start("client", 4, "dc2", "client", {"agent": signs}, retry_join=[second.address], dns_config=SIGNS)
        secured.register(first, "web", "192.0.2.1")
        until(lambda: "cannot be copied" in second.log() and "keyring:write" in second.log(), "replication lacks a permission", 60)
        secured.set_rules(first, replicates, 'acl = "read" keyring = "write"')
        old = wait_for_keys(client, MANAGER)
        anchors = self.dnssec(client, "ds").splitlines()

        def is_valid(agent, name="web.service.dc1.consul"):
            return validates(agent.address, agent.dns_port, name, anchors)
        with Askers({"server": lambda: is_valid(first), "client": lambda: is_valid(client),
                     "denial": lambda: is_valid(client, "none.service.consul")}) as askers:
            self.dnssec(client, "rotate")
            self.take_step(first)
            self.take_step(first)
            self.assertNotEqual(wait_for_keys(client, MANAGER), old)
            self.assertEqual(askers.failures_of(1), [])

            self.dnssec(client, "rotate", "-ksk")
            self.assertEqual(client.cli("dnssec", "rotate", "-ksk", "-finish", "-token", MANAGER)[0], 1)
            until(lambda: "try again in" in first.ask("PUT", "operator/dnssec/rotate?ksk&finish", token=MANAGER).text, "all have both")
            anchors = [anchor for anchor in self.dnssec(client, "ds").splitlines() if anchor not in anchors]
            self.skip_wait()
            until(lambda: first.ask("PUT", "operator/dnssec/rotate?ksk&finish", token=MANAGER).status == 200, "it can be finished")
            until(lambda: self.dnssec(client, "ds").splitlines() == anchors, "only the new key is left")
            self.assertEqual(askers.failures_of(2), [])
        self.assertEqual(len(private_keys(client)), 1)

        first.kill()
        secured.reload(second, dns_config={"dnssec": {"key_validity": "48h"}})
        until(lambda: client.get("agent/self", MANAGER)["Stats"]["dnssec"]["expires"] <
              self.in_days(3), "the second datacenter renews without the primary")
        secured.register(second, "db", "192.0.2.2")
        until(lambda: client.addresses("db.service.consul"), "the client has the service")
        client.stop()
        second.kill()
        client.start()
        until(lambda: client.addresses("db.service.consul"), "the client answers without servers")
        self.assertTrue(is_valid(client, "db.service.consul"))

    @staticmethod
    def in_days(days):
        return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() + days * 86400))

    def test_it_waits_for_agents_and_survives_a_crash_of_the_leader(self):
        join = [f"127.0.0.{number}" for number in (2, 3, 4)]
        servers = [self.start(f"server-{number}", number, server=True, bootstrap_expect=3, retry_join=join) for number in (2, 3, 4)]
        signer, absent = (self.start(name, number, retry_join=join, dns_config=SIGNS) for name, number in (("signer", 5), ("absent", 6)))
        old = wait_for_keys(signer)
        self.assertEqual(wait_for_keys(absent), old)
        until(lambda: len(Cluster.voters(servers[0])) == 3, "three voters", 60)
        absent.kill()
        self.dnssec(signer, "rotate")
        new = tags(signer, "zone")["next"]
        leader, = (server for server in servers if server.raft_address == signer.leader())
        leader.kill()
        survivor = next(server for server in servers if server is not leader)
        until(lambda: survivor.leader() not in ("", leader.raft_address), "a new leader", 60)
        until(lambda: re.search(r"dc1 +2 +absent\n", survivor.cli("dnssec", "status")[1]), "only the absent agent delays it", 60)
        self.assertEqual(survivor.get("operator/dnssec")["NextStep"], "")
        self.assertIn("in progress", survivor.cli("dnssec", "rotate")[1])

        until(lambda: re.search(r"absent .* failed", survivor.cli("members")[1]), "it has failed", 60)
        self.assertEqual(survivor.cli("force-leave", "absent")[0], 0)
        self.take_step(survivor)
        until(lambda: wait_for_keys(signer) == new, "the new key signs")
        self.assertEqual(tags(survivor, "zone"), {"previous": old, "active": new})


if __name__ == "__main__":
    namespace.enter()
    support.main()
