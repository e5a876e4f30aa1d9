"""What the web interface reads of an agent, as scripts may read it too, and where it is served."""
import json
import threading
import unittest
import urllib.error
import urllib.parse
import urllib.request

from tests import support
from tests.support import Agent


class WebInterface(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.agent = Agent({"node_name": "app-1"}).__enter__()
        cls.addClassCleanup(cls.agent.__exit__)
        for name, status in (("web", "passing"), ("payments", "critical")):
            cls.call("/v1/agent/service/register", {
                "Name": name, "Port": 80, "Tags": ["http"],
                "Check": {"CheckID": f"of-{name}", "TTL": "1h", "Status": status}})

    @classmethod
    def call(cls, path, body=None, headers=None):
        """The response and its body; errors are responses, too."""
        request = urllib.request.Request(
            f"http://127.0.0.1:{cls.agent.ports['http']}{path}", headers=headers or {},
            data=None if body is None else json.dumps(body).encode(),
            method="GET" if body is None else "PUT")
        try:
            with urllib.request.urlopen(request, timeout=20) as response:
                return response, response.read().decode()
        except urllib.error.HTTPError as error:
            return error, error.read().decode()

    def read(self, path):
        response, text = self.call(path)
        self.assertEqual(response.status, 200, text)
        return json.loads(text)

    def test_lists_agree_with_dns(self):
        rows = {row["Name"]: row["InDns"] for row in self.read("/v1/ui/services")["Rows"]}
        for name in ("web", "payments"):
            answers = support.dig(self.agent.dns_port, f"{name}.service.consul").rdata()
            self.assertEqual(rows[name], len(answers), name)
        problems = self.read("/v1/ui/problems")
        self.assertEqual(problems["Services"]["NotInDns"], 1)
        self.assertEqual(problems["Rows"][0]["Name"], "payments")

    def test_a_list_waits_for_a_change(self):
        response, _ = self.call("/v1/ui/problems")
        index = response.headers["X-Consul-Index"]
        found = []
        held = threading.Thread(target=lambda: found.append(
            self.read(f"/v1/ui/problems?index={index}&wait=10s")))
        held.start()
        self.call("/v1/agent/check/warn/of-web?note=disk+full", {})
        held.join(15)
        row = [each for each in found[0]["Rows"] if each["Name"] == "web"][0]
        self.assertEqual((row["State"], row["Output"]), ("warning", "disk full"))
        self.assertIsNotNone(row["Since"])
        self.call("/v1/agent/check/pass/of-web", {})

    def test_changes_are_remembered(self):
        changes = self.read("/v1/ui/changes?filter=service:web&status=registered")["Rows"]
        self.assertEqual([each["Name"] for each in changes], ["web"])

    def test_what_is_wrong_is_said(self):
        for path, words in (("services?status=odd", "expected not-in-dns, partly"),
                            ("instances", "service=NAME or node=NAME"),
                            ("services?limit=0", "from 1 to 1000"), ("services?after=x", "Next")):
            response, text = self.call("/v1/ui/" + path)
            self.assertEqual(response.status, 400, path)
            self.assertIn(words, text)

    def test_explains_each_instance(self):
        explained = self.read("/v1/dns/explain?name=payments.service.consul")
        self.assertEqual(explained["Rcode"], "NXDOMAIN")
        self.assertEqual([(each["ID"], each["Taken"], each["Check"])
                          for each in explained["Instances"]], [("payments", False, "of-payments")])

    def test_has_figures_and_names(self):
        self.assertEqual(self.read("/v1/agent/metrics/history")["IntervalS"], 10)
        self.assertTrue(self.read("/v1/dns/names?by=failures")["Counted"])

    def test_browsers_are_led_to_the_pages_and_programs_are_not(self):
        page, html = self.call("/", headers={"Accept": "text/html"})
        self.assertTrue(page.url.endswith("/ui/"), page.url)
        self.assertIn("default-src 'self'", page.headers["Content-Security-Policy"])
        self.assertIn("<title>Pharos</title>", html)
        self.assertIn("the API is under /v1/", self.call("/")[1])

    def test_is_off_unless_wanted(self):
        with Agent({"ui_config": {"enabled": False}}) as agent:
            with self.assertRaises(urllib.error.HTTPError) as caught:
                urllib.request.urlopen(f"http://127.0.0.1:{agent.ports['http']}/ui/", timeout=10)
            self.assertEqual(caught.exception.code, 404)


if __name__ == "__main__":
    support.main()
