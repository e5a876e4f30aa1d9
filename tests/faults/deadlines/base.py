"""Tests with default settings and real deadlines. scripts/test runs nothing beside them.

Each deadline follows from a documented timeout, or from how long clients wait. Speed itself belongs in bench/.
"""
import contextlib
import functools
import unittest

from tests import support
from tests.support import PORTS, lookups, until
from tests.support.askers import Askers
from tests.support.echo_clock import EchoClock

AT_ONCE = 1  # Seconds for what waits for no timeout.
SETUP_SECONDS = 60  # Only ends a hang.


class DeadlineTest(unittest.TestCase):
    def setUp(self):
        support.use_real_timeouts()
        self.clock = self.enterContext(EchoClock())
        self.cluster = self.enterContext(support.Cluster())

    def start(self, number, **config):
        """Unlike Cluster.start(), it changes no timing. The agent has the service `on-NUMBER`."""
        address = f"127.0.0.{number}"
        agent = self.cluster.add_plain(f"node-{number}", {"node_name": f"node-{number}", "bind_addr": address, "client_addr": address,
                                                          "services": [{"name": f"on-{number}", "port": 80}], **config})
        agent.address, agent.ports, agent.service_name = address, dict(PORTS), f"on-{number}.service.consul"
        return agent.start()

    def start_datacenter(self, servers, clients, **config):
        """Returns the servers and then the client agents, once each resolves the services of all."""
        config["retry_join"] = [f"127.0.0.{2 + i}" for i in range(servers)]
        agents = [self.start(2 + i, server=True, bootstrap_expect=servers, **config) for i in range(servers)]
        agents += [self.start(10 + i, **config) for i in range(clients)]
        self.cluster.wait_ready(agents, SETUP_SECONDS)
        until(lambda: all(self.resolves(agent, owner.service_name, owner.address) for agent in agents for owner in agents),
              "all services resolve", SETUP_SECONDS)
        return agents

    def resolve(self, agent, name, seconds=AT_ONCE):
        return lookups.resolve(agent, name, seconds, self.clock.now)

    def resolves(self, agent, name, address):
        answer = self.resolve(agent, name)
        assert answer.addresses == [address], answer
        return True

    @contextlib.contextmanager
    def within(self, seconds, what):
        began = self.clock.now()
        yield
        took = self.clock.now() - began
        print(f"{what}: {took:.2f} s of {seconds} s")
        self.assertLess(took, seconds, what)

    @contextlib.contextmanager
    def always_resolving(self, agents):
        """Throughout the block, each agent answers every query for the services of all, at once."""
        with Askers({f"{owner.service_name} at {agent.name}": functools.partial(self.resolves, agent, owner.service_name, owner.address)
                     for agent in agents for owner in agents}) as askers:
            yield
            self.assertEqual(askers.failures_of(3), [])
