"""Where `consul.service.consul` leads while two clusters run side by side."""
import concurrent.futures
import subprocess

from tests import support
from tests.support import namespace, secured, until
from tests.support.secured import MANAGER, must
from tests.support.two_clusters import TwoClusters

OLD, NEW = "127.0.0.2", "127.0.0.3"
NAME = "consul.service.consul"


def nodes(agent, service):
    return [each["Node"]["Node"] for each in must(agent, "GET", f"health/service/{service}?passing")]


class ServersName(TwoClusters):
    def add(self, name, address, **config):
        return self.cluster.start(name, address, retry_join=[NEW], acl=secured.deny(agent=MANAGER, default=MANAGER), **config)

    def copy_back(self, *words):
        done = subprocess.run([support.PHAROS, "import", f"-from={NEW}:8500", f"-from-token-file={self.token_file}",
                               f"-http-addr={OLD}:8500", f"-token={MANAGER}", *words],
                              capture_output=True, text=True, timeout=120, check=False)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        self.assertIn("leads to the target's own servers.", done.stdout)
        self.assertEqual(nodes(self.source, "consul"), ["old"])
        self.assertNotIn("pharos-server", must(self.source, "GET", "catalog/services"))

    def test_it_leads_to_the_source_until_the_copies_of_its_servers_are_removed(self):
        agents = [self.target, self.add("client", "127.0.0.4"), self.add("lean", "127.0.0.5", catalog_replica="on-demand")]
        self.copy_back("-only=agents")
        self.assertIn("leads to the target's own servers.", self.copy("-only=services"))
        self.assertIn("leads to the source's servers", self.copy("-only=services", "-agent-nodes", "-dry-run"))
        self.assertEqual(nodes(self.target, "consul"), ["new"])

        self.copy("-only=services", "-agent-nodes")
        self.assertEqual((nodes(self.target, "consul"), nodes(self.target, "pharos-server")), (["old"], ["new"]))
        for agent in agents:
            until(lambda agent=agent: agent.addresses(NAME) == [OLD], f"{agent.name} has the copy")
            self.assertEqual(agent.dig("consul.service.dc1.consul", "SRV").rdata(), ["1 1 8300 old.node.dc1.consul."])
            self.assertEqual(agent.dig("consul", "NS").rdata(), ["new.node.dc1.consul."])
            self.assertEqual(agent.addresses("ns.consul"), [NEW])
        self.assertIn("services in DNS: 2 equal", self.copy("-only=services", "-agent-nodes", "-verify"))
        self.copy_back("-only=services", "-agent-nodes")
        self.copy("-only=agents")
        self.target.kill()
        syncs = self.target.log().count("Synced node info")
        self.target.start()
        until(lambda: self.target.log().count("Synced node info") > syncs, "the server has compared its node with the catalog")
        until(lambda: nodes(self.target, "consul") == ["old"], "the restarted server stays out of the name")

        must(self.target, "PUT", "catalog/deregister", {"Node": "old"})
        self.assertEqual((nodes(self.target, "consul"), nodes(self.target, "pharos-server")), (["new"], []))
        for agent in agents:
            until(lambda agent=agent: agent.addresses(NAME) == [NEW], f"{agent.name} names its own server")
            self.assertEqual(agent.addresses("ns.consul"), [NEW])

    def test_it_is_not_empty_after_the_copies_are_removed_at_the_same_time(self):
        copies = [f"copy-{i}" for i in range(8)]
        for name in copies:
            must(self.target, "PUT", "catalog/register", {"Node": name, "Address": "192.0.2.1",
                                                          "Service": {"ID": "imported-consul", "Service": "consul"}})
        self.assertEqual(nodes(self.target, "consul"), copies)

        def remove(name):
            must(self.target, "PUT", "catalog/deregister", {"Node": name})
            return nodes(self.target, "consul")

        with concurrent.futures.ThreadPoolExecutor(len(copies)) as pool:
            self.assertNotIn([], list(pool.map(remove, copies)))
        self.assertEqual(nodes(self.target, "consul"), ["new"])

    def test_it_is_not_copied_to_servers_that_would_share_it(self):
        must(self.target, "PUT", "catalog/register", {"Node": "of-consul", "Address": "192.0.2.1", "Service": {
            "Service": "consul", "Meta": {"version": "1.8.7"}}})
        self.assertIn("leads to the target's own servers.", self.copy("-only=services", "-agent-nodes"))
        self.assertEqual(nodes(self.target, "consul"), ["new", "of-consul"])


if __name__ == "__main__":
    namespace.enter()
    support.main()
