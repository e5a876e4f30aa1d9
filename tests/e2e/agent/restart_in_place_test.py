"""A restart in the agent's process loses no DNS query."""
import contextlib
import os
import signal
import socket
import threading
import time
import unittest

from tests import support
from tests.support import SERVER, Agent, Cluster, until, upstream, wire

NAME, ADDRESS = "www.example", "192.0.2.9"
SOA = wire.query("consul", "SOA")
SO_TIMESTAMPNS = 35


def addresses(message):
    return [socket.inet_ntoa(rdata) for section, _, _, _, rdata in wire.records(message) if section == "answer"]


class InFlight(unittest.TestCase):
    def setUp(self):
        self.recursor = self.enterContext(upstream.Upstream())
        self.recursor.add(NAME, "A", wire.record(NAME, "A", 60, socket.inet_aton(ADDRESS)))
        self.recursor.hold = threading.Event()

    def start(self):
        return self.enterContext(Agent({"recursors": [self.recursor.address],
                                        "dns_config": {"recursor_timeout": "60s", "recursor_deadline": "60s"}}))

    def restart_until_it_waits(self, agent):
        until(lambda: self.recursor.asked(NAME), "the query is forwarded")
        agent.signal(signal.SIGUSR2)
        until(lambda: "queries in flight" in agent.log() or agent.log().count("agent running!") == 2,
              "the restart begins")
        self.assertEqual(wire.addresses(agent.dns_port, "agent-1.node.consul"), ["127.0.0.1"], "UDP is served meanwhile")

    def test_a_udp_query_gets_the_answer_of_the_recursor(self):
        agent = self.start()
        with wire.udp(agent.dns_port) as client:
            client.send(wire.query(NAME))
            self.restart_until_it_waits(agent)
            self.recursor.hold.set()
            self.assertEqual(addresses(client.recv(512)), [ADDRESS])

    def test_tcp_queries_are_answered(self):
        agent = self.start()
        with wire.Tcp(agent.dns_port) as client:
            second = wire.framed(wire.query("agent-1.node.consul"))
            client.socket.sendall(wire.framed(wire.query(NAME)) + second[:5])
            self.restart_until_it_waits(agent)
            self.recursor.hold.set()
            self.assertEqual(addresses(client.receive()), [ADDRESS])
            client.socket.sendall(second[5:])
            self.assertEqual(addresses(client.receive()), ["127.0.0.1"])
            self.assertTrue(client.is_closed())


class Held(unittest.TestCase):
    @contextlib.contextmanager
    def restarting(self, agent, **config):
        """Within the block, the new program waits to open its query log, and queries wait in the sockets."""
        pipe = agent.folder / "queries"
        os.mkfifo(pipe)
        agent.configure(query_log={"file": str(pipe)}, **config)
        agent.signal(signal.SIGUSR2)
        until(lambda: agent.log().count("Starting Pharos agent") == 2, "the new program runs")
        yield
        self.addCleanup(os.close, os.open(pipe, os.O_RDONLY | os.O_NONBLOCK))

    def test_with_fewer_threads_no_socket_is_left_unread(self):
        with Agent({"dns_config": {"threads": 4}}) as agent:
            # The kernel spreads clients over the sockets by their ports.
            clients = [self.enterContext(wire.udp(agent.dns_port)) for _ in range(32)]
            with self.restarting(agent, dns_config={"threads": 1}):
                for client in clients:
                    client.send(SOA)
            for client in clients:
                self.assertEqual(wire.rcode(client.recv(512)), wire.NOERROR)

    def test_queries_are_not_shed_for_their_age(self):
        with Agent({"dns_config": {"threads": 1}}) as agent:
            client = self.enterContext(wire.udp(agent.dns_port))
            # Makes the kernel note when each datagram of the machine arrives, as an NTP daemon does.
            client.setsockopt(socket.SOL_SOCKET, SO_TIMESTAMPNS, 1)
            with self.restarting(agent):
                for _ in range(600):  # More than a thread reads in one turn of its loop.
                    client.send(SOA)
                time.sleep(0.3)  # Their age is what is tested.
            until(lambda: wire.ask(agent.dns_port, SOA), "a query behind them is answered")
            self.assertEqual(agent.metric('pharos_dns_shed_total{where="socket"}'), 0)


class OtherDatacenter(unittest.TestCase):
    def test_a_query_that_waits_for_a_stalled_one_is_answered(self):
        with Cluster() as cluster, contextlib.ExitStack() as stack:
            one = cluster.start("one", "127.0.0.2", datacenter="one", **SERVER)
            two = cluster.start("two", "127.0.1.2", datacenter="two", retry_join_wan=["127.0.0.2"], **SERVER)
            until(lambda: one.addresses("consul.service.two.consul") == ["127.0.1.2"], "the datacenters meet")
            two.signal(signal.SIGSTOP)
            client = stack.enter_context(wire.udp(one.dns_port, one.address))
            client.send(wire.query("web.service.two.consul", ident=1))
            # One thread reads both, in order.
            client.send(wire.query("consul", "SOA", ident=2))
            replies = [client.recv(512)]
            one.signal(signal.SIGUSR2)
            replies.append(client.recv(512))
            self.assertEqual({wire.Head(reply).ident: wire.rcode(reply) for reply in replies},
                             {1: wire.SERVFAIL, 2: wire.NOERROR})


if __name__ == "__main__":
    support.main()
