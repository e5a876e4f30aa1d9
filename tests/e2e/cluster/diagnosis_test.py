"""`status` and `doctor` name the real cause of a fault in the cluster."""
import subprocess
import unittest

from tests import support
from tests.support import Cluster, namespace, until
from tests.support.secured import Authority


def run(command):
    subprocess.run(command.split(), check=True)


class Causes(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster())

    def wait_for(self, agent, text):
        """Returns what doctor says, once both commands say the text."""
        until(lambda: text in agent.cli("status", one_line=True)[1], f"status says {text}", 60, pause=0.5)
        return until(lambda: text in (said := agent.cli("doctor", one_line=True)[1]) and said, f"doctor says {text}")

    def test_a_lost_address(self):
        run("ip link add lan0 up type bridge")
        run("ip address add 10.9.0.4/32 dev lan0")
        agent = self.cluster.start("one", "127.0.0.2", bind_addr="10.9.0.4", **support.SERVER)
        until(agent.leader, "a leader")
        run("ip address del 10.9.0.4/32 dev lan0")
        self.assertNotIn("nft", self.wait_for(agent, "this machine no longer has 10.9.0.4"))
        run("ip address add 10.9.0.4/32 dev lan0")
        until(lambda: "no longer has" not in agent.cli("status", one_line=True)[1], "it is back")

    def test_a_server_that_the_leader_cannot_reach(self):
        servers = self.cluster.start_three_servers()
        address = until(servers[0].leader, "a leader")
        other, cut = [server for server in servers if server.raft_address != address]
        run(f"ip rule add priority 10 to {cut.address} ipproto tcp dport 8300 blackhole")
        self.addCleanup(run, "ip rule del priority 10")
        run("ip rule add priority 20 lookup local")
        run("ip rule del priority 0")
        self.wait_for(cut, "has a leader, but that does not reach this server")
        self.wait_for(other, f"the connection to {cut.raft_address}")

    def test_a_client_that_trusts_another_ca(self):
        ours, another = (Authority(self.cluster.folder, name) for name in ("ours", "another"))
        self.cluster.start("server", "127.0.0.2", verify_outgoing=True, **ours.issue("server.dc1.consul"), **support.SERVER)
        client = self.cluster.start("client", "127.0.0.10", retry_join=["127.0.0.2"], verify_outgoing=True, ca_file=str(another.pem))
        said = self.wait_for(client, "not signed by a trusted CA")
        self.assertIn("This agent cannot follow the servers", said)
        self.assertNotIn("no leader", said.lower())

    def test_a_renamed_server_is_not_down(self):
        first, second, _ = self.cluster.start_three_servers()
        second.stop()
        second.start(node_name="renamed")
        names = ["renamed", "server-2", "server-4"]
        until(lambda: sorted(each["Name"] for each in first.get("agent/members")) == self.cluster.voters(first) == names, "the new name", 60)
        until(lambda: "down" not in first.cli("status")[1] + first.cli("doctor")[1], "no server is called down")


class LogFile(unittest.TestCase):
    def test_a_reload_reopens_it(self):
        cluster = self.enterContext(Cluster())
        agent = cluster.add("one", "127.0.0.2", **support.SERVER)
        path = agent.folder / "pharos.log"
        agent.start(log_file=str(path))
        until(agent.leader, "a leader")
        path.rename(agent.folder / "pharos.log.1")
        self.assertEqual(agent.cli("reload")[0], 0)
        until(lambda: "Configuration reloaded" in path.read_text(), "the new file")


if __name__ == "__main__":
    namespace.enter()
    support.main()
