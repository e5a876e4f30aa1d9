"""Clients that others wrote: libraries, and servers that find their backends by our DNS."""
import collections
import concurrent.futures
import http.server
import json
import pathlib
import shutil
import subprocess
import tempfile
import textwrap
import threading
import time
import unittest
import urllib.error
import urllib.parse
import urllib.request

from tests import support
from tests.support import Agent, http_client, npm_client, until
from tests.support.guide import Guide

HERE = pathlib.Path(__file__).resolve().parent
DEBIAN_PYTHON = "/usr/bin/python3"  # Which Debian's packages are for.


class Libraries(unittest.TestCase):
    def run_client(self, *command, **options):
        run = subprocess.run([str(word) for word in command], capture_output=True, text=True,
                             timeout=60, check=False, **options)
        self.assertEqual(run.stdout.strip(), "ok", run.stderr)

    def test_python_consul(self):
        with Agent() as agent:
            self.run_client(DEBIAN_PYTHON, HERE / "python_consul_client.py", agent.ports["http"])

    def test_npm_consul(self):
        folder = npm_client.fetch()
        with Agent() as agent:
            self.run_client("node", "client.js", agent.ports["http"], cwd=folder)

    def test_curl(self):
        with Agent() as agent:
            url = f"http://127.0.0.1:{agent.ports['http']}/v1"
            curl = lambda *args: subprocess.run(["curl", "-sS", "--compressed", *args], check=True,
                                                capture_output=True, text=True).stdout
            self.assertEqual(curl("-X", "PUT", "-d", '{"Name": "web"}',
                                  f"{url}/agent/service/register"), "")
            self.assertIn('"ServiceName": "web"', curl(f"{url}/catalog/service/web"))
            self.assertIn('"ServiceName":"web"',
                          curl("-G", "--data-urlencode", 'filter=ServiceName == "web"',
                               f"{url}/catalog/service/web").replace('": "', '":"'))


class Backend:
    """A web server that says its name."""

    def __init__(self, name):
        class Handler(http.server.BaseHTTPRequestHandler):
            def do_GET(self):
                self.send_response(200)
                self.send_header("Content-Length", str(len(name)))
                self.end_headers()
                self.wfile.write(name.encode())

            def log_message(self, *_):
                pass

        self.server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self.port = self.server.server_address[1]
        threading.Thread(target=self.server.serve_forever, daemon=True).start()

    def close(self):
        self.server.shutdown()
        self.server.server_close()


def instances_of_web(*places):
    """Definitions of a service with an instance at each (address, port)."""
    return {"web.json": {"services": [
        {"id": f"web-{i}", "name": "web", "address": address, "port": port,
         "check": {"ttl": "1h", "status": "passing"}} for i, (address, port) in enumerate(places)]}}


class Proxies(unittest.TestCase):
    """A proxy configured as docs/guides/load-balancers.md has it finds the healthy instances of `web` by DNS
    alone, follows their health, and keeps them while the agent restarts."""

    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.folder.chmod(0o777)
        self.port, = support.free_ports(1)

    def start(self, agent, *command):
        self.agent = agent
        self.client = http_client.Client(agent.ports["http"])
        process = subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE)

        def stop():
            process.terminate()
            process.communicate(timeout=support.STOP_SECONDS)
        self.addCleanup(stop)

    def write(self, name, text):
        path = self.folder / name
        path.write_text(textwrap.dedent(text).strip() + "\n")
        return str(path)

    def who_answers(self):
        try:
            with urllib.request.urlopen(f"http://127.0.0.1:{self.port}/", timeout=30) as reply:
                return reply.read().decode()
        except (urllib.error.URLError, OSError):
            return None

    def both_answer(self):
        seen = set()
        until(lambda: seen.add(self.who_answers()) or
                   {"one", "two"} <= seen, "both instances answer", seconds=20, strict=True)

    def check_health_is_followed(self):
        self.both_answer()
        self.client.put("agent/check/fail/service:web-0")
        until(lambda: {self.who_answers() for _ in range(8)} == {"two"},
                   "only the other one answers", seconds=20, strict=True)
        self.client.put("agent/check/pass/service:web-0")
        self.both_answer()

    def check_a_restart_costs_no_request(self):
        self.both_answer()
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            back = threading.Event()

            def ask_until_back():
                answers = collections.Counter()
                while not back.wait(0.05):
                    answers[self.who_answers()] += 1
                return answers

            asked = pool.submit(ask_until_back)
            self.agent.stop()
            time.sleep(4)  # For so long it is away.
            self.agent.__enter__()
            back.set()
            self.assertNotIn(None, asked.result())
        self.both_answer()

    def test_haproxy(self):
        backends = [Backend("one"), Backend("two")]
        for backend in backends:
            self.addCleanup(backend.close)
        agent = self.enterContext(Agent(definitions=instances_of_web(
            *(("127.0.0.1", backend.port) for backend in backends))))
        recipe = Guide("load-balancers").recipe("HAProxy", {"127.0.0.1:8600": f"127.0.0.1:{agent.dns_port}"})
        config = self.write("haproxy.cfg", f"""
defaults
  mode http
  timeout connect 30s
  timeout client 30s
  timeout server 30s
{recipe}
frontend in
  bind 127.0.0.1:{self.port}
  default_backend web
""")
        self.start(agent, "/usr/sbin/haproxy", "-db", "-f", config)
        self.check_health_is_followed()
        self.check_a_restart_costs_no_request()

    def test_nginx(self):
        # nginx takes addresses alone from DNS, so both instances have one port and two addresses.
        port, = support.free_ports(1)
        addresses = "127.0.0.2", "127.0.0.3"

        class Named(http.server.BaseHTTPRequestHandler):
            def do_GET(self):
                name = dict(zip(addresses, (b"one", b"two")))[self.server.server_address[0]]
                self.send_response(200)
                self.send_header("Content-Length", str(len(name)))
                self.end_headers()
                self.wfile.write(name)

            def log_message(self, *_):
                pass

        for address in addresses:
            server = http.server.ThreadingHTTPServer((address, port), Named)
            threading.Thread(target=server.serve_forever, daemon=True).start()
            self.addCleanup(server.server_close)
            self.addCleanup(server.shutdown)
        agent = self.enterContext(Agent(
            definitions=instances_of_web(*((address, port) for address in addresses))))
        recipe = Guide("load-balancers").recipe("nginx", {
            "127.0.0.1:8600": f"127.0.0.1:{agent.dns_port}", "listen 80;":
            f"listen 127.0.0.1:{self.port};", ":8080;": f":{port};"})
        config = self.write("nginx.conf", f"""
daemon off;
pid {self.folder}/pid;
error_log stderr;
events {{}}
http {{
  access_log off;
  client_body_temp_path {self.folder}/body;
  proxy_temp_path {self.folder}/proxy;
  fastcgi_temp_path {self.folder}/fastcgi;
  uwsgi_temp_path {self.folder}/uwsgi;
  scgi_temp_path {self.folder}/scgi;
  {recipe}
}}
""")
        self.start(agent, "/usr/sbin/nginx", "-c", config, "-p", self.folder)
        self.check_health_is_followed()
        self.check_a_restart_costs_no_request()


@unittest.skipUnless(shutil.which("prometheus"), "Debian's package prometheus is not installed")
class Prometheus(unittest.TestCase):
    """Prometheus reads our metrics, and finds what to scrape by HTTP. (Debian's is built without
    its discovery for Consul, whose requests are in sequences_test.py.)"""

    def setUp(self):
        self.agent = self.enterContext(Agent({"node_meta": {"rack-id": "r1"}}, {
            "kept.json": {"service": {"name": "kept", "address": "10.0.0.9", "port": 80}}}))
        self.client = http_client.Client(self.agent.ports["http"])
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.port, = support.free_ports(1)
        address = f"127.0.0.1:{self.agent.ports['http']}"
        (self.folder / "prometheus.yml").write_text(textwrap.dedent(f"""
            global: {{ scrape_interval: 1s, scrape_timeout: 1s }}
            scrape_configs:
              - job_name: agent
                metrics_path: /v1/agent/metrics
                params: {{ format: [prometheus] }}
                static_configs: [{{ targets: ["{address}"] }}]
            """) + Guide("load-balancers").recipe("Prometheus", {
                "scrape_configs:\n": "", "127.0.0.1:8500": address, "10s": "1s"}))
        with open(self.folder / "log", "wb") as log:
            process = subprocess.Popen(
                ["prometheus", f"--config.file={self.folder}/prometheus.yml",
                 f"--storage.tsdb.path={self.folder}/data",
                 f"--web.listen-address=127.0.0.1:{self.port}"],
                stdin=subprocess.DEVNULL, stdout=log, stderr=log)

        def stop():
            process.terminate()
            process.wait(timeout=support.STOP_SECONDS)
        self.addCleanup(stop)

    def ask(self, path):
        try:
            with urllib.request.urlopen(f"http://127.0.0.1:{self.port}/api/v1/{path}",
                                        timeout=30) as reply:
                return json.load(reply)["data"]
        except OSError:
            return None

    def found(self, service):
        """{address: labels from discovery} of a service."""
        targets = (self.ask("targets") or {"activeTargets": []})["activeTargets"]
        return {target["discoveredLabels"]["__address__"]:
                {name: value for name, value in target["discoveredLabels"].items()
                 if name.startswith("__meta_consul_")}
                for target in targets if target["scrapePool"] == "services" and
                target["discoveredLabels"].get("__meta_consul_service") == service}

    def test_discovery(self):
        for i in (1, 2):
            self.client.put("agent/service/register", {
                "Name": "web", "ID": f"web-{i}", "Address": f"10.0.0.{i}", "Port": 80,
                "Tags": ["v1", "blue"], "Meta": {"a-b": "c"},
                "Check": {"TTL": "1h", "Status": "passing"}})
        self.client.put("agent/service/register", {"Name": "bare", "Port": 90})
        until(lambda: len(self.found("web")) == 2 and
                   len(self.found("bare")) == 1, "they are found", seconds=30, strict=True)
        self.assertEqual(sorted(self.found("web")), ["10.0.0.1:80", "10.0.0.2:80"])
        labels = self.found("web")["10.0.0.1:80"]
        self.assertEqual(labels["__meta_consul_tags"], ",v1,blue,")
        self.assertEqual(labels["__meta_consul_metadata_rack_id"], "r1")

        self.client.put("agent/check/fail/service:web-1")
        self.client.put("agent/service/maintenance/web-2?enable=true")
        self.client.put("agent/service/deregister/bare")
        until(lambda: not self.found("bare") and
                   {address: labels["__meta_consul_health"]
                    for address, labels in self.found("web").items()} ==
                   {"10.0.0.1:80": "critical", "10.0.0.2:80": "maintenance"}, "changes are", seconds=30, strict=True)

        query = urllib.parse.quote('count({__name__=~"(pharos|consul)_.+",job="agent"})')
        until(lambda: (self.ask(
            f"query?query={query}") or {}).get("result"), "the agent's metrics are read", seconds=30, strict=True)
        self.assertGreater(int(self.ask(f"query?query={query}")["result"][0]["value"][1]), 100)

    def test_a_restart_costs_no_target(self):
        until(lambda: self.found("kept"), "it is found", seconds=30, strict=True)
        seen = []

        def look_for(seconds):
            end = time.monotonic() + seconds
            while time.monotonic() < end:
                seen.append(list(self.found("kept")))
                time.sleep(0.2)

        self.agent.stop()
        look_for(3)  # It asks every second.
        self.agent.__enter__()
        look_for(3)
        self.assertEqual([targets for targets in seen if targets != ["10.0.0.9:80"]], [])


if __name__ == "__main__":
    support.main()
