"""A node's only resolver starts, and answers whatever it can, while interfaces and addresses come and go."""
import pathlib
import socket
import subprocess
import tempfile
import unittest

from tests import support
from tests.support import Agent, http_client, namespace, until, upstream, wire

namespace.enter()

# One for each test, as the port of the one before may not be free yet.
RECURSOR_HOSTS = (f"127.0.0.{last}" for last in range(60, 255))


def ip(*commands):
    for command in commands:
        subprocess.run(["ip", *command.split()], check=True)


class ChangingNetwork(unittest.TestCase):
    def setUp(self):
        self.recursor = self.enterContext(upstream.Upstream(53, next(RECURSOR_HOSTS)))
        self.recursor.add("www.example", "A", wire.record("www.example", "A", 0, socket.inet_aton("192.0.2.1")))
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        for name, text in ("hosts", ""), ("resolv.conf", "nameserver 127.0.0.1\n"), ("nsswitch.conf", "hosts: files dns\n"):
            (self.folder / name).write_text(text)
            namespace.put_over(f"/etc/{name}", self.folder / name)
            self.addCleanup(namespace.take_off, f"/etc/{name}")
        self.addCleanup(subprocess.run, "ip link delete late0".split(), capture_output=True, check=False)

    def start(self, **config):
        self.agent = self.enterContext(Agent({"recursors": [self.recursor.address], **config}))

    @staticmethod
    def add_interface(*addresses):
        ip("link add late0 type veth peer name late1", "link set late0 up", "link set late1 up",
           *(f"address add {address} dev late0 {'nodad' if ':' in address else ''}" for address in addresses))

    def external(self, server="127.0.0.1", *options, seconds=wire.SECONDS):
        return support.dig(self.agent.dns_port, "www.example", "A", *options, server=server, seconds=seconds).status

    def wait_for_external(self, *where):
        until(lambda: self.external(*where, seconds=1) == "NOERROR", f"an answer at {where}", 60, pause=0.1)

    def warnings(self):
        reply = http_client.Client(self.agent.ports["http"]).get("agent/self")
        return " ".join(reply.json["Stats"].get("troubles", {}).values())

    def wait_for_no_warning(self):
        until(lambda: not self.warnings(), "no warning is left", 20)

    def test_the_machine_may_ask_from_public_addresses_that_it_has_or_gets(self):
        self.add_interface("203.0.113.5/32")
        self.start(addresses={"dns": "0.0.0.0 ::"})
        self.assertEqual(self.external("203.0.113.5"), "NOERROR")
        ip("address add 203.0.113.6/32 dev late0", "address add 2001:db8::6/128 dev late0 nodad")
        self.wait_for_external("203.0.113.6")
        self.wait_for_external("2001:db8::6")
        self.assertEqual(http_client.Client(self.agent.ports["http"]).put("agent/reload").status, 200)
        self.assertEqual(self.external("127.0.0.1", "+tcp", "-b", "203.0.113.6"), "NOERROR")
        # No interface has this address, so it is a stranger's, although it can be used here.
        ip("route add local 198.51.100.0/24 dev late0")
        self.assertEqual(self.external("127.0.0.1", "-b", "198.51.100.7"), "REFUSED")

    def test_queries_to_a_link_local_or_a_broadcast_address_are_answered(self):
        self.add_interface("10.9.0.1/24", "fe80::53/64", "2001:db8::1/64")
        self.start(addresses={"dns": "0.0.0.0 ::"})
        link_local = ("fe80::53", self.agent.dns_port, 0, socket.if_nametoindex("late0"))
        for family, source, target in ((socket.AF_INET, "10.9.0.1", ("10.9.0.255", self.agent.dns_port)),
                                       (socket.AF_INET6, "2001:db8::1", link_local)):
            with self.subTest(target), socket.socket(family, socket.SOCK_DGRAM) as asker:
                asker.setsockopt(socket.SOL_SOCKET, socket.SO_BROADCAST, 1)
                asker.settimeout(wire.SECONDS)
                asker.bind((source, 0))
                asker.sendto(wire.query("consul", "SOA"), target)
                self.assertTrue(wire.Head(asker.recv(512)).has(wire.QR))

    def test_a_given_allow_recursion_is_not_extended(self):
        self.add_interface("203.0.113.5/32")
        self.start(addresses={"dns": "0.0.0.0"}, dns_config={"allow_recursion": ["127.0.0.0/8"]})
        self.assertEqual((self.external(), self.external("203.0.113.5")), ("NOERROR", "REFUSED"))

    def test_a_listen_address_works_once_it_appears(self):
        self.start(client_addr="172.17.0.1 127.0.0.1 fd00::1")
        self.assertIn("172.17.0.1 is not an address of this machine", self.warnings())
        doctor = subprocess.run([support.PHAROS, "doctor", f"-http-addr=127.0.0.1:{self.agent.ports['http']}"],
                                capture_output=True, text=True, check=False).stdout
        self.assertIn("172.17.0.1", doctor)
        self.assertNotIn("dns-silent", doctor)
        self.add_interface("172.17.0.1/16", "fd00::1/64")
        for address in "172.17.0.1", "fd00::1":
            self.wait_for_external(address)
            self.wait_for_external(address, "+tcp")
            for port in "http", "grpc":
                socket.create_connection((address, self.agent.ports[port]), wire.SECONDS).close()
        self.wait_for_no_warning()

    def test_dns_listens_on_the_address_of_an_interface_that_appears(self):
        self.start(client_addr='127.0.0.1 {{ GetInterfaceIP "late0" }}')
        self.assertIn("DNS will listen on the address once it appears", self.warnings())
        self.add_interface("172.17.0.1/16")
        self.wait_for_external("172.17.0.1")
        self.wait_for_external("172.17.0.1", "+tcp")
        until(lambda: "for HTTP and gRPC to listen on it" in self.warnings(), "the warning changes", 20)

    def test_the_default_address_is_advertised_once_it_appears(self):
        self.add_interface("fe80::5/64")
        agent = self.enterContext(Agent({"bind_addr": "0.0.0.0", "services": [{"name": "web"}]}, mode="server"))
        ip("address add 10.9.0.5/24 dev late0")
        until(lambda: agent.addresses("web.service.consul") == ["10.9.0.5"], "the new address", 60)

    def test_a_link_local_recursor_is_used_whenever_its_interface_exists(self):
        relay = {"addresses": {"dns": "127.0.0.1 ::"}, "recursors": [self.recursor.address]}
        port = self.enterContext(Agent(relay)).dns_port
        self.start(recursors=[f"[fe80::1%late0]:{port}"])
        for _ in range(2):  # The second interface has another index.
            until(lambda: "interface late0 does not exist" in self.warnings(), "a warning", 20)
            self.assertEqual(self.agent.dig("consul.service.consul").status, "NOERROR")
            self.add_interface("fe80::1/64")
            self.wait_for_external()
            self.wait_for_no_warning()
            ip("link delete late0")

    def test_a_recursor_by_template_is_used_once_its_interface_appears(self):
        self.start(recursors=['{{ GetInterfaceIP "late0" }}'], forward_zones={"corp": ["none.invalid"]})
        self.assertEqual(self.external(), "SERVFAIL")
        self.assertEqual(self.agent.dig("www.corp").status, "SERVFAIL")
        self.add_interface("10.9.0.1/24")
        self.enterContext(upstream.Upstream(53, "10.9.0.1")).zone = self.recursor.zone
        self.wait_for_external()

    def test_a_recursor_by_name_is_used_from_the_first_query(self):
        (self.folder / "hosts").write_text(f"{self.recursor.host} dns.corp\n")
        self.start(recursors=["dns.corp", "dns.corp.:53"])
        self.assertEqual((self.external(), self.warnings()), ("NOERROR", ""))

    def test_a_recursor_may_have_a_name_that_only_this_agent_resolves(self):
        self.start(recursors=["dns.service.consul"], ports={"dns": 53}, dns_config={"threads": 1})
        self.assertIn("dns.service.consul:53 is skipped", self.warnings())
        http_client.Client(self.agent.ports["http"]).put("agent/service/register", {"Name": "dns", "Address": self.recursor.host})
        self.wait_for_external()

    def test_the_agent_skips_itself_among_its_recursors(self):
        self.start(recursors=["127.0.0.1", self.recursor.address], ports={"dns": 53})
        self.assertEqual(self.external(), "NOERROR")
        self.assertIn("127.0.0.1:53 is skipped: it is this agent's own address", self.warnings())


support.main()
