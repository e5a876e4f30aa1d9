"""Users' text stays text: on a terminal, in metrics, and in the commands that Pharos prints."""
import base64
import contextlib
import json
import os
import re
import select
import subprocess
import termios
import tty
import urllib.parse

from tests import support
from tests.support import Agent, until

SECONDS = 30
ODD = "grüß\x1b[2J\x07\r\x7f\x9b\u202e\nforged\trow"
SHOWN = r"grüß\x1b[2J\x07\r\u007f\u009b\u202e\nforged\trow"
OBEYED = re.compile("[\x00-\x08\x0b-\x1f\x7f-\x9f\u202e]")
VALUE = b"\x1b[1m\xe9\n"


@contextlib.contextmanager
def on_terminal(command):
    """Runs a command on a wide terminal. Gives a function that reads on until some bytes have appeared, or to the end."""
    screen, terminal = os.openpty()
    tty.setraw(terminal)
    termios.tcsetwinsize(terminal, (24, 1000))
    shown = bytearray()

    def read(wanted=None):
        with contextlib.suppress(OSError):  # EIO: the command has ended.
            while wanted is None or wanted not in shown:
                assert select.select([screen], [], [], SECONDS)[0], f"{command} shows only {shown}"
                shown.extend(os.read(screen, 65536))
        return bytes(shown)

    with subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=terminal, stderr=terminal) as process:
        os.close(terminal)
        try:
            yield read
        finally:
            process.kill()
            os.close(screen)


class Terminal(support.AgentTest):
    config = {"acl": {"enabled": True, "default_policy": "allow", "tokens": {"initial_management": "root"}}}

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.agent.register("web", Tags=[ODD], Check={"TTL": "1h", "CheckID": "ttl", "Status": "passing"})
        cls.agent.register("db")
        for path, body in (("agent/check/update/ttl", {"Status": "critical", "Output": ODD}),
                           (f"agent/service/maintenance/db?enable=true&reason={urllib.parse.quote(ODD)}", None),
                           ("catalog/register", {"Node": "other", "Address": "192.0.2.1", "NodeMeta": {"note": ODD}}),
                           ("txn", [{"KV": {"Verb": "set", "Key": f"odd/{ODD}", "Value": base64.b64encode(VALUE).decode()}}]),
                           ("kv/value", VALUE),
                           ("acl/policy", {"Name": "odd", "Description": ODD}),
                           ("acl/role", {"Name": "odd", "Description": ODD}),
                           ("acl/token", {"Description": ODD})):
            status, said = cls.agent.ask("PUT", path, body, token="root")
            assert status == 200, (path, said)
        until(lambda: "forged" in cls.agent.ask("GET", "health/checks/web").text, "the check's output in the catalog")

    def command(self, *words):
        return ["env", f"PHAROS_HTTP_ADDR=127.0.0.1:{self.agent.ports['http']}", "PHAROS_HTTP_TOKEN=root", support.PHAROS, *words]

    def shown(self, *words):
        with on_terminal(self.command(*words)) as read:
            return read()

    def piped(self, *words):
        return subprocess.run(self.command(*words), stdout=subprocess.PIPE, timeout=SECONDS, check=True).stdout

    def test_text_is_shown_within_its_row_and_a_pipe_gets_its_bytes(self):
        for command in ("catalog services -tags", "catalog nodes -detailed", "maint", "kv get -keys odd/", "acl policy list",
                        "acl role list", "acl token list"):
            with self.subTest(command):
                self.assertIn(SHOWN, self.shown(*command.split()).decode())
                self.assertIn(ODD.encode(), self.piped(*command.split()))

    def test_diagnoses_show_the_output_of_a_check(self):
        for command in ("status", "explain web.service.consul"):
            with self.subTest(command):
                shown = self.shown(*command.split()).decode()
                self.assertIn(r"forged\trow", shown)
                self.assertNotRegex(shown, OBEYED)
                self.assertNotIn("\nforged", shown)

    def test_errors_are_escaped(self):
        self.assertIn(rb"No key exists at: a\u009b2J", self.shown("kv", "get", "a\x9b2J"))
        self.assertIn(rb'"pharos caf\xe9"', self.shown(b"caf\xe9"))

    def test_values_json_and_children_keep_their_bytes(self):
        self.assertEqual(self.shown("kv", "get", "value"), VALUE + b"\n")
        self.assertEqual(self.shown("kv", "get", "-recurse", "odd/"), f"odd/{SHOWN}:".encode() + VALUE + b"\n")
        self.assertEqual(self.shown("lock", "job", r"printf '\033[1m'"), b"\x1b[1m")
        for command in ("kv export odd/", "acl role list -format=json", "watch -type=services"):
            with self.subTest(command):
                self.assertEqual(self.shown(*command.split()), self.piped(*command.split()))

    def test_monitor_is_escaped(self):
        with on_terminal(self.command("monitor", "-log-level=debug")) as read:
            read(b"/v1/agent/monitor")
            self.agent.register("logged\x9b\u202e")
            self.assertNotRegex(read(rb"logged\u009b\u202e").decode(), OBEYED)

    def test_the_log_is_escaped_and_its_json_stays_valid(self):
        for options in ([], ["-log-json"]):
            agent = Agent(args=options)
            self.addCleanup(agent.close)
            with self.subTest(options), on_terminal(agent.command()) as read:
                read(b"Pharos agent running")
                agent.register("logged\x9b\u202e")
                lines = read(rb"logged\u009b\u202e").decode().split("\n")
                self.assertNotRegex("".join(lines), OBEYED)
                if options:
                    agent.register("last")
                    line = next(each for each in read(b"last").split(b"\n") if b"logged" in each)
                    self.assertIn("logged\x9b\u202e", json.loads(line)["@message"])


class Metrics(support.AgentTest):
    config = {"telemetry": {"metrics_prefix": "1st+é"}}

    def test_prometheus_reads_every_name_and_label(self):
        for name in ("caf%E9", "caf%E8", "caf%EF%BF%BD", "caf%C3%A9", "a%22%5Cb", "web?tag=%FF&tag=%0A%0D%00%1B"):
            self.agent.get(f"health/service/{name}")
        for end in "ab":
            self.assertEqual(self.agent.ask("PUT", f"kv/{'x' * 1500}{end}/key", "").status, 200)
        until(lambda: b"pharos_kv_prefix_keys{" in self.scrape(), "the folders in the metrics")
        text = self.scrape()
        checked = subprocess.run(["promtool", "check", "metrics"], input=text, capture_output=True, timeout=SECONDS, check=False)
        self.assertIn(checked.returncode, (0, 3), checked.stderr)  # 3: only advice, about Consul's names.
        self.assertNotIn(b"error while linting", checked.stderr)
        services = re.findall(r'^_1st____health_service_query\{service="(.*)"\} 1$', text.decode(), re.MULTILINE)
        self.assertEqual(len(set(services)), 6, services)
        self.assertLessEqual({"café", "caf\ufffd", "web"}, set(services))
        folders = re.findall(r'^pharos_kv_prefix_keys\{prefix="(.*)"\} 1$', text.decode(), re.MULTILINE)
        self.assertEqual([len(folder) for folder in set(folders)], [1024, 1024])

    def scrape(self):
        return self.agent.ask("GET", "agent/metrics?format=prometheus").body


class PrintedCommands(support.AgentTest):
    def test_the_command_that_doctor_shows_gets_the_path(self):
        for name, wanted in (("it's $(my) config", "it's $(my) config"), ("-config", "./-config"), (ODD, ODD)):
            self.agent.write(f"{name}.hcl", "unknown_key = 1")
            doctor = [support.PHAROS, "doctor", f"-config-file={name}.hcl", f"-http-addr=127.0.0.1:{self.agent.ports['http']}"]
            with self.subTest(name), on_terminal(["env", "-C", self.agent.folder, *doctor]) as read:
                command = re.search(r"\$ (pharos validate .*)", read().decode())[1]
                echoed = subprocess.run(["sh", "-c", f"""pharos() {{ printf '<%s>' "$@"; }}; {command}"""], capture_output=True,
                                        timeout=SECONDS, check=True)
                self.assertEqual(echoed.stdout.decode(), f"<validate><{wanted}.hcl>")


if __name__ == "__main__":
    support.main()
