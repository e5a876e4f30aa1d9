"""The procedures of docs/guides/datacenters.md."""
from tests import support
from tests.support import namespace, until
from tests.support.guide import Guide, replaced
from tests.support.guide_cluster import SERVER_IPS, GuideTest, shell
from tests.support.secured import MANAGER, deny, register

GUIDE = Guide("datacenters")
REMOTE_IPS = ["127.0.0.21", "127.0.0.22", "127.0.0.23"]


class Datacenters(GuideTest):
    def start_remote_server(self, number, address):
        server = self.add_agent(f"web{number}", address, "server", in_datacenter="us-east-1", bootstrap_expect=3, retry_join=REMOTE_IPS,
                                acl=deny(initial_management=MANAGER, agent=MANAGER, dns=MANAGER))
        server.write("etc/wan.hcl", replaced(GUIDE.block("retry_join_wan", "hcl"), {
            "eu-west-1": "us-east-1", "198.51.100.7": SERVER_IPS[0], "198.51.100.8": SERVER_IPS[1]}))
        return server.start()

    def test_join_and_remove_a_datacenter(self):
        down, *others = [self.start_remote_server(*each) for each in enumerate(REMOTE_IPS, 1)]
        self.cluster.wait_ready([down, *others], 60)
        register(down, "redis", "192.0.2.9")
        until(lambda: self.servers[0].addresses("redis.service.us-east-1.consul"), "the datacenters have met", 60)
        said = self.follow(GUIDE.section("Join datacenters"), shell(self.servers[0]))
        self.assertIn("192.0.2.9", said)
        self.assertIn('["dc1","us-east-1"]', said)

        def stop_one():
            down.kill()
            until(lambda: "failed" in self.servers[0].cli("members", "-wan", f"-token={MANAGER}")[1], "it is missed", 60)
            until(lambda: "failed" in others[0].cli("members", f"-token={MANAGER}")[1], "also in its datacenter", 60)

        def is_forgotten():
            for agent in *self.servers, self.client:
                self.assertEqual(agent.datacenters(), ["dc1"])
        shells = {"remote": shell(others[0]), "leaving": [shell(server) for server in others], "": shell(self.servers[0])}
        self.follow(GUIDE.section("Remove a datacenter"), shells, fault=stop_one, invariants=[is_forgotten])
        self.assertEqual([server.process for server in others], [None, None])


if __name__ == "__main__":
    namespace.enter()
    support.main()
