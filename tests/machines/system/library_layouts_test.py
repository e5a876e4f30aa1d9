"""Without settings, each library registers an address that other machines reach, wherever the program and its agent run."""
import contextlib
import itertools
import json
import subprocess
import unittest

from tests import support
from tests.support import libraries, namespace, releases, until, veth
from tests.support.grpc_client import DEBIAN_PYTHON
from tests.support.podman import Podman

HOST, MACHINE = veth.server_address(0), veth.client_address(0)
# The bridge of each kind of container, and the start of its addresses. Only pods are routed.
NETWORKS = {"published": ("podman", "10.88.0"), "shared": ("br-compose", "172.18.0"), "pod": ("cni0", "10.244.1")}
PORTS = {"host": 8080, "published": 8081, "shared": 8082, "pod": 8083, "machine": 8084}
UNPUBLISHED_PORT = 8085
RELEASES = [releases.VERSION, ""]
SERVER = """
import socket, sys
server = socket.create_server(("", int(sys.argv[1])))
while True:
    server.accept()[0].sendall(sys.argv[1].encode())
"""


def languages_of(release):
    return libraries.released_drivers(release) if release else libraries.DRIVERS


@unittest.skipUnless(support.is_real_root(), "containers need root")
class Layouts(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        libraries.prepare()
        cls.podman = cls.enterClassContext(Podman())
        cls.machine, cls.observer = (cls.enterClassContext(veth.Network()) for _ in range(2))
        for number, each in enumerate((cls.machine, cls.observer)):
            each.connect(f"lan{number}", number)
            for routed in "10.0.0.0/16", "10.244.0.0/16":
                each.sh(f"ip route add {routed} via {veth.server_address(number)}")
        for bridge, start in NETWORKS["shared"], NETWORKS["pod"]:
            cls.podman.add_network(bridge, f"{start}.0/24")
        cls.programs = {place: cls.prepare(place, 10, port) for place, port in PORTS.items()}
        veth.sh("iptables -t nat -I POSTROUTING -s 10.244.0.0/16 -j ACCEPT")
        for place, port in PORTS.items():
            cls.start(cls.programs[place], DEBIAN_PYTHON, "-c", SERVER, str(port))
        cls.programs["unpublished"] = cls.programs["shared"]
        cls.start(cls.programs["unpublished"], DEBIAN_PYTHON, "-c", SERVER, str(UNPUBLISHED_PORT))

    @classmethod
    def prepare(cls, place, number, port):
        """Returns the prefix of commands that run there."""
        if place not in NETWORKS:
            return cls.machine.prefix if place == "machine" else []
        bridge, start = NETWORKS[place]
        return cls.podman.start(f"{place}-{number}", f"--network={bridge}", f"--ip={start}.{number}",
                                "--env=KUBERNETES_SERVICE_HOST=10.96.0.1" if place == "pod" else f"--publish={port}:{port}")

    @classmethod
    def start(cls, prefix, *command):
        process = cls.enterClassContext(subprocess.Popen([*prefix, *command], stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL))
        cls.addClassCleanup(process.kill)

    def start_agent(self, place, address, port, settings="", number=20):
        prefix = self.prepare(place, number, port)
        self.start(prefix, support.PHAROS, "agent", "-dev", "-client=0.0.0.0", "-bind=0.0.0.0", f"-advertise={address}",
                   f"-hcl=ports {{ grpc={port} http={port + 1} serf_lan={port + 2} server={port + 3} dns={port + 4} serf_wan=-1 }} {settings}")
        self.catalog = [*prefix, "curl", "-sS", "--noproxy", "*", f"http://127.0.0.1:{port + 1}/v1/agent/services"]

    def instances(self):
        """The address of each ID; empty for the node's."""
        return {name: each["Address"] for name, each in json.loads(subprocess.check_output(self.catalog, stdin=subprocess.DEVNULL)).items()}

    @contextlib.contextmanager
    def registered(self, place, agent, languages=libraries.DRIVERS, release=""):
        with contextlib.ExitStack() as stack:
            drivers = [stack.enter_context(libraries.Driver(each, self.programs[place], release, CONSUL_GRPC_ADDR=agent)) for each in languages]
            for command in f"register NAME {PORTS.get(place, UNPUBLISHED_PORT)}", "wait 90000":
                self.assertEqual({driver(command) for driver in drivers}, {"OK"})
            yield

    def id_suffix(self, place, release, address="", port=0):
        """What follows the service's name in the default ID. An empty address is the node's."""
        if place not in NETWORKS:
            return address and f"@{address}"
        if not release:
            return "@" + self.podman.short_id(f"{place}-10")
        own, port = f"{NETWORKS[place][1]}.10", port or PORTS[place]
        return f"@{own}" if address == own else f"@{address}:{port}@{own}" if address else f"@{own}:{port}"

    def expect(self, agent_place, node, port, **expected):
        """`node` is what the agent advertises. `expected` has the address of a program in each place."""
        self.start_agent(agent_place, node, port)
        is_shared = agent_place == "shared"
        # A cluster on a container network has its other nodes there.
        observer = self.prepare("shared", 30, port + 5) if is_shared else self.observer.prefix
        for place, release in itertools.product(PORTS, RELEASES):
            address, agent = expected[place], HOST if is_shared and place != "shared" else node
            with self.subTest(program=place, release=release), self.registered(place, f"{agent}:{port}", languages_of(release), release):
                stated = "" if address == node else address
                suffix = self.id_suffix(place, release, stated)
                self.assertEqual(self.instances(), {each + suffix: stated for each in languages_of(release)})
                connect = [*observer, "timeout", "10", "bash", "-c", f"cat </dev/tcp/{address}/{PORTS[place]}"]
                until(lambda: subprocess.run(connect, input="", capture_output=True, text=True, check=False).stdout == str(PORTS[place]),
                      f"another machine reaches {address}", 60)
            until(lambda: not self.instances(), "the instances are gone", 60)

    def test_an_agent_on_the_host(self):
        self.expect("host", HOST, 9000, host=HOST, published=HOST, shared=HOST, pod="10.244.1.10", machine=MACHINE)

    def test_an_agent_with_published_ports(self):
        self.expect("published", HOST, 9010, host=HOST, published=HOST, shared=HOST, pod="10.244.1.10", machine=MACHINE)

    def test_an_agent_on_a_shared_network(self):
        self.expect("shared", "172.18.0.20", 9020, host=HOST, published="172.18.0.1", shared="172.18.0.10", pod="10.244.1.10", machine=MACHINE)

    def test_an_agent_in_a_pod(self):
        host = "10.244.1.1"
        self.expect("pod", "10.244.1.20", 9030, host=host, published=host, shared=host, pod="10.244.1.10", machine=MACHINE)

    def test_an_agent_on_another_machine(self):
        self.expect("machine", MACHINE, 9040, host=HOST, published=HOST, shared=HOST, pod="10.244.1.10", machine=MACHINE)

    def test_a_port_that_is_not_published(self):
        for place, port in ("host", 9070), ("shared", 9080):
            self.start_agent(place, HOST, port, number=21)
            for release in RELEASES:
                suffix = self.id_suffix("shared", release, port=UNPUBLISHED_PORT)
                with self.subTest(agent=place, release=release), self.registered("unpublished", f"{HOST}:{port}", languages_of(release), release):
                    self.assertEqual(self.instances(), {each + suffix: "172.18.0.10" for each in languages_of(release)})
                until(lambda: not self.instances(), "the instances are gone", 60)

    def test_two_containers_of_one_service_with_different_ports(self):
        self.start_agent("host", HOST, 9050)
        with self.registered("published", f"{HOST}:9050", ["go"]), self.registered("shared", f"{HOST}:9050", ["go"]):
            self.assertEqual(self.instances(), {"go" + self.id_suffix(place, ""): "" for place in ("published", "shared")})

    def test_the_setting_for_container_addresses(self):
        self.start_agent("host", HOST, 9060, "grpc_config { use_container_addresses = true }")
        with self.registered("published", f"{HOST}:9060", ["go"]):
            self.assertEqual(self.instances(), {"go" + self.id_suffix("published", ""): "10.88.0.10"})


if __name__ == "__main__":
    namespace.enter()
    support.main()
