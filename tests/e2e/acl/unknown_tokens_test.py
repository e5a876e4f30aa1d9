"""A valid token is never "not found", however new it is and whatever the agent has heard so far."""
import signal
import unittest

from tests import support
from tests.support import Cluster, namespace, secured, until
from tests.support.secured import CLIENT_IP, MANAGER, OTHER_IP, READS, SERVER_IP, call, deny, must

UNKNOWN = "5ec5ec5e-0000-4000-8000-0000000000dd"
CANNOT_VERIFY = "Cannot verify the ACL token"
QUICK = {"performance": {"rpc_hold_timeout": "1s"}}


class Tokens(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster())

    def start_client(self, name="app", address=CLIENT_IP, **config):
        return self.cluster.start(name, address, **{"retry_join": [SERVER_IP], "retry_interval": "1s",
                                                    "acl": deny(agent=MANAGER, default=MANAGER), **config})

    def test_a_new_token_works_at_once_on_every_kind_of_agent(self):
        server = secured.start_server(self.cluster, primary_datacenter="dc1")
        far = {"datacenter": "dc2", "primary_datacenter": "dc1"}
        agents = [self.start_client(), self.start_client("small", OTHER_IP, catalog_replica="on-demand"),
                  self.cluster.start("far", "127.0.0.20", **support.SERVER, **far, retry_join_wan=[SERVER_IP],
                                     acl=deny(replication=MANAGER)),
                  self.start_client("far-app", "127.0.0.21", retry_join=["127.0.0.20"], datacenter="dc2")]
        for agent in agents:
            until(lambda agent=agent: must(agent, "GET", "agent/self"), f"{agent.name} knows the tokens")
        for agent in agents * 2:
            token = secured.make_token(server, READS)
            self.assertEqual(call(agent, "GET", "agent/services", token=token)[:2], (200, {}), agent.name)
            self.assertEqual(call(agent, "GET", "agent/services", token=UNKNOWN)[:2], (403, "ACL not found"), agent.name)

        # A local token is anonymous in another datacenter, and unknown to its agents.
        local = must(server, "PUT", "acl/token", {"Local": True, "Policies": [{"Name": "global-management"}]})["SecretID"]
        for agent in server, agents[0], agents[1]:
            until(lambda agent=agent: must(agent, "GET", "agent/self", token=local), "the token is known")
            self.assertEqual(call(agent, "GET", "catalog/nodes?dc=dc2", token=local)[:2], (200, []), agent.name)
        self.assertEqual(call(agents[2], "GET", "agent/services", token=local)[:2], (403, "ACL not found"))

        server.kill()
        status, said, _ = call(agents[2], "GET", "agent/services", token=UNKNOWN)
        self.assertEqual((status, said.startswith(CANNOT_VERIFY)), (500, True), said)
        self.assertEqual(call(agents[2], "GET", "agent/services", token=token)[0], 200)

    def test_servers_that_come_back_refuse_no_token(self):
        servers = self.cluster.start_three_servers(acl=deny(initial_management=MANAGER), **QUICK)
        token = secured.make_token(servers[0], READS, *servers)
        for server in servers:
            server.kill()
        servers[0].start()
        status, said, _ = until(lambda: call(servers[0], "GET", "catalog/services", token=token), "an answer")
        self.assertEqual(status, 500, said)
        for server in servers[1:]:
            server.start()
        statuses = []
        until(lambda: statuses.append(call(servers[0], "GET", "catalog/services", token=token)[0]) or statuses[-1] == 200,
              "the token is accepted")
        self.assertNotIn(403, statuses)

    def test_a_client_without_servers_blames_them_and_not_the_token(self):
        recovery = "5ec5ec5e-0000-4000-8000-0000000000ee"
        client = self.start_client(acl=deny(agent=MANAGER, default=MANAGER, agent_recovery=recovery), **QUICK)
        until(lambda: must(client, "GET", "agent/self", token=recovery), "the agent runs")
        for command in ["status"], ["doctor", "-config-file", str(client.config_path)], ["explain"]:
            status, said = client.cli(*command, "-token", MANAGER, *(["web.service.consul"] if command == ["explain"] else []),
                                      one_line=True)
            self.assertNotEqual(status, 0, said)
            self.assertIn(CANNOT_VERIFY, said)
            self.assertNotIn("ACL not found", said)
        for command in ["status"], ["explain"]:
            said = client.cli(*command, "-token", recovery, *(["web.service.consul"] if command == ["explain"] else []), one_line=True)[1]
            self.assertRegex(said, "no server is (known|reachable)")
            self.assertNotIn("does not exist", said + client.ask("GET", "dns/ready").text)

    def test_the_token_of_a_prepared_query_stays_off_the_disk_of_a_client(self):
        server = secured.start_server(self.cluster)
        own = secured.make_token(server, 'node "app" { policy = "write" } query_prefix "" { policy = "read" }')
        client = self.start_client(acl=deny(agent=own, default=own))
        secured.register(server, "db", "10.0.0.5")
        secrets = []
        # The first arrives with the catalog, and the second as a change to a stored one.
        for name in "first", "second":
            secrets.append(secured.make_token(server, READS))
            query = must(server, "POST", "query", {"Name": name, "Token": secrets[-1], "Service": {"Service": "db"}})
            until(lambda name=name: client.addresses(f"{name}.query.consul"), "the query resolves")
            client.stop(signal.SIGTERM)
            self.assertEqual([secret for secret in secrets if secured.stores(client, secret)], [])
            client.start()
        self.assertEqual(until(lambda: must(client, "GET", f"query/{query['ID']}"), "the query")[0]["Token"], secrets[-1])
        client.stop(signal.SIGTERM)
        server.kill()
        client.start()
        self.assertEqual(until(lambda: client.addresses("first.query.consul"), "the stored query resolves"), ["10.0.0.5"])
        self.assertEqual(len(must(client, "GET", "query/second/execute?stale", token=own)["Nodes"]), 1)

    def test_a_datacenter_that_gets_a_primary_names_what_it_loses(self):
        secured.start_server(self.cluster)
        own = "5ec5ec5e-0000-4000-8000-0000000000bb"
        far = self.cluster.start("far", OTHER_IP, **support.SERVER, datacenter="dc2", acl=deny(initial_management=own))
        until(lambda: must(far, "PUT", "acl/policy", {"Name": "billing", "Rules": READS}, own), "a policy")
        accessor = must(far, "PUT", "acl/token", {"Description": "invoices"}, own)["AccessorID"]
        far.stop()
        far.start(primary_datacenter="dc1", retry_join_wan=[SERVER_IP], acl=deny(replication=MANAGER))
        until(lambda: must(far, "GET", "acl/token/self"), "the primary's token works")
        far.wait_for_log('deletes policy "billing"')
        far.wait_for_log(f'deletes token {accessor} ("invoices")')


if __name__ == "__main__":
    namespace.enter()
    support.main()
