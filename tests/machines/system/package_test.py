"""The Debian package on a machine that has nothing else of this project."""
import json
import os
import pathlib
import subprocess
import tempfile
import unittest

from tests import support
from tests.support import machine, until

# What the first released version (data format 1) has kept: a server named `one` with 40 instances of web.
DATA = pathlib.Path(__file__).parent / "data" / "format1.tar.gz"
DIG = "dig +short +time=20 +tries=1 @127.0.0.1 -p 8600 "
# Resolves a name as programs do, for as long as the command in its arguments runs.
LOOKUPS = """
import socket, subprocess, sys
command, answered, failed = subprocess.Popen(sys.argv[1:]), 0, 0
while command.poll() is None or answered + failed < 10:
    try:
        socket.getaddrinfo("consul.service.consul.", 80)
        answered += 1
    except OSError:
        failed += 1
print(answered, "answered,", failed, "failed")
"""


class Package(unittest.TestCase):
    maxDiff = None

    @classmethod
    def setUpClass(cls):
        cls.packages = machine.packages()

    def machine(self, **options):
        made = machine.Machine(**options)
        made.__enter__()
        self.addCleanup(made.__exit__)
        return made

    def install(self, node, package="pharos"):
        node.copy(self.packages[package], "/root/package.deb")
        return node.run("apt-get install -y ./package.deb").stdout

    def test_an_installed_node_answers_by_itself(self):
        node = self.machine()
        self.assertNotEqual(node.run("command -v cc c++ meson", check=False).returncode, 0)
        self.install(node)
        until(lambda: "127.0.0.1" in node.run(DIG + "consul.service.consul").stdout, "DNS", 30, pause=0.05, strict=True)
        self.assertEqual(node.run("systemctl is-enabled pharos").stdout, "enabled\n")
        self.assertIn("User=pharos", node.run("systemctl show -p User pharos").stdout)
        # Another service by the file that a guide for Consul has one write, and a reload.
        node.path("/etc/pharos.d/web.hcl").write_text('service { name = "web" port = 80 }')
        node.run("systemctl reload pharos")
        until(lambda: "127.0.0.1" in node.run(DIG + "web.service.consul").stdout, "the service", 30, pause=0.05, strict=True)
        # Port 53, without root.
        node.path("/etc/pharos.d/port.hcl").write_text("ports { dns = 53 }")
        node.run("systemctl restart pharos")
        self.assertIn("127.0.0.1", node.run("dig +short @127.0.0.1 web.service.consul").stdout)

    def test_shells_complete_the_command_line(self):
        """With the files of the package and the program as it is called there."""
        files = support.ROOT / "debian" / "completion"
        with tempfile.TemporaryDirectory() as folder:
            (pathlib.Path(folder) / "pharos").symlink_to(support.PHAROS)
            path = {**os.environ, "PATH": f"{folder}:{os.environ['PATH']}", "HOME": folder}
            for shell, script in (
                    ("bash", f"sed s:/usr/bin/::g {files}/pharos >c; . ./c; complete -p pharos | grep -q -- -C && "
                             "COMP_LINE='pharos services r' pharos"),
                    ("zsh", "compadd() { print -l ${(P)2}; }; words=(pharos services r); CURRENT=3; "
                            f". {files}/_pharos"),
                    ("fish", f"source {files}/pharos.fish; complete -C 'pharos services r'")):
                with self.subTest(shell):
                    done = subprocess.run([shell, "-c", script], cwd=folder, env=path, text=True,
                                          capture_output=True, check=False)
                    self.assertEqual(done.stdout, "register\n", done.stderr)

    def test_an_upgrade_and_a_removal_keep_data_and_configuration(self):
        node = self.machine()
        with tempfile.TemporaryDirectory(dir="/var/tmp") as folder:
            node.copy(older(self.packages["pharos"], folder), "/root/older.deb")
        node.copy(DATA, "/root/data.tar.gz")
        node.run("apt-get install -y ./older.deb")
        node.path("/etc/pharos.d/pharos.hcl").write_text("""
            data_dir = "/var/lib/pharos"  node_name = "one"  bind_addr = "127.0.0.1"
            server = true  bootstrap_expect = 1  ports { server = 31703 }""")
        node.run("systemctl stop pharos && rm -r /var/lib/pharos/* && "
                 "tar -xzf data.tar.gz -C /var/lib/pharos && chown -R pharos: /var/lib/pharos")
        self.assertIn("Setting up pharos", self.install(node))
        self.assertNotIn("0.0.1", node.run("dpkg-query -W pharos").stdout)
        node.run("systemctl start pharos")
        web = "dig +short +tcp @127.0.0.1 -p 8600 web.service.consul | wc -l"
        until(lambda: int(node.run(web).stdout) > 30, "the services of the older version", 30, pause=0.05, strict=True)
        before = node.run("cat /etc/pharos.d/pharos.hcl; ls /var/lib/pharos").stdout
        node.run("apt-get remove -y pharos")
        self.assertEqual(node.run("cat /etc/pharos.d/pharos.hcl; ls /var/lib/pharos").stdout, before)
        self.assertNotEqual(node.run("systemctl is-active pharos", check=False).stdout, "active\n")
        self.install(node)
        until(lambda: int(node.run(web).stdout) > 30, "the services after a removal", 30, pause=0.05, strict=True)
        node.run("mkdir -p /var/lib/pharos-setup/secure && touch /var/lib/pharos-setup/secure/ca-key.pem /var/lib/pharos-setup/other")
        node.run("apt-get purge -y pharos")
        self.assertNotEqual(node.run("ls /var/lib/pharos", check=False).returncode, 0)
        self.assertRegex(node.run("find /var/lib/pharos* -type f").stdout, r"\A/var/lib/pharos-secure\.\w+/ca-key.pem\n\Z")

    def test_an_os_service_check_only_warns_while_systemd_does_not_respond(self):
        node = self.machine()
        self.install(node)
        node.path("/etc/pharos.d/unit.hcl").write_text('check { name = "unit" os_service = "pharos" interval = "1s" }')
        node.run("pharos reload")

        def status():
            return json.loads(node.run("curl -fsS localhost:8500/v1/agent/checks").stdout)["unit"]["Status"]
        until(lambda: status() == "passing", "the check passes", 30)
        node.run("ln -s /bin/false /usr/local/bin/systemctl")
        self.addCleanup(node.run, "rm /usr/local/bin/systemctl")
        until(lambda: status() != "passing", "the check notices", 30)
        self.assertEqual(status(), "warning")

    def test_the_unit_restarts_the_agent_after_a_signal_but_not_after_leave(self):
        node = self.machine()
        self.install(node)
        node.path("/etc/pharos.d/leaves.hcl").write_text("leave_on_terminate = true")
        node.run("systemctl restart pharos")
        first = self.process(node)
        node.run(f"kill {first}")
        until(lambda: self.process(node) not in ("0", first) and node.run("pharos status", check=False).returncode == 0, "the restart", 60)
        node.run("pharos leave")
        until(lambda: node.run("systemctl show -p SubState --value pharos").stdout == "dead\n", "the unit has ended", 60)
        self.assertEqual(node.run("systemctl show -p Result -p NRestarts pharos").stdout.split(), ["Result=success", "NRestarts=1"])

    def test_an_upgrade_starts_again_what_runs_and_nothing_else(self):
        node = self.machine()
        with tempfile.TemporaryDirectory(dir="/var/tmp") as folder:
            node.copy(older(self.packages["pharos"], folder), "/root/older.deb")
        node.run("apt-get install -y ./older.deb")
        before = self.process(node)
        self.assertNotEqual(before, "0")
        self.install(node)
        node.run(f"[ /proc/{self.process(node)}/exe -ef /usr/bin/pharos ]")
        node.run("systemctl stop pharos && apt-get install -y --allow-downgrades ./older.deb")
        self.assertEqual(self.process(node), "0", "somebody stopped it")
        node.run("apt-get remove -y pharos")
        self.install(node)
        self.assertNotEqual(self.process(node), "0", "it was installed anew")

    def test_an_upgrade_of_the_only_resolver_loses_no_lookup(self):
        node = self.machine()
        self.install(node)
        # The package has no token.
        node.path("/etc/pharos.d/acl.hcl").write_text("""
            acl { enabled = true  default_policy = "deny"  tokens { initial_management = "%s"  dns = "%s" } }
            """ % (("7f1d4b0e-0c0a-4a55-9f57-2f0b0c7d1a11",) * 2))
        node.run("systemctl restart pharos")
        until(lambda: node.run("pharos setup -yes -token 7f1d4b0e-0c0a-4a55-9f57-2f0b0c7d1a11",
                                       check=False).returncode == 0, "setup", 30, pause=0.05, strict=True)
        self.assertIn("127.0.0.1", node.run(DIG + "consul.service.consul").stdout)
        node.path("/root/lookups.py").write_text(LOOKUPS)
        said = node.run("python3 lookups.py dpkg -i package.deb").stdout
        self.assertRegex(said, r"\n[1-9]\d+ answered, 0 failed")
        node.run(f"[ /proc/{self.process(node)}/exe -ef /usr/bin/pharos ]")
        # The new program finds a port in use, and the deleted one comes back.
        node.path("/etc/pharos.d/ports.hcl").write_text("ports { grpc = 9099 }")
        node.run("systemd-run --socket-property=ListenStream=127.0.0.1:9099 true")
        said = node.run("python3 lookups.py dpkg -i package.deb").stdout
        self.assertRegex(said, r"(?s)The restart failed.*9099.* answered, 0 failed")
        self.assertIn("(deleted)", node.run(f"readlink /proc/{self.process(node)}/exe").stdout)
        # A restart would leave the machine without a resolver.
        node.path("/etc/pharos.d/bad.hcl").write_text("servre = true")
        said = node.run("python3 lookups.py dpkg -i package.deb").stdout
        self.assertRegex(said, r"(?s)previous version of Pharos is still running.* answered, 0 failed")

    def test_it_never_takes_the_ports_of_consul(self):
        node = self.machine()
        node.run("systemd-run --unit=consul python3 -m http.server --bind 127.0.0.1 8500")
        until(lambda: node.run("curl -s 127.0.0.1:8500", check=False).returncode == 0, "the other program", 30, pause=0.05, strict=True)
        self.assertIn("Pharos is left stopped and disabled", self.install(node))
        node.run("systemctl stop consul && dpkg -i package.deb")
        self.assertEqual(node.run("systemctl is-active pharos; systemctl is-enabled pharos", check=False).stdout,
                         "inactive\ndisabled\n")
        node.run("systemctl enable --now pharos && dpkg -i package.deb && systemctl is-enabled pharos")
        self.assertIn("127.0.0.1", node.run(DIG + "consul.service.consul").stdout)

    def process(self, node):
        """The id of the agent's process; 0 if there is none."""
        return node.run("systemctl show -p MainPID --value pharos").stdout.strip()

    def test_the_agent_can_write_where_its_settings_usually_lead(self):
        node = self.machine()
        self.install(node)
        node.path("/etc/pharos.d/places.hcl").write_text("""
            log_file = "/var/log/pharos/"  query_log { file = "/var/log/pharos/queries"  sample = 1 }
            addresses { http = "127.0.0.1 unix:///run/pharos/http.sock" }
            unix_sockets { group = "pharos"  mode = "0660" }""")
        node.run("systemctl restart pharos && " + DIG + "consul.service.consul")
        self.assertIn("pharos", node.run("PHAROS_HTTP_ADDR=unix:///run/pharos/http.sock pharos info").stdout)
        until(lambda: "consul.service.consul" in node.run("cat /var/log/pharos/queries").stdout,
                      "the query in the log", 30, pause=0.05, strict=True)
        self.assertIn("pharos.log", node.run("ls /var/log/pharos").stdout)

    def test_a_configuration_of_consul_is_left_alone_and_can_be_taken_over(self):
        node = self.machine()
        node.run("mkdir /etc/consul.d")
        node.path("/etc/consul.d/consul.hcl").write_text("""
            datacenter = "east"  data_dir = "/opt/consul"  server = true  bootstrap_expect = 1
            bind_addr = "127.0.0.1"  service { name = "shop" }""")
        said = self.install(node).splitlines()
        self.assertIn("dc1", node.run("pharos members").stdout)
        begin = next(i for i, line in enumerate(said) if line.startswith("  systemctl disable"))
        commands = [line for line in said[begin:begin + 5] if line.startswith("  ")]
        self.assertEqual(len(commands), 5, said)
        node.run("set -e; " + "\n".join(["systemctl() { [ $1 = disable ] || command systemctl $*; }",
                                         *commands]))
        until(lambda: "127.0.0.1" in node.run(DIG + "shop.service.east.consul").stdout,
                      "Consul's service", 30, pause=0.05, strict=True)


def older(package, folder):
    """The same package with a lower version and, like 0.1.0, a conffile with other comments. Made in `folder`."""
    subprocess.run(["sh", "-ec", """
        dpkg-deb -R "$0" content
        sed -i 's/^Version: .*/Version: 0.0.1/' content/DEBIAN/control
        sed 1d content/usr/share/pharos/pharos.hcl >content/etc/pharos.d/pharos.hcl
        echo /etc/pharos.d/pharos.hcl >content/DEBIAN/conffiles
        dpkg-deb -Znone --root-owner-group -b content older.deb""", str(package)], cwd=folder, check=True, stdout=subprocess.DEVNULL)
    return pathlib.Path(folder) / "older.deb"


if __name__ == "__main__":
    support.main()
