"""`dns_config.records`: what the agent answers itself, where CNAMEs lead, and who may ask."""
import json
import socket
import unittest

from tests import support
from tests.support import Agent, encrypted_dns, secured, until, upstream, wire
from tests.support.dns_client import dig_all
from tests.support.steering import VERSIONS, add_instance, split, write

NAS, WEB, PUBLIC = "10.0.0.2", "10.0.0.1", "203.0.113.9"
RECORDS = [f"nas.corp.example A {NAS}", "nas.corp.example TXT \"a b\"", "*.apps.corp.example 30 CNAME nas.corp.example",
           "git.corp.example CNAME web.service.consul", "gone.corp.example CNAME none.service.consul",
           "out.corp.example CNAME private.example", "lab.corp.example CNAME db.lab.example",
           "self.corp.example CNAME localhost", "hosted.corp.example CNAME hosted.service.consul",
           "round.corp.example CNAME round.service.consul", "back.corp.example CNAME to-git.example",
           "2.0.0.10.in-addr.arpa PTR nas.corp.example", "1.0.0.10.in-addr.arpa PTR other.corp.example"]
SERVICES = {"services.json": {"services": [{"name": name, "address": address, "port": 80} for name, address in {
    "web": WEB, "hosted": "x.apps.corp.example", "far": "to-nas.example", "round": "round.corp.example"}.items()]}}


def address(name, text):
    return wire.record(name, "A", 60, socket.inet_aton(text))


def alias(name, target):
    return wire.record(name, "CNAME", 60, wire.name(target))


class RecordsTest(unittest.TestCase):
    maxDiff = None

    def start(self, dns_config=None, **config):
        self.agent = self.enterContext(Agent({"dns_config": {"records": RECORDS, **upstream.PATIENT, **(dns_config or {})}, **config},
                                             SERVICES))
        until(lambda: self.agent.addresses("web.service.consul"), "web resolves")
        return self.agent

    def reload(self, **dns_config):
        return secured.reload(self.agent, dns_config={**self.agent.settings["dns_config"], **dns_config})

    def assert_answers(self, rows):
        """Each row is a name, a type, and the status followed by the data of the answer section."""
        replies = dig_all(self.agent.dns_port, [row[:2] for row in rows])
        self.assertEqual([(*row[:2], " ".join([reply.status, *(record.rdata for record in reply.answer)]))
                          for row, reply in zip(rows, replies)], rows)


class WithoutRecursors(RecordsTest):
    ROWS = [("NAS.corp.example", "A", f"NOERROR {NAS}"),
            ("nas.corp.example", "TXT", 'NOERROR "a b"'),
            ("nas.corp.example", "AAAA", "NOERROR"),
            ("corp.example", "A", "REFUSED"),
            ("a.b.apps.corp.example", "A", f"NOERROR nas.corp.example. {NAS}"),
            ("git.corp.example", "A", f"NOERROR web.service.consul. {WEB}"),
            ("git.corp.example", "AAAA", "NOERROR web.service.consul."),
            ("git.corp.example", "CNAME", "NOERROR web.service.consul."),
            ("git.corp.example", "SRV", "NOERROR web.service.consul. 1 1 80 0a000001.addr.dc1.consul."),
            ("gone.corp.example", "A", "NXDOMAIN none.service.consul."),
            ("out.corp.example", "A", "NOERROR private.example."),
            ("self.corp.example", "A", "NOERROR localhost. 127.0.0.1"),
            ("hosted.service.consul", "A", f"NOERROR x.apps.corp.example. nas.corp.example. {NAS}"),
            ("hosted.corp.example", "A", f"NOERROR hosted.service.consul. x.apps.corp.example. nas.corp.example. {NAS}"),
            ("round.service.consul", "A", "NOERROR round.corp.example. round.service.consul."),
            ("2.0.0.10.in-addr.arpa", "PTR", "NOERROR nas.corp.example."),
            ("1.0.0.10.in-addr.arpa", "PTR", "NOERROR web.service.dc1.consul.")]

    def test_records_answer_on_both_paths(self):
        agent = self.start()
        self.assert_answers(self.ROWS)
        self.assertEqual(agent.dig("hosted.service.consul", "SRV").rdata("additional", "A"), [NAS])
        self.assertIn("aa", agent.dig("git.corp.example").flags)
        self.assertEqual(agent.dig("round.corp.example").rdata(type="A"), [])
        self.assertEqual(self.reload(disable_compression=True)[0], 200)
        self.assert_answers(self.ROWS)

    def test_only_clients_that_may_recurse_get_them(self):
        agent = self.start({"allow_recursion": ["192.0.2.0/24"]})
        self.assert_answers([("nas.corp.example", "A", "REFUSED"), ("git.corp.example", "A", "REFUSED"),
                             ("2.0.0.10.in-addr.arpa", "PTR", "REFUSED"), ("web.service.consul", "A", f"NOERROR {WEB}")])
        self.assertIn("not in dns_config.allow_recursion", agent.cli("explain", "nas.corp.example", one_line=True)[1])

    def test_explain_and_the_query_log_name_the_record(self):
        agent = self.start()
        for name, texts in {"nas.corp.example": ["nas.corp.example. has an own record", NAS],
                            "git.corp.example": ["own CNAME record to web.service.consul.", "1 healthy", WEB],
                            "out.corp.example": ["no recursor is configured for its target"],
                            "hosted.service.consul": ["x.apps.corp.example., which has an own record"]}.items():
            output = agent.cli("explain", name, one_line=True)[1]
            for text in texts:
                self.assertIn(text, output)
        log = agent.folder / "queries"
        self.assertEqual(secured.reload(agent, query_log={"file": str(log), "sample": 1})[0], 200)
        sources = {"nas.corp.example.": "record", "git.corp.example.": "record", "web.service.consul.": "zone"}
        for name in sources:
            agent.dig(name)
        until(lambda: log.read_text().count("\n") == len(sources), "each query has its line")
        self.assertEqual({line["name"]: line["source"] for line in map(json.loads, log.read_text().splitlines())}, sources)

    def test_a_bad_record_is_quoted_and_changes_nothing(self):
        agent = self.start()
        bad = "_a._tcp.example SRV 0 0 99999 nas.corp.example"
        status, text = self.reload(records=[bad])
        self.assertNotEqual(status, 200)
        self.assertIn(bad, text)
        self.assertEqual(agent.addresses("nas.corp.example"), [NAS])
        status, text = agent.cli("validate", agent.config_path, one_line=True)
        self.assertEqual(status, 1)
        self.assertIn(f'"{bad}": 99999 is out of range', text)

    def test_a_cname_to_a_large_split_is_not_truncated(self):
        agent = self.start({"records": ["shop.corp.example CNAME shop.service.consul"]})
        for number in range(160):
            add_instance(agent, "shop", f"10.1.0.{number}", 1 + number % 2)
        write(agent, "resolver", "shop", Subsets=VERSIONS)
        split(agent, "shop", 10)
        reply = agent.dig("shop.corp.example", "A", "+ignore", "+bufsize=1232")
        self.assertNotIn("tc", reply.flags, "the retry would draw again")
        self.assertGreater(len(reply.answer), 60)

    def test_the_services_part_of_a_chain_is_signed(self):
        agent = self.start({"dnssec": {"enabled": True}})
        until(lambda: "RRSIG" in agent.dig("web.service.consul", "A", "+dnssec").types("answer"), "the agent signs")
        self.assertEqual(agent.dig("git.corp.example", "A", "+dnssec").types("answer"), ["CNAME", "A", "RRSIG"])
        self.assertEqual(agent.dig("nas.corp.example", "A", "+dnssec").types("answer"), ["A"])


class WithRecursors(RecordsTest):
    def setUp(self):
        self.recursor, lab = self.enterContext(upstream.Upstream()), self.enterContext(upstream.Upstream())
        for name in "nas.corp.example", "corp.example", "x.nas.corp.example":
            self.recursor.add(name, "A", address(name, PUBLIC))
        self.recursor.add("private.example", "A", address("private.example", "10.0.0.8"))
        self.recursor.add("to-nas.example", "A", alias("to-nas.example", "nas.corp.example"), address("nas.corp.example", PUBLIC))
        self.recursor.add("to-git.example", "A", alias("to-git.example", "git.corp.example"), rcode=wire.NXDOMAIN)
        lab.add("db.lab.example", "A", address("db.lab.example", "10.0.0.9"))
        self.start(recursors=[self.recursor.address], forward_zones={"lab.example": [lab.address]})

    def test_cnames_lead_out_and_in_and_a_reload_applies_at_once(self):
        rows = [("nas.corp.example", "A", f"NOERROR {NAS}"),
                ("corp.example", "A", f"NOERROR {PUBLIC}"),
                ("x.nas.corp.example", "A", f"NOERROR {PUBLIC}"),
                ("out.corp.example", "A", "NOERROR private.example. 10.0.0.8"),
                ("lab.corp.example", "A", "NOERROR db.lab.example. 10.0.0.9"),
                ("to-nas.example", "A", f"NOERROR nas.corp.example. {NAS}"),
                ("to-git.example", "A", f"NOERROR git.corp.example. web.service.consul. {WEB}"),
                ("back.corp.example", "A", f"NOERROR to-git.example. git.corp.example. web.service.consul. {WEB}"),
                ("far.service.consul", "A", f"NOERROR to-nas.example. nas.corp.example. {NAS}")]
        self.assert_answers(rows)
        self.assertEqual(self.recursor.asked("nas.corp.example"), 0)
        self.assertEqual(self.reload(records=[])[0], 200)
        self.assert_answers([("nas.corp.example", "A", f"NOERROR {PUBLIC}"),
                             ("to-nas.example", "A", f"NOERROR nas.corp.example. {PUBLIC}"),
                             ("far.service.consul", "A", f"NOERROR to-nas.example. nas.corp.example. {PUBLIC}"),
                             ("git.corp.example", "A", "NXDOMAIN")])
        self.assertEqual(self.reload(records=RECORDS)[0], 200)
        self.assert_answers(rows)

    def test_rebinding_protection_spares_records_but_not_a_strangers_alias(self):
        self.assertEqual(self.reload(rebind_protection=True)[0], 200)
        self.assert_answers([("nas.corp.example", "A", f"NOERROR {NAS}"),
                             ("git.corp.example", "A", f"NOERROR web.service.consul. {WEB}"),
                             ("out.corp.example", "A", "NOERROR private.example. 10.0.0.8"),
                             ("private.example", "A", "NOERROR"), ("to-nas.example", "A", "NOERROR")])


class Transports(encrypted_dns.EncryptedDnsTest):
    def test_tcp_tls_and_https(self):
        agent = self.start(dns_config={"records": RECORDS})
        for name, wanted in ("nas.corp.example", NAS), ("git.corp.example", encrypted_dns.WEB_ADDRESS):
            self.assertEqual(agent.dig(name, "A", "+tcp").rdata(type="A"), [wanted])
            for transport, _, connect in self.both():
                self.assertEqual(encrypted_dns.addresses_in(connect().ask(wire.query(name))), [wanted], transport)


if __name__ == "__main__":
    support.main()
