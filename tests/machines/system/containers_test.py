"""What the image of the Containerfile holds is run as the image is: read-only, as a user without rights, with
nothing else in the file system. The example for compose is read by its own tool."""
import contextlib
import http.client
import json
import os
import pathlib
import re
import shutil
import signal
import socket
import subprocess
import tempfile
import time
import unittest
import urllib.request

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
    @classmethod
    def setUpClass(cls):
        cls.image = cls.enterClassContext(tempfile.TemporaryDirectory(prefix="pharos-image-"))
        os.chmod(cls.image, 0o755)
        subprocess.run([support.ROOT / "scripts" / "image-root", support.PHAROS, cls.image], check=True)

    def setUp(self):
        self.root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="pharos-image-")))
        subprocess.run(["cp", "-aT", self.image, self.root], check=True)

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

    def test_wget_has_a_timeout_and_nc_checks_a_port(self):
        self.add_system_files()
        self.start()
        silent = self.enterContext(socket.create_server(("127.0.0.1", 0))).getsockname()[1]
        url = "http://127.0.0.1:8500/v1/agent/self"
        for command, status in {
                f"wget -T 30 -q --spider {url}": 0, f"wget -nv -qT30 -O- --header 'A: b c' {url} | jq -e .Config": 0,
                f"wget {url} --timeout=30 --tries=1 --spider": 0, f"busybox wget --spider {url}": 0,
                f"wget -T 30 --spider {url}-not": 1, f"wget -T 1 --spider http://127.0.0.1:{silent}": 1,
                "nc -z 127.0.0.1 8500": 0, f"timeout 30 nc -zvw3 127.0.0.1 {silent}": 0, "nc 127.0.0.1 8500 -z": 0,
                "nc -z 127.0.0.1 1": 1, "nc 127.0.0.1 8500 -e true": 0}.items():
            done = self.inside("sh", "-c", command)
            self.assertEqual(done.returncode, status, f"{command}: {done.stdout}")

    def test_pgrep_finds_the_agent_by_both_names(self):
        self.add_system_files()
        _, first = self.start()
        for words in ["pharos"], ["-x", "consul"], ["-f", "consul agent"], ["-u", "consul"]:
            self.assertEqual(self.inside("pgrep", f"-P{first}", *words).stdout, f"{children(first)[0]}\n")
        self.assertEqual(self.inside("pgrep", f"-P{first}", "other").returncode, 1)

    def mount(self, source, target):
        subprocess.run(["mount", "--bind", source, target], check=True)
        self.addCleanup(subprocess.run, ["umount", "--lazy", target], check=True)

    def add_system_files(self):
        for name in "proc", "dev":
            (self.root / name).mkdir()
        (self.root / "dev/null").touch()
        for name in "proc", "dev/null":
            self.mount(f"/{name}", self.root / name)

    def settings(self, *arguments, **variables):
        """Those of an agent that is started, reloaded and stopped. `ps` has its arguments."""
        outer, first = self.start(*arguments, **variables)
        done = self.inside("reload")
        self.assertEqual(done.returncode, 0, done.stdout)
        with urllib.request.urlopen("http://127.0.0.1:8500/v1/agent/self", timeout=30) as response:
            found = {**json.load(response)["DebugConfig"], "ps": pathlib.Path(f"/proc/{first}/cmdline").read_text()}
        os.kill(first, signal.SIGTERM)
        outer.wait(30)
        return found

    def test_the_local_configuration_applies_once_under_any_command(self):
        self.add_system_files()
        (self.root / "consul/config/z.hcl").write_text('datacenter = "file"')
        local = json.dumps({"datacenter": "east", "node_name": "variable", "retry_join": ["127.0.0.1:1"]})
        command = 'agent -dev -config-dir=consul/config -hcl=node_name="option"'
        script = "exec consul " + command.replace('"', r'\"')
        for words in (command.split(), ["consul", *command.split()], ["env", "-u", "PHAROS_IMAGE_DATA_OPTION", "sh", "-c", script],
                      ["sh", "-c", f"echo $CONSUL_LOCAL_CONFIG >/tmp/local.json; {script} -config-dir=/tmp"]):
            found = self.settings(*words, CONSUL_LOCAL_CONFIG=local)
            self.assertEqual([found[key] for key in ("Datacenter", "NodeName", "RetryJoinLAN")], ["east", "option", ["127.0.0.1:1"]], words)
            self.assertNotIn("east", found["ps"])
        self.assertEqual(os.listdir(self.root / "consul/config"), ["z.hcl"])

    def test_the_local_configuration_replaces_the_services_that_consuls_image_left(self):
        (self.root / "consul/config/local.json").write_text('{"services": [{"name": "old"}]}')
        self.start("agent", "-dev", CONSUL_LOCAL_CONFIG='{"services": [{"name": "new"}]}')
        with urllib.request.urlopen("http://127.0.0.1:8500/v1/agent/services", timeout=30) as response:
            self.assertEqual(list(json.load(response)), ["new"])

    def test_all_files_may_be_read_as_json(self):
        (self.root / "consul/config/agent.conf").write_text('{"datacenter": "east"}')
        self.assertEqual(self.settings("agent", "-dev", "-config-format=json", "-config-file=/consul/config/agent.conf")["Datacenter"], "east")

    def test_addresses_in_variables_are_ignored_with_a_warning(self):
        said = self.inside("env", "CONSUL_BIND=-bind=10.0.0.1", "CONSUL_CLIENT=-client=0.0.0.0", "docker-entrypoint.sh", "agent", "-h").stdout
        self.assertRegex(said, "Ignoring CONSUL_BIND; .*\n.*Ignoring CONSUL_CLIENT; ")

    def test_a_script_that_changes_the_local_configuration_must_unset_it(self):
        self.add_system_files()
        for command, local in {"sed s/@DC@/east/": '{"datacenter": "@DC@"}',
                               "sed s/@TOKEN@/sesame/": '{"datacenter": "east", "acl": {"tokens": {"initial_management": "@TOKEN@"}}}',
                               f"sed 's/\"\"/\"sesame{'A' * 16}==\"/'": '{"datacenter": "east", "encrypt": ""}',
                               "base64 -d": "eyJkYXRhY2VudGVyIjoiZWFzdCJ9"}.items():
            script, agent = f"echo $CONSUL_LOCAL_CONFIG | {command} >/tmp/a.json", "exec consul agent -dev -config-dir=/tmp"
            done = self.inside("sh", "-c", f"{script}; {agent}", CONSUL_LOCAL_CONFIG=local)
            self.assertEqual(done.returncode, 1, done.stdout)
            self.assertIn("unset CONSUL_LOCAL_CONFIG", done.stdout)
            self.assertNotRegex(done.stdout, "sesame|eyJ")
            found = self.settings("sh", "-c", f"{script}; unset CONSUL_LOCAL_CONFIG; {agent}", CONSUL_LOCAL_CONFIG=local)
            self.assertEqual(found["Datacenter"], "east", command)

    def anonymous_write(self):
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", 8500, timeout=20)) as connection:
            connection.request("PUT", "/v1/kv/a", "1")
            return connection.getresponse().status

    def test_no_file_turns_off_the_acls_of_the_local_configuration(self):
        file = self.root / "consul/config/a.json"
        file.write_text('{"acl": {"enabled": false, "default_policy": "allow", "tokens": {"dns": "a"}}}')
        self.start("consul", "agent", "-dev", "-config-dir=/consul/config",
                   CONSUL_LOCAL_CONFIG='{"acl": {"enabled": true, "default_policy": "deny", "tokens": {"agent_recovery": "sesame"}}}')
        self.assertEqual(self.anonymous_write(), 403)
        file.write_text('{"acl": {"tokens": {"agent_recovery": "other"}}}')
        for options in [], ["-restart"]:
            done = self.inside("reload", *options, CONSUL_HTTP_TOKEN="sesame")
            self.assertEqual(done.returncode, 1, done.stdout)
            self.assertRegex(done.stdout, r"a\.json:1:\d+: the security setting acl.tokens.agent_recovery conflicts")
            self.assertEqual(self.anonymous_write(), 403)

    def test_the_local_configuration_applies_beside_a_pipe(self):
        self.add_system_files()
        script = """rm -f /tmp/a.json; mkfifo /tmp/a.json; echo "$PIPED" >/tmp/a.json &
                    exec consul agent -server -bootstrap -bind=127.0.0.1 -config-file=/tmp/a.json"""
        piped = '{"data_dir": "/data", "encrypt_verify_incoming": true}'
        for local, error in {'{"data_dir": "/tmp/new"}': "pass -data-dir", '{"encrypt_verify_incoming": false}': "conflicts"}.items():
            done = self.inside("sh", "-c", script, PIPED=piped, CONSUL_LOCAL_CONFIG=local)
            self.assertEqual(done.returncode, 1, done.stdout)
            self.assertIn(error, done.stdout)
        self.start("sh", "-c", script, PIPED=piped, CONSUL_LOCAL_CONFIG='{"data_dir": "/data", "acl": {"enabled": true, "default_policy": "deny"}}')
        until(lambda: self.anonymous_write() == 403, "ACLs are on", 30)

    def test_the_local_configuration_overrides_a_file_with_the_same_keys(self):
        script = """echo '{"datacenter": "west", "encrypt": ""}' >/tmp/a.json; exec consul agent -dev -config-dir=/tmp"""
        local = json.dumps({"datacenter": "east", "encrypt": "A" * 22 + "=="})
        self.assertEqual(self.settings("sh", "-c", script, CONSUL_LOCAL_CONFIG=local)["Datacenter"], "east")

    def test_a_comment_or_a_similar_key_is_no_conflict_with_the_local_configuration(self):
        (self.root / "consul/config/a.hcl").write_text('datacenter = "west"\n# encrypt = ""\nencrypt_verify_incoming = true')
        local = json.dumps({"datacenter": "east", "encrypt": "k" * 32})
        self.assertEqual(self.settings("consul", "agent", "-dev", "-config-dir=/consul/config", CONSUL_LOCAL_CONFIG=local)["Datacenter"], "east")

    def test_neither_a_node_id_nor_the_variable_takes_data_off_the_volume(self):
        self.add_system_files()
        self.inside("sh", "-c", "mkdir /tmp/seeded; cat /proc/sys/kernel/random/uuid >/tmp/seeded/node-id")
        self.assertEqual(self.data_directory("/tmp/seeded", "agent"), "/consul/data")
        self.assertEqual(self.data_directory("/data", "consul agent -config-dir=/consul/config",
                                             CONSUL_LOCAL_CONFIG='{"data_dir": "/tmp/new"}'), "/data")

    def test_the_local_configuration_does_not_apply_outside_the_image(self):
        shutil.rmtree(self.root / "usr/share/pharos")
        found = self.settings("env", "-i", 'CONSUL_LOCAL_CONFIG={"datacenter": "east"}', "/usr/bin/pharos", "agent", "-dev")
        self.assertEqual(found["Datacenter"], "dc1")

    def data_directory(self, configured, command="agent -config-dir=/consul/config", **variables):
        (self.root / "consul/config/a.json").write_text(json.dumps({"data_dir": configured}))
        return self.settings(*command.split(), "-server", "-bootstrap", "-bind=127.0.0.1", **variables)["DataDir"]

    def test_configuration_from_a_pipe_is_read_once(self):
        self.add_system_files()
        text = json.dumps({"datacenter": "east", "data_dir": "/tmp/new", "server": True, "bootstrap": True, "bind_addr": "127.0.0.1"})
        for number, (program, variables) in enumerate([("docker-entrypoint.sh", {}), ("docker-entrypoint.sh", {"CONSUL_DATA_DIR": "/tmp/new"}),
                                                       ("consul", {"CONSUL_LOCAL_CONFIG": text})]):
            pipe = f"/tmp/{number}.json"
            outer, first = self.start("sh", "-c", f"mkfifo {pipe}; echo '{text}' >{pipe} & exec {program} agent -config-file={pipe}", **variables)
            until(lambda: self.inside("catalog", "datacenters").stdout == "east\n", "the agent has its datacenter", 30)
            os.kill(first, signal.SIGTERM)
            outer.wait(30)

    def test_only_a_directory_that_would_be_lost_gives_way_to_the_volume(self):
        self.add_system_files()
        self.inside("sh", "-c", "cd /tmp; mkdir -p 'a mount' used/other; ln -s 'a mount' link")
        self.mount(self.root / "tmp/a mount", self.root / "tmp/a mount")
        for kept in "/data", "/tmp/used", "/tmp/link/below":
            self.assertEqual(self.data_directory(kept), kept)
        self.assertEqual(self.data_directory("/tmp/new", 'agent -hcl=data_dir="/tmp/option"'), "/tmp/option")
        self.assertEqual(self.data_directory("/tmp/new", "agent -config-dir=/consul/config -pid-file=/tmp/new/pid"), "/consul/data")
        self.inside("sh", "-c", "touch /tmp/new/log; mkdir /tmp/new/raft")
        self.assertEqual(self.data_directory("/tmp/new"), "/consul/data")
        self.assertEqual(self.data_directory("/tmp/used"), "/tmp/used")
        (self.root / "consul/data/raft/raft.db").touch()  # Consul's.
        self.assertEqual(self.data_directory("/tmp/other"), "/tmp/other")

    def test_only_a_flag_leaves_a_directory_with_data(self):
        self.assertEqual(self.data_directory("/data", CONSUL_DATA_DIR="/tmp/first"), "/tmp/first")
        self.assertEqual(self.data_directory("/data"), "/data")
        self.assertEqual(self.data_directory("/data", CONSUL_DATA_DIR="/tmp/first"), "/tmp/first")
        self.assertEqual(self.data_directory("/data", "agent -log-file=/tmp/a.log", CONSUL_DATA_DIR="/tmp/new"), "/data")
        self.assertIn("Ignoring CONSUL_DATA_DIR=/tmp/new: the data directory is /data", next(self.root.glob("tmp/a*.log")).read_text())
        self.assertEqual(self.data_directory("/data", "consul agent -config-dir=/consul/config",
                                             CONSUL_LOCAL_CONFIG='{"data_dir": "/tmp/new"}'), "/data")
        self.assertEqual(self.data_directory("/data", "agent -data-dir=/consul/data"), "/consul/data")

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
