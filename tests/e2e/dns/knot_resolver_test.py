"""Debian's Knot Resolver in front of the agent."""
import unittest

from tests import support
from tests.support import behind
from tests.support.resolvers import KnotResolver


class Recipe(behind.BehindResolver, unittest.TestCase):
    """As docs/guides/dns-forwarding.md has it."""

    repeats_answers = True

    @staticmethod
    def resolver_for(agent_port, outside_port):
        return KnotResolver(behind.recipe("Knot Resolver", agent_port)[0], outside_port)


class AllRecords(behind.AllRecords, unittest.TestCase):
    resolver_for = staticmethod(Recipe.resolver_for)


class AgentsComeAndGo(behind.AgentsComeAndGo, unittest.TestCase):
    resolver_for = staticmethod(Recipe.resolver_for)


support.main()
