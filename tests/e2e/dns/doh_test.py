"""The HTTP of DNS over HTTPS (RFC 8484), in both versions."""
import base64
import http.client
import struct
import threading

from tests import support
from tests.support import secured, until, upstream, wire
from tests.support.encrypted_dns import TYPE, WEB, WEB_ADDRESS, EncryptedDnsTest, addresses_in, get_target

VERSIONS = "1.1", "2"


class Doh(EncryptedDnsTest):
    def start_with_recursor(self, **dns_config):
        self.outside = self.enterContext(upstream.Upstream())
        return self.start(recursors=[self.outside.address], dns_config=upstream.PATIENT | dns_config)

    def test_get_and_post_need_no_accept_header_and_no_id(self):
        self.start()
        # The three lengths that base64 distinguishes.
        queries = [wire.query(WEB, ident=0, edns=wire.opt(options=wire.option(65001, b"\xff" * i))) for i in range(3)]
        for version in VERSIONS:
            for query in queries:
                padded = "/dns-query?ct&dns=" + base64.urlsafe_b64encode(query).decode().replace("=", "%3D")
                for reply in (self.curl(version, get_target(query)), self.curl(version, "/dns-query", body=query),
                              self.curl(version, padded, "-H", f"Content-Type: {TYPE}")):
                    self.assertEqual((reply.status, reply.headers["content-type"]), (200, TYPE))
                    self.assertEqual(int(reply.headers["content-length"]), len(reply.body))
                    self.assertEqual((wire.Head(reply.body).ident, addresses_in(reply.body)), (0, [WEB_ADDRESS]))

    def test_a_client_without_alpn_gets_http_1_1_and_keeps_its_connection(self):
        self.start()
        client = http.client.HTTPSConnection("localhost", self.https_port, context=self.context(), timeout=20)
        self.addCleanup(client.close)
        for _ in range(200):
            client.request("GET", get_target(wire.query(WEB)))
            self.assertEqual(addresses_in(client.getresponse().read()), [WEB_ADDRESS])
        self.assertEqual(self.handshakes("https", "full"), 1)

    def test_every_dns_answer_has_status_200(self):
        self.start_with_recursor()
        self.outside.rcode = wire.SERVFAIL
        for version in VERSIONS:
            for query, rcode in ((wire.query("none.service.consul"), wire.NXDOMAIN), (wire.query("example.com"), wire.SERVFAIL),
                                 (wire.query(WEB)[:-1] + b"\3", wire.REFUSED), (wire.header(), wire.FORMERR),
                                 (wire.header() + wire.name("consul") + struct.pack("!HH", 252, 1), wire.NOTIMP)):
                reply = self.curl(version, "/dns-query", body=query)
                self.assertEqual((reply.status, wire.rcode(reply.body), reply.headers["cache-control"]), (200, rcode, "max-age=0"))

    def test_other_requests_get_an_error(self):
        agent = self.start()
        query = wire.query(WEB)
        largest = wire.query(WEB, edns=wire.opt(options=wire.option(wire.PADDING, bytes(65535 - len(query) - 15))))
        rows = [(400, "/dns-query", (), None), (400, "/dns-query?dns=!", (), None), (400, "/dns-query?dns=%", (), None),
                (400, "/dns-query?name=web&type=A", (), None), (400, "/dns-query", (), b""),
                (400, "/dns-query", (), wire.query(WEB, flags=wire.QR)),
                (404, "/v1/agent/self", (), None), (404, "/", (), None),
                (405, "/dns-query", ("-X", "PUT"), query), (405, get_target(query), ("--head",), None),
                (413, "/dns-query", (), largest + b"\0"), (413, "/dns-query", (), bytes(1 << 20)),
                (415, "/dns-query", ("-H", "Content-Type: application/json"), query), (200, "/dns-query", (), largest)]
        for version in VERSIONS:
            for status, target, options, body in rows:
                reply = self.curl(version, target, *options, body=body)
                self.assertEqual(reply.status, status, (version, target, options, reply.body))
                self.assertEqual(reply.headers.get("allow"), "get, post" if status == 405 else None)
        self.assertEqual(agent.metric("pharos_dns_https_rejected_total"), 2 * (len(rows) - 1))

    def test_max_age_is_the_smallest_ttl(self):
        self.start_with_recursor(service_ttl={"web": "7s"}, soa={"min_ttl": 5})
        for version in VERSIONS:
            alias = f"v{version[0]}.example.com"
            self.outside.add(alias, "A", wire.record(alias, "CNAME", 300, wire.name("db.example.com")),
                             wire.record("db.example.com", "A", 40, bytes([192, 0, 2, 1])))
            for name, pattern in (WEB, "7"), ("none.service.consul", "5"), ("agent-1.node.consul", "0"), (alias, "40|3[0-9]"):
                self.assertRegex(self.curl(version, get_target(wire.query(name))).headers["cache-control"], f"^max-age=({pattern})$")

    def test_only_a_trusted_proxy_names_the_client(self):
        agent = self.start_with_recursor(allow_recursion=["127.0.0.1", "192.0.2.1"])

        def outcome(version, *lines):
            reply = self.curl(version, get_target(wire.query("example.com")),
                              *(word for line in lines for word in ("-H", f"X-Forwarded-For: {line}")))
            return wire.rcode(reply.body) if reply.status == 200 else reply.status
        for version in VERSIONS:
            self.assertEqual(outcome(version, "203.0.113.9"), wire.NXDOMAIN)
        self.assertEqual(secured.reload(agent, dns_config={**agent.settings["dns_config"], "trusted_proxies": ["127.0.0.0/24"]})[0], 200)
        for version in VERSIONS:
            for lines, expected in (((), wire.REFUSED), (["203.0.113.9"], wire.REFUSED), (["192.0.2.1, 127.0.0.9"], wire.NXDOMAIN),
                                    (["192.0.2.1, 203.0.113.9"], wire.REFUSED), (["192.0.2.1", "203.0.113.9"], wire.REFUSED),
                                    (["127.0.0.1"], wire.REFUSED), (["unknown"], 400)):
                self.assertEqual(outcome(version, *lines), expected, (version, lines))

    def test_streams_that_were_reset_still_count_while_their_queries_wait(self):
        agent = self.start_with_recursor(threads=1)
        self.outside.hold = threading.Event()
        connection = self.http2()
        for i in range(128):
            stream = connection.next_stream
            connection.send(wire.query(f"{i}.example.com"))
            until(lambda: self.outside.asked(f"{i}.example.com"), "the query is forwarded", pause=0.001)
            connection.reset(stream)
        connection.send(wire.query(WEB))
        self.assert_resolves(self.http2())
        self.assertEqual(agent.metric('pharos_dns_queries_total{transport="https"}'), 128 + 1)
        self.outside.hold.set()
        self.assertEqual(addresses_in(connection.receive()), [WEB_ADDRESS])


if __name__ == "__main__":
    support.main()
