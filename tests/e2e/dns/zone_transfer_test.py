"""The registry as a zone of Debian's name servers: transfers, and updates of a primary."""
import json
import pathlib
import signal
import unittest

from tests import support
from tests.support import Agent, Cluster, namespace, secondaries, until
from tests.support.secondaries import KEY_TEXT

namespace.enter()

SECONDS = 60
# No secondary asks unbidden while a test runs, so only NOTIFY can bring it a change.
SOA = {"refresh": 3600}


def register(server, service, node, address):
    body = {"Node": node, "Address": address, "Service": {"Service": service, "Port": 80}}
    status, said = server.ask("PUT", "/v1/catalog/register", body)
    assert status == 200, said


def steer(server, kind, name, **fields):
    status, said = server.ask("PUT", "/v1/config", {"Kind": f"service-{kind}", "Name": name, **fields})
    assert status == 200, said


def one_server(secondary_ports, transfer):
    """A server with its data on disk, and the secondaries' ports among those it tells."""
    notify = [f"127.0.0.1:{port}" for port in secondary_ports]
    return Cluster.of_servers(1, config={"dns_config": {"zone_transfer": {
        "allow": ["127.0.0.0/8"], "notify": notify, "soa": SOA, **transfer}}})


class Secondaries(unittest.TestCase):
    maxDiff = None
    key = False
    transfer = {}

    def setUp(self):
        ports = support.free_ports(len(secondaries.ALL))
        self.cluster = one_server(ports, self.transfer)
        self.enterContext(self.cluster)
        self.server = self.cluster[0]
        self.assertEqual(self.server.catalog_register("first", 1), 200)
        self.all = [self.enterContext(kind(self.server.ports["dns"], port, self.key))
                    for kind, port in zip(secondaries.ALL, ports)]

    def wait_for(self, name, address, who=None):
        for secondary in who or self.all:
            with self.subTest(secondary=secondary.program):
                try:
                    until(lambda each=secondary: address in each.dig(name).rdata(), name, SECONDS, pause=0.1)
                except AssertionError:
                    print(secondary.log())
                    raise

    def check_equal(self):
        """That every secondary has just what the server has."""
        options = ["-y", KEY_TEXT] if self.key else []
        for secondary in self.all:
            with self.subTest(secondary=secondary.program):
                until(lambda each=secondary: each.serial() == self.serial(), "the serial", SECONDS, pause=0.1)
                ours, theirs = (secondaries.transfer(self.server.ports["dns"], options=options)[0],
                                secondary.records()[0])
                self.assertEqual(ours - theirs, theirs - ours)

    def serial(self):
        return int(self.server.dig("consul", "SOA").rdata(type="SOA")[0].split()[2])


class WithoutKey(Secondaries):
    def test_follow_and_go_on_alone(self):
        self.wait_for("first.service.consul", "10.0.0.1")
        register(self.server, "web", "n1", "10.0.0.11")
        self.wait_for("web.service.consul", "10.0.0.11")
        srv = "1 1 80 n1.node.dc1.consul."
        for secondary in self.all:
            self.assertEqual(secondary.dig("_web._tcp.service.consul", "SRV").rdata(type="SRV"), [srv])
            self.assertEqual(secondary.dig("n1.node.dc1.consul").rdata(), ["10.0.0.11"])
        self.check_equal()

        # One that is cut off for a while has what it missed soon after.
        away = self.all[0]
        away.signal(signal.SIGSTOP)
        for i in range(50):
            register(self.server, "web", f"m{i}", f"10.0.1.{i}")
        self.server.ask("PUT", "/v1/catalog/deregister", {"Node": "n1"})
        register(self.server, "api", "n2", "10.0.0.12")
        self.wait_for("api.service.consul", "10.0.0.12", self.all[1:])
        away.signal(signal.SIGCONT)
        self.wait_for("api.service.consul", "10.0.0.12")
        self.check_equal()

        before = self.serial()
        self.server.kill()
        for secondary in self.all:
            self.assertEqual(secondary.dig("api.service.consul").rdata(), ["10.0.0.12"])
        self.server.start()
        self.cluster.wait_ready()
        register(self.server, "late", "n3", "10.0.0.13")
        self.wait_for("late.service.consul", "10.0.0.13")
        self.assertGreater(self.serial(), before)
        self.check_equal()

    def test_follow_a_steered_name(self):
        register(self.server, "blue", "n1", "10.0.0.11")
        register(self.server, "green", "n2", "10.0.0.12")
        steer(self.server, "resolver", "shop", Redirect={"Service": "blue"})
        self.wait_for("shop.service.consul", "10.0.0.11")
        steer(self.server, "splitter", "blue", Splits=[{"Weight": 10}, {"Weight": 90, "Service": "green"}])
        self.wait_for("shop.service.consul", "10.0.0.12")
        for secondary in self.all:
            self.assertEqual(secondary.dig("shop.service.consul").rdata(), ["10.0.0.12"])
            self.assertEqual(secondary.dig("_shop._tcp.service.consul", "SRV").rdata(type="SRV"),
                             ["1 65535 80 n2.node.dc1.consul.", "1 7282 80 n1.node.dc1.consul."])
        self.server.ask("PUT", "/v1/catalog/deregister", {"Node": "n2"})
        self.wait_for("shop.service.consul", "10.0.0.11")
        self.check_equal()

    def test_other_settings_reach_them(self):
        def restart():
            self.server.kill()
            self.server.start()
            self.cluster.wait_ready()

        def reload():
            self.assertEqual(self.server.ask("PUT", "/v1/agent/reload").status, 200)

        self.wait_for("first.service.consul", "10.0.0.1")
        path = self.server.folder / "config.json"
        for ttl, take_on in (2, reload), (3, restart):
            self.check_equal()
            config = json.loads(path.read_text())
            config["dns_config"]["service_ttl"] = {"*": f"{ttl}s"}
            path.write_text(json.dumps(config))
            take_on()
            until(lambda: ("first.service.consul.", str(ttl), "A", "10.0.0.1") in
                  secondaries.transfer(self.server.ports["dns"])[0], "the zone has the new TTL", SECONDS)
        self.check_equal()

    def test_names_and_addresses_as_people_have_them_hold_no_zone_up(self):
        for i, (node, service, address, tag) in enumerate([
                ("db_1.example.com", "my_api", "", "v1.2"), ("UPPER", "Mixed-Case", "fd00::1", "Blue"),
                ("n" * 70, "long", "", "t" * 70), ("a b", "with blank", "", "*"),
                ("n", "hosted", "db.example.com", "urlprefix-/a strip=/a"), ("m", "hosted", "10.0.0.5", "tcp"),
                ("o", "only-hosted", "DB.Example.COM", "traefik.http.routers.a.rule=Host(`a.example`)"),
                ("p", "only-hosted", "db.example.com", "größe")]):
            body = {"Node": node, "Address": f"10.0.2.{i}", "NodeMeta": {"long": "v" * 500, "said": 'a "b"; c'},
                    "Service": {"Service": service, "Port": 80, "Address": address, "Tags": [tag]}}
            self.assertEqual(self.server.ask("PUT", "/v1/catalog/register", body).status, 200)
        register(self.server, "web", "n1", "10.0.0.11")
        self.wait_for("web.service.consul", "10.0.0.11")
        self.check_equal()
        self.assertEqual(self.server.ask("PUT", "/v1/catalog/deregister", {"Node": "o"}).status, 200)
        register(self.server, "web", "n2", "10.0.0.12")
        self.wait_for("web.service.consul", "10.0.0.12")
        self.check_equal()


class WithKey(Secondaries):
    key = True
    transfer = {"keys": [KEY_TEXT]}

    def test_only_who_signs_has_the_zone(self):
        self.wait_for("first.service.consul", "10.0.0.1")
        register(self.server, "web", "n1", "10.0.0.11")
        self.wait_for("web.service.consul", "10.0.0.11")
        self.check_equal()
        with self.assertRaises(AssertionError):
            secondaries.transfer(self.server.ports["dns"])
        with self.assertRaises(AssertionError):
            secondaries.transfer(self.server.ports["dns"], options=["-y", "xfr:d3Jvbmc="])


class QueryTokens(unittest.TestCase):
    MANAGER = "5ec5ec5e-0000-4000-8000-0000000000aa"

    def call(self, method, path, body=None):
        status, said = self.server.ask(method, path, body, token=self.MANAGER)
        self.assertEqual(status, 200, said)
        return json.loads(said)

    def wait_for(self, name, addresses):
        """Returns the serial number of the zone that lists just these addresses for the query."""
        def serial():
            records, number = secondaries.transfer(self.server.ports["dns"])
            listed = {rdata for owner, _, rtype, rdata in records if (owner, rtype) == (f"{name}.query.consul.", "A")}
            return listed == addresses and number
        return until(serial, f"the zone has {addresses} for {name}", SECONDS)

    def test_the_zone_follows_the_token_of_a_query(self):
        self.server = self.enterContext(Agent({
            "acl": {"enabled": True, "default_policy": "deny",
                    "tokens": {"initial_management": self.MANAGER, "default": self.MANAGER}},
            "dns_config": {"zone_transfer": {"allow": ["127.0.0.0/8"]}}}))
        until(lambda: self.server.dig("consul", "AXFR").answer, "there is a zone")
        for node, address in ("one", "10.0.0.1"), ("two", "10.0.0.2"):
            self.call("PUT", "catalog/register", {"Node": node, "Address": address, "Service": {"Service": "db"}})
        rules = 'service "db" { policy = "read" } node "%s" { policy = "read" }'
        policy = self.call("PUT", "acl/policy", {"Name": "db", "Rules": rules % "one"})
        token = self.call("PUT", "acl/token", {"Policies": [{"Name": "db"}]})
        self.call("POST", "query", {"Name": "db", "Token": token["SecretID"], "Service": {"Service": "db"}})
        serials = [self.wait_for("db", {"10.0.0.1"})]
        self.call("PUT", f"acl/policy/{policy['ID']}", {"Name": "db", "Rules": rules % "two"})
        serials.append(self.wait_for("db", {"10.0.0.2"}))
        self.call("DELETE", f"acl/token/{token['AccessorID']}")
        serials.append(self.wait_for("db", set()))
        self.assertEqual(serials, sorted(set(serials)))


class SerialNumbers(unittest.TestCase):
    """They are the same on every server and never go back."""

    def test_over_fail_over_restart_and_restore(self):
        config = {"dns_config": {"zone_transfer": {"allow": ["127.0.0.1"]}}}
        with Cluster.of_servers(3, config=config) as cluster:
            leader = cluster.wait_leader()
            highest = 0

            fallen = []

            def agree():
                nonlocal highest
                zones = [secondaries.transfer(each.ports["dns"]) for each in cluster.running()]
                serials = [serial for _, serial in zones]
                fallen.extend(serial for serial in serials if serial < highest)
                if max(serials) == highest or any(zone != zones[0] for zone in zones):
                    return False
                highest = serials[0]
                return True

            def changed(what):
                until(agree, f"one zone with a serial number above the last: {what}")
                self.assertEqual(fallen, [], what)

            self.assertEqual(leader.catalog_register("web", 1), 200)
            changed("registered")
            backup = pathlib.Path(cluster.folder) / "backup"
            self.assertEqual(leader.cli("snapshot", "save", str(backup))[0], 0)
            for port in range(2, 30):
                leader.catalog_register("web", port, f"n{port}")
            changed("more")
            before = highest
            status, said = leader.cli("snapshot", "restore", str(backup))
            self.assertEqual(status, 0, said)
            changed("restored")
            leader.kill()
            leader = until(lambda: cluster.leader(), "another leader")
            self.assertEqual(leader.catalog_register("db", 5), 200)
            changed("failed over")
            saved = backup.read_bytes()
        # A cluster that was set up anew has counted nothing yet.
        with Cluster.of_servers(1, config=config) as cluster:
            backup = pathlib.Path(cluster.folder) / "backup"
            backup.write_bytes(saved)
            self.assertEqual(cluster[0].cli("snapshot", "restore", str(backup))[0], 0)
            # It goes on from what the first cluster had counted without the restoration there, which
            # moved its own numbers a minute ahead.
            until(lambda: secondaries.transfer(cluster[0].ports["dns"])[1] > before,
                         "a serial number above the last, in another cluster")


class Updates(unittest.TestCase):
    """A primary of somebody else's that takes updates, as a provider without transfers does."""

    maxDiff = None

    def test_filled_cut_off_emptied_and_put_right(self):
        port, = support.free_ports(1)
        config = {"dns_config": {"zone_update": {
            "server": f"127.0.0.1:{port}", "zone": "example.com", "domain": "svc.example.com",
            "key": KEY_TEXT}}}
        primary = self.enterContext(secondaries.Primary(0, port, True, "example.com"))
        cluster = self.enterContext(Cluster.of_servers(1, config=config))
        server = cluster[0]
        self.assertEqual(server.catalog_register("web", 80, "n1"), 200)

        def has(name, *rdata):
            until(lambda: primary.dig(f"{name}.example.com").rdata() == sorted(rdata),
                  f"{name} has {rdata}\n{primary.log()}", SECONDS, pause=0.2)

        has("web.service.svc", "10.0.0.1")
        steer(server, "resolver", "shop", Redirect={"Service": "web"})
        has("shop.service.svc", "10.0.0.1")
        steer(server, "resolver", "shop", Redirect={"Service": "none"})
        has("shop.service.svc")
        primary.update("update add web.service.svc.example.com 60 A 192.0.2.99",
                       "update add www.example.com 60 A 192.0.2.80")
        has("web.service.svc", "10.0.0.1", "192.0.2.99")
        # Cut off: what changes meanwhile is made up for.
        primary.signal(signal.SIGSTOP)
        self.assertEqual(server.catalog_register("db", 5432, "n2"), 200)
        self.assertEqual(server.ask("PUT", "/v1/catalog/deregister", {"Node": "n1"}).status, 200)
        until(lambda: server.metric("pharos_zone_update_failures_total") > 0,
                     "the server notices", 30)
        primary.signal(signal.SIGCONT)
        has("db.service.svc", "10.0.0.1")
        has("web.service.svc", "192.0.2.99")
        # Emptied by hand, with the markers and all.
        names = {(owner, rtype) for owner, _, rtype, _ in secondaries.transfer(port, "example.com")[0]
                 if owner.endswith(".svc.example.com.") and "web.service" not in owner}
        self.assertGreater(len(names), 10)
        primary.update(*(f"update delete {owner} {rtype}" for owner, rtype in names))
        has("db.service.svc", "10.0.0.1")
        # Another start knows what it wrote.
        server.kill()
        server.start()
        cluster.wait_ready()
        self.assertEqual(server.ask("PUT", "/v1/catalog/deregister", {"Node": "n2"}).status, 200)
        has("db.service.svc")
        has("web.service.svc", "192.0.2.99")
        has("www", "192.0.2.80")
        has("mail", "192.0.2.25")

    def test_an_address_becomes_an_alias_and_back(self):
        port, = support.free_ports(1)
        self.enterContext(secondaries.Primary(0, port, True, "example.com"))
        server = self.enterContext(Cluster.of_servers(1, config={"dns_config": {"zone_update": {
            "server": f"127.0.0.1:{port}", "zone": "example.com", "key": KEY_TEXT}}}))[0]
        # More than one update holds, and more markers than BIND takes at one name.
        names = [f"db{i}" for i in range(100)]
        for address, rtype in (("10.0.0.1", "A"), ("a.test", "CNAME"), ("b.test", "CNAME"),
                               ("10.0.0.2", "A")):
            for name in names:
                self.assertEqual(server.ask("PUT", "/v1/catalog/register", {
                    "Node": "n", "Address": address, "Service": {"Service": name}}).status, 200)
            wanted = {(f"{name}.service.example.com.", rtype, address) for name in names}
            until(lambda: wanted <= {(owner, kind, rdata.rstrip(".")) for owner, _, kind, rdata in
                                     secondaries.transfer(port, "example.com")[0]},
                  f"all have {address}", SECONDS, pause=0.2)


class PrimariesAsPeopleHaveThem(unittest.TestCase):
    def setUp(self):
        self.primary = self.enterContext(secondaries.Primary(0, None, True, "example.com"))
        until(self.primary.serial, "the primary answers", SECONDS)

    def server(self, **update):
        return self.enterContext(Cluster.of_servers(1, config={"dns_config": {"zone_update": {
            "server": f"127.0.0.1:{self.primary.port}", "zone": "example.com", "key": KEY_TEXT, **update}}}))[0]

    def wait_for(self, service, rdata):
        until(lambda: rdata in self.primary.dig(f"{service}.service.example.com").rdata(), service, SECONDS, pause=0.2)

    def restart_primary(self, old, new):
        self.primary.stop()
        path = self.primary.folder / "config"
        path.write_text(path.read_text().replace(old, new))
        self.primary.start()

    def test_names_that_check_names_refuses_keep_no_others_out(self):
        server = self.server()
        for i in range(1, 81):
            register(server, "my_api", f"n{i}", f"10.0.0.{i}")
        register(server, "warehouse", "z", "10.1.0.1")
        self.wait_for("warehouse", "10.1.0.1")
        server.wait_for_log("name=my_api.service.example.com. type=A answer=REFUSED")
        self.restart_primary("type primary;", "type primary; check-names ignore;")
        server.kill()
        server.start()
        self.wait_for("my_api", "10.0.0.80")

    def test_updates_that_are_allowed_only_later(self):
        self.restart_primary("allow-update { key", "allow-update { !key")
        server = self.server()
        register(server, "web", "n", "10.0.0.1")
        until(lambda: "updates fail with REFUSED" in server.log(), "the log says why", SECONDS)
        path = self.primary.folder / "config"
        path.write_text(path.read_text().replace("!key", "key"))
        self.primary.signal(signal.SIGHUP)
        self.wait_for("web", "10.0.0.1")
        self.assertNotIn("refused a record", server.log())

    def test_a_wildcard_is_not_taken_for_a_record_of_somebody_else(self):
        self.primary.update("update add *.service.example.com 60 CNAME mail.example.com",
                            "update add n.node.example.com 60 CNAME mail.example.com")
        register(self.server(), "db", "n", "db.test")
        self.wait_for("db", "db.test.")
        self.assertIn("mail.example.com.", self.primary.dig("n.node.example.com").rdata())

    def test_the_log_names_the_mistake(self):
        for mistake, said in (({"key": "xfr:d3Jvbmc="}, "BADSIG"), ({"key": "other:d3Jvbmc="}, "BADKEY"),
                              ({"zone": "svc.example.com"}, "must be a zone apex"),
                              ({"zone": "example.org"}, "queries for example.org. fail with REFUSED")):
            server = self.server(**mistake)
            until(lambda: said in server.log(), said, SECONDS)


support.main()
