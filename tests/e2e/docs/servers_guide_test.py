"""The procedures of docs/guides/servers.md."""
from tests import support
from tests.support import namespace, until
from tests.support.guide import Guide, replaced, run_procedure
from tests.support.guide_cluster import SERVER_IPS, GuideTest, shell
from tests.support.secured import MANAGER

GUIDE = Guide("servers")


class Start(GuideTest):
    def start_servers(self):
        section = GUIDE.section("Start a cluster")
        for address in SERVER_IPS:
            server = self.add_server(f"server-{address[-1]}", address, server=None, bootstrap_expect=None, retry_join=None)
            addresses = {f"10.0.0.{number}": each for number, each in enumerate(SERVER_IPS, 1)}
            server.write("etc/server.hcl", replaced(section.blocks[0].text, {"/var/lib/pharos": server.settings["data_dir"], **addresses}))
        shells = [shell(server) for server in self.servers]
        run_procedure(section, {"each": shells, "": shells[0]})

    def test_start_a_cluster_and_check_its_health(self):
        first, second, last = self.servers
        until(lambda: "Healthy:           true" in self.follow(GUIDE.section("Check health"), shell(first)), "it is healthy")
        last.kill()
        until(lambda: f"server {last.name} does not answer" in run_procedure(GUIDE.section("Check health"), shell(first)), "the problem")
        for agent in first, second, self.client:
            until(lambda: agent.ask("GET", "status/ready").status == 200, f"{agent.name} is ready")
        second.kill()
        until(lambda: first.ask("GET", "status/ready").status == 503, "no server is ready without a leader")
        self.assertEqual(first.ask("GET", "operator/autopilot/health", token=MANAGER).status, 429)


class Changes(GuideTest):
    def add(self, new, **options):
        self.follow(GUIDE.section("Add a server"), {"new": shell(new)}, **options)

    def test_add_and_remove_a_server(self):
        self.add(self.add_server("fourth", "127.0.0.5"))
        leader = until(lambda: [server for server in self.servers if server.raft_address == server.leader()], "a leader")[0]
        self.follow(GUIDE.section("Remove a server"), shell(leader))
        self.assertNotIn(leader, self.running_servers())

    def test_replace_a_failed_server_with_its_name_or_node_id(self):
        first, second, third = self.servers
        self.add(self.add_server(first.name, "127.0.0.5", folder="same-name"), fault=first.kill)
        node_id = (second.folder / "data/node-id").read_text().strip()
        self.add(self.add_server("same-id", "127.0.0.6", node_id=node_id), fault=second.kill)
        self.add(self.add_server(third.name, third.address, folder="same-place", retry_join=["127.0.0.5"]), fault=third.kill)

    def test_a_failed_server_stays_until_it_is_replaced(self):
        first, second, third = self.servers
        third.kill()

        def is_dead():
            servers = first.get("operator/autopilot/state", MANAGER)["Servers"].values()
            return any(each["Name"] == third.name and each["NodeStatus"] == "failed" for each in servers)
        until(lambda: is_dead() and self.writes_are_accepted() is None, "30 s of silence", 60, pause=0.5)
        status, said = second.cli("operator", "autopilot", "safe-to-stop", f"-token={MANAGER}", "-timeout=2s", one_line=True)
        self.assertEqual(status, 1)
        self.assertIn(f"server {third.name} does not answer the leader", said)
        self.assertEqual(len(self.cluster.voters(first, MANAGER)), 3)
        self.add(self.add_server("another", "127.0.0.5", bootstrap_expect=None))

    def test_remove_a_server_that_is_down(self):
        first, second, dead = self.servers
        (dead_id,) = [each["ID"] for each in first.get("operator/raft/configuration", MANAGER)["Servers"]
                      if each["Node"] == dead.name]
        # The guide offers two commands, either of which is enough.
        for line in GUIDE.section("Remove a server that is down").block("force-leave").splitlines():
            def fail():
                dead.kill()
                until(lambda: "failed" in first.cli("members", f"-token={MANAGER}")[1], "it is missed", 60)
                until(lambda: self.writes_are_accepted() is None, "a leader")
            with self.subTest(line):
                self.follow(Guide("servers", f"```sh\n{line}\n```"), shell(second), fault=fail,
                            values={"NAME": dead.name} if "NAME" in line else {"ID": dead_id})
            dead.start()
            until(lambda: self.running_servers_are_the_healthy_voters() is None, "it is added again", 60)


if __name__ == "__main__":
    namespace.enter()
    support.main()
