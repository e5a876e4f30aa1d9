"""Programs in containers get an address at which their port answers, and keep their identity."""
import contextlib
import hashlib
import json
import pathlib
import shutil
import socket
import tempfile
import unittest

from tests import support
from tests.support import Agent, libraries, namespace, until, veth
from tests.support.container_ids import container_id, with_container_id

NODE, BRIDGE, FIRST, SECOND, THIRD = "10.7.0.1", "172.17.0.1", "172.17.0.2", "172.17.0.3", "172.17.0.4"
WAIT = "wait 90000"
BLUE, GREEN, RED = (f"web@{container_id(name)[:12]}" for name in ("blue", "green", "red"))


class Containers(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        libraries.prepare()
        cls.folder = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        veth.sh(f"ip address add {NODE} dev lo; ip link add docker0 up type bridge; ip address add {BRIDGE}/16 dev docker0")
        cls.containers = {address: cls.enterClassContext(veth.Network()) for address in (FIRST, SECOND, THIRD)}
        for number, (address, container) in enumerate(cls.containers.items()):
            container.connect(f"box{number}", number)
            veth.sh(f"ip link set box{number} master docker0")
            container.sh(f"ip address add {address}/16 dev box{number}; ip route add default via {BRIDGE}")

    def setUp(self):
        self.agent = self.start_agent(8502)

    def start_agent(self, port, **settings):
        return self.enterContext(Agent({"advertise_addr": NODE, "ports": {"grpc": port}, "addresses": {"grpc": BRIDGE}, **settings},
                                       mode="server"))

    def command(self, driver, *commands):
        for command in commands:
            self.assertEqual(driver(command), "OK", command)
        return driver

    def register(self, container, port=80, language="go", service="web", agents=f"{BRIDGE}:8502", name="blue"):
        """`name` decides the container's ID. Without a name it has none."""
        prefix = [*self.containers[container].prefix, *(with_container_id(name, self.folder) if name else [])]
        driver = self.enterContext(libraries.Driver(language, prefix, CONSUL_GRPC_ADDR=agents))
        return self.command(driver, f"register {service} {port}", WAIT)

    @contextlib.contextmanager
    def on_another_host(self, container, host):
        """Connections that the container opens meanwhile come from `host`."""
        veth.sh(f"ip route replace {host} via {container}")
        self.addCleanup(veth.sh, f"ip route flush {host}")
        # The kernel tracks no connection before the first rule, so it would take an open one for new.
        self.containers[container].sh(f"iptables -t nat -I POSTROUTING -p tcp --syn -j SNAT --to {host}")
        self.addCleanup(self.containers[container].sh, "iptables -t nat -F")
        yield
        # Without any SNAT rule, the kernel would stop translating the open connections too.
        self.containers[container].sh("iptables -t nat -I POSTROUTING -j RETURN")

    def listen(self, address):
        if address == NODE:
            return self.enterContext(socket.create_server((NODE, 80)))
        with self.containers[address].inside():
            return self.enterContext(socket.create_server(("", 80)))

    def passing(self, service="web"):
        return {each["Service"]["ID"]: f"{each['Service']['Address'] or NODE}:{each['Service']['Port']}"
                for each in self.agent.get(f"health/service/{service}?passing")}

    def wait_for(self, expected, service="web"):
        until(lambda: self.passing(service) == expected, lambda: f"{self.passing(service)} becomes {expected}", 60)

    def explained(self):
        return "\n".join(step["Text"] for step in self.agent.get("dns/explain?name=web.service.consul")["Steps"] if step["Topic"] == "address")

    def wait_for_answer(self):
        until(lambda: "because port 80 answered there" in self.explained(), self.explained)

    def drain(self, name, enable="true"):
        return self.agent.ask("PUT", f"agent/service/maintenance/{name}?enable={enable}").status

    def restart(self, *drivers):
        self.agent.kill()
        self.agent.__enter__()
        for driver in drivers:
            self.command(driver, "health web passing back", WAIT)

    def test_a_published_port_keeps_the_hosts_address(self):
        self.listen(FIRST)
        with self.listen(NODE):
            driver = self.register(FIRST)
            self.wait_for_answer()
        self.agent.stop()
        self.restart(driver)
        self.assertEqual(self.explained(), f'"{BLUE}" has {NODE}, the host of the program at {FIRST}, because port 80 answered there')

    def test_a_late_listener_gets_its_own_address_and_keeps_it(self):
        driver = self.register(FIRST)
        self.assertEqual(self.passing(), {BLUE: f"{NODE}:80"})
        self.assertIn("this is a guess", self.explained())
        self.listen(FIRST)
        self.wait_for({BLUE: f"{FIRST}:80"})
        self.listen(NODE)
        self.command(driver, "set web 80 key", WAIT)
        self.restart(driver)
        self.register(FIRST)
        self.assertEqual(self.explained(), f'"{BLUE}" has {FIRST}, the program\'s own address, because port 80 answered there')

    def test_a_port_that_listens_has_its_address_in_the_first_answer(self):
        self.listen(FIRST)
        for each in libraries.DRIVERS:
            self.register(FIRST, language=each, service=each)
            self.assertEqual(self.passing(each), {BLUE.replace("web", each): f"{FIRST}:80"})

    def test_containers_are_separate_and_their_workers_are_not(self):
        workers = [self.register(address, name=name) for address, name in [(FIRST, "blue"), (SECOND, "green")] * 2]
        self.assertEqual(self.passing(), {BLUE: f"{NODE}:80", GREEN: f"{NODE}:80"})
        self.listen(FIRST)
        self.listen(SECOND)
        self.wait_for({BLUE: f"{FIRST}:80", GREEN: f"{SECOND}:80"})
        self.command(workers[1], "health web critical", WAIT)
        self.command(workers[3], "remove web", WAIT)
        self.assertEqual(self.passing(), {BLUE: f"{FIRST}:80"})

    def test_a_drain_stays_with_its_container_when_addresses_and_ports_are_swapped(self):
        drivers = self.register(FIRST, "8001 9001"), self.register(SECOND, "8002 9002", name="green")
        further = f"web@{NODE}:8001@{BLUE.removeprefix('web@')}"
        self.assertEqual((self.drain(BLUE), self.drain(further)), (200, 200))
        for driver in drivers:
            self.command(driver, "close")
        self.restart()
        self.register(FIRST, "8002 9001", name="green")
        self.register(SECOND, "8001 9002")
        self.assertCountEqual(self.passing().values(), [f"{NODE}:8002", f"{NODE}:9001"])
        self.assertEqual(self.drain(BLUE, "false"), 200)
        self.assertEqual(self.passing()[BLUE], f"{NODE}:9002")

    def test_the_drain_of_a_stopped_container_can_be_ended(self):
        predecessor = self.register(FIRST, name="green")
        self.assertEqual(self.drain("web"), 200)
        self.command(predecessor, "close")
        driver = self.register(FIRST)
        for name in BLUE, "web", f"web@{FIRST}":
            self.assertEqual(self.drain(name), 200)
            self.command(driver, "close")
            self.restart()
            self.assertEqual((self.drain(name), self.drain(name, "false")), (404, 200))
            self.command(driver, "register web 80", WAIT)
            self.assertEqual(self.passing(), {BLUE: f"{NODE}:80"})

    def test_without_a_container_id_an_instance_is_its_address(self):
        host = "10.8.0.2"
        first = self.register(FIRST, name="")
        self.assertEqual(self.drain(f"web@{FIRST}:80"), 200)
        self.command(first, "close")
        with self.on_another_host(FIRST, host):
            self.register(FIRST, name="")
        self.register(FIRST, name="")
        self.register(SECOND, name="")
        self.assertEqual(self.passing(), {f"web@{host}:80@{FIRST}": f"{host}:80", f"web@{SECOND}:80": f"{NODE}:80"})

    def test_a_container_with_an_id_takes_over_the_drain_of_its_address_once(self):
        first = self.register(FIRST, name="")
        self.assertEqual(self.drain("web"), 200)
        self.command(first, "close")
        self.command(self.register(FIRST), "close")
        self.register(FIRST, name="green")
        self.register(SECOND)
        self.assertEqual(self.passing(), {GREEN: f"{NODE}:80"})

    def test_a_drain_stays_with_its_container_when_the_agent_loses_its_data(self):
        drivers = self.register(FIRST), self.register(SECOND, name="green")
        self.assertEqual(self.drain(f"web@{SECOND}"), 200)
        self.command(drivers[1], "health web passing told", WAIT)
        self.agent.kill()
        shutil.rmtree(self.agent.folder / "data")
        self.restart(*drivers)
        self.assertEqual(list(self.passing()), [BLUE])

    def store(self, folder, name, body, **more):
        file = self.agent.folder / "data" / folder / f"{hashlib.sha256(name.encode()).hexdigest()}.json"
        file.parent.mkdir(exist_ok=True)
        file.write_text(json.dumps({"ID": name, "Body": body, **more}))
        (self.agent.folder / "data/copies" / folder / file.name).unlink(missing_ok=True)

    def test_the_files_of_0_6_0_keep_drains_and_checks(self):
        def subject(address):
            return json.dumps({"address": "", "port": 80, "default_id": True, "containers": [address], "host": ""})
        driver = self.register(FIRST)
        self.agent.stop()
        lease, = (json.loads(each.read_text())["ID"] for each in (self.agent.folder / "data/leases").iterdir())
        self.store("leases", lease, json.dumps({
            "leaseId": lease, "ttlMs": 90000, "instances": [{"id": "web", "service": "web", "port": 80}],
            "placements": {"web": {"own": FIRST, "host": "", "default_id": True, "state": 2}}}))
        self.store("checks", "ttl", json.dumps({"Name": "ttl", "TTL": "1h", "ServiceID": "web", "Status": "passing"}))
        self.store("maintenance", "web", "disk", Subject=subject(FIRST))
        self.store("maintenance", f"web@{SECOND}", "fan", Subject=subject(SECOND))
        for _ in range(2):
            self.restart(driver)
            self.assertEqual({name: (each["ServiceID"], each["Notes"]) for name, each in self.agent.get("agent/checks").items()},
                             {"ttl": (BLUE, ""), f"lease:{BLUE}": (BLUE, ""), f"_service_maintenance:{BLUE}": (BLUE, "disk")})
        self.command(driver, "close")
        self.register(SECOND, name="green")
        self.register(FIRST, name="red")
        self.assertEqual(list(self.passing()), [RED])

    def test_the_setting_applies_to_running_programs_in_both_directions(self):
        def configure(expected, **settings):
            self.agent.stop()
            self.agent.configure(grpc_config=settings)
            self.restart(driver)
            until(lambda: list(self.passing().values()) == [f"{expected}:80"], self.explained)
        self.listen(FIRST)
        driver = self.register(FIRST)
        self.wait_for_answer()
        configure(NODE, use_container_addresses=False)
        self.assertIn("use_container_addresses is false", self.explained())
        configure(FIRST, use_container_addresses=True)
        self.listen(NODE)
        configure(NODE)

    def test_a_later_worker_shares_all_instances(self):
        self.listen(FIRST)
        self.register(FIRST, "81 80")
        self.wait_for_answer()
        self.register(FIRST, "81 80")
        self.assertCountEqual(self.passing().values(), [f"{FIRST}:80", f"{NODE}:81"])

    def test_requests_may_name_the_service_or_the_containers_address(self):
        driver = self.register(FIRST)
        for name in "web", f"web@{FIRST}":
            self.assertEqual(self.agent.get(f"agent/health/service/id/{name}")["Service"]["ID"], BLUE)
        self.assertEqual(self.drain(f"web@{SECOND}"), 404)
        self.assertEqual(self.agent.ask("PUT", "agent/check/register", {"Name": "ttl", "TTL": "1h", "ServiceID": "web"}).status, 200)
        self.register(SECOND, name="green")
        refused = self.agent.ask("PUT", "agent/service/maintenance/web?enable=true")
        self.assertEqual((refused.status, refused.text), (400, f'service ID "web" matches 2 instances; expected one of {BLUE}, {GREEN}'))
        self.restart(driver)
        self.assertEqual(self.agent.get("agent/checks")["ttl"]["ServiceID"], BLUE)

    def test_a_files_check_goes_to_the_oldest_container(self):
        def checked():
            return self.agent.get("agent/checks").get("ttl", {}).get("ServiceID")
        self.agent = self.start_agent(8503, checks=[{"id": "ttl", "name": "ttl", "service_id": "web", "ttl": "1h"}])
        green, blue = (self.register(address, agents=f"{BRIDGE}:8503", name=name) for address, name in ((FIRST, "green"), (SECOND, "blue")))
        self.assertEqual(list(self.passing()), [BLUE])
        self.restart(blue, green)
        self.assertEqual(checked(), GREEN)
        self.command(green, "close")
        self.restart(blue)
        self.assertEqual((checked(), list(self.passing())), (None, [BLUE]), "it may test a port that only the first has")
        self.command(green, "register web 80", WAIT)
        self.restart(blue, green)
        self.assertEqual(checked(), GREEN)

    def test_an_alias_check_may_name_the_service(self):
        self.register(FIRST)
        self.agent.register("front", Check={"AliasService": "web"})
        until(lambda: self.passing("front"), "it follows the container's health")
        self.assertEqual(self.drain("web"), 200)
        self.wait_for({}, "front")

    def expect_at_fallback(self, service, address, port):
        fallback = self.start_agent(8503)
        drivers = [self.register(FIRST, 80, each, each, f"{BRIDGE}:8502,{BRIDGE}:8503") for each in libraries.DRIVERS]
        self.listen(FIRST)
        for driver in drivers:
            self.wait_for({BLUE.replace("web", driver.language): f"{FIRST}:80"}, driver.language)
            self.command(driver, f"set {service} {port}", WAIT, "health NAME passing told", WAIT)
        self.agent.kill()
        self.agent = fallback
        for name in (service.replace("NAME", each) for each in libraries.DRIVERS):
            self.wait_for({BLUE.replace("web", name): f"{address}:{port}"}, name)

    def test_a_fallback_agent_gets_the_corrected_address(self):
        self.expect_at_fallback("NAME", FIRST, 80)

    def test_a_fallback_agent_gets_the_hosts_address_for_a_later_port(self):
        self.expect_at_fallback("NAME-admin", NODE, 81)

    def test_a_fallback_agent_registers_every_replica_with_its_own_drain(self):
        fallback = self.start_agent(8503)
        drivers = [self.register(address, port, agents=f"{BRIDGE}:8502,{BRIDGE}:8503", name=name)
                   for address, port, name in ((FIRST, 1, "blue"), (SECOND, 2, "green"), (THIRD, 3, "red"))]
        self.assertEqual(self.drain(GREEN), 200)
        self.command(drivers[1], "health web passing told", WAIT)
        self.agent.kill()
        self.agent = fallback
        until(lambda: len(fallback.get("health/service/web")) == 3, "all have failed over")
        self.assertEqual(self.passing(), {BLUE: f"{NODE}:1", RED: f"{NODE}:3"})

    def test_a_container_that_starts_at_a_fallback_agent_gets_its_published_port(self):
        self.listen(NODE)
        for each in libraries.DRIVERS:
            self.register(FIRST, 80, each, each, f"{BRIDGE}:1,{BRIDGE}:8502")
            self.assertEqual(self.passing(each), {BLUE.replace("web", each): f"{NODE}:80"})

    def test_a_container_on_another_host_gets_a_reachable_address_in_any_pool(self):
        host, container = "10.8.0.2", self.containers[THIRD]
        container.sh(f"ip address add {host} dev lo")
        with container.inside():
            self.enterContext(socket.create_server((host, 80)))
        for own in "192.168.16.2", "10.200.0.2":
            # Only the host's address is routed.
            container.sh(f"ip address add {own} dev lo; ip route replace {BRIDGE} dev box2 src {own}")
            self.addCleanup(container.sh, f"ip route flush {BRIDGE}")
            with self.on_another_host(THIRD, host):
                driver = self.register(THIRD)
            self.assertEqual(self.passing(), {BLUE: f"{host}:80"})
            self.command(driver, "close")

    def test_a_program_on_the_host_of_the_agents_container_has_the_nodes_address(self):
        other = "10.8.0.1"
        veth.sh(f"ip address add {other} dev lo; ip route add {SECOND} dev docker0 src {other}")
        self.addCleanup(veth.sh, f"ip address del {other} dev lo")
        self.agent = self.enterContext(Agent({"advertise_addr": NODE, "client_addr": "0.0.0.0", "ports": {"grpc": 8502}},
                                             prefix=self.containers[SECOND].prefix))
        self.agent.address = SECOND
        for each in libraries.DRIVERS:
            self.command(self.enterContext(libraries.Driver(each, CONSUL_GRPC_ADDR=f"{SECOND}:8502")), "register NAME 80", WAIT)
            self.assertEqual(self.passing(each), {each: f"{NODE}:80"})

    def test_the_address_of_a_kubernetes_service_does_not_make_a_machine_the_agents_host(self):
        own, service = "10.8.0.1", "10.96.0.50"
        veth.sh(f"ip address add {own} dev lo; ip route add {SECOND} dev docker0 src {own}; "
                f"ip link add kube-ipvs0 up type veth peer name ipvs-peer; ip link set ipvs-peer up; ip address add {service} dev kube-ipvs0")
        self.addCleanup(veth.sh, f"ip address del {own} dev lo; ip link del kube-ipvs0")
        self.agent = self.enterContext(Agent({"advertise_addr": service, "client_addr": "0.0.0.0", "ports": {"grpc": 8502}},
                                             prefix=self.containers[SECOND].prefix))
        self.agent.address = SECOND
        for each in libraries.DRIVERS:
            self.command(self.enterContext(libraries.Driver(each, CONSUL_GRPC_ADDR=f"{SECOND}:8502")), "register NAME 80", WAIT)
            self.assertEqual(self.passing(each), {f"{each}@{own}": f"{own}:80"})


if __name__ == "__main__":
    namespace.enter()
    support.main()
