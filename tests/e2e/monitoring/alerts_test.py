"""A real Prometheus, set up as the guide says, scrapes real clusters: every alert fires for its fault, and none without.
Minutes in the rules become seconds, and the faults overlap to save time."""
import json
import math
import os
import pathlib
import re
import shutil
import signal
import time
import unittest

from tests import support
from tests.e2e.monitoring import files
from tests.support import SERVER, Cluster, capped, disks, namespace, secured, until, wire
from tests.support.askers import Askers
from tests.support.dnssec import SIGNS
from tests.support.guide import Guide, replaced, run_procedure
from tests.support.guide_cluster import SERVER_IPS, shell
from tests.support.secured import MANAGER, READS, VERIFY, Node, deny, make_token, writes
from tests.support.upstream import Upstream

SECONDS = 90  # For each wait; a loaded machine misses scrapes, and then `for` begins again.
STATE_BYTES = 1 << 20
SELECTOR = re.compile(r'\b(?:up|(?:pharos|consul|process)_\w+)\b(?:\{[^}]*\})?|\{__name__[^}]*\}')


def target(agent):
    return f"{agent.address}:8501"


class Alerts(unittest.TestCase):
    """dc1 has three servers with ACLs and a client agent. dc2 has a server and a client agent. dc3 is one idle server."""

    def setUp(self):
        self.cluster = self.enterContext(Cluster())
        self.authority = secured.Authority(self.cluster.folder)
        self.recursor = self.enterContext(Upstream())
        self.servers = [self.add(f"server-{address[-1]}", address, server=True, bootstrap_expect=3, retry_join=SERVER_IPS,
                                 autopilot={"server_stabilization_time": "1s"}, acl=deny(initial_management=MANAGER, dns=MANAGER))
                        for address in SERVER_IPS]
        self.small = self.add("small", "127.0.2.2", "dc2", **SERVER, prefix=capped.cap(192), limits={"state_max_bytes": STATE_BYTES})
        self.busy = self.add("busy", "127.0.2.10", "dc2", retry_join=[self.small.address], recursors=[self.recursor.address],
                             dns_config={"threads": 1})
        self.idle = self.add("idle", "127.0.3.2", "dc3", **SERVER, dns_config=SIGNS)
        self.disk = self.busy.folder / "data"
        self.disk.mkdir()
        namespace.put_empty_over(self.disk, "size=4m")
        self.addCleanup(namespace.take_off, self.disk)
        for agent in self.cluster.agents:
            agent.start()
        self.cluster.wait_ready(self.servers, SECONDS)
        token = make_token(self.servers[0], READS + writes("node", "client"))
        self.client = self.add("client", "127.0.0.10", retry_join=SERVER_IPS, acl=deny(agent=token, dns=token)).start()
        self.prometheus = self.enterContext(files.Prometheus(self.follow_the_guide()))
        self.fired = set()

    def add(self, name, address, datacenter="dc1", **config):
        """With its certificate where `pharos setup secure` puts it, and like there for the server port only."""
        agent = self.cluster.add(name, address, kind=Node, datacenter=datacenter, **config)
        issued = self.authority.issue(f"{'server' if config.get('server') else 'client'}.{datacenter}.consul")
        (agent.etc / "secure").mkdir()
        agent.configure(tls={"internal_rpc": VERIFY | {
            key: str(shutil.copy(issued[key], agent.etc / "secure" / file))
            for key, file in (("ca_file", "ca.pem"), ("cert_file", "agent.pem"), ("key_file", "agent-key.pem"))}})
        return agent

    def follow_the_guide(self):
        """Returns Prometheus's folder."""
        folder = pathlib.Path(self.cluster.folder) / "prometheus"
        folder.mkdir()
        guide = Guide("production", replaced(Guide("production").section("Monitoring with Prometheus").text, {
            "/etc/prometheus": str(folder), "/usr/share/pharos/monitoring": str(files.FOLDER), "-g prometheus": "-g root",
            "/var/lib/pharos-setup/secure/ca.pem": str(self.authority.pem),
            "/var/lib/pharos-setup/secure/ca-key.pem": str(self.authority.key)}))
        # All agents share one machine, so each listens on its own address.
        for agent in self.cluster.agents:
            shell(agent).run(replaced(guide.block("metrics.hcl"), {"0.0.0.0": agent.address}))
            if agent in self.servers:
                until(lambda: agent.ask("GET", "status/ready").status == 200, f"{agent.name} is back", SECONDS)
        run_procedure(guide, {"each": [], "first": shell(self.servers[0]), "prometheus": shell(self.servers[0])})

        rules = folder / files.RULES_FILE.name
        rules.write_text(files.minutes_to_seconds(rules.read_text()))
        self.scraped = [self.cluster.agents, [*self.servers, self.small, self.idle]]
        targets = iter(json.dumps([{"targets": [target(agent)], "labels": {"datacenter": agent.settings["datacenter"]}} for agent in job])
                       for job in self.scraped)
        example = replaced((files.FOLDER / "prometheus.yml").read_text(), {"15s": "1s"})
        (folder / "prometheus.yml").write_text(re.sub(r"(?<=static_configs:)\n.*\n.*", lambda _: f" {next(targets)}", example))
        return folder

    def test_each_alert_fires_for_its_fault_and_none_without(self):
        with Askers({"queries": self.ask_busy_agent}):
            self.expect_no_alert()
            self.check_the_dashboard()
        self.check_the_names_in_rules()
        self.fail_and_repair_a_service()
        self.break_all_but_quorum()
        self.lose_quorum()
        self.assertEqual(self.fired, {(rule.name, rule.severity) for rule in files.rules()})
        until(lambda: not self.prometheus.query('ALERTS{datacenter="dc3"}'), "the idle server has no alert", SECONDS, pause=0.5)
        self.assertEqual([rule["lastError"] for rule in self.prometheus.rules() if rule["health"] != "ok"], [])

    # Healthy clusters.

    def ask_busy_agent(self):
        """A name of the catalog, an external one, and a write."""
        with wire.udp(self.busy.dns_port, self.busy.address) as asker:
            for name in "consul.service.consul", f"n{time.monotonic_ns()}.example.org":
                asker.send(wire.query(name, "A"))
        return self.busy.catalog_register("web", time.monotonic_ns() % 60000 + 1) == 200

    def expect_no_alert(self):
        """Not even a pending one, for five seconds in which all agents were scraped."""
        def is_quiet():
            scraped = self.prometheus.query("sum_over_time(up[5s]) >= 4")
            return len(scraped) == sum(map(len, self.scraped)) and not self.prometheus.query("count_over_time(ALERTS[5s])")
        until(is_quiet, lambda: f"no alert: {self.prometheus.get('alerts')} {self.prometheus.query('up == 0')}", SECONDS, pause=0.5)

    def check_the_dashboard(self):
        variables = {each["name"]: each for each in files.DASHBOARD["templating"]["list"]}

        def expand(text):
            for name, value in ("datacenter", "dc2"), ("instance", variables["instance"]["allValue"]), ("__rate_interval", "30s"):
                text = text.replace(f"${name}", value)
            return text

        for name, values in ("datacenter", {"dc1", "dc2", "dc3"}), ("instance", {target(self.small), target(self.busy)}):
            selector, label = re.fullmatch(r"label_values\((.*), (\w+)\)", expand(variables[name]["query"])).groups()
            self.assertEqual({labels[label] for labels, _ in self.prometheus.query(selector)}, values)
        for panel in files.DASHBOARD["panels"]:
            for each in panel["targets"]:
                series = until(lambda: [labels for labels, value in self.prometheus.query(expand(each["expr"])) if math.isfinite(value)],
                               f"{panel['title']} has data for {each['expr']}", SECONDS, pause=0.5)
                self.assertLessEqual(set(re.findall(r"{{(\w+)}}", each.get("legendFormat", ""))), set(series[0]), panel["title"])
                self.check_names(expand(each["expr"]))

    def check_the_names_in_rules(self):
        for rule in self.prometheus.rules():
            # The only selector that is meant to match nothing.
            self.check_names(rule["query"].replace('datacenter="",', ""))

    def check_names(self, expression):
        """Each of its selectors matches a series, and these have the labels that it groups by."""
        selectors, labels = SELECTOR.findall(expression), set()
        self.assertTrue(selectors, expression)
        for selector in selectors:
            series = self.prometheus.query(f"last_over_time({selector}[5m])")
            self.assertTrue(series, f"no agent has {selector}")
            labels.update(*(each for each, _ in series))
        grouped = re.findall(r"\w+", " ".join(re.findall(r"\b(?:by|on|without) \((.*?)\)", expression)))
        self.assertLessEqual(set(grouped), labels, expression)

    # Faults.

    def expect(self, alerts, meanwhile=lambda: None):
        """Until each has fired. An alert is its name, its severity, and an agent or a datacenter."""
        missing = {(f"Pharos{name}", severity, where if isinstance(where, str) else target(where)) for name, severity, where in alerts}

        def have_fired():
            meanwhile()
            for alert in self.prometheus.get("alerts")["alerts"]:
                labels = alert["labels"]
                where = labels.get("instance", labels.get("datacenter"))
                if alert["state"] == "firing" and (key := (labels["alertname"], labels["severity"], where)) in missing:
                    self.assertIn(where, alert["annotations"]["summary"])
                    self.assertNotRegex(alert["annotations"]["summary"], "error expanding|no value|  ")
                    missing.remove(key)
                    self.fired.add(key[:2])
            return not missing
        until(have_fired, lambda: f"these fire: {sorted(missing)}", SECONDS, pause=0.2)

    def fail_and_repair_a_service(self):
        def set_health(node, status):
            secured.must(self.servers[0], "PUT", "catalog/register", {
                "Node": node, "Address": "192.0.2.1", "Service": {"Service": "shop"},
                "Check": {"Name": "ready", "ServiceID": "shop", "Status": status}})

        def alerts():
            return [labels["service"] for labels, _ in self.prometheus.query('ALERTS{alertname="PharosServiceDown", alertstate="firing"}')]

        for node in "shop-1", "shop-2":
            set_health(node, "critical")
        self.expect([("ServiceDown", "critical", "dc1")])
        self.assertEqual(until(alerts, "the alert is stored", SECONDS), ["shop"], "once for three servers and two instances")
        set_health("shop-2", "passing")
        until(lambda: not alerts(), "the alert has cleared", SECONDS, pause=0.2)

    def fill_disk(self):
        """False if a log had reserved room behind its end, which is then released."""
        disks.fill(self.disk)
        roomy = [log for log in self.disk.glob("replica/*changes") if log.stat().st_blocks * 512 - log.stat().st_size >= 4096]
        for log in roomy:
            os.truncate(log, log.stat().st_size)
        return not roomy

    def break_all_but_quorum(self):
        self.recursor.stop()
        # Nothing refreshes this copy of the idle server's node.
        status, said = self.small.cli("import", f"-from={self.idle.address}:{self.idle.ports['http']}", "-only=agents")
        self.assertEqual(status, 0, said)
        until(self.fill_disk, "the disk is full", SECONDS)
        # More than fits into the last block of a file.
        self.assertEqual(self.small.ask("PUT", "catalog/register", {"Node": "large", "Address": "192.0.2.1", "Service": {
            "Service": "large", "Meta": {f"key{number}": "x" * 500 for number in range(20)}}}).status, 200)
        until(lambda: self.small.ask("PUT", f"kv/leak/{time.monotonic_ns()}", b"x" * (STATE_BYTES // 50)).status == 429,
              "the state is full", SECONDS, pause=0)
        self.assertEqual(secured.reload(self.small, telemetry={"prefix_filter": ["-consul.autopilot"]},
                                        dns_config={"zone_update": {"server": "127.0.0.99"}})[0], 200)
        # Its tokens allow neither.
        self.assertEqual(secured.reload(self.client, service={"name": "denied"}, dns_config=SIGNS)[0], 200)
        policy = secured.must(self.servers[0], "GET", "acl/policy/name/metrics")
        secured.must(self.servers[0], "PUT", f"acl/policy/{policy['ID']}",
                     policy | {"Rules": policy["Rules"] + '\nservice "shop" { policy = "deny" }'})
        secured.set_reviewer(self.servers[0], self.authority, {"exp": int(time.time()) + 3600})

        with Askers({"overload": self.overload, "too large": self.ask_for_too_much,
                     "signed": lambda: self.client.dig("consul.service.consul", "A", "+dnssec")}):
            self.expect([("FrequentElections", "warning", "dc1")],
                        lambda: self.servers[0].ask("POST", "operator/raft/transfer-leader", token=MANAGER))
            self.servers.pop().kill()
            self.expect([
                ("NoFailureTolerance", "critical", "dc1"), ("ServerUnhealthy", "warning", "dc1"),
                ("RecursorDown", "warning", self.busy), ("ServfailRatioHigh", "critical", self.busy),
                ("QueriesDropped", "warning", self.busy), ("DiskFailing", "warning", self.busy),
                ("StateNearlyFull", "warning", "dc2"), ("StateNearlyFull", "critical", "dc2"), ("ImportStopped", "warning", "dc2"),
                ("RequestsRefused", "warning", self.small), ("ServicesNotMonitored", "warning", "dc1"),
                ("MetricsMissing", "warning", self.small), ("ZoneNotPublished", "warning", self.small),
                ("NotSynced", "warning", self.client), ("CannotSign", "critical", self.client),
                ("CredentialExpiring", "warning", self.servers[0]), ("CredentialExpiring", "critical", self.servers[0])])

    def ask_for_too_much(self):
        return self.small.http.ask("PUT", "catalog/register", headers={"Content-Length": str(16 << 20)}).status == 429

    def overload(self):
        """The agent gets no CPU while a query for an external name arrives, and then more than its socket holds."""
        self.busy.signal(signal.SIGSTOP)
        try:
            with wire.udp(self.busy.dns_port, self.busy.address) as asker:
                asker.send(wire.query(f"n{time.monotonic_ns()}.example.org"))
                for _ in range(200):
                    asker.send(b"\xff" * 60000)
        finally:
            self.busy.signal(signal.SIGCONT)
        return True

    def lose_quorum(self):
        lost = self.servers.pop()
        lost.kill()
        self.expect([("AgentDown", "warning", lost), ("NoLeader", "critical", "dc1"), ("CatalogStale", "warning", self.client),
                     ("CatalogStale", "warning", self.servers[0])])


if __name__ == "__main__":
    namespace.enter()
    support.main()
