"""Resolvers validate through two secured datacenters while both DNSSEC keys are replaced, and after the servers fail."""
import os
import time
import unittest

from tests import support
from tests.support import SERVER, namespace, secured, until, validators
from tests.support.askers import Askers
from tests.support.dnssec import SIGNS, SteppedCluster, anchors_of, private_keys, signing, validates, wait_for_keys
from tests.support.secured import MANAGER
from tests.support.validators import DATA, NXDOMAIN

KINDS = validators.Delv, validators.Unbound, validators.Bind, validators.KnotResolver
SOME = [("web.service.dc1.consul", "A", DATA), ("missing.service.consul", "A", NXDOMAIN)]
FINISH = "operator/dnssec/rotate?ksk&finish"


class TwoDatacenters(unittest.TestCase):
    maxDiff = None

    def setUp(self):
        self.cluster = self.enterContext(SteppedCluster())
        self.authority = secured.Authority(self.cluster.folder)
        signer = {"dns_config": SIGNS, "services": validators.SERVICES}
        self.first = first = self.start("first", "server.dc1", {"initial_management": MANAGER}, **SERVER, **signer)
        wait_for_keys(first, MANAGER)
        replicates = secured.make_token(first, 'acl = "read"')
        signs = secured.make_token(first, 'node_prefix "" { policy = "write" } keyring = "write"')
        self.second = self.start("second", "server.dc2", {"replication": replicates}, **SERVER, retry_join_wan=[first.address])
        self.client = self.start("client", "client.dc2", {"agent": signs}, retry_join=[self.second.address], **signer)
        until(lambda: "cannot be copied" in self.second.log() and "dnssec:write" in self.second.log(), "replication is refused", 60)
        secured.set_rules(first, replicates, 'acl = "read" dnssec = "write"')
        wait_for_keys(self.client, MANAGER)
        for agent in first, self.client:
            until(lambda: len(agent.dig("many.service.consul", "A", "+tcp").rdata(type="A")) == 100, "the services are registered", 60)

    def start(self, name, certificate, tokens, **config):
        acl = secured.deny(dns=MANAGER, config_file_service_registration=MANAGER, **tokens) | {"enable_token_replication": True}
        return self.cluster.start(name, f"127.0.0.{2 + len(self.cluster.agents)}", datacenter=certificate[-3:], primary_datacenter="dc1",
                                  acl=acl, **secured.VERIFY, **self.authority.issue(f"{certificate}.consul"), **config)

    def start_validators(self, agent, anchors):
        """unbound's cache follows the stepped clock. BIND and Knot Resolver hang under libfaketime, so theirs are short."""
        started = []
        for kind in KINDS:
            validator = kind(agent.dns_port, anchors)
            if kind is validators.Bind:
                validator.options = "max-cache-ttl 1;"
            elif kind is validators.KnotResolver:
                validator.zone += "cache.min_ttl(0)\ncache.max_ttl(1)\n"
            else:
                validator.environment = lambda: {**os.environ, **self.cluster.clock.env}
            started.append(self.enterContext(validator))
        return started

    def check(self, resolvers, forms):
        self.assertEqual("".join(validators.failures(each, forms) for each in resolvers), "")

    def rotate(self, *words):
        status, said = self.client.cli("dnssec", "rotate", *words, "-token", MANAGER)
        self.assertEqual(status, 0, said)

    def test_rollovers_and_an_outage(self):
        first, client, cluster = self.first, self.client, self.cluster
        old, anchors = wait_for_keys(client, MANAGER), anchors_of(client, MANAGER)
        at_server, at_client = self.start_validators(first, anchors), self.start_validators(client, anchors)
        with Askers({agent.name: lambda port=agent.dns_port: validates(port, SOME[0][0], anchors) for agent in (first, client)}) as askers:
            self.check(at_server + at_client, SOME)
            self.rotate()
            cluster.take_step(first, MANAGER)
            until(lambda: old not in (wait_for_keys(first, MANAGER), wait_for_keys(client, MANAGER)), "the new key signs")
            self.check(at_server, validators.forms("dc1", "first"))
            self.check(at_client, validators.forms("dc1", "first"))
            cluster.take_step(first, MANAGER)

            self.rotate("-ksk")
            until(lambda: "try again in" in first.ask("PUT", FINISH, token=MANAGER).text, "all agents have both keys")
            self.check(at_server + at_client, SOME)
            anchors = [anchor for anchor in anchors_of(client, MANAGER) if anchor not in anchors]
            at_client = self.start_validators(client, anchors)
            self.check(at_client, SOME)
            cluster.skip_wait()
            until(lambda: first.ask("PUT", FINISH, token=MANAGER).status == 200, "it can be finished")
            until(lambda: "," not in signing(client, MANAGER)["trust_anchors"], "only the new key is left")
            self.assertEqual(askers.failures_of(1), [])
        until(lambda: len(private_keys(client)) == 1, "only the last key is stored")

        first.kill()
        secured.reload(self.second, dns_config={"dnssec": {"key_validity": "48h"}})
        soon = time.strftime("%Y-%m-%d", time.gmtime(time.time() + 4 * 86400))
        until(lambda: signing(client, MANAGER)["expires"] < soon, "the second datacenter renews without the primary")
        client.stop()
        self.second.kill()
        cluster.skip_wait()
        client.start()
        until(lambda: client.dig("missing.service.consul").status == "NXDOMAIN", "it has stopped waiting for servers", 60)
        # This name could be a datacenter, which only servers know.
        self.assertEqual(client.dig("missing.consul", "A", "+dnssec").status, "SERVFAIL")
        self.assertEqual(client.dig("missing.consul").status, "NXDOMAIN", "a search list goes on")
        self.check(at_client, [form for form in validators.forms("dc2", "client") if form[0] != "missing.consul"])


if __name__ == "__main__":
    namespace.enter()
    support.main()
