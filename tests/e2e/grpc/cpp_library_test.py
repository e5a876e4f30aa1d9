"""The C++ client library's settings, and what it does when an agent refuses something."""
import pathlib
import signal
import tempfile
import unittest

from tests.support import namespace, until

namespace.enter()
from tests import support
from tests.support import Agent, secured, slow_link
from tests.support.libraries import Driver
from tests.support.secured import MANAGER, writes

WAIT = "wait 60000"


def driver(*addresses, **variables):
    return Driver("cpp", **{"CONSUL_GRPC_ADDR": ",".join(addresses), **variables})


def address_of(agent):
    return f"127.0.0.1:{agent.ports['grpc']}"


def held_at(agent):
    """The port of each instance, by ID."""
    return {name: each["Port"] for name, each in agent.get("agent/services", MANAGER).items()}


class Settings(unittest.TestCase):
    """One agent that denies by default, with plaintext gRPC on 8502 and mutual TLS on 8503."""

    @classmethod
    def setUpClass(cls):
        cls.folder = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        authority = secured.Authority(cls.folder)
        cls.agent = cls.enterClassContext(Agent({
            "ports": {"grpc": 8502, "grpc_tls": 8503}, "acl": secured.deny(initial_management=MANAGER, agent=MANAGER),
            "tls": {"grpc": {**authority.issue("agent.example"), "verify_incoming": True}}}))
        own = authority.issue("program")
        cls.tls = {"CONSUL_CACERT": own["ca_file"], "CONSUL_CLIENT_CERT": own["cert_file"],
                   "CONSUL_CLIENT_KEY": own["key_file"], "CONSUL_TLS_SERVER_NAME": "agent.example"}
        cls.token = until(lambda: secured.make_token(cls.agent, writes("service", "web")), "a token", 60)
        cls.token_file = cls.folder / "token"
        cls.token_file.write_text(cls.token + "\n")

    def test_variables_that_work(self):
        token = {"CONSUL_HTTP_TOKEN": self.token}
        for shows, variables in {
            "the default address": token,
            "a token file beats a token": {"CONSUL_HTTP_TOKEN_FILE": self.token_file, "CONSUL_HTTP_TOKEN": "wrong"},
            "PHAROS_ beats CONSUL_": {"PHAROS_HTTP_TOKEN": self.token, "CONSUL_HTTP_TOKEN_FILE": "/missing",
                                      "PHAROS_GRPC_ADDR": "127.0.0.1:8502", "CONSUL_GRPC_ADDR": "127.0.0.1:9"},
            "the HTTP API's TLS leaves plaintext alone": {**token, **self.tls, "CONSUL_CLIENT_KEY": "/missing", "CONSUL_HTTP_SSL": "true"},
            "https://": {**token, **self.tls, "CONSUL_GRPC_ADDR": "https://127.0.0.1:8503"},
            "CACERT and port 8503": {**token, **self.tls, "CONSUL_GRPC_ADDR": "127.0.0.1:8503"},
            "GRPC_CACERT": {**token, **self.tls, "CONSUL_GRPC_CACERT": self.tls["CONSUL_CACERT"], "CONSUL_CACERT": "/missing"},
            "http://": {**token, "CONSUL_GRPC_CACERT": "/missing", "CONSUL_GRPC_ADDR": "http://127.0.0.1:8502"},
        }.items():
            with self.subTest(shows), driver(**variables) as program:
                program("register web 80")
                self.assertEqual(program(WAIT), "OK")

    def test_mistakes_are_named(self):
        tls = {**self.tls, "CONSUL_GRPC_ADDR": "https://127.0.0.1:8503"}
        for variables, error in [
            ({"CONSUL_HTTP_TOKEN": "wrong"}, "^7 .*ACL not found"),
            ({"CONSUL_HTTP_TOKEN": "wrong", "CONSUL_GRPC_ADDR": "127.0.0.1:9,127.0.0.1:8502"}, "^7 .*8502: .*ACL not found"),
            ({"CONSUL_HTTP_TOKEN": "a\nb"}, "^9 .*CONSUL_HTTP_TOKEN .*printable ASCII"),
            ({"PHAROS_HTTP_TOKEN_FILE": "/missing"}, '^9 cannot read PHAROS_HTTP_TOKEN_FILE "/missing"'),
            ({"PHAROS_HTTP_TOKEN_FILE": self.folder}, "^9 .*Is a directory"),
            ({**tls, "CONSUL_CLIENT_KEY": ""}, "^9 only CONSUL_CLIENT_CERT is set"),
            ({**tls, "CONSUL_CACERT": self.token_file}, "^9 CONSUL_CACERT .*expected a PEM file"),
            ({**tls, "CONSUL_TLS_SERVER_NAME": "other"}, "^14 .*other is not in peer certificate"),
            ({**tls, "CONSUL_GRPC_ADDR": "https://127.0.0.1:8502"}, "^14 127.0.0.1:8502: failed to connect"),
        ]:
            with self.subTest(error), driver(**variables) as program:
                program("register web 80")
                program("watch web")
                for command in ("error", "watch-error"):
                    until(lambda: self.assertRegex(program(command), error) is None, command, 60)
                until(lambda: program("reported"), "a call of on_error", 60)

    def test_a_token_file_is_read_again(self):
        path = self.folder / "later"
        with driver(CONSUL_HTTP_TOKEN_FILE=path) as program:
            program("register web 80")
            until(lambda: "cannot read" in program("error"), "the missing file is reported", 60)
            path.write_text(self.token)
            self.assertEqual(program(WAIT), "OK")

    def test_a_token_in_the_credentials_beats_the_variable(self):
        files = secured.Authority(self.folder, "other").issue("agent")
        with Agent({"ports": {"grpc_tls": 8513}, "tls": {"grpc": files}, "acl": secured.deny(initial_management=MANAGER)}):
            for own, variable in [(MANAGER, "wrong"), ("", MANAGER)]:
                with self.subTest(own), driver("localhost:8513", CONSUL_HTTP_TOKEN=variable) as program:
                    program(f"credentials {files['ca_file']} {own}")
                    program("register web 80")
                    self.assertEqual(program(WAIT), "OK")

    def test_losing_the_permission_for_one_instance_keeps_the_other(self):
        both = writes("service", "kept") + writes("service", "lost")
        token = secured.make_token(self.agent, both)
        with driver(CONSUL_HTTP_TOKEN=token) as program:
            program("register lost 80")
            program("set kept 81")
            self.assertEqual(program(WAIT), "OK")
            secured.set_rules(self.agent, token, writes("service", "kept"))
            until(lambda: program("error").startswith("7 ") and held_at(self.agent) == {"kept": 81}, "only one is lost", 60)
            secured.set_rules(self.agent, token, both)
            until(lambda: program("held") == "true", "it is registered again", 60)
            self.assertEqual(held_at(self.agent), {"kept": 81, "lost": 80})


class Refusals(unittest.TestCase):
    def test_changes_made_during_an_outage_are_refused_one_by_one(self):
        agent = Agent()
        with agent, driver(address_of(agent)) as program:
            program("register web 80")
            program("health web warning disk is full")
            self.assertEqual(program(WAIT), "OK")
            agent.stop()
            until(lambda: program("held") == "false", "the program notices", 60)
            for change in ("web 81 bad.one", "new 82 bad.two", "good 83", "binary\udcff 84"):
                program("set " + change)
            agent.__enter__()
            self.assertRegex(program(WAIT), "^3 .*UTF-8.*bad.one.*bad.two")
            self.assertEqual(program(WAIT), "OK")
            self.assertEqual(held_at(agent), {"web": 80, "good": 83})
            until(lambda: [(each["Status"], each["Output"]) for each in agent.get("health/checks/web")] == [("warning", "disk is full")],
                  "the health report is repeated", 60)
            self.assertRegex(program("reported"), r"bad\.one[^|]*\|.*bad\.two")

    def test_an_id_that_was_taken_during_an_outage_keeps_no_other_away(self):
        agent = Agent()
        with agent, driver(address_of(agent)) as program:
            program("register web 80")
            program("set api 81")
            self.assertEqual(program(WAIT), "OK")
            agent.stop()
            agent.write("conf.d/web.json", {"service": {"name": "web", "port": 1}})
            agent.__enter__()
            until(lambda: program("error").startswith("6 ") and held_at(agent) == {"web": 1, "api": 81}, "the other is held", 60)
            program("remove web")
            self.assertEqual(program(WAIT), "OK")

    def test_a_watcher_names_the_mistake_in_its_filter(self):
        with Agent() as agent, driver(address_of(agent)) as program:
            program('watch web Service.Metadata.version == "2"')
            until(lambda: self.assertRegex(program("watch-error"), "^3 .*Metadata") is None, "the error", 60)

    def test_a_watcher_is_current_again_after_a_broken_connection_without_changes(self):
        with Agent() as agent, driver("127.0.0.1:7001") as program:
            agent.register("web", "192.0.2.1")
            program("watch web")
            for _ in range(2):
                with slow_link.running("127.0.0.1:7001", address_of(agent), 0):
                    until(lambda: program("watch-error") == "OK", "the list is current", 60)
                until(lambda: program("watch-error").startswith("14 "), "the list is stale", 60)
                self.assertEqual(program("instances"), "192.0.2.1:80")


class TwoAgents(unittest.TestCase):
    def setUp(self):
        self.near = self.enterContext(Agent())
        self.far = self.enterContext(Agent({"bind_addr": "127.0.0.2"}))
        self.program = self.enterContext(driver(address_of(self.near), address_of(self.far)))

    def test_a_default_id_does_not_collide_at_the_other_agent(self):
        self.program("register web 80")
        self.assertEqual(self.program(WAIT), "OK")
        self.far.register("web", Port=1)
        self.near.kill()
        until(lambda: held_at(self.far) == {"web": 1, "web@127.0.0.1": 80}, "both are held", 60)
        self.program("health web critical")
        self.assertEqual(self.program(WAIT), "OK")
        self.program("remove web")
        self.assertEqual(self.program(WAIT), "OK")
        self.assertEqual(held_at(self.far), {"web": 1})

    def test_a_first_agent_that_hangs_from_the_start_is_skipped(self):
        self.near.signal(signal.SIGSTOP)
        self.addCleanup(self.near.signal, signal.SIGCONT)
        self.program("register web 80")
        self.program("watch web")
        self.assertEqual(self.program(WAIT), "OK")
        until(lambda: self.program("instances") == "127.0.0.1:80", "the second agent's list", 60)

    def test_a_watcher_leaves_an_agent_that_hangs_and_returns(self):
        self.near.register("web", "192.0.2.1")
        self.far.register("web", "192.0.2.2")
        self.program("watch web")
        until(lambda: self.program("instances") == "192.0.2.1:80", "the first agent's list", 60)
        self.near.signal(signal.SIGSTOP)
        try:
            until(lambda: self.program("instances") == "192.0.2.2:80", "the second agent's list", 60)
        finally:
            self.near.signal(signal.SIGCONT)
        until(lambda: self.program("instances") == "192.0.2.1:80", "the first agent's list again", 60)


if __name__ == "__main__":
    support.main()
