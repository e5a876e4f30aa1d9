"""Agents that restart without their ACL settings or their primary datacenter."""
import unittest

from tests import support
from tests.support import SERVER, Cluster, namespace, until
from tests.support.secured import (CLIENT_IP, MANAGER, OTHER_IP, READS, SERVER_IP, call, deny, make_token, must, register, retried,
                                   revoke, start_server, stores)

AWAY_IP, FOLLOWER_IP = "127.0.1.2", "127.0.1.3"
ANONYMOUS = "00000000-0000-0000-0000-000000000002"


def restart(agent, without=(), **config):
    agent.stop()
    for key in without:
        del agent.settings[key]
    return agent.start(**config).wait_started()


def let_anonymous(server, rules):
    policy = must(server, "PUT", "acl/policy", {"Name": f"anonymous-{len(rules)}", "Rules": rules})
    must(server, "PUT", f"acl/token/{ANONYMOUS}", {"Policies": [{"ID": policy["ID"]}]})


def is_valid(agent, secret):
    return call(agent, "GET", "acl/token/self", token=secret)[0] == 200


class Policy(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster())
        self.server = start_server(self.cluster)
        retried(self.server, "PUT", "kv/password", 1)
        register(self.server, "db", "10.0.0.5")

    def expect_closed(self, *agents):
        for agent in agents:
            until(lambda: call(agent, "GET", "kv/password", token=MANAGER)[0] == 200, f"{agent.name} takes the token")
            self.assertEqual([call(agent, "GET", path)[0] for path in ("kv/password", "snapshot")], [403, 403], agent.name)

    def test_only_a_stated_setting_weakens_it(self):
        server = self.server
        client = self.cluster.start("client", CLIENT_IP, retry_join=[SERVER_IP])
        for _ in range(2):
            restart(server, ["acl"] if "acl" in server.settings else [])
            self.expect_closed(server, client)
        self.expect_closed(restart(server, acl={"enabled": True}), client)
        restart(server, acl={"default_policy": "allow"})
        until(lambda: call(server, "GET", "kv/password")[0] == 200, "it allows by default")
        self.assertEqual(call(server, "GET", "acl/tokens")[0], 403)
        restart(server, acl={"enabled": False})
        restart(server, ["acl"])
        self.assertEqual(call(server, "GET", "acl/tokens")[:2], (401, "ACL support disabled"))
        until(lambda: client.addresses("db.service.consul") == ["10.0.0.5"], "the client agent follows")

    def test_dns_fails_without_its_token_unless_the_anonymous_one_may_read(self):
        client = self.cluster.start("client", CLIENT_IP, retry_join=[SERVER_IP], acl=deny(dns=MANAGER))
        until(lambda: client.addresses("db.service.consul"), "it resolves")
        server, client = restart(self.server, ["acl"]), restart(client, ["acl"])
        never_had_one = self.cluster.start("other", OTHER_IP, retry_join=[SERVER_IP])
        self.expect_closed(server, client, never_had_one)
        until(lambda: never_had_one.dig("db.service.consul").status == "NXDOMAIN", "the name is hidden")
        for agent in server, client:
            self.assertEqual(agent.dig("db.service.consul").status, "SERVFAIL")
            until(lambda: "has no DNS token" in agent.cli("status", "-token", MANAGER, one_line=True)[1], "status says why")
            self.assertEqual(call(agent, "GET", "dns/ready")[0], 503)
        let_anonymous(server, READS)
        for agent in server, client:
            until(lambda: agent.addresses("db.service.consul") == ["10.0.0.5"], f"{agent.name} resolves")
            self.assertEqual(agent.dig("other.service.consul").status, "NXDOMAIN")

    def test_a_member_that_has_stored_no_settings_takes_those_of_the_others(self):
        member = self.cluster.start("member", OTHER_IP, server=True, retry_join=[SERVER_IP], acl=deny(agent=MANAGER))
        until(lambda: len(must(self.server, "GET", "operator/raft/configuration")["Servers"]) == 2, "it is a member", 90)
        member.stop()
        for name in "acl-own-policy", "primary-datacenter":  # As 0.6.0 leaves the directory.
            for folder in "data", "data/copies":
                (member.folder / folder / name).unlink()
        del member.settings["acl"]
        self.server.stop()
        member.start().wait_started().stop()  # It has not met the others yet.
        self.server.start()
        self.cluster.wait_ready([member.start().wait_started()])
        self.expect_closed(member)

    def test_client_agents_get_the_digest_of_a_prepared_querys_token(self):
        server = self.server
        nodes = make_token(server, 'node_prefix "" { policy = "read" }')
        clients = [self.cluster.start(replica, address, retry_join=[SERVER_IP], catalog_replica=replica, acl=deny(agent=MANAGER, dns=nodes))
                   for replica, address in (("full", CLIENT_IP), ("on-demand", OTHER_IP))]
        self.cluster.wait_ready(clients)
        secret = make_token(server, READS)
        must(server, "POST", "query", {"Name": "lent", "Token": secret, "Service": {"Service": "db"}})
        for client in clients:
            until(lambda: client.addresses("lent.query.consul") == ["10.0.0.5"], f"{client.name} resolves the query")
            self.assertEqual(client.dig("db.service.consul").status, "NXDOMAIN")
            self.assertEqual([query["Token"] for query in must(client, "GET", "query")], [secret])
        server.stop()
        self.assertEqual([query["Token"] for query in until(lambda: must(clients[0], "GET", "query?stale"), "its own copy")], ["<hidden>"])
        for client in clients:
            self.assertEqual(restart(client).addresses("lent.query.consul"), ["10.0.0.5"])
            self.assertFalse(stores(client, secret))


class InitialToken(unittest.TestCase):
    def test_a_follower_creates_it_only_in_a_cluster_without_tokens(self):
        cluster, late = self.enterContext(Cluster()), "0b1a5c3e-7d42-4f6a-9e18-2c5d8f7a3b90"
        leader = cluster.start("leader", SERVER_IP, **SERVER)
        follower = cluster.start("follower", OTHER_IP, server=True, retry_join=[SERVER_IP], acl=deny(initial_management=MANAGER))
        until(lambda: is_valid(follower, MANAGER), "the token exists")
        joiner = cluster.start("joiner", AWAY_IP, server=True, retry_join=[SERVER_IP], acl=deny(initial_management=late))
        until(lambda: is_valid(joiner, MANAGER), "the joiner has caught up")
        self.assertEqual(follower.leader(), leader.raft_address)
        self.assertFalse(is_valid(joiner, late))


class Datacenters(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster())
        self.home = start_server(self.cluster)
        retried(self.home, "PUT", "kv/password", 1)

    def start_away(self, **config):
        away = self.cluster.start("away", AWAY_IP, **SERVER, datacenter="dc2", retry_join_wan=[SERVER_IP], **config)
        until(lambda: len(must(away, "GET", "catalog/datacenters")) == 2, "the datacenters are joined")
        return away

    def start_secondary(self):
        away = self.start_away(primary_datacenter="dc1", acl=deny(agent=MANAGER, replication=MANAGER))
        until(lambda: must(away, "GET", "acl/replication")["ReplicatedIndex"], "it replicates")
        return away

    def expect_kept_deletion(self, agent, away):
        secret = make_token(self.home, READS, away)
        revoke(agent, secret)
        self.assertFalse(is_valid(self.home, secret))
        until(lambda: not is_valid(away, secret), "the deletion is replicated")

    def test_agents_that_do_not_state_the_primary_write_there(self):
        away = restart(self.start_secondary(), ["primary_datacenter"])
        client = self.cluster.start("client", CLIENT_IP, datacenter="dc2", retry_join=[AWAY_IP])
        added = self.cluster.start("added", FOLLOWER_IP, datacenter="dc2", server=True, retry_join=[AWAY_IP], acl=deny(agent=MANAGER))
        for agent in away, client, added:
            until(lambda: must(agent, "GET", "agent/self")["Config"]["PrimaryDatacenter"] == "dc1", f"{agent.name} knows the primary")
            until(lambda: is_valid(agent, MANAGER), f"{agent.name} is served")
            self.expect_kept_deletion(agent, away)
        local = must(client, "PUT", "acl/token", {"Local": True})["SecretID"]
        self.assertEqual([is_valid(agent, local) for agent in (away, self.home)], [True, False])
        for _ in range(30):  # The client agent's own copy may lack a token that is so new.
            accessor = must(client, "PUT", "acl/token", {"Local": True})["AccessorID"]
            must(client, "DELETE", f"acl/token/{accessor}")
            self.assertNotEqual(call(away, "GET", f"acl/token/{accessor}", token=MANAGER)[0], 200)

    def test_the_leader_refuses_a_write_that_replication_would_undo(self):
        away = self.start_secondary()
        added = self.cluster.start("added", FOLLOWER_IP, datacenter="dc2", primary_datacenter="dc2", server=True, retry_join=[AWAY_IP],
                                   acl=deny(agent=MANAGER))
        until(lambda: is_valid(added, MANAGER), "it has the tokens")
        status, text, _ = call(added, "PUT", "acl/policy", {"Name": "lost"}, MANAGER)
        self.assertNotEqual(status, 200)
        self.assertIn("the server away replicates its ACLs from dc1", text)
        local = must(added, "PUT", "acl/token", {"Local": True})["SecretID"]
        self.assertTrue(is_valid(away, local))
        revoke(added, local)

    def test_one_server_with_another_primary_stops_global_writes_until_it_is_corrected(self):
        added = self.cluster.start("added", OTHER_IP, server=True, retry_join=[SERVER_IP], primary_datacenter="dc9", acl=deny(agent=MANAGER))
        until(lambda: is_valid(added, MANAGER), "it is a member")
        until(lambda: "added replicates its ACLs from dc9" in str(call(self.home, "PUT", "acl/token", {}, MANAGER)[1]), "writes are refused")
        self.assertEqual(must(restart(self.home), "GET", "agent/self")["Config"]["PrimaryDatacenter"], "dc1")
        added.stop()
        added.start(primary_datacenter="dc1")
        retried(self.home, "PUT", "acl/token", {})

    def test_a_secondary_without_its_token_keeps_its_copy_when_the_primary_is_restored(self):
        backup = self.home.folder / "backup"
        self.assertEqual(self.home.cli("snapshot", "save", "-token", MANAGER, backup)[0], 0)
        away = self.start_secondary()
        kept, deleted = (make_token(self.home, READS, away) for _ in range(2))
        restart(away, acl=deny(agent=MANAGER))
        revoke(self.home, deleted)
        until(lambda: is_valid(away, kept) and not is_valid(away, deleted), "the deletion is replicated")
        self.assertEqual(self.home.cli("snapshot", "restore", "-token", MANAGER, backup)[0], 0)
        for _ in range(2):  # Each attempt to replicate notes the missing token, and then asks for deletions.
            last = must(away, "GET", "acl/replication")["LastError"]
            until(lambda: must(away, "GET", "acl/replication")["LastError"] != last, "it asks again")
        self.assertTrue(is_valid(away, kept))

    def test_revocations_arrive_without_a_valid_replication_token(self):
        away = self.start_secondary()
        secrets = [make_token(self.home, READS, away) for _ in range(2)]
        for tokens, secret in zip(({}, {"replication": "5ec5ec5e-0000-4000-8000-0000000000ff"}), secrets):
            restart(away, acl=deny(agent=MANAGER, **tokens))
            until(lambda: is_valid(away, secret), "it has its copy")
            new = must(self.home, "PUT", "acl/token", {})["AccessorID"]
            revoke(self.home, secret)
            until(lambda: not is_valid(away, secret), "the deletion is replicated")
            self.assertNotIn(new, [token["AccessorID"] for token in must(away, "GET", "acl/tokens")])
            self.assertFalse(must(away, "GET", "acl/replication")["Running"])
        restart(away, acl=deny(agent=MANAGER, replication=MANAGER))
        until(lambda: new in [token["AccessorID"] for token in must(away, "GET", "acl/tokens")], "new tokens arrive again")
        self.assertEqual(call(self.home, "GET", "../servers/acl-copy")[0], 404)

    def test_a_datacenter_that_does_not_deny_resolves_what_its_token_may_read(self):
        home = self.home
        for service, address in ("db", "10.0.0.5"), ("web", "10.0.0.6"):
            register(home, service, address)
        away = self.start_away()
        client = self.cluster.start("client", CLIENT_IP, datacenter="dc2", retry_join=[AWAY_IP])

        def resolved(agent):
            answers = {name: agent.dig(f"{name}.dc1.consul") for name in ("db.service", "web.service", "outside.node")}
            assert {answer.status for answer in answers.values()} <= {"NOERROR", "NXDOMAIN"}
            return {name.partition(".")[0] for name, answer in answers.items() if answer.rdata(type="A")}

        def expect(*names):
            for agent in away, client:
                until(lambda: resolved(agent) == set(names), f"{agent.name} resolves {names}")

        expect()
        let_anonymous(home, 'node_prefix "" { policy = "read" } service "web" { policy = "read" }')
        expect("web", "outside")
        let_anonymous(home, 'service_prefix "" { policy = "read" }')
        expect()
        # While ACLs are being turned on, both datacenters have tokens, and one still allows by default.
        secret = make_token(home, READS)
        restart(away, primary_datacenter="dc1", acl={"enabled": True, "tokens": {"replication": MANAGER, "dns": secret}})
        expect("db", "web", "outside")


if __name__ == "__main__":
    namespace.enter()
    support.main()
