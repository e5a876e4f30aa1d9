"""Debian's dnsdist, a balancer for DNS, in front of the agent."""
import unittest

from tests import support
from tests.support import behind
from tests.support.resolvers import Dnsdist


class Recipe(behind.BehindResolver, unittest.TestCase):
    """As docs/guides/dns-forwarding.md has it."""

    large_answers = behind.THREE, behind.ONE_DATAGRAM, behind.ALL

    @staticmethod
    def resolver_for(agent_port, outside_port):
        return Dnsdist(behind.recipe("dnsdist", agent_port)[0], outside_port)


class AllRecords(behind.AllRecords, unittest.TestCase):
    resolver_for = staticmethod(Recipe.resolver_for)


class AgentsComeAndGo(behind.AgentsComeAndGo, unittest.TestCase):
    resolver_for = staticmethod(Recipe.resolver_for)


support.main()
