"""The matrix notices an outage. Each test runs the control cell with a defect that the manual's table does not allow."""
import signal
import socketserver
import subprocess
import threading
import time
import unittest

from tests.support import grpc_client, namespace

grpc_client.use_debian_python()
namespace.enter()
STUBS = grpc_client.make_stubs(["proto/discovery.proto"])
from tests import support
from tests.faults.failures import availability, cells, phases
from tests.faults.failures.base import SECONDS, NoFault
from tests.support import lookups, send_signal, until, wire


class OneDroppedQuery(NoFault):
    def begin(self):
        rule = f"ip daddr {self.victim.address} udp dport {self.victim.dns_port} counter drop"
        subprocess.run(["nft", f"table ip judge {{ chain input {{ type filter hook input priority 0; {rule}; }}; }}"], check=True)
        try:
            until(lambda: b"packets 0 " not in subprocess.check_output(["nft", "list table ip judge"]), "a query is dropped", SECONDS)
        finally:
            subprocess.run(["nft", "delete table ip judge"], check=True)


class DeniedName(NoFault):
    def begin(self):
        self.victim.must_eventually("PUT", f"agent/service/maintenance/{self.victim.service('http')}?enable=true")


class Proxy(NoFault):
    """From intercept() on, the victim's replies pass through rewrite()."""

    def intercept(self):
        port = self.victim.dns_port

        def handle(request, client, unused):
            query, listener = request
            with wire.udp(port, self.victim.address) as agent:
                agent.send(query)
                listener.sendto(self.rewrite(query, agent.recv(65535)), client)
        server = self.enter_context(socketserver.UDPServer((self.victim.address, 0), handle))
        threading.Thread(target=server.serve_forever).start()
        self.callback(server.shutdown)
        self.victim.ports["dns"] = server.server_address[1]

    def end(self):
        pass


class FrozenCatalog(Proxy):
    def begin(self):
        self.rewrite = {}.setdefault
        self.intercept()
        self.victim.resolve(self.victim.name_of("moved"))


class ServfailAfterRestart(Proxy):
    """Only for a few queries, so that the checks that wait for a right answer do not notice."""

    rcode, remaining = wire.SERVFAIL, 3

    def rewrite(self, query, reply):
        if not self.remaining:
            return reply
        self.remaining -= 1
        stale = wire.opt(options=wire.option(wire.EXTENDED_ERROR, lookups.STALE.to_bytes(2, "big")))
        return wire.header(flags=wire.QR | self.rcode, additional=1) + query[12:-len(wire.opt())] + stale

    def start_victim(self):
        self.victim.start()
        until(lambda: self.victim.resolve(self.victim.name_of("file")).addresses, "it has started", SECONDS)
        self.intercept()
        until(lambda: self.remaining < type(self).remaining, "a reply is replaced", SECONDS)


class StaleDenialAfterRestart(ServfailAfterRestart):
    rcode = wire.NXDOMAIN


class StalledMachine(NoFault):
    def begin(self):
        processes = [self.deployment.clock.echo, *(agent.process for agent in self.deployment.agents)]
        for process in processes:
            send_signal(process, signal.SIGSTOP)
        time.sleep(availability.REPLY_SECONDS + 2)
        for process in reversed(processes):
            send_signal(process, signal.SIGCONT)


class Judge(unittest.TestCase):
    def expect_failure(self, fault, when, message):
        with self.assertRaisesRegex((AssertionError, RuntimeError), message):
            phases.run(cells.Cell(fault, "client_agent", when, "defaults"))

    def test_one_dropped_query_fails(self):
        self.expect_failure(OneDroppedQuery, "running", "client: no answer for")

    def test_a_denied_name_fails(self):
        self.expect_failure(DeniedName, "running", "a denial for http-client")

    def test_a_frozen_catalog_fails(self):
        self.expect_failure(FrozenCatalog, "running", "has_changes_or_says_stale at client")

    def test_a_restart_does_not_excuse_servfail(self):
        self.expect_failure(ServfailAfterRestart, "restarted", "client: SERVFAIL for")

    def test_a_restart_does_not_excuse_a_stale_denial(self):
        self.expect_failure(StaleDenialAfterRestart, "restarted", "client: a denial for .*stale=True")

    def test_a_stalled_machine_passes(self):
        phases.run(cells.Cell(StalledMachine, "client_agent", "running", "defaults"))


if __name__ == "__main__":
    support.main()
