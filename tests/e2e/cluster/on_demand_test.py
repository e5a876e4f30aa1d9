"""Client agents that keep only the parts of the catalog that they are asked for."""
import unittest

from tests import support
from tests.support import Cluster, capped, until, wire

ON_DEMAND = {"catalog_replica": "on-demand", "prefetch_services": ["always"],
             "on_demand": {"max_topics": 8}}


def register(agent, service, address, check=None):
    body = {"Name": service, "ID": f"{service}-{address}", "Address": address, "Port": 80}
    if check:
        body["Check"] = check
    status, said = agent.ask("PUT", "/v1/agent/service/register", body)
    assert status == 200, (status, said)


def addresses(agent, name):
    return set(wire.addresses(agent.ports["dns"], name, seconds=20))


class OnDemand(unittest.TestCase):
    def test_what_is_asked_for_is_there_at_once_afterwards_and_follows_changes(self):
        with Cluster.datacenter(client_config=ON_DEMAND) as dc:
            one, two = dc.clients
            register(one, "web", "10.1.1.1")
            register(two, "web", "10.1.1.2")
            right = {"10.1.1.1", "10.1.1.2"}
            until(lambda: all(addresses(agent, "web.service.consul") == right
                                for agent in dc.servers + dc.clients), "web everywhere")
            waited = one.metric("pharos_dns_remote_total")
            self.assertEqual(addresses(one, "web.service.consul"), right)
            self.assertEqual(one.metric("pharos_dns_remote_total"), waited,
                             "a second question waits for nobody")
            self.assertEqual(addresses(one, f"{two.name}.node.consul"), {"127.0.0.1"})
            self.assertEqual(support.dig(one.ports["dns"], "none.service.consul").status, "NXDOMAIN")
            # Changes of others arrive, and nothing but what was asked for is there.
            register(two, "web", "10.1.1.3")
            right.add("10.1.1.3")
            until(lambda: addresses(one, "web.service.consul") == right, "a third instance")
            for i in range(20):
                self.assertEqual(two.catalog_register(f"other-{i}", 1), 200)
            self.assertLess(one.metric("pharos_catalog_services"), 4)
            # A prepared query, and the API by way of a server.
            status, said = one.ask("POST", "/v1/query", {
                "Name": "find-web", "Service": {"Service": "web"}})
            self.assertEqual(status, 200, said)
            until(lambda: addresses(one, "find-web.query.consul") == right, "the query")
            # Ingress gateways, that come and go.
            status, said = one.ask("PUT", "/v1/config", {
                "Kind": "ingress-gateway", "Name": "gate",
                "Listeners": [{"Port": 8443, "Services": [{"Name": "web"}]}]})
            self.assertEqual(status, 200, said)
            one.ask("PUT", "/v1/catalog/register", {
                "Node": "edge", "Address": "10.1.9.1",
                "Service": {"Service": "gate", "Port": 8443, "Kind": "ingress-gateway"}})
            until(lambda: addresses(one, "web.ingress.consul") == {"10.1.9.1"}, "the gateway")
            self.assertEqual(one.ask("DELETE", "/v1/config/ingress-gateway/gate").status, 200)
            until(lambda: addresses(one, "web.ingress.consul") == set(), "it lets web in no more")
            self.assertIn("other-7", one.get("/v1/catalog/services"))
            self.assertEqual(one.port_of("other-7"), 1)
            # Beyond the bound, what was used longest ago goes.
            for i in range(20):
                self.assertEqual(addresses(one, f"other-{i}.service.consul"), {"10.0.0.1"})
            self.assertLessEqual(one.metric("pharos_parts"), 8)
            self.assertGreater(one.metric("pharos_parts_evicted_total"), 0)
            self.assertEqual(addresses(one, "web.service.consul"), right)
            self.assertEqual(one.ask("PUT", "/v1/agent/service/deregister/web-10.1.1.1").status, 200)
            until(lambda: "10.1.1.1" not in addresses(two, "web.service.consul"), "one less")

    def test_a_full_cache_keeps_the_name_that_is_in_use(self):
        with Cluster.datacenter(server_count=1, client_config=ON_DEMAND) as dc:
            agent = dc.clients[0]
            addresses(agent, "popular.service.consul")
            fetched = agent.metric("pharos_dns_remote_total")
            for i in range(30):
                addresses(agent, f"rare-{i}.service.consul")
                addresses(agent, "popular.service.consul")
            self.assertEqual(agent.metric("pharos_dns_remote_total"), fetched + 30)
            self.assertEqual(agent.metric("pharos_parts"), 8)

    def test_a_change_of_a_large_service_is_sent_alone(self):
        def put(numbers, status):
            body = {"Node": "host", "Address": "10.2.0.1"}
            self.assertEqual(server.ask("PUT", "/v1/catalog/register", body).status, 200)
            steps = []
            for n in numbers:
                service = {"ID": f"large-{n}", "Service": "large", "Address": f"10.3.0.{n}", "Tags": [f"t{n}"]}
                check = {"Node": "host", "CheckID": f"c{n}", "Name": "c", "ServiceID": f"large-{n}", "Status": status, "Notes": "x" * 4000}
                steps += [{"Service": {"Verb": "set", "Node": "host", "Service": service}}, {"Check": {"Verb": "set", "Check": check}}]
            self.assertEqual(server.ask("PUT", "/v1/txn", steps).status, 200)

        with Cluster.datacenter(server_count=1, client_count=1, client_config=ON_DEMAND) as dc:
            server, agent = dc.servers[0], dc.clients[0]
            for first in range(0, 120, 30):
                put(range(first, first + 30), "passing")
            self.assertEqual(addresses(agent, "t99.large.service.consul"), {"10.3.0.99"})
            whole = agent.metric("pharos_parts_octets_total")
            self.assertGreater(whole, 480_000)
            put([99], "critical")
            until(lambda: not addresses(agent, "t99.large.service.consul"), "the failed instance is gone")
            self.assertLess(agent.metric("pharos_parts_octets_total") - whole, 10_000)
            self.assertEqual(addresses(agent, "t98.large.service.consul"), {"10.3.0.98"})

    def test_cached_names_are_not_limited_to_the_memory_for_caches(self):
        with Cluster.datacenter(server_count=1, client_count=1, client_config=ON_DEMAND) as dc:
            server, agent = dc.servers[0], dc.clients[0]
            agent.stop()
            agent.prefix = capped.cap(96)
            dc.wait_ready([agent.start(on_demand={"idle_timeout": "4s"})])
            service = {"Service": "large", "Meta": {f"key{n}": "x" * 500 for n in range(60)}}
            for n in range(100):
                body = {"Node": f"host-{n}", "Address": f"10.2.0.{n}", "Service": service}
                self.assertEqual(server.ask("PUT", "/v1/catalog/register", body).status, 200)
            self.assertTrue(addresses(agent, "large.service.consul"))
            until(lambda: agent.metric("pharos_parts_idle_total") + agent.metric("pharos_parts_evicted_total"), "it is dropped")
            self.assertEqual(agent.metric("pharos_parts_evicted_total"), 0)

    def test_an_agent_gives_up_names_for_which_its_server_has_no_room(self):
        with Cluster.datacenter(1, 0, "dc2") as far, Cluster.datacenter(1, 1, "dc1", join_wan=far.wan) as near:
            server, agent = near.servers[0], near.clients[0]
            server.stop()
            server.start(on_demand={"max_topics": 4})
            near.wait_ready([server, agent])
            for i in range(10):
                self.assertEqual(far.servers[0].catalog_register(f"name-{i}", 1), 200)
            until(lambda: addresses(agent, "name-0.service.dc2.consul"), "the other datacenter answers")
            for i in range(10):
                self.assertEqual(addresses(agent, f"name-{i}.service.dc2.consul"), {"10.0.0.1"})
            self.assertEqual(agent.metric("pharos_parts"), 4)

    def test_without_servers_what_is_there_is_answered_as_stale_also_after_a_restart(self):
        with Cluster.datacenter(server_count=1, client_config=ON_DEMAND) as dc:
            one, two = dc.clients
            register(one, "web", "10.1.1.1", check={"TTL": "1h", "Status": "passing"})
            register(two, "web", "10.1.1.2")
            register(two, "always", "10.1.1.9")
            both = {"10.1.1.1", "10.1.1.2"}
            until(lambda: addresses(one, "web.service.consul") == both, "web")
            until(lambda: one.metric("pharos_catalog_services") == 2, "what is prefetched")
            dc.servers[0].kill()
            until(lambda: "EDE: 3" in one.dig("web.service.consul").text, "a stale answer")
            self.assertEqual(addresses(one, "web.service.consul"), both)
            # Its own instance that fails is taken out all the same.
            self.assertEqual(
                one.ask("PUT", "/v1/agent/check/fail/service:web-10.1.1.1").status, 200)
            until(lambda: addresses(one, "web.service.consul") == {"10.1.1.2"}, "its own failed")
            self.assertEqual(one.dig("unheard.service.consul").status, "SERVFAIL")
            one.stop()
            one.start()
            until(lambda: addresses(one, "always.service.consul") == {"10.1.1.9"},
                    "what was never asked for, but prefetched")
            self.assertIn("EDE: 3", one.dig("web.service.consul").text)
            dc.servers[0].start()
            dc.wait_ready([one])
            until(lambda: "EDE" not in one.dig("web.service.consul").text, "a fresh answer")
            until(lambda: addresses(one, "unheard.service.consul") == set(), "and others")


if __name__ == "__main__":
    support.main()
