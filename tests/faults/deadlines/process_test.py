"""How long an agent takes to start, to restart in place and to stop."""
import signal

from tests.support import namespace

namespace.enter()
from tests import support
from tests.faults.deadlines.base import AT_ONCE, SETUP_SECONDS, DeadlineTest
from tests.support import Agent, askers, secured, until, wire
from tests.support.secured import MANAGER, READS, SERVER_IP, deny, must

START_SECONDS = 2
RESTART_SECONDS = 5
CATALOG_WAIT_SECONDS, HELD_QUERY_SECONDS = 2, 1.5
HANDOVER_SECONDS = 3
LEAVE_SECONDS = 10  # Docker then sends SIGKILL.


class Process(DeadlineTest):
    def test_a_development_agent_starts_and_stops(self):
        for how in signal.SIGINT, signal.SIGTERM:
            with self.within(START_SECONDS, "it starts"):
                agent = self.enterContext(Agent())
                until(lambda: agent.leader() and agent.get("catalog/nodes"), "it is ready")
            with self.within(AT_ONCE, f"it stops on {how.name}"):
                agent.stop(how)

    def test_a_new_client_answers_at_ready(self):
        server = secured.start_server(self.cluster)
        secured.register(server, "web", "192.0.2.7")
        narrow = secured.make_token(server, READS + 'service "hidden" { policy = "deny" }')
        for number, replica in (10, "full"), (11, "on-demand"):
            client = self.cluster.start(replica, f"127.0.0.{number}", retry_join=[SERVER_IP], catalog_replica=replica,
                                        acl=deny(agent=MANAGER, dns=narrow), services=[{"name": replica, "token": MANAGER}])
            self.assertEqual(client.addresses("web.service.consul"), ["192.0.2.7"])
            self.assertEqual(client.addresses(f"{replica}.service.consul"), [client.address])
            self.assertEqual(must(client, "GET", "acl/token/self")["SecretID"], MANAGER)

    def test_an_agent_without_a_quorum_starts(self):
        for number, role in (2, {}), (3, {"server": True, "bootstrap_expect": 3}):
            with self.within(CATALOG_WAIT_SECONDS + AT_ONCE, "it reports READY"):
                agent = self.start(number, retry_join=["127.0.0.99"], **role)
                until(lambda: self.resolve(agent, "example.org"), "it answers")
                self.assertEqual(self.resolve(agent, "web.service.consul", HELD_QUERY_SECONDS + 0.25).rcode, wire.SERVFAIL)
                agent.wait_started()
            self.assertEqual(self.resolve(agent, "web.service.consul").rcode, wire.SERVFAIL)

    def test_a_stop_does_not_wait_for_the_first_catalog(self):
        agent = self.start(2, retry_join=["127.0.0.99"])
        until(lambda: agent.get("agent/self"), "its port is open")
        with self.within(AT_ONCE, "it stops"):
            agent.stop()

    def test_servers_stop_with_and_without_a_quorum(self):
        *servers, client = self.start_datacenter(3, 1, leave_on_terminate=False)
        for server in sorted(servers, key=lambda each: each.raft_address != client.leader()):
            with self.within(HANDOVER_SECONDS + AT_ONCE, f"{server.name} stops"):
                server.stop()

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
