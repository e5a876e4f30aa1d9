"""What the token of a lease's service allows, at a client agent whose own token may write no service."""
import unittest

from tests import support
from tests.support import Cluster, libraries, namespace, secured, until
from tests.support.secured import CLIENT_IP, MANAGER, call

WAIT = "wait 90000"


class LeaseTokens(unittest.TestCase):
    def setUp(self):
        libraries.prepare()
        cluster = self.enterContext(Cluster())
        self.server = secured.start_server(cluster)
        own = secured.make_token(self.server, secured.READS + secured.writes("node", "client"))
        self.client = cluster.start("client", CLIENT_IP, retry_join=[self.server.address], ports=support.PORTS | {"grpc": 8502},
                                    leave_on_terminate=True, acl=secured.deny(agent=own, dns=MANAGER))
        cluster.wait_ready([self.client])
        self.token = secured.make_token(self.server, secured.writes("service", "web"), self.client)
        self.driver = self.enterContext(libraries.Driver("go", CONSUL_GRPC_ADDR=f"{CLIENT_IP}:8502", CONSUL_HTTP_TOKEN=self.token))
        self.assertEqual([self.driver("register web 80"), self.driver(WAIT)], ["OK"] * 2)

    def test_a_program_is_back_in_dns_once_it_has_reconnected(self):
        for _ in range(3):
            self.client.stop()
            until(lambda: self.driver("held") == "false", "the program has noticed")
            self.client.start().wait_started()
            self.assertEqual(self.driver(WAIT), "OK")
            until(lambda: self.server.addresses("web.service.consul") == [CLIENT_IP], "it is back before the next full sync", 5)

    def test_only_its_token_ends_the_drain_of_a_stopped_program(self):
        path = "agent/service/maintenance/web?enable="
        self.assertEqual(call(self.client, "PUT", path + "true", token=self.token)[0], 200)
        self.assertEqual(self.driver("close"), "OK")
        self.assertEqual([call(self.client, "PUT", path + "false", token=token)[0] for token in ("", self.token)], [403, 200])

    def test_status_warns_of_another_service_whose_token_is_deleted(self):
        def warns():
            return 'service "db": its token does not exist' in self.client.cli("status", f"-token={MANAGER}", one_line=True)[1]
        for _ in range(2):
            token = secured.make_token(self.server, secured.writes("service", "db"), self.client)
            secured.must(self.client, "PUT", "agent/service/register", {"Name": "db"}, token)
            until(lambda: not warns(), "a valid token ends the warning")
            secured.revoke(self.server, token)
            until(warns, "status names the service")
        secured.must(self.client, "PUT", "agent/service/deregister/db")
        until(lambda: not warns(), "the warning ends with the service")


if __name__ == "__main__":
    namespace.enter()
    support.main()
