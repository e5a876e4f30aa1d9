"""Debian's BIND, which validates, in front of the agent."""
import unittest

from tests import support
from tests.support import behind, namespace
from tests.support.resolvers import Bind

namespace.enter()  # A static-stub's servers have port 53.


class Recipe(behind.BehindResolver, unittest.TestCase):
    """As docs/guides/dns-forwarding.md has it."""

    repeats_denials = True

    @staticmethod
    def resolver_for(agent_port, outside_port):
        return Bind(behind.recipe("BIND", agent_port)[0], outside_port)


class StrictStaticStub(behind.BehindResolver, unittest.TestCase):
    """Asks the agent as it would an authoritative server, with minimised names, and takes NXDOMAIN
    at a name for all below it (RFC 9156, RFC 8020)."""

    repeats_denials = True
    agent_config = {"ports": {"dns": 53}}

    @staticmethod
    def resolver_for(agent_port, outside_port):
        zones = "".join(f"""
zone "{name}" {{
  type static-stub;
  server-addresses {{ 127.0.0.1; }};
  forwarders {{ }};
}};
""" for name in ("consul", "10.in-addr.arpa"))
        return Bind(zones, outside_port, "qname-minimization strict;")


class StrictStaticStubWithoutRecursors(StrictStaticStub):
    """The agent knows its own names only, and BIND follows them out of the zone."""

    agent_recurses = False


class AllRecords(behind.AllRecords, unittest.TestCase):
    @staticmethod
    def resolver_for(agent_port, outside_port):
        zones, _, options = behind.recipe("BIND", agent_port)
        return Bind(zones, outside_port, options)


class AgentsComeAndGo(behind.AgentsComeAndGo, unittest.TestCase):
    resolver_for = staticmethod(Recipe.resolver_for)


support.main()
