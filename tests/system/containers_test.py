"""What the image of the Containerfile holds is run as the image is: read-only, as a user without rights, with
nothing else in the file system. The example for compose is read by its own tool."""
import contextlib
import http.client
import json
import os
import pathlib
import re
import signal
import subprocess
import tempfile
import time
import unittest

from tests import support
from tests.support import namespace, until

EXAMPLES = support.ROOT / "examples"


def children(pid):
    return [int(word) for word in pathlib.Path(f"/proc/{pid}/task/{pid}/children").read_text().split()]


class Image(unittest.TestCase):
    def test_runs_alone_and_without_rights(self):
        with tempfile.TemporaryDirectory(prefix="pharos-image-") as folder:
            root = pathlib.Path(folder)
            os.chmod(folder, 0o755)
            subprocess.run([support.ROOT / "scripts" / "image-root", support.PHAROS, root], check=True)
            for command in (["mount", "--bind", root, root], ["mount", "-t", "tmpfs", "tmpfs", root / "data"],
                            ["chown", "10001", root / "data"],
                            ["mount", "-o", "remount,bind,ro", root, root]):
                subprocess.run([str(part) for part in command], check=True)
            dns, http, serf, wan, server = support.free_ports(5)
            agent = subprocess.Popen(
                ["chroot", "--userspec=10001:10001", folder, "/usr/bin/pharos", "agent", "-data-dir=/data",
                 "-config-dir=/etc/pharos.d", "-server", "-bootstrap-expect=1", "-bind=127.0.0.1",
                 f"-dns-port={dns}", f"-http-port={http}", f"-serf-lan-port={serf}",
                 f"-serf-wan-port={wan}", f"-server-port={server}"],
                stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
            try:
                deadline = time.monotonic() + 20
                while not support.answers(dns) and agent.poll() is None and time.monotonic() < deadline:
                    time.sleep(0.05)
                self.assertIsNone(agent.poll(), agent.stdout.read() if agent.poll() is not None else "")
                self.assertEqual(support.dig(dns, "consul.service.consul").rdata(), ["127.0.0.1"])
            finally:
                agent.kill()
                agent.communicate()
                subprocess.run(["umount", root / "data", root], check=True)


class AsConsulsImage(unittest.TestCase):
    def setUp(self):
        self.root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="pharos-image-")))
        self.root.chmod(0o755)
        subprocess.run([support.ROOT / "scripts" / "image-root", support.PHAROS, self.root], check=True)

    def inside(self, *words, prefix=(), **variables):
        return subprocess.run([*prefix, "chroot", "--userspec=10001:10001", self.root, "/usr/local/bin/docker-entrypoint.sh", *words],
                              env={**os.environ, **variables}, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False, timeout=60)

    def start(self, *arguments, **variables):
        """The entry point as process 1, on one core. Returns what waits for it, and its PID."""
        entry = json.loads((support.ROOT / "Containerfile").read_text().split("ENTRYPOINT ")[1])
        outer = subprocess.Popen(["taskset", "-c", str(min(os.sched_getaffinity(0))), "unshare", "--pid", "--fork",
                                  "chroot", "--userspec=10001:10001", self.root, *entry, *arguments],
                                 env={**os.environ, **variables}, stdout=subprocess.DEVNULL)
        first, = until(lambda: children(outer.pid), "process 1 starts", 30)
        self.addCleanup(outer.wait)
        self.addCleanup(lambda: outer.poll() is None and os.kill(first, signal.SIGKILL))
        until(self.ready, "the agent listens", 30)
        return outer, first

    def ready(self):
        """The status of the readiness probe; 0 if nobody listens."""
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", 8500, timeout=20)) as connection:
            try:
                connection.request("GET", "/v1/dns/ready")
                return connection.getresponse().status
            except OSError:
                return 0

    def test_reads_its_folders_and_variables(self):
        (self.root / "consul/config/web.hcl").write_text('service { name = "web" }')
        (self.root / "tmp/server.hcl").write_text("server = true")
        outer, first = self.start("agent", "-bootstrap-expect=1", CONSUL_BIND_INTERFACE="lo", CONSUL_CONFIG_DIR="/tmp",
                                  CONSUL_LOCAL_CONFIG='{"datacenter": "east", "leave_on_terminate": true}')
        until(lambda: support.dig(8600, "web.service.east.consul").rdata() == ["127.0.0.1"], "the service resolves", 30)
        self.assertEqual(self.ready(), 200)
        self.assertTrue((self.root / "consul/data/node-id").exists())
        threads = [file.read_text().strip() for file in pathlib.Path(f"/proc/{children(first)[0]}/task").glob("*/comm")]
        self.assertEqual([name for name in threads if re.fullmatch(r"dns-\d+", name)], ["dns-0"])
        os.kill(first, signal.SIGTERM)
        self.assertEqual(outer.wait(30), 0)

    def test_loads_its_configuration_once_if_the_variable_links_to_it(self):
        (self.root / "etc/consul.d").symlink_to("../consul/config")
        _, first = self.start("agent", "-dev", CONSUL_CONFIG_DIR="/etc/consul.d")
        arguments = pathlib.Path(f"/proc/{children(first)[0]}/cmdline").read_text().split("\0")
        self.assertEqual([each for each in arguments if each.startswith("-config-dir")], ["-config-dir=/consul/config"])

    def test_keeps_a_configured_data_directory_and_is_not_ready_without_a_catalog(self):
        (self.root / "etc/pharos.d/a.hcl").write_text('data_dir = "/data"')
        self.start("agent", "-config-dir=/etc/pharos.d", "-bind=127.0.0.1")
        self.assertEqual(self.ready(), 503)
        self.assertTrue((self.root / "data/node-id").exists())

    def test_has_a_shell_the_tools_of_health_checks_and_a_temporary_folder(self):
        self.start()
        done = self.inside("sh", "-ec", "curl -fsS 127.0.0.1:8500/v1/agent/self | jq -r .Config.Datacenter\n"
                                        "wget -q --spider http://127.0.0.1:8500/v1/status/leader\nconsul snapshot save /tmp/a")
        self.assertRegex(done.stdout, r"^dc1\nSaved")

    def test_doctor_accepts_an_agent_without_configuration_files(self):
        (self.root / "consul/config").rmdir()  # As under a mount at /consul.
        self.start()
        until(lambda: self.ready() == 200, "it is ready", 30)
        done = self.inside("doctor")
        self.assertIn(done.returncode, (0, 1), done.stdout)

    def test_doctor_accepts_files_without_the_data_directory(self):
        (self.root / "etc/pharos.d/a.hcl").write_text('server = true bootstrap = true bind_addr = "127.0.0.1"')
        self.start()
        until(lambda: self.ready() == 200, "it is ready", 30)
        self.assertNotIn("data_dir", self.inside("doctor").stdout)
        (self.root / "etc/pharos.d/b.hcl").write_text("sever = true")
        self.assertIn("sever", self.inside("doctor").stdout)

    def test_no_other_program_hides_a_command(self):
        names = re.findall(r"^    (\S+)", self.inside("help").stdout, re.MULTILINE)
        self.assertIn("watch", names)
        for name in names:
            self.assertIn(f"Usage: pharos {name}", self.inside(name, "-h").stdout)

    def privileges(self, pid):
        return re.findall(r"^(?:Uid|CapPrm):\t(.*)", pathlib.Path(f"/proc/{pid}/status").read_text(), re.MULTILINE)

    def test_takes_a_data_directory_of_another_user_and_keeps_no_privilege(self):
        os.chown(self.root / "consul/data", 1000, 1000)
        os.chown(self.root / "consul/config", 1000, 1000)
        command = "agent", "-server", "-bootstrap", "-bind=127.0.0.1"
        for done in self.inside(*command, prefix=["setpriv", "--no-new-privs"]), self.inside(*command, CONSUL_DISABLE_PERM_MGMT=""):
            self.assertRegex(done.stdout, r"/consul/data.*user 10001")
            self.assertEqual(done.returncode, 1)
        _, first = self.start(*command)
        self.assertEqual([(self.root / "consul" / name).stat().st_uid for name in ("data", "config")], [10001, 1000])
        self.assertEqual(self.privileges(first), ["\t".join(["10001"] * 4), "0000000000000000"])

    def test_grants_port_53_and_nothing_else(self):
        _, first = self.start("agent", "-dev", "-dns-port=53", CONSUL_ALLOW_PRIVILEGED_PORTS="")
        until(lambda: support.answers(53), "it answers", 30)
        self.assertEqual(self.privileges(first), ["\t".join(["10001"] * 4), "0000000000000400"])

    def test_reaps_orphans(self):
        _, first = self.start()
        agent = children(first)
        subprocess.run(["nsenter", "--pid", f"--target={first}", "sh", "-c", "sleep 600 &"], check=True)
        orphan, = set(children(first)) - set(agent)
        os.kill(orphan, signal.SIGKILL)
        until(lambda: children(first) == agent, "the orphan is reaped", 20)


class Examples(unittest.TestCase):
    def test_compose_takes_its_example(self):
        subprocess.run(["docker-compose", "-f", EXAMPLES / "compose" / "compose.yaml", "config", "-q"],
                       check=True)


if __name__ == "__main__":
    namespace.enter()
    support.main()
