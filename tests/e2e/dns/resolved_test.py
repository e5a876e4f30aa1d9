"""Debian's systemd-resolved, through the stub of its own that a host's programs ask, in front of the
agent, in namespaces of its own."""
import subprocess
import unittest

from tests import support
from tests.support import behind, namespace
from tests.support.resolved import Resolved

namespace.enter()
namespace.add_link()


class Recipe(behind.BehindResolver, unittest.TestCase):
    """As docs/guides/dns-forwarding.md has it."""

    large_answers = (behind.ALL,) * 3

    @staticmethod
    def resolver_for(agent_port, outside_port):
        return Resolved(behind.recipe("systemd-resolved", agent_port)[0], outside_port)

    def test_programs_find_services(self):
        for name, address in (("web.service.consul", "10.0.0."), ("six.service.consul", "fd00::1"),
                              ("inside.service.consul", "127.0.0.1"),
                              ("outside.service.consul", "192.0.2.1")):
            with self.subTest(name):
                run = subprocess.run(["getent", "ahosts", name], capture_output=True, text=True,
                                     check=False, timeout=20)
                self.assertIn(address, run.stdout, f"{run}\n{self.resolver.log()}")
        run = subprocess.run(["getent", "hosts", "10.0.0.1"], capture_output=True, text=True,
                             check=False, timeout=20)
        self.assertEqual(run.stdout.split(), ["10.0.0.1", "web.service.dc1.consul"], run)


class AllRecords(behind.AllRecords, unittest.TestCase):
    resolver_for = staticmethod(Recipe.resolver_for)


class AgentsComeAndGo(behind.AgentsComeAndGo, unittest.TestCase):
    resolver_for = staticmethod(Recipe.resolver_for)


support.main()
