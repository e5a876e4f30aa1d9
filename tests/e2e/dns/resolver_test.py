"""The agent as the one name server of a node: recursors as people have them, that come and go, and
names that programs ask for."""
import concurrent.futures
import json
import pathlib
import signal
import socket
import struct
import subprocess
import sys
import tempfile
import threading
import time
import unittest

from tests import support
from tests.support import Agent, http_client, namespace, until, upstream, wire

WWW = "www.example.com"


def a(name, last, ttl=300):
    return wire.record(name, "A", ttl, bytes([192, 0, 2, last]))


class Router(upstream.Upstream):
    """`change` makes of (query, right reply) what it sends by UDP; None is silence."""

    change = staticmethod(lambda message, reply: reply)
    tcp = True

    def _reply_udp(self, udp, message, client):
        reply = self._reply(message, self.truncate)
        reply = reply and self.change(message, reply)
        if reply:
            try:
                udp.sendto(reply, client)
            except OSError:
                pass

    def _serve_connection(self, connection):
        if not self.tcp:
            return connection.close()
        return super()._serve_connection(connection)


def has_opt(message):
    return struct.unpack_from("!H", message, 10)[0] > 0


class ResolverTest(unittest.TestCase):
    maxDiff = None

    def start(self, *servers, threads=1, **config):
        for last, server in enumerate(servers, 1):
            self.enterContext(server)
            server.add(WWW, "A", a(WWW, last))
        return self.enterContext(Agent(
            {"recursors": [each.address for each in servers],
             "dns_config": {"threads": threads, **upstream.PATIENT}, **config}))

    def reload(self, agent, **changes):
        config = json.loads((agent.folder / "config.json").read_text())
        agent.write("config.json", {**config, **changes})
        agent.signal(signal.SIGHUP)
        until(lambda: "Configuration reloaded" in agent.log(200), "the reload")

    def stats(self, agent):
        return http_client.Client(agent.ports["http"]).get("dns/cache").json


class Patience(ResolverTest):
    def test_the_only_recursor_may_take_longer_than_its_time(self):
        server = upstream.Upstream()
        agent = self.start(server, dns_config={"threads": 1, **upstream.PATIENT, "recursor_timeout": "50ms"})
        server.hold = threading.Event()
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            asked = pool.submit(agent.dig, WWW, seconds=20)
            until(lambda: server.asked(WWW) > 1, "it is asked again", strict=True)
            server.hold.set()
            self.assertEqual(asked.result().rdata(), ["192.0.2.1"])

    def test_a_recursor_that_is_restarted_is_asked_again(self):
        server = upstream.Upstream()
        agent = self.start(server)
        server.stop()
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            asked = pool.submit(agent.dig, WWW, seconds=20)
            failures = 'pharos_forwarder_failures_total{reason="failure"}'
            until(lambda: agent.metric(failures) > 0, "it refuses", strict=True)
            server.__enter__()
            self.assertEqual(asked.result().rdata(), ["192.0.2.1"])

    def test_names_that_nobody_answers_are_not_held_against_it(self):
        office, public = Router(), upstream.Upstream()
        office.change = lambda message, reply: None if b"gone" in message.lower() else reply
        agent = self.start(office, public, dns_config={
            "threads": 1, "recursor_timeout": "100ms", "recursor_deadline": "800ms"})
        agent.dig(WWW)
        office.add("wiki.example.com", "A", a("wiki.example.com", 9))
        for number in range(4):
            agent.dig(f"gone{number}.example.com", seconds=20)
        self.reload(agent, dns_config={"threads": 1, **upstream.PATIENT})
        self.assertEqual(agent.dig("wiki.example.com").rdata(), ["192.0.2.9"])


class OneForAllThreads(ResolverTest):
    def test_a_name_is_asked_for_once(self):
        server = upstream.Upstream()
        agent = self.start(server, threads=8)
        agent.dig(WWW)
        with concurrent.futures.ThreadPoolExecutor(8) as pool:
            asked = [pool.submit(agent.dig, WWW) for _ in range(40)]
            self.assertEqual({tuple(each.result().rdata()) for each in asked}, {("192.0.2.1",)})
        self.assertEqual(server.lookups(WWW), 1)

    def test_a_dead_recursor_is_found_out_once(self):
        dead, alive = upstream.Upstream(), upstream.Upstream()
        dead.silent = True
        agent = self.start(dead, alive, dns_config={"threads": 8})
        self.assertEqual(agent.dig(WWW, seconds=20).rdata(), ["192.0.2.2"])
        until(lambda: self.stats(agent)["Upstreams"][0]["State"] == "down", "it is found out")
        self.reload(agent, dns_config={"threads": 8, **upstream.PATIENT})  # Waiting for it would now fail the test.
        for number in range(20):
            alive.add(name := f"n{number}.example.com", "A", a(name, 2))
            self.assertEqual(wire.addresses(agent.dns_port, name), ["192.0.2.2"])

    def test_a_burst_beside_unanswered_queries_loses_nothing(self):
        server = Router()
        server.change = lambda message, reply: None if b"gone" in message.lower() else reply
        agent = self.start(server, threads=2)
        server.hold = threading.Event()
        clients = [self.enterContext(wire.udp(agent.dns_port)) for _ in range(70)]
        for number, client in enumerate(clients):
            for _ in range(100):
                client.send(wire.query("gone.example.com" if number < 20 else WWW))
            # Its answer shows that the queries before it have left the socket's buffer.
            client.send(wire.query("consul", "SOA", ident=2))
            self.assertEqual(wire.Head(client.recv(512)).ident, 2)
        server.hold.set()
        self.assertEqual({wire.rcode(client.recv(512)) for client in clients[20:] for _ in range(100)}, {wire.NOERROR})


class Renewal(ResolverTest):
    def test_nobody_waits_for_a_name_that_is_always_asked_for(self):
        for threads in 1, 4:
            with self.subTest(threads=threads):
                server = upstream.Upstream()
                agent = self.start(server, threads=threads)
                server.add(WWW, "A", a(WWW, 1, ttl=4))
                times = [time.monotonic()]

                def is_renewed():
                    self.assertEqual(wire.addresses(agent.dns_port, WWW), ["192.0.2.1"])
                    times.append(time.monotonic())
                    return server.lookups(WWW) >= 4 and self.stats(agent)["Prefetches"] >= 3
                until(is_renewed, "it was renewed three times", seconds=60, pause=0.05, strict=True)
                # It is renewed two seconds before it expires, so only a stall of the agent or the recursor explains a miss.
                stalls = sum(after - before > 0.5 for before, after in zip(times, times[1:]))
                self.assertLessEqual(self.stats(agent)["Misses"], 1 + stalls)


class Kinds(ResolverTest):
    """What is sent by recursors that some routers and providers have."""

    def test_without_edns(self):
        def appended(message, reply):
            return message[:2] + b"\x81\x80" + message[4:6] + b"\0\1" + message[8:] + reply[-16 - len(
                WWW):]

        def status(rcode):
            return lambda message, reply: reply[:3] + bytes([0x80 | rcode]) + reply[4:6] + bytes(
                6) + message[12:message.index(b"\0", 12) + 5]

        for what, change in (("FORMERR", status(wire.FORMERR)), ("SERVFAIL", status(wire.SERVFAIL)),
                             ("REFUSED", status(wire.REFUSED)), ("nothing", lambda *_: None),
                             ("an answer without records", status(wire.NOERROR)),
                             ("the query with the address behind it", appended)):
            with self.subTest(what):
                server = Router()
                server.change = lambda message, reply, change=change: (
                    change(message, reply) if has_opt(message) else reply)
                agent = self.start(server)
                self.assertEqual(agent.dig(WWW, "A", "+noedns", seconds=20).rdata(), ["192.0.2.1"])

    def test_lower_case_and_no_tcp(self):
        server = Router()
        server.tcp = False
        server.change = lambda message, reply: (
            reply[:12] + reply[12:12 + len(WWW) + 2].lower() + reply[12 + len(WWW) + 2:])
        self.assertEqual(self.start(server).dig(WWW).rdata(), ["192.0.2.1"])

    def test_more_by_udp_than_was_asked_for(self):
        server = upstream.Upstream()
        agent = self.start(server)
        name = "big.example.com"
        server.add(name, "A", *(a(name, last) for last in range(1, 251)))
        self.assertEqual(len(agent.dig(name, "A", "+tcp").answer), 250)
        self.assertEqual(server.tcp_count, 0)

    def test_the_reason_of_a_failure_is_passed_on(self):
        error = struct.pack("!3H", 15, 7, 6) + b"bogus"
        opt = b"\0" + struct.pack("!HHIH", 41, 1232, 0, len(error)) + error
        server = Router()
        server.change = lambda message, reply: (
            message[:2] + b"\x81\x82" + bytes([0, 1, 0, 0, 0, 0, 0, 1]) +
            message[12:message.index(b"\0", 12) + 5] + opt)
        agent = self.start(server)
        for _ in range(2):
            reply = agent.dig(WWW)
            self.assertEqual(reply.status, "SERVFAIL")
            self.assertIn("EDE: 6 (DNSSEC Bogus): (bogus)", reply.text)

    def run_in_a_network_of_its_own(self, what):
        run = subprocess.run([sys.executable, "-m", __spec__.name, what], capture_output=True, text=True,
                             timeout=100, check=False)
        self.assertEqual(run.returncode, 0, run.stdout + run.stderr)

    def test_by_its_address_on_the_link(self):
        self.run_in_a_network_of_its_own("on-a-link")

    def test_by_a_file_that_changes(self):
        self.run_in_a_network_of_its_own("by-a-file")


class Answers(ResolverTest):
    def test_each_of_several_addresses_comes_first(self):
        server = upstream.Upstream()
        agent = self.start(server)
        server.add("pool.example.com", "A", *(a("pool.example.com", last) for last in range(1, 5)))
        firsts = {agent.dig("pool.example.com").answer[0].rdata for _ in range(60)}
        self.assertEqual(len(firsts), 4)

    def test_a_new_answer_keeps_its_order(self):
        server = upstream.Upstream()
        agent = self.start(server)
        server.add(WWW, "A", *(a(WWW, last, ttl=0) for last in (3, 1, 2)))
        for _ in range(10):
            self.assertEqual([record[-1][3] for record in wire.records(wire.ask(agent.dns_port, wire.query(WWW)))], [3, 1, 2])

    def test_localhost_and_the_like_are_answered_here(self):
        server = upstream.Upstream()
        agent = self.start(server)
        for name in "localhost", "app.localhost":
            self.assertEqual(agent.dig(name).rdata(), ["127.0.0.1"])
            self.assertEqual(agent.dig(name, "AAAA").rdata(), ["::1"])
        for name in "host.invalid", "x.onion":
            self.assertEqual(agent.dig(name).status, "NXDOMAIN")
        self.assertEqual(server.asked(), 0)

    def test_who_asks_whether_it_was_validated_is_told(self):
        server = Router()
        server.change = lambda message, reply: (
            reply[:3] + bytes([reply[3] | message[3] & 0x20]) + reply[4:])
        agent = self.start(server)
        self.assertIn("ad", agent.dig(WWW, "A", "+adflag").flags)
        self.assertNotIn("ad", agent.dig(WWW, "A", "+noadflag").flags)


class Mishaps(ResolverTest):
    """What a recursor says on a bad day must not outlast that day."""

    def test_an_alias_without_its_address_is_not_kept_for_its_ttl(self):
        server = upstream.Upstream()
        agent = self.start(server)
        alias = wire.record("shop.example.com", "CNAME", 3600, wire.name("cdn.example.net"))
        server.add("shop.example.com", "A", alias)
        self.assertEqual(agent.dig("shop.example.com").rdata(type="A"), [])
        server.add("shop.example.com", "A", alias, a("cdn.example.net", 7))
        until(lambda: agent.dig("shop.example.com").rdata(type="A"), "the address", pause=0.2, strict=True)

    def test_a_failure_hides_neither_the_old_answer_nor_the_new_one(self):
        server = upstream.Upstream()
        agent = self.start(server)
        server.add(WWW, "A", a(WWW, 1, ttl=1))
        agent.dig(WWW)
        server.rcode = wire.SERVFAIL
        until(lambda: "Stale Answer" in agent.dig(WWW).text, "the old answer", pause=0.2, strict=True)
        server.add(WWW, "A", a(WWW, 2))
        server.rcode = None
        until(lambda: agent.dig(WWW).rdata() == ["192.0.2.2"], "the new one", seconds=90, pause=0.5, strict=True)

    def test_a_long_chain_with_odd_names_is_the_same_from_the_cache(self):
        server = upstream.Upstream()
        agent = self.start(server)
        names = ["far.example.com", *(f"{i}/26_*.example.net" for i in range(14))]
        server.add(names[0], "A", *(wire.record(name, "CNAME", 300, wire.name(target))
                                    for name, target in zip(names, names[1:])), a(names[-1], 7))
        for options in (), (), ("+noedns",):
            self.assertEqual(agent.dig(names[0], "A", *options).types("answer"), ["CNAME"] * 14 + ["A"])
        self.assertLessEqual(len(wire.ask(agent.dns_port, wire.query(names[0]))), 512)

    def test_a_service_behind_many_aliases_has_its_address_without_edns(self):
        server = upstream.Upstream()
        agent = self.start(server, service={"name": "db", "address": "0.example.net"})
        server.add("0.example.net", "A", *(
            wire.record(f"{i}.example.net", "CNAME", 300, wire.name(f"{i + 1}.example.net"))
            for i in range(4)), a("4.example.net", 7))
        until(lambda: agent.dig("db.service.consul", "A", "+noedns").rdata(type="A"), "the address", strict=True)


class Aliases(ResolverTest):
    """The recursors know no more than the alias; where it leads, the agent knows."""

    def test_lead_to_services_and_into_forward_zones(self):
        public, office = upstream.Upstream(), self.enterContext(upstream.Upstream())
        definitions = {"web.json": {"service": {"name": "web", "address": "10.0.0.1", "port": 80}}}
        self.enterContext(public)
        agent = self.enterContext(Agent(
            {"recursors": [public.address], "forward_zones": {"corp.test": [office.address]}},
            definitions))
        office.add("app.corp.test", "A", a("app.corp.test", 9))
        public.add(WWW, "A", a(WWW, 1))
        for name, target, rcode, address in (
                ("web.example.com", "web.service.consul", wire.NXDOMAIN, "10.0.0.1"),
                ("app.example.com", "app.corp.test", wire.NXDOMAIN, "192.0.2.9"),
                ("half.example.com", WWW, wire.NOERROR, "192.0.2.1")):
            public.add(name, "A", wire.record(name, "CNAME", 60, wire.name(target)), rcode=rcode)
            for _ in range(2):
                with self.subTest(name):
                    reply = agent.dig(name)
                    self.assertEqual((reply.status, reply.rdata(type="A")), ("NOERROR", [address]),
                                     reply)
        public.add("none.example.com", "A", wire.record("none.example.com", "CNAME", 60, wire.name(
            "nosuch.service.consul")), rcode=wire.NXDOMAIN)
        self.assertEqual(agent.dig("none.example.com").status, "NXDOMAIN")

    def test_each_target_is_asked_of_its_own_servers(self):
        public, office = upstream.Upstream(), self.enterContext(upstream.Upstream())
        agent = self.start(public, forward_zones={"corp.test": [office.address]},
                           services=[{"name": "in", "address": "in.example.com"}, {"name": "out", "address": "out.corp.test"}])
        office.add("app.corp.test", "A", a("app.corp.test", 9))
        public.add("in.example.com", "A", wire.record("in.example.com", "CNAME", 60, wire.name("app.corp.test")), a("app.corp.test", 66))
        office.zone["out.corp.test", wire.TYPES["A"]] = upstream.Answer(
            wire.NOERROR, [wire.record("out.corp.test", "CNAME", 60, wire.name(WWW))],
            [wire.record("corp.test", "NS", 60, wire.name("ns.corp.test"))])
        until(lambda: {"in", "out"} <= set(agent.get("catalog/services")), "the services are registered")
        for name, last in [("in.example.com", 9), ("in.service.consul", 9), ("out.corp.test", 1), ("out.service.consul", 1)] * 2:
            self.assertEqual(agent.dig(name).rdata(type="A"), [f"192.0.2.{last}"], name)


class Changes(ResolverTest):
    def test_a_reload_forgets_what_others_are_asked_about(self):
        public, office = upstream.Upstream(), self.enterContext(upstream.Upstream())
        agent = self.start(public)
        wiki = "wiki.corp.example.com"
        self.assertEqual(agent.dig(wiki).status, "NXDOMAIN")
        agent.dig(WWW)
        office.add(wiki, "A", a(wiki, 9))
        self.reload(agent, forward_zones={"corp.example.com": [office.address]})
        self.assertEqual(agent.dig(wiki).rdata(), ["192.0.2.9"])
        agent.dig(WWW)
        self.assertEqual(public.lookups(WWW), 1, "the same is asked about it")

    def test_a_zone_without_servers_has_no_names(self):
        server = upstream.Upstream()
        agent = self.start(server, forward_zones={"10.in-addr.arpa": []})
        self.assertEqual(agent.dig("9.0.0.10.in-addr.arpa", "PTR").status, "NXDOMAIN")
        self.assertEqual(server.asked(), 0)

    def test_a_company_resolver_that_asks_us_back(self):
        front = Router()
        agent = self.start(front, dns_config={"threads": 1})
        agent.dig(WWW)

        # One question under way for all who ask, so that ours waits for itself.
        def forward(message, reply):
            if b"in-addr" not in message.lower():
                return reply
            type_at = message.index(b"\0", 12) + 1
            if message[type_at:type_at + 2] == b"\0\x0c":
                return None
            with wire.udp(agent.dns_port) as asker:
                asker.send(message)
                return asker.recv(65535)

        front.change = forward
        self.assertEqual(agent.dig("2.0.0.10.in-addr.arpa", "PTR", seconds=20).status, "NXDOMAIN")
        self.assertEqual(agent.dig("3.0.0.10.in-addr.arpa", "PTR", seconds=20).status, "NXDOMAIN")
        self.assertLessEqual(front.asked("3.0.0.10.in-addr.arpa"), 1, "the loop is known, so it gets only one try")


def by_a_file():
    """In a network of its own, where all servers have port 53: the file that DHCP writes names the
    agent, too, and changes in each of the ways that people's tools have."""
    namespace.enter()
    with tempfile.TemporaryDirectory() as folder, upstream.Upstream(53, "127.0.0.2") as one, \
            upstream.Upstream(53, "127.0.0.3") as two:
        path = pathlib.Path(folder, "resolv.conf")
        for last, server in enumerate((one, two), 1):
            for number in range(9):
                server.add(f"n{number}.example.com", "A", a(f"n{number}.example.com", last))
        numbers = iter(range(9))

        def wait_for(agent, last):
            name = f"n{next(numbers)}.example.com"
            until(lambda: (
                agent.dig(name).rdata() == [f"192.0.2.{last}"]), f"server {last} is asked", strict=True)

        with Agent({"recursors": [f"file:{path}"], "ports": {"dns": 53},
                        "forward_zones": {"corp.example.com": [f"file:{path}.vpn"]}}) as agent:
            assert "Recursor file is missing" in agent.log(1000)
            # A denial would be kept by clients after the file has come.
            assert agent.dig("wiki.corp.example.com").status == "SERVFAIL"
            path.write_text("nameserver 127.0.0.1\nnameserver 127.0.0.2\n")
            wait_for(agent, 1)
            path.with_name("new").write_text("search example.com\nnameserver 127.0.0.3\n")
            path.with_name("new").rename(path)
            wait_for(agent, 2)
            files = agent.log(1000).count("Loaded recursors from a file")
            path.write_text("")
            until(lambda: (
                agent.log(1000).count("Loaded recursors from a file") > files), "it is seen")
            wait_for(agent, 2)
            path.unlink()
            path.with_name("other").write_text("nameserver 127.0.0.2\n")
            path.symlink_to("other")
            wait_for(agent, 1)


def on_a_link():
    """In a network of its own: a recursor that is named as routers name themselves."""
    namespace.enter()
    subprocess.run("ip address add fe80::5/64 dev lo nodad".split(), check=True)
    server = socket.socket(socket.AF_INET6, socket.SOCK_DGRAM)
    server.bind(("fe80::5", 5353, 0, socket.if_nametoindex("lo")))

    def serve():
        while True:
            message, client = server.recvfrom(65535)
            end = message.index(b"\0", 12) + 5
            server.sendto(message[:2] + b"\x81\x80\0\1\0\1\0\0\0\0" + message[12:end] +
                          a(WWW, 1), client)

    threading.Thread(target=serve, daemon=True).start()
    with Agent({"recursors": ["[fe80::5%lo]:5353"]}) as agent:
        assert agent.dig(WWW).rdata() == ["192.0.2.1"], agent.log()


if sys.argv[1:] == ["on-a-link"]:
    on_a_link()
elif sys.argv[1:] == ["by-a-file"]:
    by_a_file()
else:
    support.main()
