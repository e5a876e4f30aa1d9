"""A signed parent delegates the domain to agents that sign, and resolvers iterate. The servers do not sign."""
import functools
import re
import unittest

from tests import support
from tests.support import SERVER, Cluster, behind, namespace, resolvers, until, validators
from tests.support.cluster import PORTS
from tests.support.dnssec import SIGNS, wait_for_keys
from tests.support.validators import DATA, NODATA, NXDOMAIN, Validating

DOMAIN, PARENT = "svc.example", "127.0.0.70"
WEB = f"web.service.{DOMAIN}"
HINTS = f". 3600 NS root.\nroot. 3600 A {PARENT}\n"


class Parent(behind.Resolver):
    """Knot DNS with a signed root zone, to which `zone` is added."""

    program = "knotd"

    def arguments(self, config_path):
        (self.folder / "zone").write_text(f"$TTL 300\n@ SOA root. hostmaster. 1 60 60 600 60\n@ NS root.\nroot. A {PARENT}\n{self.zone}")
        return ["-c", config_path]

    def config(self):
        return f"""
server:
  rundir: {self.folder}
  listen: [127.0.0.1@{self.port}, {PARENT}@53]
database:
  storage: {self.folder}
policy:
  - id: signed
    cds-cdnskey-publish: always
zone:
  - domain: .
    file: {self.folder}/zone
    dnssec-signing: on
    dnssec-policy: signed
"""

    def anchor(self):
        """The key tag and the digest."""
        [cds] = until(lambda: support.dig(self.port, ".", "CDS").rdata(), "Knot has signed the zone")
        tag, _, _, *digest = cds.split()
        return tag, "".join(digest)


class Unbound(Validating, resolvers.Unbound):
    def __init__(self, tag, digest):
        super().__init__("", 0, f'trust-anchor: ". DS {tag} 13 2 {digest}"\ndo-not-query-localhost: no\nval-log-level: 2\n'
                                "aggressive-nsec: yes\nharden-below-nxdomain: yes\nqname-minimisation-strict: yes\nroot-hints: hints")

    def config(self):
        (self.folder / "hints").write_text(HINTS)
        return re.sub(r"trust-anchor-file: .*", "", super().config().split("forward-zone:")[0])


class Bind(Validating, resolvers.Bind):
    def __init__(self, tag, digest):
        super().__init__(validators.bind_anchors([("", tag, digest)]) + 'zone "." { type hint; file "hints"; };', 0)

    def config(self):
        (self.folder / "hints").write_text(HINTS)
        return re.sub(r"(?m)^ *(validate-except|forward).*", "", super().config()).replace("validation auto", "validation yes")


class KnotResolver(Validating, resolvers.KnotResolver):
    def __init__(self, tag, digest):
        super().__init__(f"trust_anchors.remove('.')\ntrust_anchors.add('. 60 IN DS {tag} 13 2 {digest}')\n"
                         f"modules.load('hints')\nhints.root({{['root.'] = '{PARENT}'}})\noption('ALLOW_LOCAL', true)\n", 0)

    def config(self):
        return re.sub(r"policy\.add.*", "", super().config())


class Delegation(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cluster = cls.enterClassContext(Cluster())
        ttls = {"node_ttl": "30s", "soa": {"min_ttl": 30}}

        def start(name, address, dns_config, **config):
            return cluster.start(name, address, domain=DOMAIN, ports=PORTS | {"dns": 53, "grpc": -1, "grpc_tls": -1},
                                 dns_config=ttls | dns_config, **config)
        cls.server = start("server", "127.0.0.2", {}, **SERVER, services=validators.SERVICES)
        cls.far = start("far", "127.0.0.3", {}, **SERVER, datacenter="dc2", retry_join_wan=[cls.server.address], services=validators.SERVICES)
        cls.edge = start("edge", "127.0.0.4", SIGNS, retry_join=[cls.server.address])
        # This one answers DNS on another address than its node's.
        cls.other = start("other", "127.0.0.5", SIGNS, retry_join=[cls.server.address], addresses={"dns": "127.0.0.6"},
                          catalog_replica="on-demand")
        cls.other.dig = functools.partial(support.dig, 53, server="127.0.0.6")
        for agent in cls.edge, cls.other:
            wait_for_keys(agent)
            until(lambda: len(agent.dig(f"many.service.{DOMAIN}", "A", "+tcp").answer) == 100, "the services are registered")
            until(lambda: agent.addresses(f"web.service.dc2.{DOMAIN}"), "it reaches the other datacenter", 60)
        until(lambda: cls.edge.addresses(f"edge.node.{DOMAIN}"), "its node is registered")
        delegation = f"{DOMAIN}. NS ns.{DOMAIN}.\nns.{DOMAIN}. A 127.0.0.4\n{DOMAIN}. NS other.\nother. A 127.0.0.6\n"
        parent = cls.enterClassContext(Parent(delegation + cls.edge.cli("dnssec", "ds")[1] + "\n", 0))
        cls.resolvers = [cls.enterClassContext(kind(*parent.anchor())) for kind in (Unbound, Bind, KnotResolver)]

    def check(self, expected):
        self.assertEqual("".join(validators.failures(each, expected) for each in self.resolvers), "")

    def test_the_zones_own_records_lead_only_to_agents_that_sign(self):
        for bit in "+dnssec", "+nodnssec":
            reply = self.edge.dig(DOMAIN, "NS", bit)
            self.assertEqual((reply.rdata(type="NS"), reply.rdata("additional", "A")), ([f"edge.node.dc1.{DOMAIN}."], ["127.0.0.4"]))
            self.assertEqual(self.edge.dig(f"ns.{DOMAIN}", "A", bit).rdata(type="A"), ["127.0.0.4"])
            self.assertEqual(self.other.dig(DOMAIN, "NS", bit).rdata("additional", "A"), ["127.0.0.6"])
        self.assertEqual(self.server.dig(DOMAIN, "NS").rdata(), [f"server.node.dc1.{DOMAIN}."])
        self.check([(WEB, "A", DATA), (DOMAIN, "SOA", DATA), (f"ns.{DOMAIN}", "A", DATA), (DOMAIN, "NS", DATA), (WEB, "SRV", DATA),
                    (f"six.service.{DOMAIN}", "AAAA", DATA), (f"none.service.{DOMAIN}", "A", NXDOMAIN)])

    def test_no_denial_hides_a_name_of_another_datacenter(self):
        self.far.ask("PUT", "catalog/register", {"Node": "db.rack.hall", "Address": "10.0.0.7"})
        self.far.ask("POST", "query", {"Name": "geo-", "Template": {"Type": "name_prefix_match", "Regexp": "^geo-([^.]+)"},
                                       "Service": {"Service": "${match(1)}"}})
        there = f"dc2.{DOMAIN}"
        self.check([(f"hall.node.{there}", "A", NODATA), (f"db.rack.hall.node.{there}", "A", DATA), (f"yard.node.{there}", "A", NXDOMAIN),
                    (f"_primary.service.{there}", "A", NODATA), (f"_web._primary.service.{there}", "SRV", DATA),
                    (f"eu.query.{there}", "A", NODATA), (f"geo-web.eu.query.{there}", "A", DATA)])

    def test_a_name_exists_while_a_node_is_below_it(self):
        def status(agent):
            return agent.dig(f"lab.node.dc1.{DOMAIN}", "A", "+dnssec").status
        self.assertEqual(status(self.other), "NXDOMAIN")
        self.server.ask("PUT", "catalog/register", {"Node": "a.b.lab", "Address": "10.0.0.8"})
        until(lambda: status(self.other) == "NOERROR", "the on-demand agent knows of the node")
        self.server.ask("PUT", "catalog/deregister", {"Node": "a.b.lab"})
        until(lambda: status(self.other) == "NXDOMAIN", "it knows that the node is gone")


if __name__ == "__main__":
    namespace.enter()
    support.main()
