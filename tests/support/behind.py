"""Other resolvers in front of an agent, and what must hold of each of them."""
import concurrent.futures
import pathlib
import re
import select
import shutil
import socket
import subprocess
import tempfile
import time

from tests import support
from tests.support import Agent, http_client, until, upstream, wire
from tests.support.guide import Guide


def recipe(heading, port):
    """The code blocks under `### heading` in docs/guides/dns-forwarding.md, for an agent at
    `port`."""
    blocks = [block.text for block in Guide("dns-forwarding").section(heading).blocks if not block.language]
    assert "8600" in blocks[0], blocks
    return [block.replace("8600", str(port)) for block in blocks]


class Resolver:
    """Another resolver, for use in `with`. It sends the agent what `zone`, a piece of its
    configuration, says, and all other names to `outside`, a port of this machine. A subclass says
    how it is run and configured; `port` and `folder`, which is its own, are for its use. What runs
    is a copy of the program: the AppArmor profiles that Debian ties to the paths of its daemons
    would not let them read `folder`."""

    program = ""
    # An agent's address in the recipe, with PORT for its port, and what stands between two of them.
    agent_address, between_agents = "", ""

    def __init__(self, zone, outside):
        self.zone, self.outside = zone, outside
        self.port, = support.free_ports(1)
        self._folder = tempfile.TemporaryDirectory(prefix=f"pharos-test-{self.program}-")
        self.folder = pathlib.Path(self._folder.name)

    def arguments(self, config_path):
        """That make it run in the foreground, with its log on standard error."""
        raise NotImplementedError

    def config(self):
        """The text of its configuration file."""
        raise NotImplementedError

    def program_path(self):
        return shutil.which(self.program) or self.program

    def environment(self):
        return None

    def add_agent(self, port, other_port):
        """Names the agent at `other_port` wherever the recipe names the one at `port`."""
        address = re.compile(self.agent_address.replace("PORT", str(port)), re.MULTILINE)

        def add(text):
            return address.sub(lambda found: found[0] + self.between_agents + found[0].replace(
                str(port), str(other_port)), text)

        whole = isinstance(self.zone, str)
        with_both = add(self.zone) if whole else [add(text) for text in self.zone]
        assert with_both != self.zone, self.zone
        self.zone = with_both

    def __enter__(self):
        config_path = self.folder / "config"
        config_path.write_text(self.config())
        program = shutil.copy(self.program_path(), self.folder)
        with open(self.folder / "log", "wb") as log:
            self.process = subprocess.Popen([program, *self.arguments(config_path)],
                                            stdin=subprocess.DEVNULL, stdout=log,
                                            stderr=subprocess.STDOUT, cwd=self.folder,
                                            env=self.environment())
        try:
            until(self.is_ready, f"{self.program} answers", strict=True)
        except BaseException:
            self.__exit__()
            raise
        return self

    def is_ready(self):
        if self.process.poll() is not None:
            raise AssertionError(f"{self.program} ended:\n{self.log()}")
        return support.answers(self.port)

    def __exit__(self, *unused):
        self.process.terminate()
        try:
            self.process.wait(support.STOP_SECONDS)
        except subprocess.TimeoutExpired:
            self.process.kill()
            self.process.wait()
        self._folder.cleanup()

    def log(self):
        return (self.folder / "log").read_text(errors="replace")[-4000:]


class Outside(upstream.Upstream):
    """What the world outside our zone is to the agent and to the resolver."""

    def __init__(self):
        super().__init__()
        self.add("db.example.com", "A", wire.record("db.example.com", "A", 60,
                                                    socket.inet_aton("192.0.2.1")))
        self.add("db.example.com", "AAAA", wire.record(
            "db.example.com", "AAAA", 60, socket.inet_pton(socket.AF_INET6, "2001:db8::1")))


def instances(name, *addresses, tags=()):
    return [{"id": f"{name}-{i}", "name": name, "port": 80 + i, "address": address,
             "tags": list(tags)} for i, address in enumerate(addresses, 1)]


# Numbers of A records in an answer.
THREE, ONE_DATAGRAM, ALL = [3], range(65, 76), [200]


class BehindResolver:
    """What holds of every resolver that has the zones `consul.` and `10.in-addr.arpa.` from the
    agent. Mixed into a TestCase, whose `resolver_for` makes the Resolver in front of the agent at
    a port, with all else at another."""

    maxDiff = None
    agent_config = {}
    # Whether the resolver gives out a denial, or any answer, with TTL 0 again until the second it
    # came in is over.
    repeats_denials = repeats_answers = False
    # Whether the agent asks the world outside itself; else only the resolver can.
    agent_recurses = True
    # How many of 200 addresses a client gets in the default profile: without EDNS, with it, by TCP.
    large_answers = (ONE_DATAGRAM,) * 3
    definitions = {"services.json": {"services": [
        *instances("web", "10.0.0.1", "10.0.0.2", tags=["primary", "a.b.c"]),
        *instances("six", "fd00::1"),
        *instances("inside", "agent-1.node.consul"),
        *instances("outside", "db.example.com"),
        *instances("many", *(f"10.1.0.{i}" for i in range(1, 201)))]}}

    @classmethod
    def setUpClass(cls):
        cls.outside = cls.enterClassContext(Outside())
        config = {"node_meta": {"rack": "r1"}, **cls.agent_config}
        if cls.agent_recurses:
            config |= {"recursors": [cls.outside.address], "dns_config": upstream.PATIENT}
        cls.agent = cls.enterClassContext(Agent(config, cls.definitions))
        cls.resolver = cls.enterClassContext(
            cls.resolver_for(cls.agent.dns_port, cls.outside.port))
        cls.client = http_client.Client(cls.agent.ports["http"])

    def ask(self, name, type="A", *options):
        return support.dig(self.resolver.port, name, type, *options)

    def check(self, name, type, *rdata):
        """That the answer is this and no more, whatever CNAMEs lead to it."""
        with self.subTest(name=name, type=type):
            reply = self.ask(name, type)
            self.assertEqual((reply.status, reply.rdata(type=type)), ("NOERROR", sorted(rdata)),
                             f"{reply}\n{self.resolver.log()}")
            self.assertLessEqual(set(reply.types("answer")), {type, "CNAME"}, reply)
            return reply

    def check_nothing(self, status, name, type="A"):
        with self.subTest(name=name, type=type):
            reply = self.ask(name, type)
            self.assertEqual((reply.status, reply.answer), (status, []),
                             f"{reply}\n{self.resolver.log()}")

    def test_addresses(self):
        for name in ("web.service.consul", "primary.web.service.consul",
                     "a.b.c.web.service.consul", "web.service.dc1.consul",
                     "web.service.dc1.dc.consul", "WEB.Service.Consul"):
            self.check(name, "A", "10.0.0.1", "10.0.0.2")
        self.check("six.service.consul", "AAAA", "fd00::1")

    def test_srv(self):
        for name in ("web.service.consul", "_web._tcp.service.consul",
                     "_web._primary.service.consul"):
            reply = self.check(name, "SRV", "1 1 81 0a000001.addr.dc1.consul.",
                               "1 1 82 0a000002.addr.dc1.consul.")
            for target in (each.split()[3] for each in reply.rdata()):
                self.assertEqual(len(self.ask(target).answer), 1)
        self.check("six.service.consul", "SRV",
                   "1 1 81 fd000000000000000000000000000001.addr.dc1.consul.")
        self.check("fd000000000000000000000000000001.addr.dc1.consul", "AAAA", "fd00::1")

    def test_host_names_as_addresses(self):
        self.check("inside.service.consul", "SRV", "1 1 81 agent-1.node.consul.")
        self.check("inside.service.consul", "A", "127.0.0.1")
        self.check("inside.service.consul", "AAAA")
        self.check("outside.service.consul", "SRV", "1 1 81 db.example.com.")
        self.check("outside.service.consul", "A", "192.0.2.1")
        self.check("outside.service.consul", "AAAA", "2001:db8::1")

    def test_node(self):
        self.check("agent-1.node.consul", "A", "127.0.0.1")
        self.check("agent-1.node.consul", "TXT", '"rack=r1"')

    def test_reverse(self):
        self.check("1.0.0.10.in-addr.arpa", "PTR", "web.service.dc1.consul.")
        self.check_nothing("NXDOMAIN", "9.9.9.10.in-addr.arpa", "PTR")

    def test_no(self):
        self.check_nothing("NXDOMAIN", "nosuch.service.consul")
        self.check_nothing("NXDOMAIN", "nosuch.service.consul", "SRV")
        self.check_nothing("NXDOMAIN", "nosuch.node.consul")
        for type in "AAAA", "TYPE65", "MX":  # TYPE65, HTTPS, is what browsers ask.
            self.check_nothing("NOERROR", "web.service.consul", type)
        for above in "service.consul", "node.consul", "dc1.consul":
            self.check_nothing("NOERROR", above)
        # What was said about the names around it hides nothing.
        self.check("web.service.consul", "A", "10.0.0.1", "10.0.0.2")
        self.check("1.0.0.10.in-addr.arpa", "PTR", "web.service.dc1.consul.")

    def test_more_instances_than_fit(self):
        everything = {f"10.1.0.{i}" for i in range(1, 201)}
        for options, counts in zip((("+noedns",), (), ("+tcp",)), self.large_answers):
            with self.subTest(options):
                reply = self.ask("many.service.consul", "A", *options)
                self.assertIn(len(reply.answer), counts, f"{reply}\n{self.resolver.log()}")
                self.assertLessEqual(set(reply.rdata()), everything)

    def test_a_change_shows_at_once(self):
        def register(address):
            reply = self.client.put("catalog/register", {
                "Node": "other", "Address": "10.2.0.9",
                "Service": {"Service": "fresh", "Port": 90, "Address": address}})
            self.assertEqual(reply.status, 200, reply)

        def expect(address, hex_address):
            self.check("fresh.service.consul", "A", address)
            self.check("fresh.service.consul", "SRV", f"1 1 90 {hex_address}.addr.dc1.consul.")

        def wait_while_it_says(type, rdata):
            until(lambda: self.ask("fresh.service.consul", type).rdata() != [rdata],
                       "the answer is over", strict=True)

        self.check_nothing("NXDOMAIN", "fresh.service.consul", "SRV")
        self.check_nothing("NXDOMAIN", "fresh.service.consul")
        register("10.2.0.1")
        if self.repeats_denials or self.repeats_answers:
            for type in "A", "SRV":
                until(lambda: self.ask("fresh.service.consul", type).status == "NOERROR",
                           "the denial is over", strict=True)
        expect("10.2.0.1", "0a020001")
        register("10.2.0.2")
        if self.repeats_answers:
            wait_while_it_says("A", "10.2.0.1")
            wait_while_it_says("SRV", "1 1 90 0a020001.addr.dc1.consul.")
        expect("10.2.0.2", "0a020002")
        self.client.put("catalog/deregister", {"Node": "other", "ServiceID": "fresh"})
        if self.repeats_answers:
            wait_while_it_says("A", "10.2.0.2")
            wait_while_it_says("SRV", "1 1 90 0a020002.addr.dc1.consul.")
        self.check_nothing("NXDOMAIN", "fresh.service.consul")
        self.check_nothing("NXDOMAIN", "fresh.service.consul", "SRV")

    def test_zone(self):
        self.assertEqual(self.ask("consul", "SOA").types("answer"), ["SOA"])
        self.check("consul", "NS", "agent-1.node.dc1.consul.")


class AllRecords:
    """What each recipe says about getting all records. Mixed into a TestCase with `resolver_for`."""

    def test_the_profile_standard_gives_every_client_all_records(self):
        outside = self.enterContext(Outside())
        agent = self.enterContext(Agent({"dns_config": {"profile": "standard"}}, BehindResolver.definitions))
        resolver = self.enterContext(self.resolver_for(agent.dns_port, outside.port))
        for type in "A", "SRV":
            for options in ("+noedns",), (), ("+tcp",):
                with self.subTest(type=type, options=options):
                    reply = support.dig(resolver.port, "many.service.consul", type, *options)
                    self.assertEqual(len(reply.answer), 200, resolver.log())


class AgentsComeAndGo:
    """What the recipe for a resolver promises while agents restart and die. Mixed into a TestCase,
    whose `resolver_for` makes the Resolver in front of the agent at a port, with all else at
    another."""

    # For this long the agent is away; in as many seconds after that it is to be found again.
    away_seconds, back_seconds = 8, 7
    # Of 20 questions while one of two agents is dead, so many may take more than a second.
    late_max = 4
    names = [f"web{i}.service.consul" for i in range(4)] + ["1.0.0.10.in-addr.arpa"]
    definitions = {"services.json": {"services": [
        *instances("web", "10.0.0.1"), *(each for i in range(4) for each in instances(
            f"web{i}", f"10.0.1.{i}"))]}}

    def setUp(self):
        self.outside = self.enterContext(Outside())
        self.agent = self.enterContext(Agent(definitions=self.definitions))
        self.agents = [self.agent]

    def resolve(self, name, seconds):
        """Whether a client finds it that asks again after a second and gives up after so many, and how long it waited.
        Time in which an agent or the resolver did not run counts as one second at most."""
        query = wire.query(name, "PTR" if name.endswith(".arpa") else "A")
        with wire.udp(self.resolver.port) as asker:
            for waited in range(seconds):
                began = time.monotonic()
                asker.send(query)
                if select.select([asker], [], [], 1)[0] or self.is_answered_once_all_have_run(asker):
                    return wire.Head(asker.recv(65535)).answers > 0, waited + min(time.monotonic() - began, 1)
        return False, seconds

    def is_answered_once_all_have_run(self, asker):
        for agent in self.agents:
            if agent.running:
                wire.ask(agent.dns_port, wire.query("consul", "SOA"))
        wire.ask(self.resolver.port, wire.query("db.example.com"))
        return select.select([asker], [], [], 0)[0]

    def is_found(self, name, seconds=2):
        return self.resolve(name, seconds)[0]

    def seconds_until_found(self, name):
        """Counted as by resolve(), up to a minute."""
        total = 0
        while True:
            found, waited = self.resolve(name, 2)
            total += waited
            if found or total >= 60:
                return total
            time.sleep(0.1)
            total += 0.1

    def test_who_asks_during_a_restart_finds_all_names_soon_after_it(self):
        self.resolver = self.enterContext(
            self.resolver_for(self.agent.dns_port, self.outside.port))
        until(lambda: all(map(self.is_found, self.names)), "all is found", strict=True)
        self.agent.stop()
        back = time.monotonic() + self.away_seconds

        def ask_until_back(name):
            while time.monotonic() < back:
                self.is_found(name)
                time.sleep(0.2)

        with concurrent.futures.ThreadPoolExecutor(len(self.names)) as pool:
            list(pool.map(ask_until_back, self.names))
            self.agent.__enter__()
            took = dict(zip(self.names, pool.map(self.seconds_until_found, self.names)))
        self.assertLess(max(took.values()), self.back_seconds, f"{took}\n{self.resolver.log()}")

    def test_a_dead_one_of_two_agents_is_seldom_waited_for(self):
        other = self.enterContext(Agent(definitions=self.definitions))
        self.agents.append(other)
        self.resolver = self.resolver_for(self.agent.dns_port, self.outside.port)
        self.resolver.add_agent(self.agent.dns_port, other.dns_port)
        self.enterContext(self.resolver)
        until(lambda: all(map(self.is_found, self.names)), "all is found", strict=True)
        for dead, alive in (self.agent, other), (other, self.agent):
            with self.subTest("the first is dead" if dead is self.agent else "the second is dead"):
                dead.stop()
                late = 0
                for i in range(20):
                    found, waited = self.resolve(self.names[i % len(self.names)], seconds=8)
                    late += not found or waited > 1
                self.assertLessEqual(late, self.late_max, self.resolver.log())
                until(lambda: all(
                    self.is_found(name, seconds=8) for name in self.names), "all is found", seconds=60, strict=True)
                dead.__enter__()
                until(lambda: all(map(self.is_found, self.names)), "it is back", seconds=30, strict=True)
