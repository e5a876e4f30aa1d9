"""The alert rules by themselves: their syntax, their rows in the manual, and their timing on made-up series."""
import json
import pathlib
import re
import subprocess
import tempfile
import unittest

from tests import support
from tests.e2e.monitoring import files
from tests.support.guide import Guide

DAY_S = 86400


def always(value):
    return f"{value}+0x60"


def agent(instance, role, datacenter="dc1", **changes):
    """Series -> values, one a minute for an hour, of a healthy agent with these changes. None leaves a metric out."""
    labels = f'instance="{instance}", datacenter="{datacenter}"'
    series = {}
    for name, values in ({"up": 1, "pharos_agent_sync_age_seconds": 30, "pharos_credentials_expiring": 0, **role} | changes).items():
        name, _, own = name.partition(" ")
        job = "pharos-services" if name.startswith("pharos_service") else "pharos"
        if values is not None:
            series[f'{name}{{job="{job}", {labels}, {own}}}'] = values if isinstance(values, str) else always(values)
    return series


def server(instance, datacenter="dc1", **changes):
    return agent(instance, {"pharos_raft_leader": 0, "pharos_raft_has_leader": 1, "pharos_raft_voters": 3,
                            "pharos_raft_last_contact_seconds": 0, "pharos_state_bytes": 10, "pharos_state_max_bytes": 100,
                            "consul_autopilot_healthy": 1, "consul_autopilot_failure_tolerance": 1,
                            "pharos_services_index": 9, "pharos_services_hidden": 0, "pharos_services_omitted": 0}, datacenter, **changes)


def client(instance, **changes):
    return agent(instance, {"pharos_replica_last_contact_seconds": 0}, **changes)


def down(instance, datacenter="dc1"):
    return agent(instance, {}, datacenter, up=0, pharos_agent_sync_age_seconds=None, pharos_credentials_expiring=None)


def replies(noerror, servfail):
    """So many a minute."""
    return {'pharos_dns_replies_total rcode="NOERROR"': f"0+{noerror}x60", 'pharos_dns_replies_total rcode="SERVFAIL"': f"0+{servfail}x60"}


def recursor(failures):
    return {'pharos_upstream_down upstream="r"': 1, 'pharos_upstream_failures_total upstream="r"': failures}


def web(**counts):
    return {f'pharos_service_instances service="web", state="{state}"': counts.get(state, 0)
            for state in ("passing", "warning", "critical", "maintenance")}


def certificate(seconds, expiring):
    # A CA can have the same labels as a certificate.
    return {'pharos_tls_certificate_expiry_seconds key="k"': seconds, 'pharos_tls_ca_expiry_seconds key="k"': seconds,
            "pharos_credentials_expiring": expiring}


CUT_OFF = {"pharos_raft_has_leader": 0, "pharos_raft_last_contact_seconds": "0+60x60", "consul_autopilot_healthy": 0,
           "consul_autopilot_failure_tolerance": 0}
# What it shows, the series, and all alerts that fire at some time in the hour, without "Pharos" and with their severity.
CASES = [
    ("a healthy cluster", server("a") | server("b") | client("c", **replies(6000, 1)), []),
    ("a single server has no tolerance to lose", server("a", pharos_raft_voters=1, consul_autopilot_failure_tolerance=0), []),
    ("no targets", {}, ["MetricsMissing warning"]),
    ("no datacenter label", server("a", datacenter=""), ["MetricsMissing warning"]),
    ("renamed Consul metrics", server("a", consul_autopilot_healthy=None), ["MetricsMissing warning"]),
    ("only clients are scraped", client("c"), []),
    ("a restart", server("a") | server("b", up="1+0x9 0 0 1+0x48", pharos_raft_leader_changes_total="90+0x9 _ _ 1+0x48"), []),
    ("all servers are down", down("a") | down("b"), ["AgentDown warning", "NoLeader critical"]),
    ("a healthy datacenter hides no other", server("a") | server("b", "dc2", **CUT_OFF), ["CatalogStale warning", "NoLeader critical"]),
    ("one cut-off server does not speak for the others", server("a") | server("b", **CUT_OFF), ["CatalogStale warning"]),
    ("a server has left service discovery", server("a", consul_autopilot_healthy=0, consul_autopilot_failure_tolerance=0),
     ["NoFailureTolerance critical", "ServerUnhealthy warning"]),
    ("one of five servers fails", server("a", pharos_raft_voters=5, consul_autopilot_healthy=0), ["ServerUnhealthy warning"]),
    ("a rolling restart of five servers", server("a", pharos_raft_leader_changes_total="1+0x19 2+1x4 6+0x35"), []),
    ("an election a minute", server("a", pharos_raft_leader_changes_total="0+1x60"), ["FrequentElections warning"]),
    ("the state at 90%", server("a", pharos_state_bytes=90), ["StateNearlyFull warning"]),
    ("one refused request", client("c", pharos_memory_budget_refused_total="0+0x9 1+0x50"), []),
    ("steady refusals", client("c", pharos_memory_budget_refused_total="0+1x60"), ["RequestsRefused warning"]),
    ("an import that works", server("a", **{'pharos_import_faults fault="import-stale"': 0}), []),
    ("an import that has ended", server("a", **{'pharos_import_faults fault="import-stale"': "0+0x9 1+0x50"}), ["ImportStopped warning"]),
    ("a service with one instance left", server("a", **web(warning=1, critical=5)), []),
    ("a service that is down", server("a", **web(critical=2, maintenance=1)), ["ServiceDown critical"]),
    ("a drained service", server("a", **web(maintenance=2)), []),
    ("a service that is down for a minute", server("a", **web(critical="0+0x9 1 0+0x49", passing="1+0x9 0 1+0x49")), []),
    ("an outdated server causes no outage", server("a", **web(passing=1)) | server("b", pharos_services_index=8, **web(critical=1)), []),
    ("an outdated server hides no outage", server("a", pharos_services_index=8, **web(passing=1)) | server("b", **web(critical=1)),
     ["ServiceDown critical"]),
    ("another datacenter hides no outage", server("a", **web(critical=1)) | server("b", "dc2", pharos_services_index=99, **web(passing=1)),
     ["ServiceDown critical"]),
    ("hidden services", server("a", pharos_services_hidden=1), ["ServicesNotMonitored warning"]),
    ("too many services", server("a", pharos_services_omitted=3), ["ServicesNotMonitored warning"]),
    ("services are not scraped", server("a", pharos_services_index=None), ["ServicesNotMonitored warning"]),
    ("an agent that was in sync long ago", client("c", pharos_agent_sync_age_seconds="0+60x60"), ["NotSynced warning"]),
    ("an agent that was never in sync", client("c", pharos_agent_sync_age_seconds=-1), ["NotSynced warning"]),
    ("a disk that was full long ago", server("a", pharos_raft_disk_full_total=7), []),
    *((f"{name} grows", server("a", **{name: "0+1x60"}), ["DiskFailing warning"]) for name in (
        "pharos_raft_disk_full_total", "pharos_raft_snapshots_failed_total", "pharos_replica_keep_failures_total",
        "pharos_parts_keep_failures_total", "pharos_disk_write_failures_total", "pharos_disk_dropped_writes_total")),
    ("a server that cannot store", server("a", pharos_raft_storing="1+0x9 0+0x50"), ["DiskFailing warning"]),
    ("a disk that is slow for a moment", client("c", pharos_disk_slow="0+0x9 1 1 0+0x48"), []),
    ("a disk that stays slow", client("c", pharos_disk_slow="0+0x9 1+0x50"), ["DiskFailing warning"]),
    ("a short-lived certificate", client("c", **certificate(DAY_S // 2, 0)), []),
    ("a certificate with 20 days left", client("c", **certificate(20 * DAY_S, 1)), ["CredentialExpiring warning"]),
    ("a certificate with a day left", client("c", **certificate(DAY_S, 1)), ["CredentialExpiring critical", "CredentialExpiring warning"]),
    ("no queries", client("c", **replies(0, 0)), []),
    ("a few failures on a quiet agent", client("c", **replies(1, 2)), []),
    ("a busy agent hides no other", client("c", **replies(10**6, 0)) | client("d", **replies(60, 60)), ["ServfailRatioHigh critical"]),
    ("a recursor that nobody has asked since it failed", client("c", **recursor("0 3+0x59")), []),
    ("a recursor that keeps failing", client("c", **recursor("0+9x60")), ["RecursorDown warning"]),
    ("a failing recursor that is seldom asked", client("c", **{'pharos_upstream_failing upstream="r"': "1 0 " * 30,
                                                               'pharos_upstream_failures_total upstream="r"': "0+1x60"}), ["RecursorDown warning"]),
    ("a recursor that gives only errors", client("c", **{'pharos_upstream_failing upstream="r"': 1, 'pharos_upstream_failures_total upstream="r"': "0+9x60"}),
     ["RecursorDown warning"]),
    ("a forwarding loop", client("c", **{'pharos_upstream_looping upstream="r"': 1}), ["RecursorDown warning"]),
    ("one burst of drops", client("c", pharos_dns_udp_kernel_dropped_total="0+0x9 90000+0x50"), []),
    ("steady drops in the kernel", client("c", pharos_dns_udp_kernel_dropped_total="0+60x60"), ["QueriesDropped warning"]),
    ("steady drops in the agent", client("c", **{'pharos_dns_shed_total where="socket"': "0+60x60"}), ["QueriesDropped warning"]),
    ("the first DNSSEC key takes a moment", client("c", **{'pharos_dnssec_failures_total reason="no_key"': "0+0x9 50+0x50"}), []),
]


def promtool(*words):
    done = subprocess.run(["promtool", *words], text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)
    assert done.returncode == 0, done.stdout
    return done.stdout


class Rules(unittest.TestCase):
    def test_promtool_accepts_them(self):
        self.assertIn(f"SUCCESS: {len(files.rules())} rules found", promtool("check", "rules", "--lint-fatal", files.RULES_FILE))

    def test_each_case_fires_its_alerts_and_no_others(self):
        fired = 'group by (alertname, severity) (max_over_time(ALERTS{alertstate="firing"}[1h]))'
        tests = [{"name": shows, "interval": "1m",
                  "input_series": [{"series": name, "values": values} for name, values in series.items()],
                  "promql_expr_test": [{"expr": fired, "eval_time": "1h", "exp_samples": [
                      {"labels": '{{alertname="Pharos{}", severity="{}"}}'.format(*alert.split()), "value": 1} for alert in alerts]}]}
                 for shows, series, alerts in CASES]
        path = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory())) / "cases.json"
        path.write_text(json.dumps({"rule_files": [str(files.RULES_FILE)], "tests": tests}))
        self.assertIn("SUCCESS", promtool("test", "rules", path))

    def test_each_alert_links_to_its_row_in_the_guide(self):
        rows = re.findall(r'^\| <a id="(.+?)">(\w+)</a> \|', Guide("troubleshooting").text, re.MULTILINE)
        self.assertEqual({(rule.name, rule.runbook) for rule in files.rules()},
                         {(name, f"docs/guides/troubleshooting.md#{anchor}") for anchor, name in rows})

    def test_the_reference_lists_every_rule(self):
        page = (support.ROOT / "docs/reference/monitoring.md").read_text()
        self.assertEqual(re.findall(r"^\| `(Pharos\w+)` \| (\w+) \|.*\| ?(\w*) \|$", page, re.MULTILINE),
                         [(rule.name, rule.severity, rule.wait) for rule in files.rules()])


class Dashboard(unittest.TestCase):
    def test_it_names_no_data_source(self):
        variables = files.DASHBOARD["templating"]["list"]
        self.assertEqual((variables[0]["name"], variables[0]["type"]), ("datasource", "datasource"))
        self.assertEqual({each["datasource"]["uid"] for each in variables[1:] + files.DASHBOARD["panels"]}, {"${datasource}"})

    def test_panels_do_not_overlap(self):
        cells = [(x, y) for box in (panel["gridPos"] for panel in files.DASHBOARD["panels"])
                 for x in range(box["x"], box["x"] + box["w"]) for y in range(box["y"], box["y"] + box["h"])]
        self.assertEqual(len(cells), len(set(cells)))


if __name__ == "__main__":
    support.main()
