"""Replaces a real dnsmasq by the procedure in the guide to forwarding, and expects the same answers on port 53."""
import socket
import subprocess
import unittest

from tests import support
from tests.support import Cluster, namespace, secured, until, upstream, wire
from tests.support.dns_client import dig_all
from tests.support.guide import Guide, replaced, run_procedure
from tests.support.shell import AgentShell

ANSWERS = {("nas.corp.example", "A"): ["10.0.0.2"], ("2.0.0.10.in-addr.arpa", "PTR"): ["nas.corp.example."],
           ("apps.corp.example", "A"): ["10.0.0.3"], ("a.b.apps.corp.example", "A"): ["10.0.0.3"],
           ("files.corp.example", "A"): ["10.0.0.2", "nas.corp.example."], ("www.corp.example", "A"): ["192.0.2.80"],
           ("db.lab.example", "A"): ["10.0.0.9"], ("web.service.consul", "A"): ["10.0.0.5"]}


class ReplacingDnsmasq(unittest.TestCase):
    def start_upstream(self, host, name, address):
        subprocess.run(["ip", "address", "add", f"{host}/32", "dev", "lo"], check=True)
        server = self.enterContext(upstream.Upstream(host=host, port=53))
        server.add(name, "A", wire.record(name, "A", 60, socket.inet_aton(address)))

    def port_53_gives_every_answer(self):
        replies = dig_all(53, list(ANSWERS))
        self.assertEqual(dict(zip(ANSWERS, (reply.rdata() for reply in replies))), ANSWERS)

    def test_the_agent_answers_as_dnsmasq_did(self):
        guide = Guide("dns-forwarding").section("Replacing dnsmasq")
        self.start_upstream("192.0.2.53", "www.corp.example", "192.0.2.80")
        self.start_upstream("10.0.0.53", "db.lab.example", "10.0.0.9")
        node = self.enterContext(Cluster()).add("node", "127.0.0.1", kind=secured.Node, **support.SERVER).start()
        until(lambda: node.get("status/leader"), "a leader")
        secured.register(node, "web", "10.0.0.5")
        node.write("dnsmasq.conf", replaced(guide.block("host-record", ""), {"8600": str(node.dns_port)}))
        dnsmasq = self.enterContext(subprocess.Popen(
            ["dnsmasq", "--no-daemon", "--no-hosts", "--no-resolv", "--bind-interfaces", "--listen-address=127.0.0.1",
             f"--conf-file={node.folder / 'dnsmasq.conf'}"], stderr=subprocess.DEVNULL))
        self.addCleanup(dnsmasq.terminate)
        until(lambda: self.port_53_gives_every_answer() is None, "dnsmasq answers")

        def stop_dnsmasq():
            dnsmasq.terminate()
            dnsmasq.wait()
        output = run_procedure(guide, AgentShell(node), steps={"dns_alt": stop_dnsmasq}, invariants=[self.port_53_gives_every_answer])
        self.assertIn(guide.block("nas.corp.example.\n", ""), output)


if __name__ == "__main__":
    namespace.enter()
    support.main()
