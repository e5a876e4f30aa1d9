"""Every library registers the address of its program, wherever the agent is."""
import tempfile
import unittest

from tests.support import namespace

namespace.enter()
from tests import support
from tests.support import Agent, libraries, until, veth

WAIT = "wait 90000"
NODE_ADDRESS = "198.51.100.7"  # No interface has it, as behind NAT.


class Addresses(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        libraries.prepare()
        cls.hosts = [cls.enterClassContext(veth.Network()) for _ in range(2)]
        for number, host in enumerate(cls.hosts):
            host.connect(f"host{number}", number)
            host.sh(f"ip route add default via {veth.server_address(number)}")
        veth.sh(f"ip route add default via {veth.client_address(0)}")
        cls.socket = f"unix://{cls.enterClassContext(tempfile.TemporaryDirectory())}/grpc.sock"
        cls.agent = cls.enterClassContext(Agent({
            "advertise_addr": NODE_ADDRESS, "ports": {"grpc": 8502}, "addresses": {
                "grpc": f"127.0.0.1 {cls.socket} {veth.server_address(0)} {veth.server_address(1)} {veth.server_address(0, 6)}"}}))

    def register(self, service, agents, host=None, ports="80", **variables):
        if host is not None:
            with self.hosts[host].inside():
                return self.register(service, agents, None, ports, **variables)
        drivers = [self.enterContext(libraries.Driver(language, CONSUL_GRPC_ADDR=agents, **variables)) for language in libraries.DRIVERS]
        self.command(drivers, f"register {service}-NAME {ports}", WAIT)
        return drivers

    def command(self, drivers, *commands):
        for command in commands:
            self.assertEqual([driver(command) for driver in drivers], ["OK"] * len(drivers), command)

    def expect(self, service, *instances):
        """An instance is its ID after the service's name, and its address."""
        for language in libraries.DRIVERS:
            name = f"{service}-{language}"
            found = [(each["Service"]["ID"].removeprefix(name), each["Service"]["Address"] or each["Node"]["Address"])
                     for each in self.agent.get(f"health/service/{name}?passing")]
            self.assertEqual(sorted(found), sorted(instances), name)

    def test_a_local_program_has_its_nodes_address(self):
        for agent in "127.0.0.1:8502", self.socket, f"{veth.server_address(1)}:8502":
            self.register("local", agent)
        self.expect("local", ("", NODE_ADDRESS))

    def test_programs_on_two_other_hosts_have_their_own(self):
        first, second = (self.register("remote", f"{veth.server_address(host)}:8502", host) for host in (0, 1))
        instances = [(f"@{address}", address) for address in map(veth.client_address, (0, 1))]
        self.expect("remote", *instances)
        self.command(first, "set remote-NAME 81", WAIT)
        self.expect("remote", *instances)
        self.command(first, "health remote-NAME critical", WAIT)
        self.expect("remote", instances[1])
        self.command(second, "remove remote-NAME", WAIT)
        self.expect("remote")

    def test_a_variable_states_the_address(self):
        agent = f"{veth.server_address(0)}:8502"
        stated = {"203.0.113.9": agent, "2001:db8::9": agent, "web-1.example.com": f"127.0.0.1:1,{agent}"}
        for address, agents in stated.items():
            drivers = self.register("stated", agents, 0, PHAROS_SERVICE_ADDRESS=address)
            self.expect("stated", (f"@{address}", address))
            self.command(drivers, "health stated-NAME critical", WAIT)
            self.expect("stated")
        self.register("stated", agent, PHAROS_SERVICE_ADDRESS="", CONSUL_SERVICE_ADDRESS="203.0.113.9")
        self.expect("stated", ("", NODE_ADDRESS))

    def test_a_bad_variable_is_named(self):
        for address in "203.0.113.9:80", "web:80", "[2001:db8::9]", "0.0.0.0", "::", "203.0.113.256", "a b", "a..b", "fe80::1%lo":
            for language in libraries.DRIVERS:
                with self.subTest(language), libraries.Driver(language, PHAROS_SERVICE_ADDRESS=address) as driver:
                    answer = driver("register bad 80")
                    self.assertIn(f'9 PHAROS_SERVICE_ADDRESS is "{address}"; expected', driver(WAIT) if answer == "OK" else answer)

    def test_two_ports_with_one_default_id_on_several_hosts_and_workers(self):
        first, *_ = (self.register("two", f"{veth.server_address(host)}:8502", host, "80 81 80 81") for host in (0, 1, 1))
        instances = [(f"@{address}{port}", address) for address in map(veth.client_address, (0, 1)) for port in ("", ":80")]
        self.expect("two", *instances)
        for command, left in ("health two-NAME critical", instances[2:]), ("health two-NAME passing", instances), ("remove two-NAME", instances[2:]):
            self.command(first, command, WAIT)
            self.expect("two", *left)

    def test_set_replaces_the_instance_with_its_port_or_else_the_last(self):
        drivers = self.register("pair", "127.0.0.1:8502", ports="80 81")
        self.command(drivers, "set pair-NAME 82", "set pair-NAME 80 key", WAIT)
        for name in (f"pair-{language}" for language in libraries.DRIVERS):
            found = {each["ServiceID"]: (each["ServicePort"], list(each["ServiceMeta"])) for each in self.agent.get(f"catalog/service/{name}")}
            self.assertEqual(found, {name: (82, []), f"{name}@{NODE_ADDRESS}:80@{veth.server_address(0)}": (80, ["key"])})

    def test_two_ports_move_to_an_agent_that_has_the_same_program(self):
        other, own = "198.51.100.8", veth.server_address(0)
        self.register("both", "127.0.0.1:8502", ports="80 81")
        with Agent({"advertise_addr": other, "ports": {"grpc": 8505}}):
            self.register("both", "127.0.0.1:8505,127.0.0.1:8502", ports="80 81")
        instances = ("", NODE_ADDRESS), (f"@{NODE_ADDRESS}:80@{own}", NODE_ADDRESS), (f"@{other}", other), (f"@{other}:80@{own}", other)
        until(lambda: self.expect("both", *instances) or True, "they have moved", 90)

    def test_ipv6(self):
        self.register("six", f"[{veth.server_address(0, 6)}]:8502", 0)
        self.expect("six", (f"@{veth.client_address(0, 6)}", veth.client_address(0, 6)))

    def test_a_container_with_the_agents_socket_has_its_own(self):
        self.register("boxed", self.socket, 1)
        self.expect("boxed", (f"@{veth.client_address(1)}", veth.client_address(1)))

    def test_containers_keep_their_ids_when_the_agent_restarts(self):
        veth.sh("ip link add docker0 up type bridge; ip address add 172.17.0.1/16 dev docker0")
        agent = self.enterContext(Agent({"advertise_addr": NODE_ADDRESS, "ports": {"grpc": 8504}, "addresses": {"grpc": "172.17.0.1"}},
                                        mode="server"))
        drivers = []
        for number in 2, 3:
            container = self.enterContext(veth.Network())
            container.connect(f"box{number}", number)
            veth.sh(f"ip link set box{number} master docker0")
            container.sh(f"ip address add 172.17.0.{number}/16 dev box{number}")
            drivers.append(self.enterContext(libraries.Driver("go", container.prefix, CONSUL_GRPC_ADDR="172.17.0.1:8504")))
            self.command(drivers[-1:], f"register web {number}", WAIT)
        self.command(drivers[:1], "close")
        agent.stop()
        agent.__enter__()
        self.command(drivers[1:], "set web 4", WAIT)
        self.assertEqual({name: each["Port"] for name, each in agent.get("agent/services").items()}, {"web@172.17.0.3:3": 4})
        self.assertEqual(agent.addresses("web.service.consul"), [NODE_ADDRESS])

    def test_a_fallback_agent_gets_the_same_address_and_id(self):
        with Agent({"ports": {"grpc": 8503}, "addresses": {"grpc": veth.server_address(0)}}) as first:
            self.register("moved", f"{veth.server_address(0)}:8503,{veth.server_address(1)}:8502", 0)
            self.assertEqual(first.addresses("moved-go.service.consul"), [veth.client_address(0)])
        until(lambda: self.expect("moved", (f"@{veth.client_address(0)}", veth.client_address(0))) or True, "they have moved", 90)


if __name__ == "__main__":
    support.main()
