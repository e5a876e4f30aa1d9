"""The recipes of the zone transfer guide, with two datacenters, ACLs and TLS."""
import json
import re
import subprocess
import unittest

from tests import support
from tests.support import Cluster, dns_client, namespace, secondaries, secured, until
from tests.support.secured import MANAGER, must

namespace.enter()

LOCAL, FIRST, SECOND = "127.0.0.1", "127.0.0.2", "127.0.0.3"
MANUAL = "".join((support.ROOT / "docs" / part / "zone-transfers.md").read_text() for part in ("guides", "reference"))


def guide_block(part):
    (found,) = [each for each in re.findall(r"^ *```\w*\n(.*?)```", MANUAL, re.DOTALL | re.MULTILINE) if part in each]
    return found


def register(server, service, address, status="passing", node="box", **more):
    body = {"ID": f"{service}-{address}", "Service": service, "Address": address, "Port": 80, **more}
    must(server, "PUT", "catalog/register", {
        "Node": node, "Address": "192.0.2.1", "NodeMeta": {"rack": "r1"}, "Service": body,
        "Check": {"CheckID": body["ID"], "Name": "c", "Status": status, "ServiceID": body["ID"]}})


def findings(agent):
    said = agent.cli("doctor", "-format=json", f"-token={MANAGER}", one_line=True)[1]
    return {each["Name"]: each["What"] for each in json.loads(said) if each["Name"].startswith("zone-")}


class TwoDatacenters(unittest.TestCase):
    maxDiff = None

    def setUp(self):
        self.cluster = self.enterContext(Cluster())
        self.authority = secured.Authority(self.cluster.folder)

    def start(self, name, address, datacenter, server=True, **config):
        role = "server" if server else "client"
        acl = secured.deny(initial_management=MANAGER, dns=MANAGER, agent=MANAGER, replication=MANAGER)
        return self.cluster.start(
            name, address, datacenter=datacenter, primary_datacenter="dc1", acl=acl, **secured.VERIFY,
            **self.authority.issue(f"{role}.{datacenter}.consul"), **(support.SERVER if server else {}), **config)

    def start_both(self, first_dns, second_dns, **config):
        first = self.start("first", FIRST, "dc1", dns_config=first_dns, **config)
        until(lambda: first.addresses("consul.service.consul"), "dc1 answers")
        second = self.start("second", SECOND, "dc2", retry_join_wan=[FIRST], dns_config=second_dns, **config)
        until(lambda: register(second, "db", "10.2.0.1", Tags=["main"]) or True, "dc2 takes a registration")
        register(first, "web", "10.1.0.1", Tags=["v1"])
        register(first, "web", "fd00::1")
        register(first, "db", "10.1.0.2", "critical", Tags=["main"])
        failover = {"Failover": {"NearestN": 1}}
        for query in ({"Name": "site", "Service": {"Service": "web", **failover}},
                      {"Name": "main", "Service": {"Service": "db", "Tags": ["main"], **failover}},
                      {"Name": "strict", "Service": {"Service": "db", "OnlyPassing": True, **failover}},
                      {"Name": "geo-", "Template": {"Type": "name_prefix_match"},
                       "Service": {"Service": "${name.suffix}", **failover}}):
            must(first, "POST", "query", query)
        until(lambda: first.addresses("strict.query.consul"), "the query fails over")
        return first, second

    @staticmethod
    def questions(with_queries=("site", "main", "geo-web", "geo-db")):
        local = ["web.service", "v1.web.service", "db.service", "none.service", "consul.service", "box.node",
                 "0a010001.addr", *(f"{name}.query" for name in with_queries)]
        remote = ["db.service", "main.db.service", "web.service", "box.node", "0a020001.addr"]
        names = [f"{name}{suffix}" for name in local for suffix in ("", ".dc1", ".dc1.dc")]
        names += [f"{name}{suffix}" for name in remote for suffix in (".dc2", ".dc2.dc")]
        return [*((name, rtype) for name in names for rtype in ("A", "AAAA", "SRV")), ("box.node.dc2", "TXT"),
                *((name, "SRV") for name in ("_web._tcp.service", "_db._main.service.dc2", "_db._tcp.dc2",
                                             *(f"_{name}._tcp.query" for name in with_queries)))]

    def differences(self, agent, secondary, questions):
        def outcome(reply, rtype):
            aliases = [record.rdata for record in reply.answer if record.type == "CNAME"]
            if aliases and not reply.rdata(type=rtype):  # Servers do not follow one into another zone.
                return outcome(secondary.dig(aliases[-1], rtype), rtype)
            return reply.status, reply.rdata(type=rtype)

        questions = [(f"{name}.consul", rtype) for name, rtype in questions]
        different = {}
        for (name, rtype), ours, theirs in zip(questions, dns_client.dig_all(agent.dns_port, questions, server=agent.address),
                                               dns_client.dig_all(secondary.port, questions)):
            pair = (ours.status, ours.rdata(type=rtype)), outcome(theirs, rtype)
            if pair[0] != pair[1]:
                different[name, rtype] = pair
        return different

    def test_every_name_resolves_the_same_at_each_secondary(self):
        ports = support.free_ports(len(secondaries.ALL))
        transfer = {"allow": ["127.0.0.0/8"], "notify": [f"{LOCAL}:{port}" for port in ports]}
        first, second = self.start_both({}, {"zone_transfer": {**transfer, "zones": ["dc2.consul"]}})
        client = self.start("client", LOCAL, "dc1", False, retry_join=[FIRST], dns_config={"zone_transfer": transfer})
        until(lambda: client.addresses("strict.query.consul"), "the client agent answers")
        servers = [self.enterContext(kind(8600, port, more_zones={"dc2.consul": SECOND}))
                   for kind, port in zip(secondaries.ALL, ports)]
        for secondary in servers:
            with self.subTest(secondary=secondary.program):
                until(lambda each=secondary: each.dig("main.query.consul").answer and
                     each.dig("db.service.dc2.consul").answer, "both zones", 40, pause=0.2)
                self.assertEqual(self.differences(client, secondary, self.questions()), {})
                referral = secondary.dig("strict.query.consul")
                self.assertEqual((referral.status, referral.rdata("authority")), ("NOERROR", ["ns.consul."]))
        register(first, "db", "10.1.0.2", Tags=["main"])
        for secondary in servers:
            for name in "main", "strict":
                until(lambda each=secondary, name=name: each.dig(f"{name}.query.consul").rdata() == ["10.1.0.2"],
                     f"{name} is local again at {secondary.program}")
        for agent in client, second:
            until(lambda each=agent: not findings(each), f"doctor has no finding at {agent.name}", pause=0.5)

    def test_a_resolver_follows_the_referrals(self):
        (port,) = support.free_ports(1)
        first, _ = self.start_both({"zone_transfer": {"allow": ["127.0.0.0/8"], "notify": [f"{LOCAL}:{port}"]}}, {},
                                   ports={**support.PORTS, "dns_alt": 53, "grpc": -1, "grpc_tls": -1})
        bind = secondaries.Bind(8600, port, primary_address=FIRST)
        bind.recursion = "yes"
        self.enterContext(bind)
        until(lambda: bind.dig("strict.query.consul").rdata() == ["10.2.0.1"], "BIND follows the referral", 40, pause=0.2)
        self.assertEqual(self.differences(first, bind, self.questions(("site", "main", "strict"))), {})

    def test_both_push_to_one_zone(self):
        primary = self.enterContext(secondaries.Primary(0, None, True, "example.com"))
        update = {"zone_update": {"server": f"{LOCAL}:{primary.port}", "zone": "example.com", "key": secondaries.KEY_TEXT}}
        until(primary.serial, "the primary answers")
        first, second = self.start_both(update, update)

        def expect(addresses):
            until(lambda: all(primary.dig(f"{name}.example.com").rdata(type="A") == wanted
                             for name, wanted in addresses.items()), str(addresses), 40, pause=0.2)

        expect({"web.service": ["10.1.0.1"], "db.service.dc2": ["10.2.0.1"], "db.service": [], "main.query": ["10.2.0.1"],
                "consul.service": [FIRST], "consul.service.dc2": [SECOND]})
        second.wait_for_log("Another datacenter owns")
        self.assertEqual([(record.ttl, record.rdata) for record in primary.dig("ns.example.com").answer], [(300, LOCAL)])
        first.kill()
        handover = guide_block("nsupdate").replace("192.0.2.53", f"{LOCAL} {primary.port}").replace("svc.", "")
        subprocess.run(["bash", "-e", "-c", re.sub(r"-y \S+", f"-y {secondaries.KEY_TEXT}", handover)], check=True)
        expect({"db.service": ["10.2.0.1"], "web.service": [], "web.service.dc1": [], "db.service.dc2": ["10.2.0.1"]})


class OneDatacenter(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster())
        (self.port,) = support.free_ports(1)

    def start(self, hcl, **config):
        node = self.cluster.add("server", LOCAL, kind=secured.Node, **support.SERVER, **config)
        (node.folder / "etc/zone.hcl").write_text(hcl)
        self.cluster.wait_ready([node.start().wait_started()])
        return node

    def test_a_hosted_secondary_gets_only_what_is_published(self):
        hcl = guide_block("alt_domain").replace('notify       = ["192.135.223.10"]', f'notify = ["{LOCAL}:{self.port}"]')
        hcl = re.sub(r"hmac-sha256:\w+:\w+", secondaries.KEY_TEXT, hcl.replace("192.135.223.10", LOCAL))
        server = self.start(hcl)
        bind = self.enterContext(secondaries.Bind(8600, self.port, True, "svc.example.com"))
        register(server, "secret", "10.0.0.9")
        register(server, "web", "10.0.0.1", Tags=["public"])
        register(server, "web", "10.0.0.2")
        until(lambda: bind.dig("web.service.svc.example.com").rdata() == ["10.0.0.1"], "the public instance")
        self.assertRegex(bind.dig("svc.example.com", "SOA").rdata()[0],
                         r"^dns1.p01.nsone.net. dns.example.com. \d+ 60 10 1209600 5$")
        records = bind.records()[0]
        self.assertEqual({(ttl, rdata) for _, ttl, rtype, rdata in records if rtype in ("NS", "A", "SRV")},
                         {("3600", "dns1.p01.nsone.net."), ("3600", "dns2.p01.nsone.net."), ("5", "10.0.0.1"),
                          ("5", "1 1 80 0a000001.addr.dc1.svc.example.com.")})
        self.assertNotRegex(str(records), "secret|box|rack|consul")
        with self.assertRaises(AssertionError):
            secondaries.transfer(8600, options=["-y", secondaries.KEY_TEXT])
        (server.etc / "zone.hcl").write_text(hcl.replace('tags    = ["public"]', 'services = ["sec*"]'))
        must(server, "PUT", "agent/reload")
        until(lambda: bind.dig("web.service.svc.example.com").status == "NXDOMAIN", "the reload reaches the secondary")
        self.assertEqual(bind.dig("secret.service.svc.example.com").rdata(), ["10.0.0.9"])

    def test_doctor_says_what_is_wrong(self):
        def configure(allow, notify=""):
            return (f'dns_config {{ zone_transfer {{ allow = ["{allow}"] notify = ["{LOCAL}:{self.port}{notify}"] '
                    f'keys = ["{secondaries.KEY_TEXT}", "other:c2VjcmV0"] }} }}')

        def expect(name, words):
            until(lambda: words in findings(server)[name] and words in server.log(), f"{name}: {words}", 40, pause=0.5)

        def reload(hcl):
            (server.etc / "zone.hcl").write_text(hcl)
            must(server, "PUT", "agent/reload")

        server = self.start(configure(LOCAL, " other"), acl=secured.deny(initial_management=MANAGER))
        bind = self.enterContext(secondaries.Bind(8600, self.port, True))
        until(lambda: "cannot read all nodes and services" in findings(server)["zone-missing"], "why there is no zone", pause=0.5)
        must(server, "PUT", "agent/token/dns", {"Token": MANAGER})
        expect("zone-notify", "rejects NOTIFY: BADKEY")
        self.assertRegex(must(server, "GET", "agent/metrics?format=prometheus"), r'notify_total{message="refused"} [1-9]')
        reload(configure(LOCAL, " xfr"))
        until(lambda: bind.serial() and not findings(server), "all is well", 40, pause=0.5)
        reload(configure("192.0.2.1"))
        register(server, "web", "10.0.0.1")
        expect("zone-lag", "this address may not transfer the zone")
        serial = bind.serial() + 100_000
        bind.stop()
        (bind.folder / "zone").write_text(f"@ 0 SOA ns h {serial} 30 10 86400 0\n@ 0 NS ns\nns 0 A {LOCAL}\n")
        (bind.folder / "config").write_text(bind.config().replace('file "zone";', 'file "zone"; masterfile-format text;'))
        for journal in bind.folder.glob("*.jnl"):
            journal.unlink()
        bind.start()
        expect("zone-serial", f"has serial {serial}, which is higher")

    def test_nsd_restarts_while_pharos_is_down(self):
        server = self.start(guide_block('["127.0.0.1:53"]').replace(":53", f":{self.port}"))
        nsd = secondaries.Nsd(8600, self.port)
        recipe = guide_block("# NSD").replace("/var/lib/nsd", str(nsd.folder))
        base = nsd.config().split("zone:\n")[0]
        nsd.config = lambda: base + recipe
        self.enterContext(nsd)
        register(server, "web", "10.0.0.1")
        until(lambda: "10.0.0.1" in (nsd.folder / "consul.zone").read_text(), "NSD stores the zone", 40)
        server.kill()
        nsd.stop()
        nsd.start()
        until(lambda: nsd.dig("web.service.consul").rdata() == ["10.0.0.1"], "NSD answers from its file")


support.main()
