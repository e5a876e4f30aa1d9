"""Debian's dnsdist, a balancer for DNS, in front of the agent."""
import pathlib
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent))
import behind
import lib
from resolvers import Dnsdist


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


lib.main()
