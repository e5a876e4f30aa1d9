"""Five validators in front of an agent that signs, and what its clients without DO see."""
import collections
import json
import re
import socket
import unittest

from tests import support
from tests.support import Agent, behind, dnssec, until, upstream, validators, wire
from tests.support.behind import instances
from tests.support.dnssec import SIGNS
from tests.support.validators import DATA, NODATA, NXDOMAIN


class SignedOutside(behind.Resolver):
    """Knot DNS with a signed zone example.net, as the agent's recursor."""

    program = "knotd"

    def __init__(self):
        super().__init__("", 0)

    def arguments(self, config_path):
        (self.folder / "zone").write_text(
            "$TTL 60\n@ SOA ns hostmaster 1 60 60 600 60\n@ NS ns\nns A 192.0.2.53\ndb A 192.0.2.1\ndb A 192.0.2.2\n"
            "www CNAME db\n*.wild A 192.0.2.3\nold DNAME new\ndb.new A 192.0.2.4\nback CNAME web.service.consul.\n"
            "*.in CNAME web.service.consul.\ngone CNAME gone.service.consul.\n")
        return ["-c", config_path]

    def config(self):
        return f"""
server:
  rundir: {self.folder}
  listen: 127.0.0.1@{self.port}
database:
  storage: {self.folder}
policy:
  - id: signed
    cds-cdnskey-publish: always
zone:
  - domain: example.net
    file: {self.folder}/zone
    dnssec-signing: on
    dnssec-policy: signed
"""

    def anchors(self):
        [cds] = until(lambda: support.dig(self.port, "example.net", "CDS").rdata(), "Knot has signed the zone")
        return validators.parse_anchors(f"example.net. IN DS {cds}")


def anchors_of(agent):
    until(lambda: agent.dig("consul", "DNSKEY", "+dnssec").status == "NOERROR", "the agent has its keys")
    return dnssec.anchors_of(agent)


class ConsulProfile(unittest.TestCase):
    dns_config = {}
    # A resolver that has cached a service's CNAME applies it to SRV too, so `srv` is asked for nothing else.
    external = {"db": "db", "srv": "db", "www": "www", "wild": "x.wild", "moved": "db.old", "nowhere": "missing",
                "back": "back", "wildback": "x.in", "gone-back": "gone"}

    @classmethod
    def setUpClass(cls):
        outside = cls.enterClassContext(SignedOutside())
        services = validators.SERVICES + [
            each for name, host in cls.external.items() for each in instances(name, f"{host}.example.net")]
        cls.agent = cls.enterClassContext(Agent(
            {"dns_config": SIGNS | cls.dns_config, "alt_domain": "sd.test-domain", "node_meta": {"rack": "r1"},
             "recursors": [f"127.0.0.1:{outside.port}"]}, {"services.json": {"services": services}}))
        cls.agent.ask("POST", "/v1/query", {"Name": "best", "Service": {"Service": "web"}})
        cls.anchors = anchors_of(cls.agent) + outside.anchors()
        cls.validators = [cls.enterClassContext(kind(cls.agent.dns_port, cls.anchors)) for kind in validators.ALL]

    def check(self, expected, without=()):
        for validator in self.validators:
            if not isinstance(validator, without):
                with self.subTest(validator=type(validator).__name__):
                    self.assertFalse(validators.failures(validator, expected))

    def test_every_form_of_name(self):
        self.check([*validators.forms("dc1", "agent-1"), ("agent-1.node.consul", "TXT", DATA), ("best.query.consul", "SRV", DATA),
                    ("ns.consul", "A", DATA), ("web\\000.service.consul", "A", NXDOMAIN), ("*.service.consul", "A", NXDOMAIN),
                    ("a" * 63 + ".service.consul", "A", NXDOMAIN), ("primary.web.service.consul", "A", DATA)])

    def test_the_alternative_domain(self):
        self.check(validators.forms("dc1", "agent-1", "sd.test-domain")[::4])

    def test_a_nodes_cname_answers_for_every_type(self):
        self.agent.ask("PUT", "catalog/register", {"Node": "hosted", "Address": "web.service.consul"})
        until(lambda: self.agent.addresses("hosted.node.consul"), "the node is registered")
        self.check([("hosted.node.consul", "SRV", DATA), ("hosted.node.consul", "MX", NODATA), ("hosted.node.consul", "CNAME", DATA)])

    def test_cnames_within_the_zone(self):
        self.check([("alias.service.consul", "A", DATA), ("alias.service.consul", "AAAA", NODATA),
                    ("alias.service.consul", "CNAME", DATA), ("dangling.service.consul", "A", NXDOMAIN)])

    def test_cnames_into_and_out_of_a_signed_zone(self):
        # delv has one trust anchor at a time.
        self.check([*((f"{name}.service.consul", "A", DATA) for name in ("db", "www", "wild")),
                    ("db.service.consul", "AAAA", NODATA), ("srv.service.consul", "SRV", DATA),
                    ("nowhere.service.consul", "A", NXDOMAIN)],
                   without=validators.Delv)
        # dnsmasq 2.90 rejects the unsigned CNAME that a DNAME stands for.
        self.check([("moved.service.consul", "A", DATA)], without=(validators.Delv, validators.Dnsmasq))

    def test_cnames_that_leave_the_zone_and_return(self):
        self.check([*((f"{name}.service.consul", *rest) for name in ("back", "wildback") for rest in (("A", DATA), ("AAAA", NODATA))),
                    ("gone-back.service.consul", "A", NXDOMAIN)], without=validators.Delv)

    def test_the_types_of_dnssec_can_be_asked_for(self):
        for name in "consul", "sd.test-domain", "web.service.consul", "service.consul", "dangling.service.consul", "db.service.consul":
            for options in ("+noedns",), ("+edns",), ("+tcp",), ("+dnssec",):
                with self.subTest(name=name, options=options):
                    signature = ["RRSIG"] * ("+dnssec" in options)
                    self.assertEqual(self.agent.dig(name, "NSEC", *options).types("answer"), ["NSEC", *signature])
                    self.assertEqual(set(self.agent.dig(name, "RRSIG", *options).types("answer")), {"RRSIG"})
                    if "service" not in name:
                        self.assertEqual(self.agent.dig(name, "DNSKEY", *options).types("answer"), ["DNSKEY", "DNSKEY", *signature])
        self.check([("six.service.consul", "NSEC", DATA), ("consul", "NSEC", DATA), ("none.service.consul", "NSEC", NXDOMAIN)])
        for validator in self.validators:
            # BIND resolves no query for RRSIG, in any zone.
            if not isinstance(validator, (validators.Delv, validators.Bind)):
                self.assertEqual(support.dig(validator.port, "service.dc1.dc.consul", "RRSIG", "+dnssec").types("answer"), ["RRSIG"])

    def test_a_denial_hides_no_name_below_it(self):
        self.agent.register("tagged", "10.0.0.8", ID="down", Tags=["eu"], Check={"TTL": "1h"})
        self.agent.register("tagged", "10.0.0.9", ID="up", Tags=["west.eu"])
        template = {"Name": "geo-", "Template": {"Type": "name_prefix_match", "Regexp": "^geo-([^.]+)"}, "Service": {"Service": "${match(1)}"}}
        self.addCleanup(self.agent.ask, "DELETE", "query/" + json.loads(self.agent.ask("POST", "query", template).text)["ID"])
        until(lambda: self.agent.addresses("west.eu.tagged.service.consul") and self.agent.addresses("geo-web.query.consul"), "both exist")
        self.check([("eu.tagged.service.consul", "A", NODATA), ("east.eu.tagged.service.consul", "A", NXDOMAIN),
                    ("west.eu.tagged.service.consul", "A", DATA), ("eu.query.consul", "A", NODATA),
                    ("geo-none.eu.query.consul", "A", NODATA), ("geo-web.eu.query.consul", "A", DATA),
                    ("_web._tcp.consul", "AAAA", NODATA), ("_web._tcp.consul", "SRV", DATA), ("_none._tcp.consul", "A", NXDOMAIN)])
        for name in "eu.tagged.service.consul", "eu.query.consul":
            self.assertEqual(self.agent.dig(name).status, "NXDOMAIN")

    def test_a_denial_hides_neither_a_neighbor_nor_another_type(self):
        self.check([("api1.service.consul", "A", NXDOMAIN), ("six.service.consul", "TXT", NODATA)])
        for name in "api0", "api2", "api10":
            self.agent.register(name, "10.0.0.9")
        until(lambda: self.agent.addresses("api10.service.consul"), "the services are registered")
        self.check([*((f"{name}.service.consul", "A", DATA) for name in ("api0", "api2", "api10")), ("six.service.consul", "SRV", DATA)])


class StandardProfileWithTtls(ConsulProfile):
    dns_config = {"profile": "standard", "service_ttl": {"*": "10s"}, "node_ttl": "20s", "soa": {"min_ttl": 30}}


class OneAgent(unittest.TestCase):
    definitions = {"services.json": {"services": validators.SERVICES}}

    def test_a_service_resolves_a_moment_after_its_denial(self):
        with Agent({"dns_config": SIGNS}) as agent, validators.Unbound(agent.dns_port, anchors_of(agent)) as unbound:
            self.assertEqual(unbound.outcome("late.service.consul", "A"), NXDOMAIN)
            agent.register("late", "10.0.0.1")
            until(lambda: agent.addresses("late.service.consul"), "the service is registered")
            self.assertEqual(unbound.outcome("late.service.consul", "A"), DATA)

    def test_the_largest_answer_validates(self):
        services = instances("huge", *(f"10.2.{i // 250}.{i % 250 + 1}" for i in range(2200)))
        with Agent({"dns_config": SIGNS | {"profile": "standard"}}, {"services.json": {"services": services}}) as agent, \
                validators.Unbound(agent.dns_port, anchors_of(agent)) as unbound:
            until(lambda: len(agent.dig("huge.service.consul", "A", "+tcp").answer) == 2200, "all instances are registered")
            self.assertEqual(unbound.outcome("huge.service.consul", "A"), DATA)

    def test_answers_without_do_do_not_change(self):
        questions = [("six.service.consul", "AAAA"), ("six.service.consul", "SRV"), ("missing.service.consul", "A"),
                     ("dangling.service.consul", "A"), ("web.service.consul", "DNSKEY"), ("consul", "ANY"), ("service.consul", "SOA")]

        def answers():
            # The serial of an SOA record below the apex is the present time.
            return [(reply.status, reply.flags, re.sub(r"\b\d{10}\b", "SERIAL", str(reply.answer)), reply.types("authority"), reply.additional)
                    for reply in (agent.dig(name, type, edns) for name, type in questions for edns in ("+edns", "+noedns"))]

        with Agent({}, self.definitions) as agent:
            until(lambda: agent.addresses("many.service.consul"), "the services are registered")
            before = answers()
            self.assertNotIn("RRSIG", agent.dig("six.service.consul", "AAAA", "+dnssec").types("answer"))
            agent.configure(dns_config=SIGNS)
            agent.ask("PUT", "/v1/agent/reload")
            until(lambda: "RRSIG" in agent.dig("six.service.consul", "AAAA", "+dnssec").types("answer"), "the agent signs")
            self.assertEqual(answers(), before)

    def test_a_signed_set_is_shuffled_on_the_fast_path_and_signed_once(self):
        query = wire.query("web.service.consul", edns=wire.opt(flags=0x8000))
        with Agent({"dns_config": SIGNS | {"threads": 1}}, self.definitions) as agent, wire.udp(agent.dns_port) as client:
            anchors_of(agent)
            until(lambda: len(agent.addresses("web.service.consul")) == 2, "the service is registered")
            fast, signatures = agent.metric("pharos_dns_fast_path_total"), agent.metric("pharos_dnssec_signatures_total")
            first = collections.Counter()
            for _ in range(400):
                client.send(query)
                first[wire.records(client.recv(4096))[0][4]] += 1
            self.assertGreater(min(first.values()), 140, first)
            self.assertEqual(len(first), 2)
            self.assertEqual(agent.metric("pharos_dns_fast_path_total") - fast, 400)
            self.assertEqual(agent.metric("pharos_dnssec_signatures_total") - signatures, 1)

    def test_only_our_part_of_a_forwarded_chain_is_signed(self):
        with upstream.Upstream() as recursor, Agent({"dns_config": SIGNS, "recursors": [recursor.address]}, self.definitions) as agent:
            anchors_of(agent)
            until(lambda: len(agent.addresses("web.service.consul")) == 2, "the service is registered")
            recursor.add("www.example.com", "A", wire.record("www.example.com", "CNAME", 60, wire.name("web.service.consul")),
                         rcode=wire.NXDOMAIN)
            reply = agent.dig("www.example.com", "A", "+dnssec")
            self.assertEqual(reply.types("answer"), ["CNAME", "A", "A", "RRSIG"], reply)
            recursor.add("forged.example.com", "A", wire.record("forged.example.com", "CNAME", 60, wire.name("web.service.consul")),
                         wire.record("web.service.consul", "A", 60, socket.inet_aton("192.0.2.66")))
            reply = agent.dig("forged.example.com", "A", "+dnssec")
            self.assertFalse("192.0.2.66" in reply.rdata() and "RRSIG" in reply.types("answer"), reply)


if __name__ == "__main__":
    support.main()
