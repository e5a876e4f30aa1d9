"""The commands that ask a running agent, with their output and exit status."""
import contextlib
import itertools
import os
import signal
import subprocess
import tempfile
import termios
import unittest

from tests import support
from tests.support import Agent, http_client, until

SECONDS = 30


def pharos(*args, **environment):
    clean = {name: value for name, value in os.environ.items()
             if not name.startswith(("CONSUL_", "PHAROS_"))}
    return subprocess.run([support.PHAROS, *args], capture_output=True, text=True, timeout=SECONDS,
                          check=False, env={**clean, **environment})


class Commands(support.AgentTest):
    def setUp(self):
        self.address = f"127.0.0.1:{self.agent.ports['http']}"
        self.client = http_client.Client(self.agent.ports["http"])

    def run_ok(self, *args):
        run = pharos(*args, CONSUL_HTTP_ADDR=self.address)
        self.assertEqual(run.returncode, 0, run.stderr)
        return run.stdout

    def test_members(self):
        head, row = self.run_ok("members").splitlines()
        self.assertEqual(head.split(), ["Node", "Address", "Status", "Type", "Build", "Protocol",
                                        "DC", "Segment"])
        self.assertEqual([row.split()[i] for i in (0, 2, 3, 5, 6, 7)],
                         ["agent-1", "alive", "server", "2", "dc1", "<all>"])
        self.assertIn("dc=dc1", self.run_ok("members", "-detailed"))
        self.assertEqual(pharos("members", "-status=failed",
                                CONSUL_HTTP_ADDR=self.address).returncode, 2)

    def test_catalog(self):
        self.run_ok("services", "register", "-name=cat", "-port=80", "-tag=v2", "-tag=v1")
        self.assertEqual(self.run_ok("catalog", "datacenters"), "dc1\n")
        self.assertEqual(self.run_ok("catalog", "nodes").splitlines()[0].split(),
                         ["Node", "ID", "Address", "DC"])
        self.assertIn("agent-1", self.run_ok("catalog", "nodes", "-service=cat"))
        self.assertEqual(self.run_ok("catalog", "nodes", "-node-meta=a=b"),
                         "No nodes match the given query - try expanding your search\n")
        self.assertIn("cat\n", self.run_ok("catalog", "services"))
        self.assertRegex(self.run_ok("catalog", "services", "-tags"), r"(?m)^cat +v1,v2$")
        self.assertEqual(pharos("catalog").returncode, 127)

    def test_ids_that_look_like_paths_can_be_removed(self):
        for name in ".", "..", "a/../b", "a//b":
            self.run_ok("services", "register", "-name=dots", f"-id={name}")
            self.assertIn(name, self.client.get("agent/services").json)
            self.run_ok("services", "deregister", f"-id={name}")
            self.assertNotIn(name, self.client.get("agent/services").json)

    def at_terminal(self, columns, *args):
        screen, terminal = os.openpty()
        termios.tcsetwinsize(terminal, (24, columns))
        subprocess.run([support.PHAROS, *args, f"-http-addr={self.address}"], stdout=terminal,
                       timeout=SECONDS, check=True)
        os.close(terminal)
        shown = b""
        with open(screen, "rb", buffering=0) as output, contextlib.suppress(OSError):  # EIO ends it.
            while more := output.read(4096):
                shown += more
        return shown.decode().splitlines()

    def test_wide_tables_fit_the_terminal(self):
        node_id = self.client.get("agent/self").json["Config"]["NodeID"]
        for args in (("members", "-detailed"), ("catalog", "nodes", "-detailed"),
                     ("operator", "raft", "list-peers")):
            with self.subTest(args):
                narrow = self.at_terminal(80, *args)
                self.assertLessEqual(max(map(len, narrow)), 80)
                self.assertEqual(narrow[0].split(), ["Node:", "agent-1"])
                self.assertIn(node_id, "\n".join(narrow))
                for wide in self.at_terminal(1000, *args), self.run_ok(*args).splitlines():
                    self.assertRegex(wide[0], r"^Node .* Address ")

    def test_services_of_files(self):
        self.agent.write("redis.hcl", '''service {
            name = "redis" port = 6379 tags = ["primary"] weights { passing = 3 warning = 1 }
            check { ttl = "1h" status = "passing" } }''')
        path = str(self.agent.folder / "redis.hcl")
        self.assertEqual(self.run_ok("services", "register", path), "Registered service: redis\n")
        entry, = self.client.get("health/service/redis?passing").json
        self.assertEqual(entry["Service"]["Weights"], {"Passing": 3, "Warning": 1})
        self.assertEqual(self.run_ok("services", "deregister", path),
                         "Deregistered service: redis\n")
        self.assertEqual(self.client.get("catalog/service/redis").json, [])

    def test_a_file_is_registered_whole_whatever_the_case_of_its_keys(self):
        self.agent.write("proxy.json", {"Service": {
            "Name": "proxy", "Kind": "connect-proxy", "Port": 81,
            "Proxy": {"destination_service_name": "web"}, "Locality": {"Region": "eu", "Zone": "z"}}})
        self.run_ok("services", "register", str(self.agent.folder / "proxy.json"))
        service = self.client.get("agent/service/proxy").json
        self.assertEqual((service["Kind"], service["Proxy"]["DestinationServiceName"],
                          service["Locality"]), ("connect-proxy", "web", {"Region": "eu", "Zone": "z"}))

    def test_maintenance(self):
        self.run_ok("services", "register", "-name=kept")
        self.assertEqual(self.run_ok("maint", "-enable", "-service=kept", "-reason=why"),
                         'Service maintenance is now enabled for "kept"\n')
        self.assertEqual(self.run_ok("maint"), "Service:\n  ID:     kept\n  Reason: why\n\n")
        self.assertEqual(self.run_ok("maint", "-disable", "-service=kept"),
                         'Service maintenance is now disabled for "kept"\n')
        self.assertEqual(self.run_ok("maint", "-enable"), "Node maintenance is now enabled\n")
        status = pharos("status", PHAROS_HTTP_ADDR=self.address)
        self.assertEqual(status.returncode, 1)
        self.assertIn("NOT healthy: the node is in maintenance: Maintenance mode", status.stdout)
        self.run_ok("maint", "-disable")

    def test_status_says_what_fails(self):
        self.assertRegex(self.run_ok("status"), r"\nhealthy\n$")
        self.client.put("agent/check/register", {"Name": "disk", "TTL": "1h"})
        self.client.put("agent/check/fail/disk?note=full")
        status = pharos("status", PHAROS_HTTP_ADDR=self.address)
        self.assertEqual(status.returncode, 1)
        self.assertRegex(status.stdout, r"(?m)^  critical +disk +\(node\) +full$")
        self.assertIn("NOT healthy: 1 critical check", status.stdout)
        self.client.put("agent/check/update/disk", {
            "Status": "critical", "Output": "1\n2\n" * 300 + "cannot write: disk is full\n"})
        status = pharos("status", PHAROS_HTTP_ADDR=self.address)
        self.assertIn("cannot write: disk is full", status.stdout)
        self.assertLessEqual(max(map(len, status.stdout.splitlines())), 80)
        self.client.put("agent/check/deregister/disk")

    def test_info_and_reload(self):
        self.assertRegex(self.run_ok("info"), r"(?m)^agent:\n(\t\S+ = \S*\n)+build:\n")
        self.assertEqual(self.run_ok("reload"), "Configuration reload triggered\n")

    def test_watch(self):
        self.assertIn('"consul": []', self.run_ok("watch", "-type=services"))
        watch = subprocess.Popen(
            [support.PHAROS, "watch", f"-http-addr={self.address}", "-type=service",
             "-service=watched", "tr -d '\\n'; echo; echo index $CONSUL_INDEX"],
            stdout=subprocess.PIPE, text=True)
        self.addCleanup(lambda: (watch.kill(), watch.communicate()))
        self.assertEqual(watch.stdout.readline().strip(), "[]")
        first = int(watch.stdout.readline().split()[1])
        self.client.put("agent/service/register", {"Name": "watched", "Port": 7})
        self.assertIn('"Port": 7', watch.stdout.readline())
        self.assertGreater(int(watch.stdout.readline().split()[1]), first)
        self.assertEqual(pharos("watch", "-type=key", CONSUL_HTTP_ADDR=self.address).returncode, 1)

    def start_watch(self, *arguments):
        watch = subprocess.Popen([support.PHAROS, "watch", f"-http-addr={self.address}", *arguments],
                                 stdout=subprocess.PIPE, text=True)
        self.addCleanup(lambda: (watch.kill(), watch.communicate()))
        return watch

    def test_a_watch_goes_on_when_its_command_reads_nothing(self):
        meta = {f"k{i}": "x" * 500 for i in range(64)}
        register = lambda port: [self.client.put("catalog/register", {
            "Node": f"wide{i}", "Address": "10.0.0.1",
            "Service": {"Service": "wide", "Port": port, "Meta": meta}}) for i in range(3)]
        register(1)
        self.assertGreater(len(self.client.get("health/service/wide").text), 65536,
                           "less than a pipe takes would show nothing")
        watch = self.start_watch("-type=service", "-service=wide", "echo run")
        self.assertEqual(watch.stdout.readline(), "run\n")
        register(2)
        self.assertEqual(watch.stdout.readline(), "run\n")

    def test_a_signal_to_a_watch_ends_its_command_too(self):
        for number in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP):
            with self.subTest(number):
                # The shell waits for another process, which has to get the signal as well. That one says
                # when it has begun: a signal that came while it was being forked would pass it by.
                self.agent.write("begun", "begun\n")
                watch = self.start_watch("-type=nodes", f"tail -f {self.agent.folder}/begun; echo went on")
                self.assertEqual(watch.stdout.readline(), "begun\n")
                watch.send_signal(number)
                # At its end, nobody is left who could write.
                self.assertEqual(watch.stdout.read(), "")
                self.assertEqual(watch.wait(SECONDS), -number)

    def test_no_option_is_dropped_without_a_word(self):
        rows = [
            (("members", "all", "-wan"), 'unexpected argument "all"; expected options only'),
            (("leave", "now"), 'unexpected argument "now"; expected options only'),
            (("maint", "web", "-enable"), 'unexpected argument "web"; expected options only'),
            (("members", "-datacenter=dc2"), "-datacenter has no effect on this command"),
            (("watch", "-type=nodes", "-tag=a"), "-tag has no effect on a watch of type nodes"),
            (("services", "register", "-name=a", "a.hcl"), "-name and -id cannot be used with definition files"),
        ]
        for arguments, text in rows:
            run = pharos(*arguments, CONSUL_HTTP_ADDR=self.address)
            self.assertEqual(run.returncode, 1, arguments)
            self.assertIn(text, run.stderr)

    def test_options_beside_a_file_are_added_to_what_it_says(self):
        self.agent.write("both.hcl", '''services {
            name = "both" port = 1 tags = ["kept"] meta { kept = "1" changed = "1" } }
            services { name = "other" }''')
        self.run_ok("services", "register", "-port=2", str(self.agent.folder / "both.hcl"), "-tag=new",
                    "-meta=changed=2")
        service = self.client.get("agent/service/both").json
        self.assertEqual((service["Port"], service["Tags"], service["Meta"]),
                         (2, ["kept", "new"], {"kept": "1", "changed": "2"}))
        self.assertEqual(self.client.get("agent/service/other").json["Tags"], ["new"])

    def test_monitor(self):
        shown = self.agent.folder / "monitor"
        with shown.open("w") as output:
            monitor = subprocess.Popen([support.PHAROS, "monitor", f"-http-addr={self.address}"], stdout=output)
        self.addCleanup(lambda: (monitor.kill(), monitor.communicate()))
        ports = itertools.count(1)

        def shows_a_change():
            self.agent.register("logged", Port=next(ports))  # It shows only what is logged after it has connected.
            return "Synced service: service=logged" in shown.read_text()

        until(shows_a_change, shown.read_text, strict=True)

    def test_an_agent_that_is_not_there(self):
        port, = support.free_ports(1)
        run = pharos("members", f"-http-addr=127.0.0.1:{port}")
        self.assertEqual(run.returncode, 1)
        self.assertIn(f'Error retrieving members: Get "http://127.0.0.1:{port}/v1/agent/members',
                      run.stderr)
        run = pharos("status", PHAROS_HTTP_ADDR=f"127.0.0.1:{port}", CONSUL_HTTP_ADDR=self.address)
        self.assertEqual(run.returncode, 1, "PHAROS_ goes before CONSUL_")


class Https(unittest.TestCase):
    def test_certificates_are_checked_unless_told_otherwise(self):
        with tempfile.TemporaryDirectory() as folder:
            certificate, key = f"{folder}/cert.pem", f"{folder}/key.pem"
            subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt",
                            "ec_paramgen_curve:P-256", "-nodes", "-keyout", key, "-out", certificate,
                            "-days", "2", "-subj", "/CN=server.dc1.consul", "-addext",
                            "subjectAltName=DNS:server.dc1.consul"], check=True,
                           stderr=subprocess.DEVNULL)
            https, = support.free_ports(1)
            with Agent({"ports": {"https": https}, "cert_file": certificate, "key_file": key}):
                address = f"127.0.0.1:{https}"
                name = "-tls-server-name=server.dc1.consul"
                for options, environment, fault in (
                        ([name], {"CONSUL_HTTP_SSL": "T", "CONSUL_CACERT": certificate}, None),
                        ([], {"CONSUL_HTTP_SSL": "1", "CONSUL_CACERT": certificate}, "127.0.0.1"),
                        ([], {"CONSUL_HTTP_SSL": "true", "CONSUL_HTTP_SSL_VERIFY": "True"}, "self-signed"),
                        ([], {"CONSUL_HTTP_SSL": "true", "CONSUL_HTTP_SSL_VERIFY": "F"}, None),
                        ([], {"CONSUL_HTTP_SSL": "on"}, 'HTTP_SSL is "on"; expected true or false')):
                    run = pharos("catalog", "datacenters", *options, CONSUL_HTTP_ADDR=address,
                                 **environment)
                    if fault is None:
                        self.assertEqual(run.stdout, "dc1\n", (environment, run.stderr))
                    else:
                        self.assertEqual(run.returncode, 1, environment)
                        self.assertIn(fault, run.stderr)


class Leave(unittest.TestCase):
    def test_leaves(self):
        with Agent() as agent:
            run = pharos("leave", f"-http-addr=127.0.0.1:{agent.ports['http']}")
            self.assertEqual(run.stdout, "Graceful leave complete\n")
            self.assertEqual(agent.wait_exit(), 0)


if __name__ == "__main__":
    support.main()
