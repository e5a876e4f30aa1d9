"""The agent as its operator sees it: start, files, signals, reload, stop."""
import http.server
import json
import os
import pathlib
import re
import signal
import socket
import ssl
import subprocess
import tempfile
import threading
import time
import unittest

from tests import support
from tests.support import Agent, http_client, until, upstream, wire

UUID = r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}"
WEB = 'service { name = "web" port = 80 address = "10.0.0.1" }\n'


class PlainAgent(Agent):
    """An agent without -dev, of one file of the test's choice; `{folder}` and `{dns}` in it, and
    the other names of `ports`, are filled in."""

    def __init__(self, text, name="config.hcl", definitions=None):
        super().__init__(definitions=definitions)
        self.file = self.folder / name
        values = {"folder": str(self.folder), **self.ports, "https": support.free_ports(1)[0]}
        self.file.write_text(re.sub(r"\{(\w+)\}", lambda found: str(values[found[1]]), text))

    def command(self):
        return [str(self.binary), "agent", "-config-file", str(self.file),
                "-config-dir", str(self.folder / "conf.d")]

    def expected_statuses(self, how):
        """A server stays in its cluster, and a client leaves."""
        is_server = re.search(r'server"? *[=:] *true', self.file.read_text())
        return [-how] if how == signal.SIGKILL else [1 if is_server else 0]


def log_of(agent):
    return agent.log_path.read_text(errors="replace")


def log_once_running(agent):
    """With all that it says when it starts, which may come after its first answers."""
    until(lambda: "Pharos agent running!" in log_of(agent), "the agent is running")
    return log_of(agent)


def reload(agent, outcome="Configuration reloaded"):
    """SIGHUP, until the agent says how it went; returns what it logged meanwhile."""
    before = len(log_of(agent))
    agent.signal(signal.SIGHUP)
    until(lambda: outcome in log_of(agent)[before:], f"the log says {outcome!r}")
    return log_of(agent)[before:]


def doctor(agent):
    done = subprocess.run([support.PHAROS, "doctor", f"-http-addr=127.0.0.1:{agent.ports['http']}"],
                          stdout=subprocess.PIPE, text=True, check=False)
    return support.unwrapped(done.stdout)


def make_certificate(folder, name):
    """One for 127.0.0.1 that has signed itself: {name}.pem, and its key {name}.key."""
    subprocess.run(["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", f"/CN={name}",
                    "-addext", "subjectAltName=IP:127.0.0.1", "-keyout", f"{name}.key",
                    "-out", f"{name}.pem"], check=True, cwd=folder, capture_output=True)


class Healthy(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.send_header("Content-Length", "0")
        self.end_headers()

    def log_message(self, *unused):
        pass


def run(*args, **options):
    """Runs pharos to its end, which must come by itself."""
    return subprocess.run([support.PHAROS, *map(str, args)], capture_output=True, text=True,
                          timeout=support.READY_SECONDS, check=False, **options)


class Start(unittest.TestCase):
    def test_banner_and_log(self):
        with Agent() as agent:
            dns = agent.dns_port
            log = log_once_running(agent)
            self.assertRegex(log, "^==> Starting Pharos agent...\n")
            for line in (r"Version: '\d+\.\d+\.\d+.*'", f"Node ID: '{UUID}'",
                         r"Node name: 'agent-1'", r"Datacenter: 'dc1' \(Segment: '<all>'\)",
                         r"Server: true \(Bootstrap: \w+\)",
                         rf"Client Addr: \[127\.0\.0\.1\] \(HTTP: -?\d+, HTTPS: -?\d+, "
                         rf"gRPC: -?\d+, DNS: {dns}\)",
                         r"Cluster Addr: 127\.0\.0\.1 \(LAN: -?\d+, WAN: -?\d+\)",
                         r"Encrypt: Gossip: false, .*"):
                self.assertRegex(log, rf"(?m)^ +{line}$")
            self.assertRegex(log, "\n==> Log data will now stream in as it occurs:\n\n"
                             r"    \d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z \[")
            for network in "udp", "tcp":
                self.assertRegex(log, rf"\[INFO\] +agent: Started DNS server: "
                                      rf"address=127\.0\.0\.1:{dns} network={network}\n")
            self.assertIn("==> Pharos agent running!\n", log)

    def test_definitions_of_a_folder(self):
        definitions = {
            "a.hcl": WEB, "b.json": {"services": [
                {"name": "api", "id": "api-1", "port": 1, "address": "10.0.1.1", "tags": ["x"]},
                {"name": "api", "id": "api-2", "port": 2, "address": "10.0.1.2",
                 "weights": {"passing": 7, "warning": 1}}]},
            "c.hcl": 'services = [{ name = "warm" port = 3 check { id = "c" ttl = "1m" '
                     'status = "warning" } }]',
            "d.txt": "not read"}
        with Agent(definitions=definitions) as agent:
            self.assertEqual(agent.dig("web.service.consul").rdata(), ["10.0.0.1"])
            self.assertEqual(agent.dig("api.service.consul").rdata(), ["10.0.1.1", "10.0.1.2"])
            self.assertEqual(agent.dig("x.api.service.consul", "SRV").rdata(),
                             ["1 1 1 0a000101.addr.dc1.consul."])
            self.assertEqual(agent.dig("warm.service.consul", "SRV").rdata(),
                             ["1 1 3 agent-1.node.dc1.consul."])
            self.assertIn("Synced service: service=api-2", log_once_running(agent))

    def test_node_id_is_kept(self):
        config = ('data_dir = "{folder}/data" bind_addr = "127.0.0.1" '
                  'ports { dns = {dns} http = -1 serf_lan = {serf_lan} }')
        agent = PlainAgent(config)
        self.addCleanup(agent.__exit__)
        ids = set()
        for _ in range(2):
            agent.__enter__()
            agent.stop()
            ids.add(re.search(f"Node ID: '({UUID})'", log_of(agent))[1])
        self.assertEqual(ids, {(agent.folder / "data" / "node-id").read_text().strip()})

    def test_pid_file(self):
        with tempfile.TemporaryDirectory() as folder:
            path = pathlib.Path(folder) / "pid"
            with Agent({"pid_file": str(path)}) as agent:
                until(path.read_text, "the file is written")
                self.assertEqual(int(path.read_text()), agent.process.pid)
                # One that cannot start leaves it as it is.
                config = pathlib.Path(folder) / "second.json"
                config.write_text(json.dumps({"pid_file": str(path), "ports": agent.ports}))
                self.assertNotEqual(run("agent", "-dev", "-config-file", str(config)).returncode, 0)
                self.assertEqual(int(path.read_text()), agent.process.pid)
            self.assertFalse(path.exists())

    def test_tutorial_configuration(self):
        key = run("keygen").stdout.strip()
        self.assertEqual(len(key), 44)
        config = f'''
            datacenter = "us-east-1"
            data_dir   = "{{folder}}/data"
            log_level  = "INFO"
            node_name  = "server-1"
            server     = true
            bootstrap_expect = 1
            encrypt    = "{key}"
            bind_addr  = "127.0.0.1"
            ui_config {{ enabled = true }}
            addresses {{ http = "127.0.0.1"  dns = "127.0.0.1" }}
            ports     {{ dns = {{dns}}  http = {{http}}  https = {{https}}  grpc = {{grpc}}
                         serf_lan = {{serf_lan}}  serf_wan = {{serf_wan}} }}
            recursors = ["127.0.0.2"]
            '''
        service = socket.create_server(("127.0.0.1", 0))
        self.addCleanup(service.close)
        redis = f'''service {{
            name = "redis"
            port = 6379
            tags = ["primary"]
            check {{ tcp = "localhost:{service.getsockname()[1]}"  interval = "1s"  timeout = "1s" }}
            }}'''
        with PlainAgent(config, definitions={"redis.hcl": redis}) as agent:
            self.assertEqual(agent.dig("server-1.node.us-east-1.consul").rdata(), ["127.0.0.1"])
            until(lambda: agent.dig("primary.redis.service.consul", "SRV").status == "NOERROR",
                       "the check has passed", strict=True)
            log = log_once_running(agent)
            self.assertIn("Datacenter: 'us-east-1'", log)
            self.assertIn("Gossip: true", log)

    def test_configuration_of_client_libraries_harnesses(self):
        node_id = "6a4e7c3f-9f63-4f9c-8c1b-0d4d6e6b1f11"
        config = (f'{{"node_name":"node-{node_id}","node_id":"{node_id}","performance":'
                  '{"raft_multiplier":1},"bootstrap":true,"server":true,"data_dir":"{folder}/new/'
                  'data","segments":null,"disable_update_check":true,"log_level":"debug",'
                  '"bind_addr":"127.0.0.1","addresses":{},"ports":{"dns":{dns},"http":{http},'
                  '"https":{https},"serf_lan":{serf_lan},"serf_wan":{serf_wan},'
                  '"server":{server}},"acl":{"tokens":{}},"connect":{"ca_config":{"cluster_id":'
                  '"11111111-2222-3333-4444-555555555555"},"enabled":true}}')
        with PlainAgent(config, "config.json", {"empty.json": ""}) as agent:
            reply = agent.dig(f"node-{node_id}.node.consul")
            self.assertEqual(reply.rdata(), ["127.0.0.1"])
            self.assertIn(f"Node ID: '{node_id}'", log_once_running(agent))
            self.assertEqual((agent.folder / "new/data/node-id").read_text().strip(), node_id)


class Log(unittest.TestCase):
    def test_is_put_aside_when_it_is_large(self):
        with tempfile.TemporaryDirectory() as folder:
            with Agent({"log_file": f"{folder}/agent.log", "log_rotate_bytes": 2000,
                            "log_rotate_max_files": 2}) as agent:
                # Each signal logs some hundred lines.
                until(lambda: agent.signal(signal.SIGUSR1) or len(os.listdir(folder)) == 3, "two old ones are kept",
                      pause=0.05, strict=True)
            names = sorted(os.listdir(folder))
            self.assertRegex(" ".join(names), r"^agent-\d{19}\.log agent-\d{19}\.log agent\.log$")
            for name in names:
                lines = pathlib.Path(folder, name).read_text().splitlines()
                self.assertLessEqual(sum(map(len, lines)), 2000)
                self.assertTrue(all(re.match(r"    \d{4}-", line) for line in lines), lines)

    def test_as_json(self):
        with Agent({"log_json": True}) as agent:
            until(lambda: '"@level":"info"' in agent.log(), "a line")
            lines = [json.loads(line) for line in agent.log().splitlines()
                     if line.startswith("{")]
        self.assertTrue(all({"@level", "@message", "@module", "@timestamp"} <= set(line)
                            for line in lines))

    def test_in_a_folder_that_is_missing(self):
        with self.assertRaisesRegex(AssertionError, 'log_file "/nonexistent/folder/x.log" cannot be '
                                                    "opened: No such file or directory"):
            with Agent({"log_file": "/nonexistent/folder/x.log"}):
                pass


class StartThatFails(unittest.TestCase):
    def fails(self, *args, says):
        """One line of error and status 1, without anything else on standard error."""
        result = run("agent", *args)
        self.assertEqual(result.returncode, 1, result)
        self.assertRegex(result.stderr, says)
        self.assertTrue(result.stderr.startswith("==> "), result)
        return result.stderr

    def test_port_in_use(self):
        for kind, network in ((socket.SOCK_DGRAM, "udp"), (socket.SOCK_STREAM, "tcp")):
            with self.subTest(network), socket.socket(socket.AF_INET, kind) as taken:
                taken.bind(("127.0.0.1", 0))
                if kind == socket.SOCK_STREAM:
                    taken.listen()
                port = taken.getsockname()[1]
                error = self.fails("-dev", f"-dns-port={port}",
                                   says=rf"^==> cannot listen on {network} 127\.0\.0\.1:{port}")
                self.assertEqual(error.count("\n"), 1, error)

    def test_port_of_another_agent(self):
        with Agent() as agent:
            self.fails("-dev", f"-dns-port={agent.dns_port}", says="^==> cannot listen on ")
            self.assertEqual(agent.dig("agent-1.node.consul").status, "NOERROR")

    def test_files_that_cannot_be_read(self):
        with tempfile.TemporaryDirectory() as folder:
            missing = f"{folder}/missing.hcl"
            for option in "-config-file", "-config-dir":
                self.fails("-dev", option, missing, says=re.escape(missing))

    def test_addresses_that_are_none_or_not_ours(self):
        port, = support.free_ports(1)
        for option, value in (("-bind", "300.1.1.1"), ("-client", "nonsense"),
                              ("-advertise", "1.2.3")):
            with self.subTest(option):
                self.fails("-dev", f"-dns-port={port}", f"{option}={value}",
                           says=re.escape(value))
        self.fails("-dev", "-http-port=-1", "-client=192.0.2.1",
                   says=r"^==> cannot listen on tcp 192\.0\.2\.1:8502 for gRPC: ")
        self.fails("-dev", f"-dns-port={port}", "-http-port=-1", "-grpc-port=-1",
                   "-client=192.0.2.1", says=rf"^==> cannot listen on udp 192\.0\.2\.1:{port}")

    def test_faults_in_files_are_placed(self):
        for name, text, where in (("a.hcl", 'node_name = "x"\nport { dns = 1 }\n', ":2:"),
                                  ("b.hcl", 'node_name = \n\n  = 3', ":"),
                                  ("c.json", '{\n  "server": "true"\n}', ":2:"),
                                  ("d.json", '{"server": tru}', ":1:")):
            with self.subTest(name), tempfile.TemporaryDirectory() as folder:
                path = pathlib.Path(folder) / name
                path.write_text(text)
                self.fails("-dev", "-config-file", path,
                           says=re.escape(f"{path}{where}") + r"\d+")

    def test_validate_finds_what_a_start_would(self):
        port, = support.free_ports(1)
        for text in (f'recursors = ["127.0.0.1:{port}"]',
                     'cert_file = "/dev/null" key_file = "/dev/null"',
                     f'service {{ name = "web" tags = ["{"x" * 70_000}"] }}',
                     'verify_outgoing = true ca_path = "/dev/null"'):
            with self.subTest(text[:40]), tempfile.TemporaryDirectory() as folder:
                path = pathlib.Path(folder) / "a.hcl"
                path.write_text(f'data_dir = "{folder}/data" bind_addr = "127.0.0.1" '
                                f'ports {{ dns = {port} https = 1 }}\n{text}')
                error = self.fails("-config-file", path, says="==> ")
                validated = run("validate", path)
                self.assertEqual(validated.returncode, 1, validated)
                self.assertEqual(validated.stderr, error.replace("==> ", "Config validation failed: "))

    def test_template_that_was_not_filled_in_is_called_so(self):
        with tempfile.TemporaryDirectory() as folder:
            path = pathlib.Path(folder) / "server.hcl"
            path.write_text('server = true\nports { dns = 8600 https = ${HTTPS_PORT} }\n')
            error = self.fails("-dev", "-config-file", path, says=re.escape(str(path)) + ":2:")
            self.assertIn("template", error)
            self.assertIn("HTTPS_PORT", error)

    def test_nothing_is_left(self):
        with tempfile.TemporaryDirectory() as folder:
            pid_file = pathlib.Path(folder) / "pid"
            self.fails("-dev", f"-pid-file={pid_file}", "-dns-port=1", "-client=192.0.2.1",
                       says="cannot listen")
            self.assertFalse(pid_file.exists())


class Reload(unittest.TestCase):
    def test_adds_changes_and_removes(self):
        with Agent(definitions={"web.hcl": WEB, "old.hcl": WEB.replace("web", "old")}) as agent:
            agent.write("conf.d/web.hcl", WEB.replace("10.0.0.1", "10.0.0.2"))
            agent.write("conf.d/new.json", {"service": {"name": "new", "port": 1}})
            (agent.folder / "conf.d/old.hcl").unlink()
            reload(agent)
            self.assertEqual(agent.dig("web.service.consul").rdata(), ["10.0.0.2"])
            self.assertEqual(agent.dig("new.service.consul", "SRV").rdata(),
                             ["1 1 1 agent-1.node.dc1.consul."])
            self.assertEqual(agent.dig("old.service.consul").status, "NXDOMAIN")
            self.assertEqual(agent.dig("1.0.0.10.in-addr.arpa", "PTR").status, "NXDOMAIN")

    def test_renames_a_service_and_drops_its_check(self):
        text = ('service { id = "x" name = "one" port = 1 '
                'check { id = "c" ttl = "1m" status = "critical" } }')
        with Agent(definitions={"x.hcl": text}) as agent:
            self.assertEqual(agent.dig("one.service.consul").status, "NXDOMAIN")
            agent.write("conf.d/x.hcl", 'service { id = "x" name = "two" port = 1 }')
            reload(agent)
            self.assertEqual(agent.dig("two.service.consul").status, "NOERROR")
            self.assertEqual(agent.dig("one.service.consul").status, "NXDOMAIN")

    def test_soa_serial_moves(self):
        with Agent() as agent:
            serial = lambda: int(agent.dig("consul", "SOA").answer[0].rdata.split()[2])
            before = serial()
            until(lambda: time.time() >= before + 1, "the clock shows another second", strict=True)
            reload(agent)  # Nothing to change.
            self.assertEqual(serial(), before)
            agent.write("conf.d/web.hcl", WEB)
            reload(agent)
            self.assertGreater(serial(), before)

    def test_every_question_is_answered_meanwhile(self):
        with Agent(definitions={"web.hcl": WEB}) as agent:
            stop, asked, faults = threading.Event(), [0], []

            def ask_on():
                message = wire.query("web.service.consul")
                with wire.udp(agent.dns_port) as asker:
                    while not stop.is_set():
                        asker.send(message)
                        try:
                            head = wire.Head(asker.recv(65535))
                        except OSError as error:
                            return faults.append(repr(error))
                        if (head.rcode, head.answers) != (wire.NOERROR, 1):
                            return faults.append(f"rcode {head.rcode}, {head.answers} answers")
                        asked[0] += 1

            asker = threading.Thread(target=ask_on)
            asker.start()
            try:
                for turn in range(20):
                    before = asked[0]
                    agent.write("conf.d/web.hcl", WEB.replace("10.0.0.1", f"10.0.0.{turn + 2}"))
                    agent.write("conf.d/new.hcl",
                                "".join(f'service {{ id = "{turn}-{i}" name = "s{i}" }}\n'
                                        for i in range(20)))
                    reload(agent)
                    until(lambda: faults or asked[0] > before + 10, "questions go on", strict=True)
            finally:
                stop.set()
                asker.join()
            self.assertEqual(faults, [])
            self.assertEqual(agent.dig("web.service.consul").rdata(), ["10.0.0.21"])

    def test_bad_file_leaves_what_was(self):
        with Agent(definitions={"web.hcl": WEB}) as agent:
            agent.write("conf.d/bad.hcl", 'service { name = "new" }\n\nservice { nam = "x" }\n')
            agent.write("conf.d/web.hcl", WEB.replace("10.0.0.1", "10.0.0.2"))
            log = reload(agent, "Reload failed")
            self.assertRegex(log, re.escape(str(agent.folder / "conf.d/bad.hcl")) + r":3:\d+")
            self.assertEqual(agent.dig("web.service.consul").rdata(), ["10.0.0.1"])
            self.assertEqual(agent.dig("new.service.consul").status, "NXDOMAIN")
            agent.write("conf.d/bad.hcl", "")
            reload(agent)
            self.assertEqual(agent.dig("web.service.consul").rdata(), ["10.0.0.2"])

    def test_what_cannot_be_done_yet_changes_nothing(self):
        definitions = {"services.json": {"services": [{"name": "web"}, {"name": "api"}]}}
        refused = {
            "a script before the restart that allows it":
                {"enable_local_script_checks": True, "services": [
                    {"name": "new", "check": {"args": ["true"], "interval": "1s"}}]},
            "a tag that the catalog does not take": {"service": {"name": "new", "tags": ["x" * 70_000]}},
        }
        with Agent(definitions=definitions) as agent:
            for why, files in refused.items():
                with self.subTest(why):
                    agent.write("conf.d/services.json", files)
                    reload(agent, "Reload failed")
                    for name, status in (("web", "NOERROR"), ("api", "NOERROR"), ("new", "NXDOMAIN")):
                        reply = agent.dig(f"{name}.service.consul")
                        self.assertEqual(reply.status, status, name)

    def test_certificates_that_cannot_be_read_change_nothing(self):
        port, = support.free_ports(1)
        with tempfile.TemporaryDirectory() as folder:
            make_certificate(folder, "https")
            tls = {"ports": {"https": port}, "cert_file": f"{folder}/https.pem",
                   "key_file": f"{folder}/https.key"}
            definitions = {"tls.json": tls, "web.hcl": WEB}
            with Agent(definitions=definitions) as agent:
                agent.write("conf.d/tls.json", {**tls, "key_file": f"{folder}/none.key"})
                agent.write("conf.d/web.hcl", WEB.replace("10.0.0.1", "10.0.0.2"))
                self.assertIn("none.key", reload(agent, "Reload failed"))
                self.assertEqual(agent.dig("web.service.consul").rdata(), ["10.0.0.1"])
                client = http_client.Client(port, tls=http_client.insecure_tls())
                self.assertEqual(client.get("status/leader").status, 200)
                agent.write("conf.d/tls.json", tls)
                reload(agent)
                self.assertEqual(agent.dig("web.service.consul").rdata(), ["10.0.0.2"])

    def test_a_new_ca_file_counts_for_checks(self):
        with tempfile.TemporaryDirectory() as folder:
            for name in "service", "other":
                make_certificate(folder, name)
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(f"{folder}/service.pem", f"{folder}/service.key")
            server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Healthy)
            server.socket = context.wrap_socket(server.socket, server_side=True)
            threading.Thread(target=server.serve_forever, daemon=True).start()
            self.addCleanup(server.server_close)
            self.addCleanup(server.shutdown)
            url = f"https://127.0.0.1:{server.server_port}/"
            settings = {"enable_agent_tls_for_checks": True, "ca_file": f"{folder}/other.pem",
                        "service": {"name": "web", "check": {"http": url, "interval": "100ms"}}}
            with Agent(definitions={"web.json": settings}) as agent:
                client = http_client.Client(agent.ports["http"])
                output = lambda: client.get("agent/checks").json["service:web"]["Output"]
                until(lambda: "certificate" in output(), "the certificate is not trusted", strict=True)
                agent.write("conf.d/web.json", {**settings, "ca_file": f"{folder}/service.pem"})
                reload(agent)
                until(lambda: agent.dig("web.service.consul").status == "NOERROR", "it is", strict=True)

    def test_a_check_of_a_service_that_no_file_defines_begins_with_it(self):
        with Agent(definitions={"web.hcl": WEB}) as agent:
            client = http_client.Client(agent.ports["http"])
            agent.write("conf.d/late.hcl",
                        'check { name = "beat" ttl = "1m" status = "passing" service_id = "late" }')
            self.assertIn('check "beat" refers to service "late", which no file defines', reload(agent))
            self.assertNotIn("beat", client.get("agent/checks").json)
            waiting = 'check "beat" waits for service "late"'
            status, said = agent.cli("status", one_line=True)
            self.assertEqual(status, 0, said)
            self.assertIn(waiting, said)
            self.assertEqual(client.put("agent/service/register", {"Name": "late"}).status, 200)
            until(lambda: client.get(
                "agent/checks").json.get("beat", {}).get("ServiceID") == "late", "the check is there", strict=True)
            self.assertNotIn(waiting, agent.cli("status", one_line=True)[1])
            self.assertEqual(client.put("agent/service/deregister/late").status, 200)
            self.assertIn(waiting, agent.cli("status", one_line=True)[1])

    def test_changes_dns_config(self):
        text = 'service { name = "warm" check { id = "c" ttl = "1m" status = "warning" } }'
        with Agent(definitions={"warm.hcl": text}) as agent:
            self.assertEqual(agent.dig("agent-1.node.consul").answer[0].ttl, 0)
            self.assertEqual(agent.dig("warm.service.consul").answer[0].ttl, 0)
            agent.write("conf.d/dns.json", {"dns_config": {
                "node_ttl": "7s", "service_ttl": {"*": "8s"}, "soa": {"min_ttl": 9}}})
            reload(agent)
            self.assertEqual(agent.dig("agent-1.node.consul").answer[0].ttl, 7)
            self.assertEqual(agent.dig("warm.service.consul").answer[0].ttl, 8)
            self.assertEqual(agent.dig("nosuch.service.consul").authority[0].ttl, 9)
            agent.write("conf.d/dns.json", {"dns_config": {"only_passing": True}})
            reload(agent)
            self.assertEqual(agent.dig("warm.service.consul").status, "NXDOMAIN")
            self.assertEqual(agent.dig("agent-1.node.consul").answer[0].ttl, 0)

    def test_changes_recursors(self):
        with Agent() as agent, upstream.Upstream() as first, upstream.Upstream() as second:
            first.add("www.example.com", "A", wire.record("www.example.com", "A", 60, b"\1\1\1\1"))
            second.add("two.example.com", "A", wire.record("two.example.com", "A", 60, b"\2\2\2\2"))
            self.assertEqual(agent.dig("www.example.com").status, "REFUSED")
            for server, name, address in ((first, "www.example.com", "1.1.1.1"),
                                          (second, "two.example.com", "2.2.2.2")):
                agent.write("conf.d/recursors.json", {"recursors": [server.address]})
                reload(agent)
                reply = agent.dig(name)
                self.assertEqual((reply.rdata(), "ra" in reply.flags), ([address], True), reply)
            agent.write("conf.d/recursors.json", {})
            reload(agent)
            self.assertEqual(agent.dig("other.example.com").status, "REFUSED")
            self.assertNotIn("ra", agent.dig("consul", "SOA").flags)

    def test_says_what_needs_a_restart(self):
        with Agent() as agent:
            agent.write("conf.d/more.json", {"domain": "other"})
            for _ in range(2):  # For as long as it waits.
                self.assertRegex(reload(agent), r"restart: .*\bdomain\b")
            self.assertEqual(agent.dig("agent-1.node.consul").status, "NOERROR")
            self.assertEqual(agent.dig("agent-1.node.other").status, "REFUSED")
            self.assertRegex(doctor(agent), r"restart: domain\b")
            agent.write("conf.d/more.json", {})
            self.assertNotIn("restart:", reload(agent))
            self.assertNotIn("require a restart", doctor(agent))


class Stop(unittest.TestCase):
    def test_by_signal_without_waiting_for_an_idle_connection(self):
        for how in signal.SIGINT, signal.SIGTERM:
            with self.subTest(how), Agent(prefix=["setsid", "--wait"]) as agent:
                pid = self.child_of(agent.process.pid)
                with wire.Tcp(agent.dns_port) as idle:
                    os.kill(pid, how)
                    status = agent.wait_exit()
                    self.assertNotIn("did not stop in time", log_of(agent))
                    self.assertTrue(idle.is_closed())
                self.assertEqual(status, 1, log_of(agent))
                # It was the leader of its own session: no one is left in that.
                with self.assertRaises(ProcessLookupError):
                    os.killpg(pid, 0)
                self.assertFalse(support.answers(agent.dns_port))

    @staticmethod
    def child_of(pid):
        children = pathlib.Path(f"/proc/{pid}/task/{pid}/children").read_text().split()
        return int(children[0]) if children else pid

    def test_under_questions(self):
        with Agent(definitions={"web.hcl": WEB}) as agent:
            agent.write("questions", "web.service.consul A\nnosuch.service.consul A\n" * 10)
            load = subprocess.Popen(["dnsperf", "-s", "127.0.0.1", "-p", str(agent.dns_port), "-d",
                                     agent.folder / "questions", "-l", "600", "-q", "200"], stdout=subprocess.DEVNULL,
                                    stderr=subprocess.DEVNULL)
            try:
                until(lambda: self.received(agent) > 1000, "the load is there", strict=True)
                self.assertEqual(agent.stop(signal.SIGTERM), 1)
                self.assertIsNone(load.poll(), "it did not wait for the queries to end")
            finally:
                load.kill()
                load.wait()

    @staticmethod
    def received(agent):
        agent.signal(signal.SIGUSR1)
        found = re.findall(r'pharos_dns_queries_total\{transport="udp"\} (\d+)', log_of(agent))
        return int(found[-1]) if found else 0

    def test_port_is_free_again_at_once(self):
        with Agent() as agent:
            with wire.Tcp(agent.dns_port) as tcp:
                tcp.send(wire.query("consul", "SOA"))
                tcp.receive()
                agent.stop()
            agent.__enter__()
            self.assertEqual(agent.dig("agent-1.node.consul", "A", "+tcp").status, "NOERROR")


if __name__ == "__main__":
    support.main()
