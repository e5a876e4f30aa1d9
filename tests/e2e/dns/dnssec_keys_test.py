"""Who gets the DNSSEC keys, and where they are stored."""
import pathlib
import re
import stat
import unittest

from tests import support
from tests.support import SERVER, Agent, Cluster, namespace, secured, until
from tests.support.dnssec import SIGNS, anchors_of, private_keys, signing, tags, validates, wait_for_keys
from tests.support.secured import MANAGER
from tests.support.wall_clock import HOUR, WallClock

EXPIRY = "pharos_dnssec_key_expiry_seconds"


class OneAgent(unittest.TestCase):
    def test_keys_are_made_when_an_agent_first_signs(self):
        with Agent({"alt_domain": "Example.test"}) as agent:
            self.assertIn("there are no DNSSEC keys yet", agent.cli("dnssec", "ds")[1])
            self.assertEqual(agent.ask("PUT", "operator/dnssec/rotate").status, 409)
            self.assertEqual(secured.reload(agent, dns_config={"dnssec": {"enabled": True, "key_validity": "48h"}})[0], 200)
            wait_for_keys(agent)
            tag = tags(agent, "key-signing")["active"]
            self.assertRegex(agent.cli("dnssec", "ds")[1],
                             rf"^consul\. IN DS {tag} 13 2 [0-9A-F]{{64}}\nexample\.test\. IN DS {tag} 13 2 [0-9A-F]{{64}}\n$")
            self.assertAlmostEqual(agent.metric(EXPIRY), 48 * HOUR, delta=120)
            self.assertIn("The DNSSEC keys of this agent last until " + signing(agent)["expires"], agent.cli("doctor", one_line=True)[1])
            self.assertIn("only queries with the DO bit", agent.cli("explain", "consul", "DNSKEY", one_line=True)[1])
            for words, said in (("-finish", "finish needs ksk"), ("-ksk -now", "now needs finish"), ("-ksk -finish", "only one key-signing key")):
                self.assertIn(said, agent.cli("dnssec", "rotate", *words.split())[1])

    def test_doctor_warns_of_transfers_and_of_an_unprotected_key(self):
        with Agent({"dns_config": SIGNS | {"zone_transfer": {"allow": ["127.0.0.1"]}}}, mode="server") as agent:
            wait_for_keys(agent)
            said = agent.cli("doctor")[1]
            self.assertIn("dnssec-transfers", said)
            self.assertIn("dnssec-unprotected", said)

    def test_a_restore_replaces_keys_only_if_asked_or_on_rebuilt_servers(self):
        def restore(agent, *words):
            status, said = agent.cli("snapshot", "restore", *words)
            self.assertEqual(status, 0, said)
            return said

        first = self.enterContext(Agent(mode="server"))
        until(first.leader, "a leader")
        without, backup = first.folder / "without.snap", first.folder / "backup.snap"
        self.assertEqual(first.cli("snapshot", "save", without)[0], 0)
        secured.reload(first, dns_config=SIGNS)
        tag, anchors = wait_for_keys(first), first.cli("dnssec", "ds")
        self.assertEqual(first.cli("snapshot", "save", backup)[0], 0)

        rebuilt = self.enterContext(Agent({"dns_config": SIGNS}, mode="server"))
        wait_for_keys(rebuilt)
        restore(rebuilt, backup)
        until(lambda: wait_for_keys(rebuilt) == tag, "it signs with the restored key")
        self.assertEqual(rebuilt.cli("dnssec", "ds"), anchors)

        for words in "-ksk", "-ksk -finish -now", "-now":
            self.assertEqual(first.cli("dnssec", "rotate", *words.split())[0], 0)
        until(lambda: wait_for_keys(first) != tag, "it signs with the new key")
        rotated = first.cli("dnssec", "ds")
        self.assertNotIn("DNSSEC", restore(first, without))
        self.assertIn("the current ones were kept", restore(first, backup))
        self.assertEqual(first.cli("dnssec", "ds"), rotated)
        restore(first, "-dnssec-keys", backup)
        until(lambda: wait_for_keys(first) == tag, "it signs with the restored key")
        self.assertEqual(first.cli("dnssec", "ds"), anchors)


class Clients(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster())

    def client(self, name, number, **config):
        return self.cluster.add(name, f"127.0.0.{number}", retry_join=[secured.SERVER_IP], **config)

    def test_only_signing_agents_get_a_key(self):
        server = self.cluster.start("server", secured.SERVER_IP, **SERVER, log_level="TRACE")
        plain = self.client("plain", 10).start()
        signer = self.client("signer", 11, dns_config=SIGNS, catalog_replica="on-demand", alt_domain="own.test").start()
        wait_for_keys(signer)
        self.assertIn("own.test. IN DS", plain.cli("dnssec", "ds")[1])
        until((signer.folder / "data/dnssec-key").exists, "the key is stored")
        self.assertEqual(stat.S_IMODE((signer.folder / "data/dnssec-key").stat().st_mode), 0o600)
        self.assertEqual(len(private_keys(signer)), 1)
        self.assertEqual(len(private_keys(server) - private_keys(signer)), 1)
        self.assertEqual(server.ask("GET", "kv/?recurse").status, 404)
        for agent in server, plain:
            for path in "/secrets/dnssec/grant", "/secrets/dnssec/keys?dc=dc1":
                self.assertEqual(agent.http.ask("POST", path).status, 404)
        server.register("web", "192.0.2.1")
        until(lambda: plain.addresses("web.service.consul"), "the other client has the changes since")
        plain.stop()
        self.assertEqual(private_keys(plain), set())

        secured.reload(signer, dns_config={})
        until(lambda: not private_keys(signer), "the key is removed")
        self.assertEqual(signing(signer), {})
        until(lambda: server.get("operator/dnssec")["Datacenters"][0]["Signers"] == 0, "the server no longer counts it")

    def test_servers_renew_daily_and_an_agent_outlives_them(self):
        clock = WallClock(pathlib.Path(self.cluster.folder, "clock"))
        server, signer = self.cluster.add("server", secured.SERVER_IP, **SERVER), self.client("signer", 10, dns_config=SIGNS)
        for agent in server, signer:
            agent.env = clock.env
            agent.start()
        tag, expires = wait_for_keys(signer), signing(signer)["expires"]
        clock.set(25 * HOUR)
        until(lambda: signing(signer)["expires"] > expires, "the signature is renewed")
        until(lambda: signer.metric("pharos_disk_queued_writes") == 0, "it is stored")
        server.kill()
        signer.kill()
        clock.set(700 * HOUR)
        self.assertEqual(wait_for_keys(signer.start()), tag)
        until(lambda: 44 * HOUR < signer.metric(EXPIRY) <= 46 * HOUR, "the gauge counts from the renewal")
        self.assertIn("warning dnssec-keys: Expires soon", signer.cli("doctor", one_line=True)[1])
        clock.set(750 * HOUR)
        until(lambda: "CRITICAL dnssec-keys: Not valid" in signer.cli("doctor", one_line=True)[1], "doctor says so", pause=0.3)

    def test_an_agent_whose_clock_is_ahead_signs_valid_answers_and_says_so(self):
        server, signer = self.cluster.start("server", secured.SERVER_IP, **SERVER), self.client("signer", 10, dns_config=SIGNS)
        signer.env = WallClock(pathlib.Path(self.cluster.folder, "clock"), 48 * HOUR).env
        wait_for_keys(signer.start())
        anchors = anchors_of(server)
        until(lambda: validates(signer.dns_port, "server.node.consul", anchors, signer.address), "its answers validate")
        signer.wait_for_log("48.0 hours ahead of its server's")

    def test_with_acls_a_key_needs_a_permission_and_tls(self):
        authority = secured.Authority(self.cluster.folder)
        server = secured.start_server(self.cluster, **authority.issue(secured.SERVER_NAME))
        rules = 'node_prefix "" { policy = "write" } '
        token, tls = secured.make_token(server, rules), {"ca_file": str(authority.pem), "verify_outgoing": True}
        clear = self.client("clear", 10, dns_config=SIGNS, acl=secured.deny(agent=MANAGER)).start()
        weak = self.client("weak", 11, dns_config=SIGNS, acl=secured.deny(agent=token), **tls).start()
        for agent, why in (clear, "private keys only over TLS"), (weak, "dnssec:write"):
            until(lambda: why in agent.log(), f"{agent.name} says why it cannot sign", 60)
            self.assertEqual(private_keys(agent), set())
            self.assertEqual(agent.dig("consul", "DNSKEY").status, "SERVFAIL")
            self.assertEqual(agent.dig("consul", "SOA", "+dnssec").status, "NOERROR")
        self.assertRegex(clear.cli("doctor", "-token", MANAGER, one_line=True)[1], "CRITICAL dnssec-keys: This agent cannot sign.*TLS")
        self.assertRegex(clear.cli("status", "-token", MANAGER, one_line=True)[1], "NOT healthy.*cannot sign")
        self.assertIn("unsigned, because this agent has no valid key",
                      clear.cli("explain", "-token", MANAGER, "consul.service.consul", one_line=True)[1])
        secured.set_rules(server, token, rules + 'dnssec = "write"')
        wait_for_keys(weak, MANAGER)
        for method in "GET", "POST":
            self.assertEqual(weak.ask(method, "operator/keyring", token=token).status, 403)
        self.assertNotIn("dnssec-unprotected", weak.cli("doctor", "-token", MANAGER)[1])
        self.assertEqual(weak.ask("PUT", "operator/dnssec/rotate", token=token).status, 403)

    def test_the_token_of_a_signing_agent_cannot_copy_the_key_signing_key(self):
        authority = secured.Authority(self.cluster.folder)
        tls = secured.VERIFY | {"dns_config": SIGNS}
        first = secured.start_server(self.cluster, **tls, **authority.issue(secured.SERVER_NAME))
        wait_for_keys(first, MANAGER)
        second = self.cluster.start("second", "127.0.0.3", **SERVER, **tls, **authority.issue("server.dc2.consul"),
                                    datacenter="dc2", primary_datacenter="dc1", retry_join_wan=[first.address],
                                    acl=secured.deny(replication=secured.make_token(first, 'dnssec = "write"')))
        until(lambda: re.search("DNSSEC keys cannot be copied.*acl:read", second.log()), "it is refused", 60)
        self.assertEqual(private_keys(second), set())


if __name__ == "__main__":
    namespace.enter()
    support.main()
