"""How long an agent takes to start, to restart in place and to stop."""
import signal

from tests.support import namespace

namespace.enter()
from tests import support
from tests.deadlines.base import AT_ONCE, SETUP_SECONDS, DeadlineTest
from tests.support import Agent, askers, until, wire

START_SECONDS = 2
RESTART_SECONDS = 5
LEAVE_SECONDS = 10  # Docker then sends SIGKILL.


class Process(DeadlineTest):
    def test_a_development_agent_starts_and_stops(self):
        for how in signal.SIGINT, signal.SIGTERM:
            with self.within(START_SECONDS, "it starts"):
                agent = self.enterContext(Agent())
                until(lambda: agent.leader() and agent.get("catalog/nodes"), "it is ready")
            with self.within(AT_ONCE, f"it stops on {how.name}"):
                agent.stop(how)

    def test_a_stop_waits_for_no_query_connection_or_script(self):
        server, = self.start_datacenter(1, 0, enable_script_checks=True)
        started = server.folder / "started"
        server.register("slow", Check={"Args": ["sh", "-c", f"touch {started}; sleep 600"], "Interval": "1s", "Timeout": "500s"})
        self.enterContext(wire.Tcp(server.dns_port, server.address))
        self.enterContext(wire.Tcp(server.ports["http"], server.address))
        server.write("queries", f"{server.service_name} A\nmissing.service.consul A\n")
        with askers.running("dnsperf", "-s", server.address, "-p", str(server.dns_port), "-d", server.folder / "queries", "-l", "600"):
            until(lambda: started.exists() and server.metric('pharos_dns_queries_total{transport="udp"}') > 1000, "it is busy")
            with self.within(AT_ONCE, "a busy server stops"):
                server.stop()

    def test_a_client_agent_leaves_dns_and_stops(self):
        server, client = self.start_datacenter(1, 1)
        with self.always_resolving([server]):
            with self.within(LEAVE_SECONDS, "a client agent stops"):
                client.stop()
            with self.within(AT_ONCE, "its service is gone"):
                until(lambda: self.resolve(server, client.service_name).rcode == wire.NXDOMAIN, "a denial", SETUP_SECONDS)

    def test_a_restart_in_place_delays_no_lookup(self):
        agents = self.start_datacenter(1, 1)
        with self.always_resolving(agents):
            for agent in agents:
                with self.within(RESTART_SECONDS, f"{agent.name} restarts"):
                    status, said = agent.cli("reload", "-restart")
                self.assertEqual(status, 0, said)
                until(lambda: agent.log().count("Starting Pharos agent") == 2, "the new program runs")


if __name__ == "__main__":
    support.main()
