"""/v1/config for resolvers, splitters and gateways, and what /v1/ui says about steered names."""
import concurrent.futures
import unittest

from tests import support
from tests.support import Agent, Cluster, secured, until
from tests.support.secured import MANAGER, call, must

SUBSETS = {"v1": {"Filter": "Service.Meta.version == 1"}, "v2": {"Filter": "Service.Meta.version == 2"}}


def resolver(name, **fields):
    return {"Kind": "service-resolver", "Name": name, **fields}


def splitter(name, *splits):
    return {"Kind": "service-splitter", "Name": name, "Splits": list(splits)}


def path_of(entry):
    return f"config/{entry['Kind']}/{entry['Name']}"


def stored(agent, entry):
    status, found, _ = call(agent, "GET", path_of(entry), token=MANAGER)
    return {key: value for key, value in found.items() if not key.endswith("Index")} if status == 200 else None


def register(agent, service, version=1, status="passing"):
    name = f"{service}-{version}"
    must(agent, "PUT", "catalog/register", {
        "Node": "outside", "Address": "10.0.0.1", "Service": {"ID": name, "Service": service, "Meta": {"version": str(version)}},
        "Check": {"CheckID": name, "Name": name, "ServiceID": name, "Status": status}})


def targets(agent, name, token=MANAGER, query=""):
    return [(each["Name"], each["Share"], each["Healthy"], each["Failover"])
            for each in must(agent, "GET", f"ui/targets?service={name}{query}", token=token)["Targets"]]


class OneAgent(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.agent = cls.enterClassContext(Agent({"acl": secured.deny(initial_management=MANAGER, agent=MANAGER, dns=MANAGER)}))
        until(lambda: must(cls.agent, "GET", "acl/token/self"), "the first token")

    def write(self, entry, query="", token=MANAGER):
        return call(self.agent, "PUT", "config" + query, entry, token)[:2]

    def test_what_clients_send_is_stored_in_one_form(self):
        unset = {"Namespace": "", "Partition": "default", "CreateIndex": 0, "ModifyIndex": 7, "Meta": None}
        rows = {
            "Go's client": (resolver("a", ConnectTimeout="0s", RequestTimeout="", Subsets=None, Redirect=None, **unset,
                                     LoadBalancer={"RingHashConfig": {}}, Failover={"*": {"Targets": [{"Service": "b", "Peer": ""}]}}),
                            resolver("a", Failover={"*": {"Targets": [{"Service": "b"}]}})),
            "blocks of HCL": ({"kind": "service-resolver", "name": "a", "connect_timeout": "90s", "meta": [{"rev": 3}],
                               "subsets": [{"v1": [{"only_passing": True}]}, {"v2": [{}]}], "redirect": [{"service_subset": "v2"}]},
                              resolver("a", ConnectTimeout="1m30s", Meta={"rev": "3"}, Redirect={"ServiceSubset": "v2"},
                                       Subsets={"v1": {"OnlyPassing": True}, "v2": {}})),
            "rounding": (splitter("a", {"Weight": 33.333, "Service": "x", "RequestHeaders": {"Add": {}}}, {"Weight": "66.666", "Service": "y"}),
                         splitter("a", {"Weight": 33.33, "Service": "x"}, {"Weight": 66.67, "Service": "y"})),
        }
        for shows, (given, wanted) in rows.items():
            with self.subTest(shows):
                self.assertEqual(self.write(given), (200, True))
                self.assertEqual(stored(self.agent, wanted), wanted)
                self.assertEqual(self.write(must(self.agent, "GET", path_of(wanted))), (200, True))
                self.assertEqual(stored(self.agent, wanted), wanted)

    def test_a_bad_entry_gets_400_with_its_field(self):
        for entry, word in [
                (resolver("bad", Sbusets={}), "Sbusets"), (resolver("bad", Redirect={"Service": "x", "Peer": "p"}), "Redirect.Peer"),
                (resolver("bad", LoadBalancer={"Policy": "maglev"}), "LoadBalancer"), (resolver("bad", Namespace="x"), "Namespace"),
                (resolver("bad", ConnectTimeout="5"), "ConnectTimeout"), (resolver("bad", Subsets=["v1"]), "Subsets"),
                (resolver("bad", Subsets=[{"v1": {}}, {"v1": {}}]), "twice"), (resolver("bad", Redirect={}), "Redirect"),
                (resolver("bad", Subsets={"v1": {"Filter": "Checks.Status == passing"}}), "v1"),
                (splitter("bad", {"Weight": 100}, {"Weight": -0.001, "Service": "x"}), "Weight"),
                (splitter("bad", {"Weight": 42949772.96}), "Weight"), (splitter("bad", {"Weight": "nan"}), "Weight"),
                (splitter("bad", {"Weight": 100, "ServiceSubset": "v9"}), "v9"), ({"Kind": "service-defaults", "Name": "bad"}, "service-defaults")]:
            with self.subTest(entry):
                status, said = self.write(entry)
                self.assertEqual(status, 400, said)
                self.assertIn(word, said)
                self.assertIsNone(stored(self.agent, entry))
        self.assertEqual(self.write(resolver("bad"), "?cas=x")[0], 400)

    def test_check_and_set(self):
        for entry in resolver("cas"), splitter("cas", {"Weight": 100}), {"Kind": "ingress-gateway", "Name": "cas"}:
            with self.subTest(entry["Kind"]):
                path = path_of(entry)
                self.assertEqual([self.write(entry, f"?cas={index}")[1] for index in (1, 0, 0)], [False, True, False])
                first = must(self.agent, "GET", path)["ModifyIndex"]
                self.assertEqual([self.write(entry, f"?cas={first}")[1] for _ in range(2)], [True, False])
                second = must(self.agent, "GET", path)["ModifyIndex"]
                self.assertEqual([must(self.agent, "DELETE", f"{path}?cas={index}") for index in (0, first, second, second, 0)],
                                 [False, False, True, False, False])
                self.assertEqual(must(self.agent, "DELETE", path), {})

    def test_permissions_hold_for_every_spelling(self):
        token = secured.make_token(self.agent, 'service_prefix "" { policy = "write" } service "read" { policy = "read" } '
                                   'service "secret" { policy = "deny" } service "alias" { policy = "deny" } ' + secured.writes("node_prefix", ""))
        register(self.agent, "secret")
        self.write(resolver("alias", Redirect={"Service": "secret"}))
        for entry, status in [
                (resolver("own", Redirect={"Service": "read"}), 200), (resolver("read"), 403), (resolver("SECRET"), 403),
                (splitter("ALIAS", {"Weight": 100}), 403), (resolver("own", Failover={"*": {"Targets": [{"Service": "Secret"}]}}), 403),
                (splitter("own", {"Weight": 100, "Service": "Alias"}), 403), ({"Kind": "ingress-gateway", "Name": "own"}, 403)]:
            self.assertEqual(self.write(entry, token=token)[0], status, entry)
        self.assertEqual(call(self.agent, "DELETE", "config/service-resolver/ALIAS", token=token)[0], 403)
        self.write(resolver("own", Redirect={"Service": "secret"}))
        self.assertEqual(targets(self.agent, "own"), [("secret", 100, 1, False)])
        self.assertEqual(targets(self.agent, "own", token), [("secret", 0, 0, False)])
        self.assertEqual(targets(self.agent, "alias", token), [])
        self.assertEqual(must(self.agent, "DELETE", "config/service-resolver/own", token=token), {})

    def test_the_interface_judges_a_steered_name_by_its_targets(self):
        def judged():
            row, = must(self.agent, "GET", "ui/services?filter=shop")["Rows"]
            lost = [name for each in must(self.agent, "GET", "ui/problems")["Rows"] for name in each["NotResolving"]]
            self.assertEqual("shop" in lost, self.agent.dig("shop.service.consul").status == "NXDOMAIN")
            return row["State"], row.get("Steered", False)

        register(self.agent, "shop")
        register(self.agent, "standby")
        self.write(resolver("shop", Subsets=SUBSETS))
        self.assertEqual(judged(), ("passing", False))
        self.write(resolver("shop", Subsets=SUBSETS, DefaultSubset="v2"))
        self.assertEqual(judged(), ("critical", True))
        register(self.agent, "shop", status="critical")
        self.write(resolver("shop", Failover={"*": {"Service": "standby"}}))
        self.assertEqual(judged(), ("warning", True))
        self.assertEqual(targets(self.agent, "shop"), [("shop", 0, 0, False), ("standby", 100, 1, True)])


class OtherAgents(unittest.TestCase):
    def test_client_agents_and_other_datacenters(self):
        home = Cluster.datacenter(1, 2)
        home.clients[1].configure(catalog_replica="on-demand")
        with home, Cluster.datacenter(1, 0, "dc2", join_wan=home.wan) as away, concurrent.futures.ThreadPoolExecutor() as pool:
            for agent in home.agents:
                until(lambda agent=agent: must(agent, "GET", "catalog/nodes?dc=dc2"), "dc2 is reached")
            for number, client in enumerate(home.clients):
                name, far = f"web-{number}", f"far-{number}"
                register(away[0], far, 2)
                must(client, "PUT", "config?dc=dc2", resolver(far, Subsets=SUBSETS, DefaultSubset="v2"))
                self.assertIsNone(stored(client, resolver(far)))
                entry = resolver(name, Failover={"*": {"Service": far, "Datacenters": ["dc9", "dc2"]}})
                self.assertEqual([must(client, "PUT", "config?cas=0", entry) for _ in range(2)], [True, False])
                self.assertEqual(targets(client, name),
                                 [(name, 0, 0, False), (f"{far}, in dc9", 0, 0, True), (f"{far}, subset v2, in dc2", 100, 1, True)])
                self.assertEqual(targets(client, far, query="&dc=dc2"), [(f"{far}, subset v2", 100, 1, False)])
                self.assertEqual(call(client, "PUT", "config", splitter(name, {"Weight": 100, "ServiceSubset": "v9"}))[0], 400)
                index = call(client, "GET", path_of(entry))[2]["X-Consul-Index"]
                waiting = pool.submit(must, client, "GET", f"{path_of(entry)}?index={index}&wait=25s")
                must(home[0], "PUT", "config", resolver(name, Subsets=SUBSETS))
                self.assertEqual(waiting.result(20)["Subsets"], SUBSETS)


if __name__ == "__main__":
    support.main()
