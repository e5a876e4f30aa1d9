"""Resolvers and splitters in a cluster that has agents of the last release, which knows neither."""
import json
import unittest

from tests.support import namespace

namespace.enter()
from tests import support
from tests.support import SERVER, Cluster, releases, until
from tests.support.secured import call, must

SERVERS = ["127.0.0.2", "127.0.0.3", "127.0.0.4"]
ADDRESSES = {"web": "10.0.0.1", "blue": "10.0.0.2", "green": "10.0.0.3"}
GATEWAY = {"Kind": "ingress-gateway", "Name": "gate", "Listeners": [{"Port": 1}]}


def redirect(to, name="web"):
    return {"Kind": "service-resolver", "Name": name, "Redirect": {"Service": to}}


def register(agent, service, address):
    must(agent, "PUT", "catalog/register", {"Node": service, "Address": address, "Service": {"Service": service}})


def run(agent, program):
    """Starts or restarts it with that program."""
    if agent.running:
        agent.stop()
    agent.binary = program
    return agent.start().wait_started()


class Steering(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster())
        self.marks = 0

    def expect_refusal(self, agent, path, body, name):
        status, said, _ = call(agent, "PUT", path, body)
        self.assertEqual(status, 500, said)
        self.assertIn(name, said)

    def expect_answer(self, server, client, service):
        """Once the client agent has a later change."""
        self.marks += 1
        register(server, "mark", f"10.0.1.{self.marks}")
        until(lambda: client.addresses("mark.service.consul") == [f"10.0.1.{self.marks}"], f"{client.name} follows the servers")
        until(lambda: client.addresses("web.service.consul") == [ADDRESSES[service]], f"{client.name} answers with {service}")

    def test_nothing_new_enters_the_log_before_all_servers_read_it(self):
        old, *new = [self.cluster.add(f"server-{address[-1]}", address, server=True, retry_join=SERVERS) for address in SERVERS]
        old.configure(bootstrap_expect=1)
        until(run(old, releases.PROGRAM).leader, "the old server leads")
        client = self.cluster.start("client", "127.0.0.10", retry_join=SERVERS[:1])
        self.cluster.wait_ready([client])
        self.expect_refusal(client, "config?cas=0", GATEWAY, old.name)
        for server in new:
            run(server, support.PHAROS)
        until(lambda: len(self.cluster.voters(old)) == 3, "three servers vote", 60)
        for is_old_leading in True, False:
            self.assertEqual(new[0].leader() == old.raft_address, is_old_leading)
            for agent in *new, client:
                self.expect_refusal(agent, "config", redirect("blue"), old.name)
                self.expect_refusal(agent, "config?cas=0", GATEWAY, old.name)
                self.assertTrue(must(agent, "PUT", "config", GATEWAY))
            if is_old_leading:
                must(old, "POST", "operator/raft/transfer-leader")
                until(lambda: {server.leader() for server in new} in [{server.raft_address} for server in new], "a new server leads")
        run(old, support.PHAROS)
        until(lambda: must(client, "PUT", "config", redirect("blue")), "an entry is accepted")
        late = run(self.cluster.add("late", "127.0.0.5", server=True, retry_join=SERVERS), releases.PROGRAM)
        until(lambda: "server late runs Pharos 0.6.0, and is not added" in new[0].cli("doctor", one_line=True)[1], "doctor names it", 60)
        self.assertEqual(len(new[0].get("operator/raft/configuration")["Servers"]), 3)
        run(late, support.PHAROS)
        until(lambda: late.get("config/service-resolver/web?stale"), "the upgraded server is added", 60)

    def test_client_agents_go_back_and_forth(self):
        server = self.cluster.start("server", SERVERS[0], **SERVER)
        self.cluster.wait_ready([server])
        for service, address in ADDRESSES.items():
            register(server, service, address)
        must(server, "PUT", "config", redirect("blue"))
        for number, replica in enumerate(["full", "on-demand"]):
            client = self.cluster.add(replica, f"127.0.0.1{number}", retry_join=SERVERS[:1], catalog_replica=replica)
            self.expect_answer(server, run(client, releases.PROGRAM), "web")
            until(lambda: client.name in [each["Name"] for each in server.get("agent/members")], "the server knows the agent")
            self.expect_refusal(server, "config", redirect("blue", "other"), f"{client.name} (0.6.0)")
            self.assertIn("entries-ignored", [each["Name"] for each in json.loads(server.cli("doctor", "-format=json")[1])])
            must(server, "PUT", "config", redirect("green"))
            must(server, "PUT", "config", GATEWAY)
            self.assertFalse(must(server, "PUT", "config?cas=0", {**GATEWAY, "Listeners": []}))
            self.expect_answer(server, client, "web")
            self.assertEqual(len(client.get("config/ingress-gateway/gate")["Listeners"]), 1)
            self.assertNotIn("Upgrade", client.log())
            self.expect_answer(server, run(client, support.PHAROS), "green")
            must(server, "PUT", "config", redirect("blue"))
            self.expect_answer(server, client, "blue")
            # Without a server, only what the agent has stored can answer.
            client.stop()
            server.stop()
            self.assertEqual(run(client, support.PHAROS).addresses("web.service.consul"), [ADDRESSES["blue"]])
            self.assertEqual(run(client, releases.PROGRAM).addresses("web.service.consul"), [ADDRESSES["web"]])
            self.cluster.wait_ready([run(server, support.PHAROS)])
            self.expect_answer(server, client, "web")
            self.expect_answer(server, run(client, support.PHAROS), "blue")

    def test_backups_and_data_go_back_only_without_entries(self):
        new = self.cluster.start("new", SERVERS[0], **SERVER)
        old = run(self.cluster.add("old", SERVERS[1], **SERVER), releases.PROGRAM)
        self.cluster.wait_ready([new, old])
        must(new, "PUT", "config", redirect("blue"))
        status, said = old.ask("PUT", "snapshot", new.ask("GET", "snapshot").body)
        self.assertNotEqual(status, 200)
        self.assertIn("upgrade Pharos", said)
        status, said = old.cli("import", f"-from={SERVERS[0]}:8500")
        self.assertIn("Not copied: service-resolver configuration entries: 1\nResolvers and splitters are copied only", said)
        new.stop()
        new.binary = releases.PROGRAM
        self.assertEqual(new.start().wait_exit(), 1)
        self.assertIn("Upgrade this server", new.log())
        self.cluster.wait_ready([run(new, support.PHAROS)])
        self.assertTrue(new.get("config/service-resolver/web"))
        must(new, "DELETE", "config/service-resolver/web")
        self.assertEqual(old.ask("PUT", "snapshot", new.ask("GET", "snapshot").body).status, 200)
        self.cluster.wait_ready([run(new, releases.PROGRAM)])
        register(new, "web", ADDRESSES["web"])


if __name__ == "__main__":
    support.main()
