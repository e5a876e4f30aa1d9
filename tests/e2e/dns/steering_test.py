"""Steered names at every kind of agent and in two datacenters, with ACLs that deny by default."""
import signal
import unittest

from tests import support
from tests.support import Cluster, lookups, namespace, secured, until, wire
from tests.support.askers import Askers
from tests.support.secured import MANAGER
from tests.support.steering import VERSIONS, add_instance, split, write

BLUE, GREEN, FAR, SECRET = "10.1.0.1", "10.1.0.2", "10.2.0.1", "10.1.0.9"
DNS_TOKEN = "5ec5ec5e-0000-4000-8000-0000000000d5"
DNS_RULES = secured.READS + 'service_prefix "secret" { policy = "deny" }'


def look_up(agent, name):
    answer = lookups.resolve(agent, f"{name}.consul")
    return " ".join(sorted(answer.addresses)) or answer.rcode


class Steering(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster())
        self.common = {"primary_datacenter": "dc1", "acl": secured.deny(agent=MANAGER, dns=DNS_TOKEN, replication=MANAGER)}
        self.server = secured.start_server(self.cluster, **self.common | {
            "acl": secured.deny(initial_management=MANAGER, agent=MANAGER, dns=DNS_TOKEN)})
        policy = secured.must(self.server, "PUT", "acl/policy", {"Name": "dns", "Rules": DNS_RULES})
        secured.must(self.server, "PUT", "acl/token", {"SecretID": DNS_TOKEN, "Policies": [{"ID": policy["ID"]}]})
        add_instance(self.server, "web", BLUE, 1, token=MANAGER)
        add_instance(self.server, "web", GREEN, 2, token=MANAGER)
        self.choose("v1")
        write(self.server, "resolver", "shop", MANAGER, Redirect={"Service": "web"})
        self.clients = [self.cluster.start(replica, address, retry_join=[self.server.address], catalog_replica=replica, **self.common)
                        for replica, address in (("full", secured.CLIENT_IP), ("on-demand", secured.OTHER_IP))]
        self.agents = [self.server, *self.clients]
        self.cluster.wait_ready(self.agents)

    def choose(self, subset, **fields):
        write(self.server, "resolver", "web", MANAGER, Subsets=VERSIONS, DefaultSubset=subset, **fields)

    def wait_for(self, name, expected, agents=None):
        for agent in agents or self.agents:
            until(lambda: look_up(agent, name) == expected, f"{agent.name} answers {expected} for {name}")

    def test_a_switch_fails_no_lookup_and_survives(self):
        for agent in self.agents:
            self.assertEqual(look_up(agent, "shop.service"), BLUE, f"the first answer of {agent.name}")
        askers = Askers({agent.name: lambda agent=agent: look_up(agent, "shop.service") in (BLUE, GREEN) for agent in self.agents})
        askers.pause_seconds = 0.002
        with askers:
            for subset, address in (("v2", GREEN), ("v1", BLUE)) * 5 + (("v2", GREEN),):
                self.choose(subset)
                self.wait_for("shop.service", address)
            backup = self.server.ask("GET", "snapshot", token=MANAGER).body
            secured.must(self.server, "DELETE", "config/service-resolver/web?cas=1")
            self.choose("v1")
            self.wait_for("shop.service", BLUE)
            self.assertEqual(self.server.ask("PUT", "snapshot", backup, MANAGER).status, 200)
            self.wait_for("shop.service", GREEN)
            self.assertEqual(askers.failures_of(2), [])

        self.server.kill()
        for client in self.clients:
            self.assertEqual(look_up(client, "shop.service"), GREEN, f"{client.name} without servers")
            client.stop(signal.SIGTERM)
            client.start().wait_started()
            self.assertEqual(look_up(client, "shop.service"), GREEN, f"{client.name} after a restart without servers")
        self.server.start().wait_started()
        self.cluster.wait_ready([self.server])
        self.assertEqual(look_up(self.server, "shop.service"), GREEN)

    def test_what_the_token_may_not_read_does_not_exist(self):
        add_instance(self.server, "secret", SECRET, token=MANAGER)
        write(self.server, "resolver", "secret-alias", MANAGER, Redirect={"Service": "web"})
        write(self.server, "resolver", "leak", MANAGER, Redirect={"Service": "secret"})
        write(self.server, "splitter", "mixed", MANAGER, Splits=[{"Weight": 99, "Service": "secret"}, {"Weight": 1, "Service": "web"}])
        self.wait_for("mixed.service", BLUE)
        for agent in self.agents:
            self.assertEqual({look_up(agent, "mixed.service") for _ in range(20)}, {BLUE}, agent.name)
            for name in "leak.service", "secret-alias.service":
                self.assertEqual(look_up(agent, name), wire.NXDOMAIN, f"{name} at {agent.name}")

    def test_each_datacenter_has_its_own_entries(self):
        far = self.cluster.start("far", "127.0.0.20", **support.SERVER, datacenter="dc2", retry_join_wan=[self.server.address], **self.common)
        self.cluster.wait_ready([far])
        add_instance(far, "web", FAR, 2, token=MANAGER)
        add_instance(far, "web", "10.2.0.2", 1, token=MANAGER)
        write(far, "resolver", "web", MANAGER, Subsets=VERSIONS, DefaultSubset="v2")
        self.wait_for("web.service.dc2", FAR)
        self.wait_for("shop.service.dc1", BLUE, [far])
        self.assertEqual(look_up(far, "shop.service"), wire.NXDOMAIN)

        self.choose("v1", Failover={"*": {"Datacenters": ["dc2"]}})
        add_instance(self.server, "web", BLUE, 1, "critical", token=MANAGER)
        self.wait_for("shop.service", FAR)
        self.assertEqual(self.clients[0].dig("shop.service.consul", "SRV").rdata(), ["1 1 80 at-10-2-0-1.node.dc2.consul."])
        split(far, "web", 0, MANAGER)
        self.wait_for("shop.service", "10.2.0.2")
        far.kill()
        for agent in self.agents:
            self.assertEqual(look_up(agent, "shop.service"), "10.2.0.2", f"{agent.name} has the last known data")


if __name__ == "__main__":
    namespace.enter()
    support.main()
