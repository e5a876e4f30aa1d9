"""Debian's PowerDNS Recursor, which validates, in front of the agent."""
import unittest

from tests import support
from tests.support import behind
from tests.support.resolvers import Recursor


class Recipe(behind.BehindResolver, unittest.TestCase):
    """As docs/guides/dns-forwarding.md has it."""

    @staticmethod
    def resolver_for(agent_port, outside_port):
        return Recursor(behind.recipe("PowerDNS Recursor", agent_port), outside_port)


class RecipeWithoutRecursors(Recipe):
    """The agent knows its own names only, and the Recursor follows them out of the zone."""

    agent_recurses = False


class AllRecords(behind.AllRecords, unittest.TestCase):
    resolver_for = staticmethod(Recipe.resolver_for)


class AgentsComeAndGo(behind.AgentsComeAndGo, unittest.TestCase):
    resolver_for = staticmethod(Recipe.resolver_for)


support.main()
