"""An agent that does not know what its DNS token may read denies no name, and is not ready."""
import unittest

from tests import support
from tests.support import Cluster, namespace, secured, until
from tests.support.secured import CLIENT_IP, MANAGER, OTHER_IP, SERVER_IP, deny, must

NARROW = 'node_prefix "" { policy = "read" } service "db" { policy = "read" }'
RECOVERY = "5ec5ec5e-0000-4000-8000-0000000000ee"
ANONYMOUS = "00000000-0000-0000-0000-000000000002"
REPLICAS = ("app", CLIENT_IP, "full"), ("small", OTHER_IP, "on-demand")


class DnsToken(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster())
        self.server = secured.start_server(self.cluster, primary_datacenter="dc1")
        secured.register(self.server, "db", "10.0.0.5")
        policy = must(self.server, "PUT", "acl/policy", {"Name": "dns", "Rules": NARROW})
        must(self.server, "PUT", f"acl/token/{ANONYMOUS}", {"Policies": [{"ID": policy["ID"]}]})

    def start_clients(self, **acl):
        """It does not wait, as the first answers count too."""
        return [self.cluster.add(name, address, retry_join=[SERVER_IP], catalog_replica=replica,
                                 performance={"rpc_hold_timeout": "1s"},
                                 acl={**deny(agent=MANAGER, agent_recovery=RECOVERY), **acl}).start()
                for name, address, replica in REPLICAS]

    def wait_for(self, agent, wanted, name="db.service.consul"):
        """No answer on the way denies the name."""
        seen = set()

        def arrived():
            answer = agent.dig(name, seconds=20)
            seen.add("NODATA" if answer.status == "NOERROR" and not answer.rdata(type="A") else answer.status)
            return answer.status == wanted
        until(arrived, lambda: f"{name} is {wanted} at {agent.name}, not {seen}", pause=0.005)
        self.assertFalse(seen & {"NXDOMAIN", "NODATA"}, agent.name)

    def assert_not_ready(self, agent):
        self.wait_for(agent, "SERVFAIL")
        for name, kind in (("outside.node.consul", "A"), ("db.service.consul", "SRV"), ("5.0.0.10.in-addr.arpa", "PTR"),
                           ("consul", "NS")):
            self.assertEqual(agent.dig(name, kind).status, "SERVFAIL", f"{name} at {agent.name}")
        self.assertEqual(until(lambda: agent.ask("GET", "dns/ready").status, "HTTP is served"), 503, agent.name)
        status, said = agent.cli("status", "-token", RECOVERY, one_line=True)
        self.assertNotEqual(status, 0, said)
        return said

    def test_clients_before_their_first_server_and_after_a_restart_without_one(self):
        self.server.stop()
        clients = self.start_clients()
        for client in clients:
            self.assert_not_ready(client)
        self.server.start()
        for client in clients:
            self.wait_for(client, "NOERROR")
            until(lambda client=client: client.dig("consul.service.consul").status == "NXDOMAIN", "a hidden name is denied")
            client.stop()
        new = secured.make_token(self.server, NARROW)
        self.server.stop()
        for client in clients:
            self.wait_for(client.start(), "NOERROR")
            until(lambda client=client: must(client, "PUT", "agent/token/dns", {"Token": new}, RECOVERY) or True, "the token is set")
            self.assert_not_ready(client)
        self.server.start()
        for client in clients:
            self.wait_for(client, "NOERROR")

    def test_a_second_datacenter_before_its_acls_are_replicated(self):
        far = {"datacenter": "dc2", "primary_datacenter": "dc1", "acl": deny(agent_recovery=RECOVERY)}
        agents = [self.cluster.add("far", "127.0.0.20", **support.SERVER, **far, retry_join_wan=[SERVER_IP]).start()]
        agents += [self.cluster.add(name, address, **far, retry_join=["127.0.0.20"], catalog_replica=replica).start()
                   for name, address, replica in REPLICAS]
        for agent in agents:
            until(agent.leader, f"{agent.name} has a leader")
            self.wait_for(agent, "SERVFAIL", "far.node.consul")
            self.wait_for(agent, "SERVFAIL", "db.service.dc1.consul")
            self.assertIn("not been replicated", self.assert_not_ready(agent))
        must(agents[0], "PUT", "agent/token/replication", {"Token": MANAGER}, RECOVERY)
        for agent in agents:
            self.wait_for(agent, "NOERROR", "far.node.consul")
            self.wait_for(agent, "NOERROR", "db.service.dc1.consul")
            self.assertEqual(agent.ask("GET", "dns/ready").status, 200)

    def test_no_zone_lacks_names_while_a_new_token_is_unknown(self):
        client = self.cluster.add("app", CLIENT_IP, retry_join=[SERVER_IP], dns_config={"zone_transfer": {"allow": ["127.0.0.0/8"]}},
                                  acl=deny(default=MANAGER, agent_recovery=RECOVERY)).start()
        incomplete = []

        def has_zone():
            zone = client.dig("consul", "AXFR", "+tcp")
            if zone.status == "NOERROR" and "10.0.0.5" not in zone.text:
                incomplete.append(zone.text)
            return zone.status == "NOERROR"
        until(has_zone, "the zone is transferred")
        self.server.stop()
        client.configure(acl=deny(default=MANAGER, dns="5ec5ec5e-0000-4000-8000-0000000000dd", agent_recovery=RECOVERY))
        must(client, "PUT", "agent/reload", token=RECOVERY)
        self.assertEqual(client.dig("db.service.consul").status, "SERVFAIL")
        until(lambda: not has_zone(), "the zone is withheld")
        self.assertEqual(incomplete, [])

    def test_a_registered_address_is_not_left_to_the_recursors(self):
        recursor = self.enterContext(support.Agent())  # It denies every reverse name.
        self.server.stop()
        self.server.start(recursors=[f"127.0.0.1:{recursor.dns_port}"], acl=deny(initial_management=MANAGER, dns=RECOVERY))
        until(self.server.leader, "the server leads")
        self.assertEqual([self.server.dig(f"{last}.0.0.10.in-addr.arpa", "PTR").status for last in (5, 6)],
                         ["SERVFAIL", "NXDOMAIN"])

    def test_the_down_policy_denies_no_name(self):
        clients = self.start_clients(down_policy="deny")
        for client in clients:
            self.wait_for(client, "NOERROR")
        self.server.kill()
        for client in clients:
            self.assert_not_ready(client)


if __name__ == "__main__":
    namespace.enter()
    support.main()
