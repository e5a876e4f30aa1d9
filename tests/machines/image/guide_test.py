"""The containers guide and examples/compose, with the image that the Containerfile builds."""
import json
import shutil
import unittest

import yaml

from tests import support
from tests.machines.image import engine
from tests.support import namespace, podman
from tests.support.guide import Guide
from tests.support.transcript import Terminal

GUIDE = Guide("containers")
EXAMPLE = support.ROOT / "examples/compose/compose.yaml"


class Containers(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        folder = namespace.put_empty_over("/run") / "example"
        namespace.put_empty_over("/dev/shm")
        variables = podman.configure(folder)
        shutil.copy(EXAMPLE, folder)
        (folder / "own").mkdir()
        (folder / "own/Containerfile").write_text(GUIDE.block("FROM", "dockerfile"))
        cls.terminal = cls.enterClassContext(Terminal(folder, DOCKER_HOST=f"unix://{folder}/socket", **variables))
        cls.terminal.run(f"podman load -i {engine.ARCHIVE}")
        cls.terminal.run("podman system service --time=0 $DOCKER_HOST &>/dev/null &")
        cls.terminal.expect("curl -s --unix-socket socket http://podman/_ping", "OK")

    def tearDown(self):
        self.terminal.run("podman rm --all --force --time=0")

    def test_the_exported_files(self):
        checked = self.terminal.run(f"env -C {engine.PACKAGES} sha256sum -c SHA256SUMS")
        for suffix in ".deb", ".rpm", ".tar.gz":
            self.assertIn(f"{suffix}: OK", checked)
        self.assertEqual(self.terminal.run(f"chroot {engine.PACKAGES} /pharos version"), self.terminal.run("podman run pharos version"))

    def test_an_agent(self):
        self.terminal.follow(GUIDE.section("Run an agent"))

    def test_a_host_directory(self):
        self.terminal.follow(GUIDE.section("Keep the data in a host directory"))

    def test_another_base_image(self):
        self.terminal.follow(GUIDE.section("Use your own base image"))

    def test_any_user_can_add_files_to_the_working_directory_but_replace_none(self):
        self.terminal.run("podman run --user=1234 --cap-drop=all pharos sh -c 'consul tls ca create && ! mv etc old'")

    def test_the_variable_applies_without_the_entry_point_or_a_writable_directory(self):
        self.terminal.run("podman run -d --name=a --read-only --read-only-tmpfs=false --user=1234 --entrypoint=consul "
                          """-e CONSUL_LOCAL_CONFIG='{"datacenter": "east"}' pharos agent -dev""")
        self.terminal.expect("podman exec a consul catalog datacenters", "east")

    def test_a_new_container_has_the_data_wherever_the_volume_is(self):
        self.terminal.run("""mkdir config && echo 'data_dir = "/tmp/consul"' >config/a.hcl""")
        for volume in "one:/consul/data", "two:/tmp":
            for command, shown in ("put a 7", "Success..."), ("get a", "7"):
                self.terminal.run(f"podman run -d --name=a -v {volume} -v $PWD/config:/config:ro --security-opt=no-new-privileges "
                                  "pharos agent -server -bootstrap -node=a -config-dir=config")
                self.terminal.expect(f"podman exec a consul kv {command}", shown)
                self.terminal.run("podman rm -f a")

    def test_a_script_check_and_the_line_that_testcontainers_waits_for(self):
        config = {"enable_local_script_checks": True,
                  "service": {"name": "web", "check": {"args": ["sh", "-c", "echo it works | tee /tmp/a"], "interval": "1s"}}}
        self.terminal.run(f"podman run -d --name=a -e CONSUL_LOCAL_CONFIG='{json.dumps(config)}' pharos")
        self.terminal.expect("podman logs a", "...\n...agent: Consul agent running!...")
        self.terminal.expect("podman exec a sh -c 'curl -s localhost:8500/v1/health/checks/web | jq -j .[0].Output'", "it works")

    def test_the_compose_example_is_healthy_and_keeps_its_data(self):
        self.assertEqual(yaml.safe_load(GUIDE.block("healthcheck", "yaml"))["healthcheck"],
                         yaml.safe_load(EXAMPLE.read_text())["x-server"]["healthcheck"])
        self.terminal.follow(GUIDE.section("A cluster with Compose"))
        self.terminal.expect("podman ps -q | xargs -n 1 podman healthcheck run && echo healthy", "healthy")
        self.terminal.expect("curl -s -X PUT -d 7 127.0.0.1:8500/v1/kv/a", "true")
        self.terminal.run("docker-compose down && docker-compose up -d")
        self.terminal.expect("curl -s 127.0.0.1:8500/v1/kv/a?raw", "7")
        self.terminal.expect("dig @127.0.0.1 -p 8600 +short consul.service.consul | grep -c ^10", "3")


if __name__ == "__main__":
    namespace.enter()
    support.main()
