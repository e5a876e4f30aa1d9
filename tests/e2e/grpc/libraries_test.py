"""One set of scenarios for all client libraries. They run at the same time, against a server and a client agent."""
import contextlib
import itertools
import json
import socket
import subprocess
import time
import unittest

from tests.support import namespace

namespace.enter()
from tests import support
from tests.support import Cluster, libraries, secured, slow_link, until
from tests.support.grpc_client import DEBIAN_PYTHON
from tests.support.guide import Guide
from tests.support.secured import CLIENT_IP, MANAGER, READS, SERVER_IP

LOCAL, REMOTE, DOWN = f"{CLIENT_IP}:8502", f"{SERVER_IP}:8502", "127.0.0.1:8502"
SECONDS = 90
WAIT = f"wait {SECONDS * 1000}"
WRITES = 'service_prefix "" { policy = "write" } node_prefix "" { policy = "read" }'


def shell(command):
    subprocess.run(command.split(), check=True)


@contextlib.contextmanager
def partition():
    """Drops RPC and gossip between the agents."""
    rules = [f"pref 10 ipproto {protocol} {end} 8300-8301 blackhole"
             for protocol, end in itertools.product(("tcp", "udp"), ("sport", "dport"))]
    for rule in rules:
        shell(f"ip rule add {rule}")
    try:
        yield
    finally:
        for rule in rules:
            shell(f"ip rule delete {rule}")


class Programs:
    """A driver for each language. NAME in a command or a service stands for the language."""

    def __init__(self, drivers):
        self.drivers = drivers

    def answers(self, command):
        return {driver.language: driver(command) for driver in self.drivers}

    def expect(self, command, start="OK", containing=""):
        answers = self.answers(command)
        assert all(each.startswith(start) and containing in each for each in answers.values()), f"{command}: {answers}"

    def run(self, *commands):
        for command in commands:
            self.expect(command)

    def eventually(self, command, start, containing=""):
        until(lambda: self.expect(command, start, containing) or True, f"{command} is {start}", SECONDS, pause=0.2)

    def eventually_list(self, *instances):
        def check():
            answers = self.answers("instances")
            assert set(answers.values()) == {" ".join(instances)}, answers
            return True
        until(check, f"the watchers have {instances}", SECONDS, pause=0.2)


class Scenarios(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        libraries.prepare()
        # Lets partition() put its rules before the one for local addresses.
        shell("ip rule add pref 100 table local")
        shell("ip rule delete pref 0")
        cluster = cls.enterClassContext(Cluster())
        cls.authority = secured.Authority(cluster.folder)
        cls.server = cluster.start(
            "server", SERVER_IP, **support.SERVER, acl=secured.deny(initial_management=MANAGER, dns=MANAGER),
            ports={**support.PORTS, "grpc": 8502, "grpc_tls": 8503},
            tls={"grpc": {**cls.authority.issue(secured.SERVER_NAME), "verify_incoming": True}})
        until(lambda: secured.must(cls.server, "GET", "catalog/nodes?consistent"), "the server leads", SECONDS)
        cls.local = cluster.add("local", CLIENT_IP, retry_join=[SERVER_IP], acl=secured.deny(agent=MANAGER),
                                ports={**support.PORTS, "grpc": 8502, "grpc_tls": -1})
        cls.token = secured.make_token(cls.server, WRITES)

    def setUp(self):
        if not self.local.running:
            self.local.start()
        until(lambda: self.server.addresses("local.node.consul") and secured.must(self.local, "GET", "catalog/nodes?consistent"),
              "the local agent has joined", SECONDS, pause=0.2)

    def start(self, *agents, **variables):
        variables = {"CONSUL_GRPC_ADDR": ",".join(agents), "CONSUL_HTTP_TOKEN": self.token, **variables}
        return Programs([self.enterContext(libraries.Driver(language, **variables)) for language in libraries.DRIVERS])

    def instances(self, service):
        """Those that are not critical, as (node, address, port)."""
        return sorted((each["Node"]["Node"], each["Service"]["Address"] or each["Node"]["Address"], each["Service"]["Port"])
                      for each in secured.must(self.server, "GET", f"health/service/{service}")
                      if all(check["Status"] != "critical" for check in each["Checks"]))

    def eventually_registered(self, service, *expected):
        def check():
            found = {language: self.instances(service.replace("NAME", language)) for language in libraries.DRIVERS}
            assert all(each == sorted(expected) for each in found.values()), found
            return True
        until(check, f"{service} has {expected}", SECONDS, pause=0.2)

    def expect_in_dns(self, service, *addresses):
        for language in libraries.DRIVERS:
            name = service.replace("NAME", language) + ".service.consul"
            self.assertEqual(sorted(self.server.addresses(name)), sorted(addresses), name)

    def test_changes_reach_dns_and_watchers(self):
        programs = self.start(REMOTE)
        programs.run("watch plain-NAME", "register plain-NAME 80", WAIT)
        self.expect_in_dns("plain-NAME", SERVER_IP)
        programs.eventually_list(f"{SERVER_IP}:80")
        programs.run("set plain-NAME 81", "set second-NAME 82", "health second-NAME critical", WAIT)
        programs.eventually_list(f"{SERVER_IP}:81")
        self.eventually_registered("second-NAME")
        programs.run("health second-NAME passing", "remove plain-NAME", WAIT)
        programs.eventually_list()
        self.eventually_registered("second-NAME", ("server", SERVER_IP, 82))
        programs.run("close")
        self.eventually_registered("second-NAME")

    def test_a_watcher_follows_a_redirect(self):
        programs = self.start(REMOTE)
        programs.run("watch alias")
        for service, port in ("blue", 81), ("green", 82):
            secured.must(self.server, "PUT", "agent/service/register", {"Name": service, "Port": port})
            secured.must(self.server, "PUT", "config", {"Kind": "service-resolver", "Name": "alias", "Redirect": {"Service": service}})
            programs.eventually_list(f"{SERVER_IP}:{port}")

    def test_a_program_that_closes_before_the_first_response_releases_its_lease(self):
        self.enterContext(slow_link.running("127.0.0.1:7001", REMOTE, 0.4))
        expired = self.server.metric("pharos_leases_expired_total", MANAGER)
        for driver in self.start("127.0.0.1:7001").drivers:
            driver("register early-NAME 80")
            until(lambda: self.instances(f"early-{driver.language}"), f"{driver.language} is registered", SECONDS, pause=0.001)
            driver("close")
        self.eventually_registered("early-NAME")
        self.assertEqual(self.server.metric("pharos_leases_expired_total", MANAGER), expired)

    def test_a_denied_program_is_told_why_and_a_token_lets_it_in(self):
        programs = self.start(REMOTE, DOWN, CONSUL_HTTP_TOKEN=secured.make_token(self.server, READS))
        programs.run("register denied-NAME 80")
        programs.eventually("error", "7 ")
        programs.expect("wait 1", "", "ermission denied")
        programs.expect("held", "false")
        self.expect_in_dns("denied-NAME")
        programs.run("close", f"token {self.token}", "register denied-NAME 80", WAIT)
        self.expect_in_dns("denied-NAME", SERVER_IP)

    def test_a_token_file_is_read_again(self):
        path = self.server.folder / "token"
        programs = self.start(REMOTE, CONSUL_HTTP_TOKEN_FILE=str(path))
        programs.run("register file-NAME 80")
        programs.eventually("error", "", str(path))
        path.write_text(self.token + "\n")
        programs.run(WAIT)
        self.expect_in_dns("file-NAME", SERVER_IP)

    def test_tls(self):
        files = self.authority.issue("program")
        variables = {"CONSUL_CACERT": files["ca_file"], "CONSUL_CLIENT_CERT": files["cert_file"],
                     "CONSUL_CLIENT_KEY": files["key_file"], "CONSUL_TLS_SERVER_NAME": secured.SERVER_NAME}
        programs = self.start(f"{SERVER_IP}:8503", **variables)
        programs.run("register tls-NAME 80", "watch tls-NAME", WAIT)
        programs.eventually_list(f"{SERVER_IP}:80")
        stranger = secured.Authority(self.server.folder, "stranger")
        for change in {"PHAROS_GRPC_CACERT": str(stranger.pem)}, {"PHAROS_TLS_SERVER_NAME": "other.example"}:
            doubters = self.start(f"https://{SERVER_IP}:8503", **variables, **change)
            doubters.run("register unverified-NAME 80")
            doubters.eventually("error", "14 ", f"{SERVER_IP}:8503")
            doubters.expect("wait 200", "4 ")
            self.expect_in_dns("unverified-NAME")
            doubters.run("close")

    def test_a_killed_agent_is_replaced_until_it_is_back(self):
        # The same program runs on the other machine, under the same default ID.
        self.start(REMOTE).run("register killed-NAME 80", WAIT)
        programs = self.start(LOCAL, REMOTE)
        programs.run("register killed-NAME 81", "set sick-NAME 82", "health sick-NAME warning disk full", "watch killed-NAME", WAIT)
        at_home = ("server", SERVER_IP, 80), ("local", CLIENT_IP, 81)
        self.eventually_registered("killed-NAME", *at_home)
        self.local.kill()
        self.eventually_registered("killed-NAME", ("server", SERVER_IP, 80), ("server", CLIENT_IP, 81))
        self.expect_in_dns("killed-NAME", SERVER_IP, CLIENT_IP)
        programs.run("set killed-NAME 83", WAIT)
        programs.eventually_list(f"{CLIENT_IP}:83", f"{SERVER_IP}:80")
        for language in libraries.DRIVERS:
            until(lambda: [(check["Status"], check["Output"]) for check in secured.must(self.server, "GET", f"health/checks/sick-{language}")
                           if check["Node"] == "server"] == [("warning", "disk full")], f"{language} has repeated its report")
        programs.run("set killed-NAME 81")
        self.local.start()
        self.eventually_registered("killed-NAME", *at_home)
        programs.eventually_list(f"{CLIENT_IP}:81", f"{SERVER_IP}:80")

    def test_identical_registrations_share_an_instance_and_others_conflict(self):
        first, second, other = self.start(LOCAL), self.start(LOCAL), self.start(LOCAL)
        for programs in first, second:
            programs.run("register shared-NAME 80", WAIT)
        other.run("register shared-NAME 81")
        other.eventually("error", "6 ", "differently")
        first.run("health shared-NAME critical", WAIT, "close")
        self.eventually_registered("shared-NAME", ("local", CLIENT_IP, 80))
        second.run("close")
        self.eventually_registered("shared-NAME", ("local", CLIENT_IP, 81))

    def test_the_holders_of_an_instance_can_change_it(self):
        first, second = self.start(LOCAL), self.start(LOCAL)
        for programs in first, second:
            programs.run("register changed-NAME 80", WAIT)
        for programs in first, second:
            programs.run("set changed-NAME 81", WAIT)
            self.eventually_registered("changed-NAME", ("local", CLIENT_IP, 81))

    def maintenance(self, service, node):
        """The reasons for which the instances at a node are in maintenance, once all languages agree."""
        found = {tuple(tuple(check["Notes"] for check in each["Checks"] if check["CheckID"].startswith("_service_maint"))
                       for each in secured.must(self.server, "GET", f"health/service/{service}-{language}")
                       if each["Node"]["Node"] == node) for language in libraries.DRIVERS}
        assert len(found) == 1, found
        return found.pop()

    def set_maintenance(self, agent, instance, query):
        for language in libraries.DRIVERS:
            secured.must(agent, "PUT", f"agent/service/maintenance/{instance.replace('NAME', language)}?{query}")

    def test_maintenance_and_its_end_follow_an_instance(self):
        programs = self.start(LOCAL, REMOTE)
        programs.run("register repaired-NAME 80", WAIT)
        self.set_maintenance(self.local, "repaired-NAME", "enable=true&reason=disk")
        programs.run("health repaired-NAME warning", WAIT)  # Its response follows the agent's report.
        self.local.kill()
        until(lambda: self.maintenance("repaired", "server") == (("disk",),), "they have moved", SECONDS, pause=0.2)
        self.expect_in_dns("repaired-NAME")
        self.set_maintenance(self.server, f"repaired-NAME@{CLIENT_IP}", "enable=false")
        self.expect_in_dns("repaired-NAME", CLIENT_IP)
        programs.run("health repaired-NAME passing", WAIT)
        self.local.start()
        self.eventually_registered("repaired-NAME", ("local", CLIENT_IP, 80))

    def test_a_nodes_maintenance_follows_its_instances_until_they_return(self):
        programs = self.start(LOCAL, REMOTE)
        programs.run("register upgraded-NAME 80", WAIT)
        secured.must(self.local, "PUT", "agent/maintenance?enable=true&reason=upgrade")
        programs.run("health upgraded-NAME warning", WAIT)
        self.local.kill()
        until(lambda: self.maintenance("upgraded", "server") == (("Its node is in maintenance: upgrade",),), "they have moved",
              SECONDS, pause=0.2)
        self.local.start()
        until(lambda: self.maintenance("upgraded", "server") == (), "they have returned", SECONDS, pause=0.2)
        self.expect_in_dns("upgraded-NAME")
        secured.must(self.local, "PUT", "agent/maintenance?enable=false")
        self.eventually_registered("upgraded-NAME", ("local", CLIENT_IP, 80))

    def test_an_agent_that_drops_packets_is_skipped_and_does_not_delay_the_exit(self):
        shell("nft add table inet drops ; add chain inet drops input { type filter hook input priority 0 ; }")
        shell("nft add rule inet drops input tcp dport 8999 drop")
        programs = self.start("127.0.0.1:8999", REMOTE)
        programs.run("register dropped-NAME 80", WAIT)
        # The first agent has never said what this machine's address is.
        self.eventually_registered("dropped-NAME", ("server", "127.0.0.1", 80))

    def test_a_watcher_takes_a_list_of_several_messages(self):
        ports = range(1000, 1048)
        for port in ports:  # 1.5 MB in all; a message has at most 1 MiB.
            secured.must(self.server, "PUT", "catalog/register", {"Node": "outside", "Address": "192.0.2.1", "Service": {
                "ID": str(port), "Service": "large", "Port": port, "Meta": {f"key{i}": "x" * 500 for i in range(64)}}})
        programs = self.start(REMOTE)
        programs.run("watch large")
        programs.eventually("stale", "false")
        programs.expect("instances", " ".join(f"192.0.2.1:{port}" for port in ports))

    def test_a_cut_off_agent_is_left_or_reported(self):
        movers, stayers = self.start(LOCAL, REMOTE), self.start(LOCAL)
        secured.register(self.server, "billing", "10.0.0.1")
        for programs, service in (movers, "mover-NAME"), (stayers, "stayer-NAME"):
            programs.run(f"register {service} 80", "watch billing", WAIT)
            programs.eventually_list("10.0.0.1:0")
        with partition():
            secured.register(self.server, "billing", "10.0.0.2")
            movers.eventually_list("10.0.0.2:0")
            self.eventually_registered("mover-NAME", ("server", CLIENT_IP, 80))
            movers.eventually("held", "true")
            movers.eventually("stale", "false")
            for command in "error", "watch-error":
                stayers.eventually(command, "14 ", "cut off")
            stayers.expect("held", "false")
            stayers.expect("stale", "true")
            stayers.eventually_list("10.0.0.1:0")
        stayers.eventually_list("10.0.0.2:0")
        stayers.eventually("held", "true")
        stayers.eventually("stale", "false")
        for service in "mover-NAME", "stayer-NAME":
            self.eventually_registered(service, ("local", CLIENT_IP, 80))

    def test_a_changed_policy_affects_only_what_it_names(self):
        def denying(prefix):
            return f'{WRITES} service_prefix "{prefix}" {{ policy = "deny" }}'
        token = secured.make_token(self.server, denying("hidden"))
        secured.register(self.server, "hidden", "10.0.0.3")
        programs = self.start(REMOTE, CONSUL_HTTP_TOKEN=token)
        programs.run("register kept-NAME 80", "set lost-NAME 81", "watch hidden", WAIT)
        programs.eventually("stale", "false")
        programs.eventually_list()
        secured.set_rules(self.server, token, denying("lost"))
        self.eventually_registered("lost-NAME")
        self.eventually_registered("kept-NAME", ("server", SERVER_IP, 80))
        programs.eventually("error", "7 ")
        programs.eventually_list("10.0.0.3:0")
        secured.set_rules(self.server, token, denying("hidden"))
        self.eventually_registered("lost-NAME", ("server", SERVER_IP, 81))
        programs.eventually("held", "true")
        programs.eventually_list()

    def test_a_refused_change_is_reported_once_and_costs_nothing_else(self):
        programs = self.start(LOCAL)
        programs.run("register good-NAME 80", WAIT, "set good-NAME 81 bad.key")
        programs.expect(WAIT, "3 ", "bad.key")
        programs.run(WAIT)
        self.local.kill()
        programs.eventually("held", "false")
        programs.run("set bad-NAME 82 bad.key", "set later-NAME 83")
        self.local.start()
        programs.expect(WAIT, "3 ", "bad.key")
        programs.expect("held", "true")
        self.eventually_registered("good-NAME", ("local", CLIENT_IP, 80))
        self.eventually_registered("later-NAME", ("local", CLIENT_IP, 83))
        self.eventually_registered("bad-NAME")

    def test_invalid_requests_are_explained(self):
        programs = self.start(REMOTE)
        programs.run('watch orders Service.Metadata.version == "2"', f"register {'x' * 600} 80")
        programs.eventually("watch-error", "3 ", "Metadata")
        programs.expect("stale", "true")
        programs.expect(WAIT, "3 ", "512 bytes")

    def test_the_xds_bootstrap_has_the_agents_and_the_token(self):
        programs = Programs([each for each in self.start(REMOTE, f"https://{LOCAL}", CONSUL_CACERT="/ca.pem").drivers
                             if each.language != "cpp"])
        first, *others = map(json.loads, programs.answers("xds").values())
        self.assertEqual(others, [first, first])
        self.assertEqual(first["xds_servers"][1]["channel_creds"], [{"type": "tls", "config": {"ca_certificate_file": "/ca.pem"}}])
        # The agent's own health service stands in for the program's.
        programs.drivers[0]("register orders 8502")
        manual = Guide("client-libraries", (support.ROOT / "docs/reference/client-libraries.md").read_text())
        program = ["import grpc, os, pharos_client", manual.block("xds_bootstrap", "python"),
                   f"channel.unary_unary('/grpc.health.v1.Health/Check')(b'', wait_for_ready=True, timeout={SECONDS})"]
        subprocess.run([DEBIAN_PYTHON, "-c", "\n".join(program)], check=True, env=libraries.environment(
            CONSUL_GRPC_ADDR=REMOTE, CONSUL_HTTP_TOKEN=self.token, no_proxy="127.0.0.2,orders"))

    def test_retries_neither_stop_nor_flood(self):
        with contextlib.ExitStack() as stack:
            began, listeners = time.monotonic(), {}
            for language in libraries.DRIVERS:
                listeners[language] = stack.enter_context(socket.create_server(("127.0.0.1", 0)))
                listeners[language].setblocking(False)
                address = "127.0.0.1:%d" % listeners[language].getsockname()[1]
                stack.enter_context(libraries.Driver(language, CONSUL_GRPC_ADDR=address))("register orders 80")
            attempts = dict.fromkeys(listeners, 0)

            def hang_up():
                for language, listener in listeners.items():
                    with contextlib.suppress(BlockingIOError):
                        listener.accept()[0].close()
                        attempts[language] += 1
                return min(attempts.values()) >= 9
            until(hang_up, lambda: f"each tries again: {attempts}", SECONDS, pause=0.005, strict=True)
            self.assertLess(max(attempts.values()), 20 + 5 * (time.monotonic() - began), attempts)


if __name__ == "__main__":
    support.main()
