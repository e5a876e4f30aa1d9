"""Recursors that lose a TCP query, damage replies or mind letter case, and what clients get of cached replies."""
import subprocess
import unittest

from tests import support
from tests.support import Agent, http_client, secured, upstream, wire

KEY = "hmac-sha256:xfr:c2VjcmV0c2VjcmV0c2VjcmV0"


def a(name, last=1):
    return wire.record(name, "A", 300, bytes([192, 0, 2, last]))


class CaseSensitive(upstream.Upstream):
    """Knows the names under internal.example only as they were added, like a container engine's."""

    def __init__(self, names, denial=wire.NXDOMAIN):
        super().__init__()
        self.denial, self.spellings, self.known = denial, [], [wire.name(name) for name in names]
        for name in [*names, "www.example.com"]:
            self.add(name, "A", a(name))

    def spellings_of(self, name):
        return {each for each in self.spellings if each.lower() == wire.name(name)}

    def _reply(self, message, truncate):
        qname = message[12:message.index(b"\0", 12) + 1]
        self.spellings.append(qname)
        if b"\x08internal" not in qname.lower() or qname in self.known:
            return super()._reply(message, truncate)
        soa = wire.record("example", "SOA", 300, wire.name("ns") * 2 + bytes(18) + b"\1\0")
        return (wire.header(wire.Head(message).ident, wire.QR | wire.RA | self.denial, 1, 0, 1) +
                message[12:12 + len(qname) + 4] + soa)


class Damaging(upstream.Upstream):
    """Has 40 addresses for each name, and passes its UDP replies through `damage`."""

    def __init__(self, names, damage, has_tcp=True):
        super().__init__()
        self.damage, self.has_tcp = damage, has_tcp
        self.truncate = True  # Tells _reply which queries came over UDP.
        for name in names:
            self.add(name, "A", *(a(name, last) for last in range(1, 41)))

    def _reply(self, message, truncate):
        whole = super()._reply(message, False)
        return self.damage(whole) if truncate else whole if self.has_tcp else None


class OddRecursors(unittest.TestCase):
    def start(self, server, definitions=None, **dns_config):
        self.enterContext(server)
        return self.enterContext(Agent({"recursors": [server.address], "dns_config": upstream.PATIENT | dns_config}, definitions))

    def lacks(self, agent):
        return http_client.Client(agent.ports["http"]).get("dns/cache").json["Upstreams"][0]["Lacks"]

    def test_a_recursor_cannot_advertise_its_encrypted_service_through_the_agent(self):
        server = upstream.Upstream()
        agent = self.start(server)
        reply = agent.dig("_dns.resolver.arpa", "SVCB")
        self.assertEqual((reply.status, reply.rdata(), server.asked()), ("NOERROR", [], 0), reply)

    def test_a_recursor_that_gives_only_errors_is_reported_as_failing(self):
        for error, says in ("REFUSED", "refuses queries and is failing"), ("SERVFAIL", "is failing with SERVFAIL"):
            with self.subTest(error):
                server = upstream.Upstream()
                agent = self.start(server)
                gauge = f'pharos_upstream_failing{{upstream="{server.address}"}}'
                server.rcode = getattr(wire, error)
                for number in range(8):
                    self.assertEqual(agent.dig(f"name-{number}.example.com").status, "SERVFAIL")
                [recursor] = agent.get("dns/cache")["Upstreams"]
                self.assertEqual((recursor["State"], recursor["Error"], recursor["Failures"]), ("failing", error, 8))
                self.assertEqual(agent.metric(gauge), 1)
                code, status = agent.cli("status", one_line=True)[:2]
                self.assertEqual(code, 1)
                self.assertIn(f"0 of 1 recursors working; {server.address} {says}", status)
                self.assertIn(f"Recursors failing: {server.address} answers only {error}", agent.cli("doctor", one_line=True)[1])
                self.assertIn(f"none is working: {server.address} is failing", agent.cli("explain", "a.example", one_line=True)[1])
                server.rcode = None
                self.assertEqual(agent.dig("missing.example").status, "NXDOMAIN")
                self.assertEqual((agent.get("dns/cache")["Upstreams"][0]["State"], agent.metric(gauge)), ("up", 0))
                self.assertIn("1 of 1 recursors responding", agent.cli("status", one_line=True)[1])

    def test_a_working_forward_zone_does_not_hide_that_the_recursor_is_failing(self):
        server, internal = self.enterContext(upstream.Upstream()), self.enterContext(upstream.Upstream())
        agent = self.enterContext(Agent({"recursors": [server.address], "forward_zones": {"corp.example": [internal.address]},
                                         "dns_config": upstream.PATIENT}))
        server.rcode = wire.SERVFAIL
        self.assertEqual(agent.dig("a.corp.example").status, "NXDOMAIN")
        for number in range(8):
            self.assertEqual(agent.dig(f"name-{number}.example.com").status, "SERVFAIL")
        self.assertRegex(agent.cli("status", one_line=True)[1], "0 of 1 recursors working.*NOT healthy: .*no recursor is working")

    def test_one_lost_tcp_query_does_not_truncate_the_next_answers(self):
        server = upstream.Upstream()
        agent = self.start(server, recursor_timeout="300ms")
        server.truncate = True
        for name in "lost.example", "next.example":
            server.add(name, "A", a(name))
        reply = server._reply
        server._reply = lambda message, by_udp: reply(message, by_udp) if by_udp else None
        self.assertIn("tc", agent.dig("lost.example", "A", "+tcp").flags)
        server._reply = reply
        self.assertEqual(secured.reload(agent, dns_config=upstream.PATIENT)[0], 200)
        self.assertEqual(agent.dig("next.example").rdata(), ["192.0.2.1"])
        self.assertNotIn("no TCP", self.lacks(agent))

    def test_an_unreadable_reply_is_retried_over_tcp(self):
        damages = {"in-the-header": lambda reply: reply[:7], "in-the-question": lambda reply: reply[:16],
                   "in-a-record": lambda reply: reply[:512],
                   "too-many": lambda reply: reply[:7] + b"\x50" + reply[8:],
                   "too-few": lambda reply: reply[:7] + b"\0" + reply[8:],
                   "no-question": lambda reply: reply[:5] + b"\0" + reply[6:]}
        server = Damaging([f"{name}.example" for name in damages], None)
        agent = self.start(server)
        for name, server.damage in damages.items():
            self.assertEqual(len(agent.dig(f"{name}.example", "A", "+tcp").answer), 40, name)
        self.assertEqual(self.lacks(agent), [])

    def test_without_tcp_the_whole_records_of_a_truncated_reply_are_passed_on(self):
        server = Damaging(["db.example"], lambda reply: reply[:2] + bytes([reply[2] | wire.TC >> 8]) + reply[3:512],
                          has_tcp=False)
        agent = self.start(server, {"db.hcl": 'service { name = "db" address = "db.example" }'},
                           recursor_timeout="200ms")
        for name in "db.example", "db.service.consul":
            reply = agent.dig(name, "A", "+noedns", "+ignore")
            self.assertEqual((len(reply.rdata(type="A")), "tc" in reply.flags), (18, True), reply)

    def test_a_truncated_reply_has_the_addresses_that_fit(self):
        server = Damaging(["db.example"], lambda reply: reply)
        agent = self.start(server, {"db.hcl": 'service { name = "db" address = "db.example" }'})
        for name, count in [("db.example", 30), ("db.service.consul", 28)] * 2:
            reply = agent.dig(name, "A", "+noedns", "+ignore")
            self.assertEqual((len(reply.rdata(type="A")), "tc" in reply.flags), (count, True), reply)

    def test_a_case_sensitive_recursor_is_detected(self):
        names = ["database.internal.example", "MyBackend.internal.example", "third.internal.example"]
        for denial in wire.NXDOMAIN, wire.REFUSED, wire.NOERROR:
            with self.subTest(denial=denial):
                server = CaseSensitive(names, denial)
                agent = self.start(server)
                for number in range(12):
                    self.assertEqual(agent.dig(f"missing-{number}.internal.example").answer, [])
                for name in "www.example.com", *names[:2]:
                    self.assertEqual(agent.dig(name).rdata(), ["192.0.2.1"])
                self.assertIn("case-sensitive", self.lacks(agent))
                agent.wait_for_log("recursor_randomize_case")
                self.assertEqual(agent.dig(names[2]).rdata(), ["192.0.2.1"])
                self.assertEqual(server.spellings_of(names[2]), {wire.name(names[2])})

    def test_a_key_turns_random_case_off(self):
        name = "database.internal.example"
        server = CaseSensitive([name])
        agent = self.start(server, recursor_randomize_case=False)
        self.assertEqual(agent.dig(name.upper()).status, "NXDOMAIN")
        self.assertEqual(agent.dig(name).rdata(), ["192.0.2.1"], "another spelling's denial is not cached")
        self.assertEqual(server.spellings_of(name), {wire.name(name.upper()), wire.name(name)})

    def test_replies_that_involve_a_recursor_are_signed(self):
        server = upstream.Upstream()
        server.add("www.example.com", "A", a("www.example.com"))
        agent = self.start(server, {"db.json": {"service": {"name": "db", "address": "www.example.com"}}},
                           zone_transfer={"keys": [KEY]})
        # Each twice: from the recursor, then from the cache.
        for name in ["www.example.com", "none.example.com", "db.service.consul", "consul.service.consul"] * 2:
            with self.subTest(name):
                said = subprocess.run(["dig", "-r", "+timeout=20", "-y", KEY, "-p", str(agent.dns_port), "@127.0.0.1", name],
                                      stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=True).stdout
                self.assertIn("TSIG PSEUDOSECTION", said)
                self.assertNotIn("verify", said)

    def test_a_cached_reply_keeps_nothing_of_an_earlier_client(self):
        server = upstream.Upstream()
        server.add("www.example.com", "A", *(a("www.example.com", last) for last in (1, 2, 3)))
        agent = self.start(server)
        first = set()
        for round_number in range(20):
            for name, options in ("www.example.com", ["+cookie"]), ("WWW.Example.COM", ["+noedns"]):
                reply = agent.dig(name, "A", *options)
                self.assertEqual({record.owner for record in reply.answer}, {name + "."})
                self.assertEqual(reply.edns is None, "+noedns" in options)
                self.assertNotIn("mismatch", reply.text)
                first.add(reply.answer[0].rdata)
            self.assertEqual(agent.metric("pharos_cache_hits_total"), 2 * round_number + 1)
        self.assertEqual(len(first), 3, "each address comes first at times")
        self.assertGreaterEqual(agent.metric("pharos_dns_fast_path_total"), 39)


if __name__ == "__main__":
    support.main()
