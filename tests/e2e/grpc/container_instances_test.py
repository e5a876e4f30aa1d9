"""Programs in containers get an address at which their port answers, and keep their identity."""
import contextlib
import json
import shutil
import signal
import socket
import unittest

from tests import support
from tests.support import Agent, libraries, namespace, until, veth

NODE, BRIDGE, FIRST, SECOND, THIRD = "10.7.0.1", "172.17.0.1", "172.17.0.2", "172.17.0.3", "172.17.0.4"
WAIT = "wait 90000"


class Containers(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        libraries.prepare()
        veth.sh(f"ip address add {NODE} dev lo; ip link add docker0 up type bridge; ip address add {BRIDGE}/16 dev docker0")
        cls.containers = {address: cls.enterClassContext(veth.Network()) for address in (FIRST, SECOND, THIRD)}
        for number, (address, container) in enumerate(cls.containers.items()):
            container.connect(f"box{number}", number)
            veth.sh(f"ip link set box{number} master docker0")
            container.sh(f"ip address add {address}/16 dev box{number}; ip route add default via {BRIDGE}")

    def setUp(self):
        self.agent = self.start_agent(8502)

    def start_agent(self, port):
        return self.enterContext(Agent({"advertise_addr": NODE, "ports": {"grpc": port}, "addresses": {"grpc": BRIDGE}}, mode="server"))

    def command(self, driver, *commands):
        for command in commands:
            self.assertEqual(driver(command), "OK", command)
        return driver

    def register(self, container, port=80, language="go", service="web", agents=f"{BRIDGE}:8502"):
        driver = self.enterContext(libraries.Driver(language, self.containers[container].prefix, CONSUL_GRPC_ADDR=agents))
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
        self.assertEqual(self.explained(), f'"web" has {NODE}, the host of the program at {FIRST}, because port 80 answered there')

    def test_a_late_listener_gets_its_own_address_and_keeps_it(self):
        driver = self.register(FIRST)
        self.assertEqual(self.passing(), {"web": f"{NODE}:80"})
        self.assertIn("this is a guess", self.explained())
        self.listen(FIRST)
        self.wait_for({"web": f"{FIRST}:80"})
        self.listen(NODE)
        self.command(driver, "set web 80 key", WAIT)
        self.restart(driver)
        self.register(FIRST)
        self.assertEqual(self.explained(), f'"web" has {FIRST}, the program\'s own address, because port 80 answered there')

    def test_containers_are_separated_and_their_workers_are_not(self):
        workers = [self.register(each) for each in (FIRST, SECOND, FIRST, SECOND)]
        self.assertEqual(self.passing(), {"web": f"{NODE}:80"})
        self.assertEqual(self.drain(f"web@{FIRST}"), 400, "it would also drain the other container")
        self.listen(FIRST)
        self.wait_for_answer()
        self.listen(SECOND)
        self.wait_for({"web": f"{FIRST}:80", f"web@{SECOND}": f"{SECOND}:80"})
        self.command(workers[1], "health web critical", WAIT)
        self.command(workers[3], "remove web", WAIT)
        self.assertEqual(self.passing(), {"web": f"{FIRST}:80"})

    def test_a_lease_of_an_earlier_version_keeps_an_address_that_works(self):
        self.listen(FIRST)
        driver = self.register(FIRST)
        self.wait_for_answer()
        self.agent.stop()
        path, = (self.agent.folder / "data/leases").iterdir()
        (self.agent.folder / "data/copies/leases" / path.name).unlink()
        stored = json.loads(path.read_text())
        lease = {"leaseId": stored["ID"], "ttlMs": 90000, "instances": [{"id": f"web@{FIRST}", "service": "web", "port": 80, "address": FIRST}]}
        path.write_text(json.dumps({"ID": stored["ID"], "Body": json.dumps(lease)}))
        self.listen(NODE)
        self.restart(driver)
        self.wait_for_answer()
        self.wait_for({f"web@{FIRST}": f"{FIRST}:80"})

    def test_maintenance_follows_the_published_port_when_addresses_are_swapped(self):
        drivers = self.register(FIRST, 9001), self.register(SECOND, 9002)
        self.assertEqual(self.drain("web"), 200)
        for driver in drivers:
            self.command(driver, "close")
        self.restart()
        self.register(FIRST, 9002)
        self.register(SECOND, 9001)
        self.assertEqual(self.passing(), {f"web@{FIRST}": f"{NODE}:9002"})
        self.assertEqual(self.drain("web", "false"), 200)
        self.assertEqual(self.passing()["web"], f"{NODE}:9001")

    def test_maintenance_stays_with_a_container_without_a_published_port(self):
        first = self.register(FIRST)
        self.assertEqual(self.drain(f"web@{FIRST}"), 200)
        self.listen(SECOND)
        second, only_second = self.register(SECOND), {f"web@{SECOND}": f"{SECOND}:80"}
        self.wait_for(only_second)
        self.listen(FIRST)
        until(lambda: self.agent.get("agent/service/web")["Address"] == FIRST, "the first has its own address")
        for driver in first, second:
            self.command(driver, "close")
        self.register(SECOND)
        self.register(FIRST)
        self.wait_for(only_second)

    def test_maintenance_does_not_pass_to_the_same_address_on_another_host(self):
        host = "10.8.0.2"
        first = self.register(FIRST)
        self.assertEqual(self.drain("web"), 200)
        self.command(first, "close")
        self.restart()
        with self.on_another_host(FIRST, host):
            self.register(FIRST)
        self.assertEqual(self.passing(), {f"web@{host}": f"{host}:80"})
        # It is still the only container on its host, so its published port may change.
        for port in 81, 82:
            again = self.register(FIRST, port)
            self.assertEqual(self.passing(), {f"web@{host}": f"{host}:80"})
            if port == 81:
                self.command(again, "close")
        self.assertEqual(self.drain("web", "false"), 200)
        self.wait_for({"web": f"{NODE}:82", f"web@{host}": f"{host}:80"})

    def test_a_drained_id_with_a_containers_address_does_not_pass_to_another_host(self):
        host = "10.8.0.2"
        first, second = self.register(FIRST), self.register(SECOND, 81)
        self.command(first, "close")
        self.assertEqual(self.drain(f"web@{SECOND}"), 200)
        self.command(second, "close")
        with self.on_another_host(SECOND, host):
            self.register(SECOND)
        self.assertEqual(self.passing(), {f"web@{host}": f"{host}:80"})

    def test_drained_containers_with_one_address_on_two_hosts_stay_drained_after_a_rollback(self):
        host = "10.8.0.2"

        def deploy(before, container, port):
            for driver in before:
                self.command(driver, "close")
            local = self.register(container, port)
            with self.on_another_host(container, host):
                return [local, self.register(container, port)]
        drivers = deploy([], FIRST, 1)
        self.assertEqual((self.drain("web"), self.drain(f"web@{host}")), (200, 200))
        drivers = deploy(drivers, SECOND, 2)
        self.assertEqual(self.passing(), {"web": f"{NODE}:2", f"web@{host}": f"{host}:2"})
        deploy(drivers, FIRST, 1)
        self.assertEqual(self.passing(), {})

    def test_an_only_container_keeps_its_id_and_its_successor_gets_it(self):
        driver = self.register(FIRST, 9001)
        self.assertEqual(self.drain("web"), 200)
        self.command(driver, "close", "register web 9002", WAIT)
        self.assertEqual((list(self.agent.get("agent/services")), self.passing()), (["web"], {}))
        self.command(driver, "close")
        self.register(SECOND, 9003)
        self.register(FIRST, 9002)
        self.assertEqual(self.passing(), {"web": f"{NODE}:9003"})

    def test_maintenance_stays_with_its_container_when_the_agent_loses_its_data(self):
        drivers = [self.register(each) for each in (FIRST, SECOND)]
        for each in FIRST, SECOND:
            self.listen(each)
        until(lambda: sorted(self.passing().values()) == [f"{FIRST}:80", f"{SECOND}:80"], "both have their addresses")
        self.assertEqual(self.drain(f"web@{SECOND}"), 200)
        self.command(drivers[1], "health web passing told", WAIT)
        self.agent.kill()
        shutil.rmtree(self.agent.folder / "data")
        self.restart(*drivers)
        self.assertEqual(list(self.passing().values()), [f"{FIRST}:80"])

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

    def test_a_deployment_script_can_alternate_between_two_containers(self):
        def replace(driver, container, port):
            self.assertEqual(self.drain("web"), 200)
            self.command(driver, "close")
            return self.register(container, port)
        driver = self.register(FIRST, 1)
        for container, port in (SECOND, 2), (FIRST, 1):
            driver = replace(driver, container, port)
            self.assertEqual((self.drain("web", "false"), self.passing()), (200, {"web": f"{NODE}:{port}"}))
        replace(replace(driver, SECOND, 2), FIRST, 1)
        self.assertEqual(self.passing(), {}, "after a rollback, it is still drained")
        self.assertEqual((self.drain("web", "false"), self.passing()), (200, {"web": f"{NODE}:1"}))

    def test_maintenance_can_be_ended_after_an_overlapping_rollback(self):
        first = self.register(FIRST, 1)
        self.assertEqual(self.drain("web"), 200)
        self.command(first, "close")
        second = self.register(SECOND, 2)
        self.register(FIRST, 1)
        self.command(second, "close")
        self.assertEqual((self.passing(), self.drain("web", "false"), self.passing()), ({}, 200, {f"web@{FIRST}": f"{NODE}:1"}))

    def test_maintenance_can_be_ended_before_the_rejected_container_stops(self):
        first = self.register(FIRST, 1)
        self.assertEqual(self.drain("web"), 200)
        self.command(first, "close")
        second = self.register(SECOND, 2)
        self.register(FIRST, 1)
        self.assertEqual(self.drain("web", "false"), 200)
        self.command(second, "close")
        self.assertEqual(self.passing(), {f"web@{FIRST}": f"{NODE}:1"})

    def test_maintenance_by_address_concerns_only_that_container_after_a_rollback(self):
        first = self.register(FIRST, 1)
        self.assertEqual(self.drain("web"), 200)
        self.command(first, "close")
        self.register(SECOND, 2)
        self.register(FIRST, 1)
        for name, enable in (f"web@{SECOND}", "false"), (f"web@{FIRST}", "true"), ("web", "false"):
            self.assertEqual((self.drain(name, enable), self.passing()), (200, {"web": f"{NODE}:2"}), name)

    def test_a_container_that_was_drained_again_by_address_gets_its_id_back(self):
        first = self.register(FIRST, 1)
        self.assertEqual(self.drain("web"), 200)
        self.command(first, "close")
        both = [self.register(SECOND, 2), self.register(FIRST, 1)]
        self.assertEqual(self.drain(f"web@{FIRST}"), 200)
        for each in both:
            self.command(each, "close")
        self.register(FIRST, 1)
        self.assertEqual(self.passing(), {})
        self.assertEqual((self.drain("web", "false"), self.passing()), (200, {"web": f"{NODE}:1"}))

    def test_a_second_drain_by_a_new_address_outlasts_the_successor(self):
        first = self.register(FIRST, 1)
        self.assertEqual(self.drain("web"), 200)
        self.command(first, "close")
        second = self.register(SECOND, 2)
        self.register(THIRD, 1)
        self.assertEqual((self.drain(f"web@{THIRD}"), self.drain("web", "false"), self.passing()), (200, 200, {"web": f"{NODE}:2"}))
        self.command(second, "close")
        self.assertEqual((self.drain("web", "false"), self.passing()), (404, {}))

    def test_each_port_has_an_id_and_an_exact_id_wins(self):
        drivers = [self.register(FIRST, port) for port in (1, 2, 3, 3)]
        self.assertEqual(self.drain(f"web@{FIRST}"), 200)
        self.assertEqual(self.passing(), {"web": f"{NODE}:1", f"web@{FIRST}:3": f"{NODE}:3"})
        self.command(drivers[1], "close")
        self.assertEqual(self.drain(f"web@{FIRST}"), 400)

    def test_a_later_worker_shares_all_instances(self):
        self.listen(FIRST)
        self.register(FIRST, "81 80")
        self.wait_for_answer()
        self.register(FIRST, "81 80")
        self.assertCountEqual(self.passing().values(), [f"{FIRST}:80", f"{NODE}:81"])

    def test_requests_may_name_the_containers_address(self):
        driver = self.register(FIRST)
        self.assertEqual(self.agent.get(f"agent/health/service/id/web@{FIRST}")["Service"]["ID"], "web")
        self.assertEqual(self.drain(f"web@{SECOND}"), 404)
        self.assertEqual(self.agent.ask("PUT", "agent/check/register", {"Name": "ttl", "TTL": "1h", "ServiceID": f"web@{FIRST}"}).status, 200)
        self.restart(driver)
        self.assertEqual(self.agent.get("agent/checks")["ttl"]["ServiceID"], "web")

    def expect_at_fallback(self, service, address, port):
        fallback = self.start_agent(8503)
        drivers = [self.register(FIRST, 80, each, each, f"{BRIDGE}:8502,{BRIDGE}:8503") for each in libraries.DRIVERS]
        self.listen(FIRST)
        for driver in drivers:
            self.wait_for({driver.language: f"{FIRST}:80"}, driver.language)
            self.command(driver, f"set {service} {port}", WAIT, "health NAME passing told", WAIT)
        self.agent.kill()
        self.agent = fallback
        for name in (service.replace("NAME", each) for each in libraries.DRIVERS):
            self.wait_for({f"{name}@{address}": f"{address}:{port}"}, name)

    def test_a_fallback_agent_gets_the_corrected_address(self):
        self.expect_at_fallback("NAME", FIRST, 80)

    def test_a_fallback_agent_gets_the_hosts_address_for_a_later_port(self):
        self.expect_at_fallback("NAME-admin", NODE, 81)

    def test_a_drained_containers_neighbor_stays_in_dns_at_a_fallback_agent(self):
        fallback = self.start_agent(8503)
        agents = f"{BRIDGE}:8502,{BRIDGE}:8503"
        healthy, drained = self.register(FIRST, 1, agents=agents), self.register(SECOND, 2, agents=agents)
        self.assertEqual(self.drain(f"web@{SECOND}"), 200)
        self.command(drained, "health web passing told", WAIT)
        healthy.process.send_signal(signal.SIGSTOP)
        try:
            self.agent.kill()
            self.agent = fallback
            until(lambda: f"_service_maintenance:web@{NODE}" in fallback.get("agent/checks"), "the drained container has failed over")
        finally:
            healthy.process.send_signal(signal.SIGCONT)
        self.command(drained, "close")
        self.wait_for({f"web@{NODE}": f"{NODE}:1"})

    def fail_over_here(self):
        """Returns the driver of a container without a published port, once its first agent is gone."""
        fallback, self.agent = self.agent, self.start_agent(8504)
        self.listen(SECOND)
        visitor = self.register(SECOND, agents=f"{BRIDGE}:8504,{BRIDGE}:8502")
        self.wait_for({"web": f"{SECOND}:80"})
        self.command(visitor, "health web passing told", WAIT)
        self.agent.kill()
        self.agent = fallback
        return visitor

    def test_a_container_that_fails_over_does_not_get_the_id_of_a_drained_one(self):
        self.register(FIRST, 1)
        own = self.register(SECOND, 2)
        self.assertEqual(self.drain(f"web@{SECOND}"), 200)
        self.command(own, "close")
        visitor = self.fail_over_here()
        until(lambda: "a container in maintenance mode" in visitor("wait 100"), "the agent has refused it")
        self.assertEqual(self.passing(), {"web": f"{NODE}:1"})
        self.assertEqual(self.drain(f"web@{SECOND}", "false"), 404, "it is not registered, but its maintenance ends")
        self.wait_for({"web": f"{NODE}:1", f"web@{SECOND}": f"{SECOND}:80"})

    def test_a_container_that_fails_over_does_not_get_the_id_of_one_that_has_yet_to_reconnect(self):
        self.register(FIRST, 1)
        own = self.register(SECOND, 2)
        visitor = self.fail_over_here()
        own.process.send_signal(signal.SIGSTOP)
        try:
            self.agent.stop()
            self.restart()
            until(lambda: "a container that has yet to reconnect" in visitor("wait 100"), "the agent has refused it")
        finally:
            own.process.send_signal(signal.SIGCONT)
        self.wait_for({"web": f"{NODE}:1", f"web@{SECOND}": f"{NODE}:2"})

    def test_a_container_does_not_share_the_instance_of_one_that_has_failed_over(self):
        self.register(FIRST)
        self.fail_over_here()
        self.wait_for({"web": f"{NODE}:80", f"web@{SECOND}": f"{SECOND}:80"})
        self.register(SECOND)
        until(lambda: len(self.passing()) == 3, self.passing)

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

    def test_a_drained_program_stays_drained_when_it_is_found_to_be_on_the_agents_host(self):
        other, node = "10.8.0.1", "10.9.0.1"
        veth.sh(f"ip address add {other} dev lo; ip route add {SECOND} dev docker0 src {other}")
        self.addCleanup(veth.sh, f"ip address del {other} dev lo")
        self.agent = self.enterContext(Agent({"advertise_addr": node, "client_addr": "0.0.0.0", "ports": {"grpc": 8502}},
                                             prefix=self.containers[SECOND].prefix))
        self.agent.address = SECOND

        def start():
            return self.command(self.enterContext(libraries.Driver("go", CONSUL_GRPC_ADDR=f"{SECOND}:8502")), "register web 80", WAIT)

        first = start()
        self.assertEqual(self.drain(f"web@{other}"), 200)
        self.command(first, "close")
        # Only now does the library report the node's address as one of its machine's.
        veth.sh(f"ip address add {node} dev docker0")
        self.addCleanup(veth.sh, f"ip address del {node} dev docker0")
        start()
        self.assertEqual(self.passing(), {})
        self.assertEqual(self.drain(f"web@{other}", "false"), 200)
        self.wait_for({f"web@{other}": f"{other}:80"})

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
