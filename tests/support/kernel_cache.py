"""What the tests of the kernel cache share. Needs root, and a network namespace of the test's own."""
import itertools
import json
import select
import socket
import struct
import subprocess
import unittest

from tests import support
from tests.support import Agent, over_kernel_cache, until, veth, wire
from tests.support.xdp_agents import as_nobody

WEB = "web.service.consul"
QUERY = wire.query(WEB)
CAPABILITIES = as_nobody("bpf", "net_admin")
_NUMBERS = itertools.count()
ANYWHERE = {"dns": "0.0.0.0 ::"}


def addresses_in(reply):
    """The addresses of the answer section, in order."""
    return [socket.inet_ntop(socket.AF_INET if len(rdata) == 4 else socket.AF_INET6, rdata)
            for section, rtype, _, _, rdata in wire.records(reply)
            if section == "answer" and rtype in (wire.TYPES["A"], wire.TYPES["AAAA"])]


def serial_in(reply):
    [soa] = [rdata for _, rtype, _, _, rdata in wire.records(reply) if rtype == wire.TYPES["SOA"]]
    return struct.unpack("!I", soa[-20:-16])[0]


def instances(name, addresses, **more):
    """Definitions of a service with one instance at each address."""
    return [{"name": name, "id": f"{name}-{number}", "address": address, "port": 80, **more}
            for number, address in enumerate(addresses)]


@unittest.skipUnless(support.is_real_root(), "the kernel cache needs root")
class KernelCacheTest(unittest.TestCase):
    """The agent has the service `web`, and only the capabilities that the cache needs."""

    maxDiff = None
    token = ""

    def start(self, interfaces=("lo",), dns_config=None, services=(), prefix=CAPABILITIES, **config):
        agent = Agent({**config, "dns_config": {"kernel_cache": list(interfaces), **(dns_config or {})}},
                      {"services.json": {"services": [*instances("web", ["192.0.2.7"]), *services]}}, prefix=prefix)
        agent.folder.chmod(0o777)
        self.agent = self.enterContext(agent)
        until(self.state, "the cache has a state")
        return agent

    def state(self):
        return over_kernel_cache.state(self.agent.http, self.token)

    def count(self, name="hits"):
        return int(self.state()[name])

    def udp(self, server="127.0.0.1", port=None, source=None, network=None, source_port=0):
        """A client's socket, which takes responses only from the address that it asks."""
        family = socket.AF_INET6 if ":" in server else socket.AF_INET
        if network is None:
            asker = socket.socket(family, socket.SOCK_DGRAM)
        else:
            with network.inside():
                asker = socket.socket(family, socket.SOCK_DGRAM)
        asker.settimeout(wire.SECONDS)
        if source or source_port:
            asker.bind((source or "", source_port))
        asker.connect((server, port or self.agent.dns_port))
        return asker

    def ask(self, message=QUERY, **where):
        with self.udp(**where) as asker:
            asker.send(message)
            return asker.recv(65535)

    def hit(self, message=QUERY, **where):
        """The response if it came from the kernel, or else None. The query must be answered either way."""
        before = self.count()
        reply = self.ask(message, **where)
        self.assertEqual(reply[:2], message[:2])
        return reply if self.count() > before else None

    def wait_for_hit(self, message=QUERY, **where):
        return until(lambda: self.hit(message, **where), lambda: f"the kernel answers; {self.state()}\n{self.agent.log(20)}",
                     strict=True)

    def assert_never_hit(self, message=QUERY, **where):
        # Reading the state makes the agent handle the reports of the queries before.
        self.assertEqual([self.hit(message, **where) for _ in range(5)], [None] * 5)

    def doctor(self):
        """The findings about the kernel cache, by name."""
        done = subprocess.run([support.PHAROS, "doctor", "-format=json", f"-http-addr=127.0.0.1:{self.agent.ports['http']}"],
                              stdout=subprocess.PIPE, text=True, check=False)
        return {each["Name"]: each for each in json.loads(done.stdout) if "kernel cache" in each["What"]}


class NetworkTest(KernelCacheTest):
    def connect(self, prefix="eth"):
        """A container at the other end of a new interface."""
        container, number = self.enterContext(veth.Network()), next(_NUMBERS)
        container.connect(f"{prefix}{number}", number)
        self.addCleanup(veth.sh, f"ip link del {prefix}{number}")
        return container, f"{prefix}{number}", number

    def nft(self, chains):
        self.addCleanup(veth.sh, "nft flush ruleset")
        veth.sh(f"nft 'table inet test {{ {chains}; }}'")

    def is_answered(self, **where):
        with self.udp(**where) as asker:
            asker.send(QUERY)
            if not select.select([asker], [], [], 0.5)[0]:
                self.state()  # An agent that was stalled has had its turn after this.
            asker.setblocking(False)
            try:
                return bool(asker.recv(4096))
            except OSError:
                return False

    def add_docker0(self):
        veth.sh("ip link add docker0 up type bridge\nip address add 172.17.0.1/24 dev docker0\n"
                "sysctl -qw net.bridge.bridge-nf-call-iptables=1 || true")
        self.addCleanup(veth.sh, "ip link del docker0")

    def connect_to_docker0(self, last=2):
        """A container, and the bridge's port that it is behind."""
        container, link, _ = self.connect("veth")
        veth.sh(f"ip address flush {link}\nip link set {link} master docker0")
        container.sh(f"ip address add 172.17.0.{last}/24 dev {link}\nip route add default via 172.17.0.1")
        return container, link

    def explain(self):
        [text] = [step["Text"] for step in self.agent.get(f"dns/explain?name={WEB}")["Steps"] if step["Topic"] == "kernel"]
        return text

    def wait_until_aside(self, why):
        until(lambda: why in self.explain(), lambda: f"it stands aside with '{why}': {self.explain()}")
