"""Datacenters that are far apart, lost, given up, or reached by some of the servers only."""
import signal
import socket
import subprocess
import time
import unittest

from tests import support
from tests.support import SERVER, Cluster, namespace, slow_link, until

CUT_OFF_USER = 4242


def meet(*agents):
    """Waits until each knows the datacenters of all, which takes less than the least interval at
    which servers look for each other once they run."""
    names = {agent.settings["datacenter"] for agent in agents}
    for agent in agents:
        until(lambda agent=agent: names <= set(agent.datacenters()), f"{agent.name} knows {names}")


class Datacenters(unittest.TestCase):
    def setUp(self):
        self.cluster = Cluster()
        self.cluster.__enter__()
        self.addCleanup(self.cluster.__exit__)

    def server(self, name, address, datacenter=None, **config):
        return self.cluster.start(name, address, datacenter=datacenter or name,
                                  **{**SERVER, **config})

    def wait_addresses(self, agent, name, right):
        until(lambda: agent.addresses(name) == right, f"{name} is {right} at {agent.name}")

    def test_a_second_away(self):
        """Gossip has a way of its own here; what servers tell each other takes a second, there and
        back."""
        self.enterContext(slow_link.running("127.0.1.9:8300", "127.0.1.2:8300", 1))
        far = self.server("far", "127.0.1.2", serf_wan="127.0.1.9",
                          advertise_addr_wan="127.0.1.9")
        until(lambda: far.get("status/leader"), "the far server leads")
        far.register("web", "10.1.0.1")
        near = self.server("near", "127.0.0.2", retry_join_wan=["127.0.1.9"])
        meet(near)
        until(lambda: "far" in near.datacenters(), "the datacenters meet")
        self.wait_addresses(near, "web.service.far.consul", ["10.1.0.1"])
        # From then on the connection stands, and the first question about anything is answered.
        far.register("shop", "10.1.0.2")
        until(lambda: far.addresses("shop.service.consul"), "the service is there")
        self.assertEqual(near.addresses("shop.service.far.consul"), ["10.1.0.2"])
        self.assertEqual(near.ask("GET", "catalog/nodes?dc=far").status, 200)

    def test_two_lost_ones_are_waited_for_once(self):
        home = self.server("home", "127.0.0.2")
        one, two, last = (self.server(name, f"127.0.{i}.2", retry_join_wan=["127.0.0.2"])
                          for i, name in enumerate(("one", "two", "last"), 1))
        meet(home, one, two, last)
        for lost in one, two:
            lost.kill()
        last.register("pay", "10.3.0.1")
        until(lambda: last.addresses("pay.service.consul"), "the service is there")
        status, said = home.ask("POST", "query", {"Name": "pay", "Service": {
            "Service": "pay", "Failover": {"Datacenters": ["one", "two", "last"]}}})
        self.assertEqual(status, 200, said)
        self.assertEqual(home.addresses("pay.query.consul"), ["10.3.0.1"])
        # A wait takes 2 s, so these would take a minute if each query had even one.
        deadline = time.monotonic() + 45
        for _ in range(30):
            self.assertEqual(home.addresses("pay.query.consul"), ["10.3.0.1"])
            self.assertLess(time.monotonic(), deadline, "queries still wait for the lost datacenters")
        self.assertEqual(home.dig("x.service.one.consul").status, "SERVFAIL")
        for name, datacenters, dns_status, http_status in (("known", ["last", "none"], "NXDOMAIN", 200),
                                                           ("unknown", ["one", "last"], "SERVFAIL", 500)):
            self.assertEqual(home.ask("POST", "query", {"Name": name, "Service": {
                "Service": "absent", "Failover": {"Datacenters": datacenters}}}).status, 200)
            self.assertEqual(home.dig(f"{name}.query.consul").status, dns_status)
            self.assertEqual(home.ask("GET", f"query/{name}/execute").status, http_status)

    def test_a_client_agent_gets_what_its_server_has_cached_of_a_lost_one(self):
        home = self.server("home", "127.0.0.2")
        far = self.server("far", "127.0.1.2", retry_join_wan=["127.0.0.2"])
        client = self.cluster.start("client", "127.0.0.3", datacenter="home", retry_join=["127.0.0.2"])
        meet(home, far, client)
        for name in "first", "second":
            far.register(name, "10.1.0.1")
            self.wait_addresses(home, f"{name}.service.far.consul", ["10.1.0.1"])
        far.kill()
        self.assertEqual(client.dig("uncached.service.far.consul").status, "SERVFAIL")
        until(lambda: client.dig("first.service.far.consul").status == "NOERROR", "the server sends what it has")
        self.assertEqual(client.addresses("second.service.far.consul"), ["10.1.0.1"])
        self.assertEqual(client.dig("uncached.service.far.consul").status, "SERVFAIL")

    def test_servers_come_datacenters_go(self):
        home = self.server("home-1", "127.0.0.2", "home")
        away = self.server("away", "127.0.1.2", retry_join_wan=["127.0.0.2"])
        meet(home, away)
        away.register("web", "10.1.0.1")
        self.wait_addresses(home, "web.service.away.consul", ["10.1.0.1"])
        with self.subTest("a new server never says that the other datacenter does not exist"):
            new = self.cluster.start("home-2", "127.0.0.3", server=True, datacenter="home",
                                     retry_join=["127.0.0.2"])
            until(lambda: new.dig("home-1.node.consul"), "it answers")
            statuses = []

            def is_answered():
                statuses.append(new.dig("web.service.away.consul").status)
                return statuses[-1] == "NOERROR"

            # Servers bring each other into the WAN pool again only after a minute.
            until(is_answered, "the new server knows the other datacenter")
            self.assertNotIn("NXDOMAIN", statuses)
        client = self.cluster.start("client", "127.0.0.10", datacenter="home",
                                    retry_join=["127.0.0.2"])
        self.wait_addresses(client, "web.service.away.consul", ["10.1.0.1"])
        with self.subTest("another cluster of the same name is warned of"):
            twin = self.server("twin", "127.0.2.2", "away", retry_join_wan=["127.0.0.2"])
            until(lambda: "twin at 127.0.2.2" in away.log() and "away at 127.0.1.2" in twin.log(),
                 "both say so")
            twin.ask("PUT", "agent/leave")
            self.assertEqual(twin.wait_exit(60), 0)
        with self.subTest("one that is given up in order is forgotten"):
            self.assertEqual(away.ask("PUT", "agent/leave").status, 200)
            for agent in home, new, client:
                # Somebody asks for it all the time.
                until(lambda agent=agent: agent.dig("web.service.away.consul").status == "NXDOMAIN",
                     f"{agent.name} forgets it")
                self.assertEqual(agent.datacenters(), ["home"])
            self.assertEqual(away.wait_exit(60), 0)

    @unittest.skipUnless(support.is_real_root(), "running an agent as another user needs root")
    def test_what_one_server_does_not_reach_another_is_asked_for(self):
        """Packets of one user are not let through to the servers' port of the other datacenter."""
        rule = ["ip", "rule", "add", "pref", "1", "uidrange", f"{CUT_OFF_USER}-{CUT_OFF_USER}", "to",
                "127.0.1.2", "ipproto", "tcp", "dport", "8300", "prohibit"]
        for command in (["ip", "rule", "add", "pref", "10", "table", "local"],
                        ["ip", "rule", "del", "pref", "0"], rule):
            subprocess.run(command, check=True)
        self.addCleanup(subprocess.run, ["ip", "rule", "del", "pref", "1"], check=True)
        cut_off = self.cluster.add("cut-off", "127.0.0.2", datacenter="home", **SERVER, prefix=[
            "setpriv", "--reuid", str(CUT_OFF_USER), "--clear-groups"])
        subprocess.run(["chmod", "-R", "a+rwX", self.cluster.folder], check=True)
        cut_off.start()
        until(lambda: cut_off.get("status/leader"), "it leads")
        clients = [self.cluster.start(f"client-{i}", f"127.0.0.{i}", datacenter="home",
                                      retry_join=["127.0.0.2"]) for i in (10, 11)]
        for client in clients:
            until(lambda client=client: client.get("status/leader"), "it follows the only server")
        second = self.cluster.start("second", "127.0.0.3", server=True, datacenter="home",
                                    retry_join=["127.0.0.2"])
        away = self.server("away", "127.0.1.2", retry_join_wan=["127.0.0.2"])
        meet(cut_off, second, away, *clients)
        away.register("web", "10.1.0.1")
        for agent in (second, cut_off, *clients):
            self.wait_addresses(agent, "web.service.away.consul", ["10.1.0.1"])
            self.assertEqual(agent.ask("GET", "catalog/nodes?dc=away").status, 200, agent.name)
        # What changes there goes the same way.
        away.register("web", "10.1.0.2")
        for agent in (cut_off, *clients):
            self.wait_addresses(agent, "web.service.away.consul", ["10.1.0.2"])

    def test_servers_that_start_together_find_each_other_at_once(self):
        """Each is told of the other only."""
        one = self.server("one", "127.0.0.2", retry_join_wan=["127.0.1.2"], retry_interval_wan="1h")
        two = self.server("two", "127.0.1.2", retry_join_wan=["127.0.0.2"], retry_interval_wan="1h")
        meet(one, two)

    def test_a_restarted_server_never_denies_the_other_datacenter(self):
        one = self.server("one", "127.0.0.2")
        self.server("two", "127.0.1.2", retry_join_wan=["127.0.0.2"])
        self.wait_addresses(one, "consul.service.two.consul", ["127.0.1.2"])
        query = b"\0\1\1\0\0\1\0\0\0\0\0\0\6consul\7service\3two\6consul\0\0\1\0\1"
        with socket.socket(type=socket.SOCK_DGRAM) as client:
            client.settimeout(20)
            client.connect((one.address, 8600))
            one.signal(signal.SIGUSR2)
            codes = []

            def is_back():
                client.send(query)
                codes.append(client.recv(512)[3] & 15)
                return one.log().count("Pharos agent running") == 2 and codes[-1] == 0
            until(is_back, "it answers again", 30, pause=0.001)
        self.assertNotIn(3, codes)  # NXDOMAIN

    def test_names_with_dots_and_capitals(self):
        home = self.server("ceph-1.example.fr", "127.0.0.2", "home")
        away = self.server("Ceph-2.eu-west", "127.0.1.2", "EU-West", retry_join_wan=["127.0.0.2"])
        until(lambda: home.datacenters() == ["home", "eu-west"], "the datacenters meet")
        until(lambda: away.get("status/leader"), "the other datacenter has a leader")
        away.register("pay", "10.1.0.1")
        self.wait_addresses(home, "pay.service.EU-WEST.consul", ["10.1.0.1"])
        self.assertEqual(home.ask("POST", "query", {"Name": "pay", "Service": {
            "Service": "pay", "Failover": {"Datacenters": ["unknown", "EU-West"]}}}).status, 200)
        self.assertEqual(home.addresses("pay.query.consul"), ["10.1.0.1"])
        self.assertEqual(home.get("query/pay/execute")["Datacenter"], "eu-west")
        self.assertEqual(home.cli("explain", "pay.service.eu-west.consul", one_line=True)[1].count("is a service"), 1)

    def test_a_join_at_the_port_of_the_other_pool_mixes_nothing_up(self):
        # A node's name may look like one of the WAN pool.
        one, two = self.server("one", "127.0.0.2", "home"), self.server("two.home", "127.0.0.3", "home")
        meet(one, two)
        for words, right in (["-wan", "127.0.0.3:8301"], "serf_wan"), (["127.0.0.3:8302"], "serf_lan"):
            status, said = one.cli("join", *words, one_line=True)
            self.assertEqual(status, 1, said)
            self.assertIn(f"expected its ports.{right}", said)
        for agent in one, two:
            for path, name in ("agent/members", agent.name), ("agent/members?wan=1", f"{agent.name}.home"):
                self.assertEqual([member["Name"] for member in agent.get(path)], [name])
        client = self.cluster.start("client.home", "127.0.0.10", datacenter="home", retry_join=["127.0.0.3"])
        self.wait_addresses(client, "client.home.node.consul", ["127.0.0.10"])

    def test_wan_addresses_are_the_same_in_dns_and_api(self):
        home = self.server("home", "127.0.0.2", translate_wan_addrs=True)
        away = self.server("away", "127.0.1.2", retry_join_wan=["127.0.0.2"])
        meet(home, away)
        away.register("web", "10.1.0.1", TaggedAddresses={
            "wan": {"Address": "198.51.100.1", "Port": 8080}})
        self.wait_addresses(home, "web.service.away.consul", ["198.51.100.1"])
        self.assertEqual(home.dig("web.service.away.consul", "SRV").rdata()[0].split()[2], "8080")
        instance = home.get("catalog/service/web?dc=away")[0]
        self.assertEqual((instance["ServiceAddress"], instance["ServicePort"]),
                         ("198.51.100.1", 8080))
        service = home.get("health/service/web?dc=away")[0]["Service"]
        self.assertEqual((service["Address"], service["Port"]), ("198.51.100.1", 8080))
        away.register("db", "10.1.0.2", TaggedAddresses={
            "wan": {"Address": "198.51.100.2"}, "wan_ipv4": {"Address": "198.51.100.3"}})
        self.wait_addresses(home, "db.service.away.consul", ["198.51.100.3"])


if __name__ == "__main__":
    namespace.enter()
    support.main()
