"""Debian's name servers as secondaries of large zones."""
import http.client
import itertools
import json
import signal
import time
import unittest

from tests import support
from tests.support import Agent, large_catalog, namespace, secondaries, until

namespace.enter()

CHANGES_PER_SECOND, CHANGE_SECONDS = 1000, 10
CHANGES_PER_REQUEST = 25  # Of one node.
TRANSFER_SECONDS = 300


class LargeZones(unittest.TestCase):
    def start(self, make_agent):
        ports = support.free_ports(len(secondaries.ALL))
        self.agent = self.enterContext(make_agent({"log_level": "WARN", "dns_config": {"zone_transfer": {
            "allow": ["127.0.0.1"], "notify": [f"127.0.0.1:{port}" for port in ports]}}}))
        self.all = [kind(self.agent.dns_port, port) for kind, port in zip(secondaries.ALL, ports)]
        self.marks = itertools.count()

    def register(self, bodies):
        connection = http.client.HTTPConnection("127.0.0.1", self.agent.ports["http"], timeout=60)
        self.addCleanup(connection.close)
        for body in bodies:
            connection.request("PUT", "/v1/catalog/register", json.dumps(body))
            self.assertEqual(connection.getresponse().read().strip(), b"true")

    def wait_until_all_follow(self):
        node = f"mark-{next(self.marks)}"
        self.register([{"Node": node, "Address": "10.0.0.1"}])
        for secondary in self.all:
            try:
                until(lambda: secondary.dig(f"{node}.node.consul").rdata(), f"{secondary.program} has {node}",
                          TRANSFER_SECONDS, pause=0.5)
            except AssertionError:
                print(secondary.log())
                raise

    def check_equal(self, records_min):
        ours, serial = secondaries.transfer(self.agent.dns_port)
        self.assertGreater(len(ours), records_min)
        for secondary in self.all:
            with self.subTest(secondary=secondary.program):
                theirs, their_serial = secondary.records()
                self.assertEqual((their_serial, list(ours - theirs)[:5], list(theirs - ours)[:5]), (serial, [], []))

    def test_100000_instances_change_while_a_secondary_is_cut_off(self):
        def failures():
            began = time.monotonic()
            for i in range(0, CHANGES_PER_SECOND * CHANGE_SECONDS, CHANGES_PER_REQUEST):
                time.sleep(max(0, began + i / CHANGES_PER_SECOND - time.monotonic()))
                instance, first = divmod(i, large_catalog.SERVICES)
                checks = [large_catalog.check_body(first + n, instance, "critical")["Check"]
                          for n in range(CHANGES_PER_REQUEST)]
                yield {"Node": checks[0]["Node"], "SkipNodeUpdate": True, "Checks": checks}

        self.start(large_catalog.LargeAgent)
        for secondary in self.all:
            self.enterContext(secondary)
        self.wait_until_all_follow()
        self.all[0].signal(signal.SIGSTOP)
        began = time.monotonic()
        self.register(failures())
        print(f"{CHANGES_PER_SECOND * CHANGE_SECONDS / (time.monotonic() - began):.0f} changes a second")
        self.all[0].signal(signal.SIGCONT)
        self.wait_until_all_follow()
        self.check_equal(large_catalog.SERVICES * large_catalog.INSTANCES)

    def test_a_service_that_no_message_holds_keeps_nobody_from_the_zone(self):
        self.start(Agent)
        self.register({"Node": f"{'n' * 50}-{i}", "Address": f"10.1.{i // 256}.{i % 256}",
                       "Service": {"Service": "big", "Port": 80}} for i in range(1500))
        for secondary in self.all:
            self.enterContext(secondary)
        self.wait_until_all_follow()
        self.check_equal(1500)
        for secondary in self.all:
            with self.subTest(secondary=secondary.program):
                self.assertEqual(len(secondary.dig("big.service.consul", "A", "+tcp", seconds=20).answer), 1500)


support.main()
