"""With ACLs, the catalog has an agent's state soon after each change. Every wait here is shorter than the minute after
which the agent compares everything."""
import socket
import unittest

from tests import support
from tests.support import Cluster, namespace, secured, until
from tests.support.secured import CLIENT_IP, MANAGER, OTHER_IP, SERVER_IP, deny, must, writes

SECONDS = 30


class Sync(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster())
        self.server = secured.start_server(self.cluster)

    def start_client(self, token, name="app", address=CLIENT_IP, **config):
        client = self.cluster.start(name, address, retry_join=[SERVER_IP], acl=deny(agent=token, default=token), **config)
        self.cluster.wait_ready([client])
        return client

    def health(self, client):
        return {check["CheckID"]: check["Status"] for check in must(self.server, "GET", f"health/node/{client.name}")
                if check["ServiceID"]}

    def wait_for(self, client, wanted):
        until(lambda: self.health(client) == wanted, lambda: f"the catalog has {wanted}, not {self.health(client)}", SECONDS)

    def test_results_that_arrive_during_the_first_registration_reach_the_catalog(self):
        backend = self.enterContext(socket.create_server(("127.0.0.1", 0), backlog=4000))
        check = {"tcp": f"127.0.0.1:{backend.getsockname()[1]}", "interval": "1s"}
        services = [{"name": f"web-{i}", "check": check} for i in range(100)]
        for name, address, replica in ("app", CLIENT_IP, "full"), ("small", OTHER_IP, "on-demand"):
            client = self.start_client(MANAGER, name, address, services=services, catalog_replica=replica)
            self.wait_for(client, {f"service:web-{i}": "passing" for i in range(100)})
            client.stop()

    def test_a_result_overtakes_the_registration_of_its_service(self):
        client = self.start_client(MANAGER)
        self.server.kill()
        registration = secured.begin(client, "PUT", "agent/service/register", {"Name": "web", "Check": {"TTL": "1h"}}, MANAGER)
        self.addCleanup(registration.close)
        until(lambda: secured.call(client, "PUT", "agent/check/pass/service:web", token=MANAGER)[0] == 200, "the check exists")
        until(lambda: client.addresses("web.service.consul"), "it resolves at its own agent")
        self.server.start()
        self.wait_for(client, {"service:web": "passing"})

    def test_denied_services_hold_back_no_others_and_follow_their_policy(self):
        """The agent has no node:write, so each removal needs the token of its service."""
        web, late = (secured.make_token(self.server, writes("service", name)) for name in ("web", "other"))
        ttl = {"ttl": "1h", "status": "passing"}
        client = self.start_client(secured.make_token(self.server, secured.READS), node_meta={"rack": "1"}, services=[
            {"name": "db", "token": late, "check": ttl}, {"name": "web", "token": web, "check": ttl}])
        self.wait_for(client, {"service:web": "passing"})
        self.assertIn('service "db" is not synced', client.cli("status", "-token", MANAGER, one_line=True)[1])
        for check in "db", "web":
            must(client, "PUT", f"agent/check/warn/service:{check}")
        self.wait_for(client, {"service:web": "warning"})
        secured.set_rules(self.server, late, writes("service", "db"))
        self.wait_for(client, {"service:web": "warning", "service:db": "warning"})

        secured.revoke(self.server, late)
        until(lambda: secured.call(client, "GET", "agent/services", token=late)[0] == 403, "the token has ended")
        for service in "db", "web":
            must(client, "PUT", f"agent/service/deregister/{service}")
        self.wait_for(client, {"service:db": "warning"})
        self.assertIn('service "db" is not synced', client.cli("status", "-token", MANAGER, one_line=True)[1])
        must(client, "PUT", "agent/token/agent", {"Token": secured.make_token(self.server, writes("node", "app"))})
        self.wait_for(client, {})
        until(lambda: (must(self.server, "GET", "catalog/node/app") or {})["Node"]["Meta"].get("rack"), "the node's metadata", SECONDS)
        until(lambda: client.cli("status", "-token", MANAGER)[0] == 0, "the agent is healthy", SECONDS, pause=0.2)


if __name__ == "__main__":
    namespace.enter()
    support.main()
