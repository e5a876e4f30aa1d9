"""Real clients of DNS over TLS and over HTTPS: the guide, and a cluster with everything on."""
import shutil
import subprocess
import unittest

from tests import support
from tests.support import Cluster, behind, encrypted_dns, namespace, secondaries, secured, until, upstream, wire
from tests.support.askers import Askers
from tests.support.encrypted_dns import NAME, Dot, Http2, addresses_in, client_context
from tests.support.guide import Guide, run_procedure
from tests.support.resolved import Resolved
from tests.support.secured import CLIENT_IP, MANAGER, OTHER_IP, READS, SERVER_IP, SERVER_NAME, VERIFY, deny, writes
from tests.support.shell import AgentShell

LOCAL = "127.0.0.1"
SERVICE = "consul.service.consul"
PORTS = {**support.PORTS, "grpc": -1, "grpc_tls": -1, "dns_tls": 853, "dns_https": 8443}


def output(*command):
    return subprocess.run(command, capture_output=True, text=True, timeout=60, check=False).stdout


class TrustingResolved(Resolved):
    def __init__(self, zone, ca_file, link_server):
        super().__init__(zone, None)
        self.ca_file, self.link_server = ca_file, link_server

    def environment(self):
        return {**super().environment(), "SSL_CERT_FILE": str(self.ca_file)}


class Clients(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster())

    def test_clients_resolve_by_the_guide_while_the_certificate_is_replaced(self):
        node = self.cluster.add("one", LOCAL, kind=secured.Node, **support.SERVER).start()
        until(lambda: node.addresses(SERVICE), "the server leads")
        shell, guide = AgentShell(node), Guide("encrypted-dns")
        self.assertEqual(run_procedure(guide, shell).count(f"IN\tA\t{LOCAL}\n"), 2)
        ca = shell.home / "consul-agent-ca.pem"
        verify = [f"@{LOCAL}", "+short", "+timeout=20", f"+tls-ca={ca}", f"+tls-hostname={NAME}"]
        recipe, outside = guide.block("[Resolve]", ""), self.enterContext(upstream.Upstream(53, "127.0.0.2"))
        outside.add("db.example.com", "A", wire.record("db.example.com", "A", 60, bytes([192, 0, 2, 1])))
        with TrustingResolved(recipe, ca, outside.host) as resolved:
            self.assertEqual(wire.addresses(resolved.port, SERVICE, 20), [LOCAL])
            self.assertEqual(wire.addresses(resolved.port, "db.example.com", 60), ["192.0.2.1"], "from the link's plain server")
        resolved = self.enterContext(TrustingResolved(recipe.replace("DNSOverTLS=opportunistic", guide.inline("DNSOverTLS=yes")), ca, None))
        asks = {
            "kdig +tls": lambda: output("kdig", *verify, SERVICE) == f"{LOCAL}\n",
            "kdig +https": lambda: output("kdig", "-p", "8443", "+https-get", *verify, SERVICE) == f"{LOCAL}\n",
            "dig +tls": lambda: output("dig", "-r", "+tls", *verify, SERVICE) == f"{LOCAL}\n",
            "dig +https": lambda: output("dig", "-r", "-p", "8443", "+https", *verify, SERVICE) == f"{LOCAL}\n",
            "curl": lambda: LOCAL in output("curl", "-s", "--noproxy", "*", "--cacert", ca, "--doh-url",
                                            f"https://{LOCAL}:8443/dns-query", f"http://{SERVICE}:8500/v1/status/leader"),
            "systemd-resolved": lambda: wire.addresses(resolved.port, SERVICE, 20) == [LOCAL]}

        def shown(port):
            with Dot(port, client_context(ca)) as connection:
                return connection.certificate()
        with Askers(asks) as askers:
            shell.run(f"pharos tls cert create -client -additional-dnsname={NAME}")
            renewed = shell.home / "dc1-client-consul-1.pem"
            shutil.copy(renewed, node.etc / "dns.pem")
            until(lambda: "TLS files for DNS cannot be loaded" in node.log(), "the key does not match")
            self.assertEqual(askers.failures_of(2), [])
            shutil.copy(shell.home / "dc1-client-consul-1-key.pem", node.etc / "dns-key.pem")
            until(lambda: shown(853) == shown(8443) == renewed.read_text(), "the new certificate")
            self.assertEqual(askers.failures_of(2), [])

    def test_a_secured_client_agent_serves_every_kind_of_name_across_a_crash(self):
        ca = secured.Authority(self.cluster.folder)
        outside = self.enterContext(behind.Outside())
        server = secured.start_server(
            self.cluster, **VERIFY, **ca.issue(SERVER_NAME), auto_encrypt={"allow_tls": True}, ports=PORTS,
            dns_config={"zone_transfer": {"keys": [secondaries.KEY_TEXT]}},
            connect={"ca_config": {"root_cert": ca.pem.read_text(), "private_key": ca.key.read_text()}})
        self.cluster.start("far", OTHER_IP, datacenter="dc2", primary_datacenter="dc1", retry_join_wan=[SERVER_IP], **support.SERVER,
                           **VERIFY, **ca.issue("server.dc2.consul"), acl=deny(agent=MANAGER, replication=MANAGER))
        secured.register(server, "web", "10.0.0.1")
        secured.register(server, "hidden", "10.0.0.2")
        token = secured.make_token(server, READS + writes("node", "app") + 'service "hidden" { policy = "deny" }')
        client = self.cluster.start("app", CLIENT_IP, retry_join=[SERVER_IP], ports=PORTS, recursors=[outside.address], **VERIFY,
                                    ca_file=str(ca.pem), auto_encrypt={"tls": True, "dns_san": [NAME]},
                                    acl=deny(agent=token, dns=token))
        identity = ca.issue("resolver")

        def all_resolve():
            for kind, port, protocol in (Dot, 853, "dot"), (Http2, 8443, "h2"):
                with kind(port, client_context(ca.pem, [protocol], identity), CLIENT_IP) as connection:
                    for name, expected in (("web.service.consul", ["10.0.0.1"]), ("hidden.service.consul", []),
                                           ("far.node.dc2.consul", [OTHER_IP]), ("db.example.com", ["192.0.2.1"])):
                        self.assertEqual(addresses_in(connection.ask(wire.query(name))), expected, name)
                with self.assertRaises(OSError), kind(port, client_context(ca.pem, [protocol]), CLIENT_IP) as connection:
                    connection.ask(wire.query(encrypted_dns.WEB))
            return True
        until(all_resolve, "all names resolve", 60, pause=0.2)
        with Dot(853, client_context(ca.pem, identity=identity), CLIENT_IP):
            client.kill()
            client.start()
            until(all_resolve, "all names resolve after the crash", 60, pause=0.2)
        until(lambda: "10.0.0.1" in output("kdig", f"@{SERVER_IP}", f"+tls-ca={ca.pem}", f"+tls-hostname={SERVER_NAME}",
                                           f"+tls-certfile={identity['cert_file']}", f"+tls-keyfile={identity['key_file']}",
                                           "-y", secondaries.KEY_TEXT, "consul", "AXFR"), "the zone over TLS")


if __name__ == "__main__":
    namespace.enter()
    namespace.add_link()
    support.main()
