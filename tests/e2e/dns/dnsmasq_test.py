"""Debian's dnsmasq in front of the agent."""
import unittest

from tests import support
from tests.support import behind
from tests.support.resolvers import Dnsmasq

# Without EDNS, Debian 13's dnsmasq truncates, and the client gets all records over TCP.
LARGE_ANSWERS = [*behind.THREE, *behind.ALL], behind.ONE_DATAGRAM, behind.ALL


class Recipe(behind.BehindResolver, unittest.TestCase):
    """As docs/guides/dns-forwarding.md has it."""

    large_answers = LARGE_ANSWERS

    @staticmethod
    def resolver_for(agent_port, outside_port):
        return Dnsmasq(behind.recipe("dnsmasq", agent_port)[0], outside_port)


class RecipeAgainstRebinding(behind.BehindResolver, unittest.TestCase):
    """Private addresses, which are most of what the agent answers with, get through."""

    large_answers = LARGE_ANSWERS

    @staticmethod
    def resolver_for(agent_port, outside_port):
        return Dnsmasq("stop-dns-rebind\n" + behind.recipe("dnsmasq", agent_port)[0], outside_port)


class AllRecords(behind.AllRecords, unittest.TestCase):
    resolver_for = staticmethod(Recipe.resolver_for)


class AgentsComeAndGo(behind.AgentsComeAndGo, unittest.TestCase):
    resolver_for = staticmethod(Recipe.resolver_for)


support.main()
