"""Debian's unbound, with QNAME minimisation, in front of the agent."""
import unittest

from tests import support
from tests.support import behind
from tests.support.resolvers import Unbound


# Strict minimisation takes NXDOMAIN at a name for all below it (RFC 8020), and 0x20 asks in mixed
# case.
STRICT = """
  qname-minimisation-strict: yes
  harden-below-nxdomain: yes
  use-caps-for-id: yes
"""


class Recipe(behind.BehindResolver, unittest.TestCase):
    """As docs/guides/dns-forwarding.md has it."""

    @staticmethod
    def resolver_for(agent_port, outside_port):
        return Unbound(behind.recipe("unbound", agent_port)[0], outside_port)


class RecipeWithoutRecursors(Recipe):
    """The agent knows its own names only, and unbound follows them out of the zone."""

    agent_recurses = False


class Strict(behind.BehindResolver, unittest.TestCase):
    @staticmethod
    def resolver_for(agent_port, outside_port):
        return Unbound(behind.recipe("unbound", agent_port)[0], outside_port, STRICT)


class StrictStub(behind.BehindResolver, unittest.TestCase):
    """Asks the agent as it would an authoritative server, with stub-zone in place of
    forward-zone."""

    @staticmethod
    def resolver_for(agent_port, outside_port):
        zone = behind.recipe("unbound", agent_port)[0]
        return Unbound(zone.replace("forward-", "stub-"), outside_port, STRICT)

    def test_host_names_as_addresses(self):
        # Unbound hides the type asked behind A first, and takes the CNAME it gets for all types.
        self.check("inside.service.consul", "A", "127.0.0.1")
        self.check("outside.service.consul", "AAAA", "2001:db8::1")


class AllRecords(behind.AllRecords, unittest.TestCase):
    resolver_for = staticmethod(Recipe.resolver_for)


class AgentsComeAndGo(behind.AgentsComeAndGo, unittest.TestCase):
    resolver_for = staticmethod(Recipe.resolver_for)


support.main()
