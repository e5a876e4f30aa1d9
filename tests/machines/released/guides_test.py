"""Clusters that are configured as the last release's guides and Ansible role say are upgraded to this build, one agent at a time
and without a changed file. upgrade_test.py covers load, mixed versions and going back.

PHAROS      the new program
PHAROS_OLD  the program of the last release; by default the one that `python3 -m tests.support.releases` has built
"""
import json
import os
import pathlib
import re
import shutil
import signal
import subprocess
import unittest

from tests.support import grpc_client

grpc_client.use_debian_python()
import jinja2

from tests import support
from tests.support import Cluster, http_client, lookups, namespace, releases, secured, transcript, until, wait_ready
from tests.support.askers import Askers
from tests.support.guide import Guide, replaced
from tests.support.secured import call, must
from tests.support.shell import AgentShell

SECONDS = 90  # Only ends a hang.
ADDRESS = "192.0.2.7"
SETUP_STATE = "/var/lib/pharos-setup/secure"


def released(path):
    return releases.git("show", f"{releases.COMMITS[releases.VERSION]}:{path}").decode()


def guide(name):
    return Guide(name, released(f"docs/guides/{name}.md"))


def secret_in(output):
    return re.search(r"SecretID: +(\S+)", output)[1]


class Host(secured.Node):
    """An agent and its operator's shell, which both run the program that is installed there."""

    flags = None  # If set, they replace the configuration directory.

    def __init__(self, *args, **options):
        super().__init__(*args, **options)
        self.shell = AgentShell(self)
        self.binary = self.shell.home / "bin/pharos"
        self.binary.parent.mkdir()

    def command(self):
        return [self.binary, "agent", *self.flags] if self.flags else super().command()

    def install(self, program):
        """Replaces the file, as dpkg does."""
        os.link(program, self.folder / "pharos.new")
        os.replace(self.folder / "pharos.new", self.binary)

    def put(self, name, text):
        self.write(f"etc/{name}", text.replace("/etc/pharos.d", str(self.etc)))

    def files(self):
        return {path: path.read_bytes() for path in self.etc.rglob("*") if path.is_file()}


class Guides(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster())
        self.hosts, folder = self.cluster.agents, pathlib.Path(self.cluster.folder)
        self.old, self.new = shutil.copy(releases.PROGRAM, folder / "old"), shutil.copy(support.PHAROS, folder / "new")
        self.token = ""  # A management token, once the cluster has ACLs.

    def add(self, number, name=None, address=None):
        """The machine 10.0.0.NUMBER. All share one network, so each has its own loopback address in place of 127.0.0.1."""
        subprocess.run(["ip", "address", "replace", f"10.0.0.{number}/32", "dev", "lo"], check=True)
        host = self.cluster.add(name or f"host-{number}", address or f"127.0.1.{number}", kind=Host, bind_addr=f"10.0.0.{number}",
                                ports={}, gossip_lan={}, gossip_wan={})
        host.install(self.old)
        return host

    def add_servers(self):
        servers = [self.add(number) for number in (1, 2, 3)]
        for server in servers:
            server.put("pharos.hcl", guide("servers").block("bootstrap_expect = 3", "hcl"))
        return servers

    def add_client(self, number, name=None):
        client = self.add(number, name)
        client.put("pharos.hcl", guide("client-agents").block("app-17", "hcl"))
        return client

    def add_datacenter(self, number):
        server = self.add(number)
        server.put("pharos.hcl", replaced(guide("datacenters").block("retry_join_wan", "hcl"), {
            "198.51.100.7": "10.0.0.1", "198.51.100.8": "10.0.0.2"}) + "bootstrap_expect = 1\n")
        return server

    def start(self):
        for host in self.hosts:
            host.start()
        wait_ready([host.wait_started() for host in self.hosts], SECONDS)

    def use_token(self, token):
        self.token = token
        for host in self.hosts:
            host.shell.run(f"export PHAROS_HTTP_TOKEN={token}")

    def monitor(self):
        for host in self.hosts:
            host.shell.run(replaced(guide("production").block("metrics.hcl"), {"0.0.0.0": host.settings["bind_addr"]}))

    def expect_metrics(self, state):
        """With the certificate that the guide creates for Prometheus."""
        shell = self.hosts[0].shell
        shell.run(replaced(guide("production").block("tls cert create -cli").partition("\ncp ")[0], {SETUP_STATE: str(state)}))
        tls = http_client.insecure_tls(shell.home / "prometheus/pharos-cert.pem", shell.home / "prometheus/pharos-key.pem")
        for host in self.hosts:
            scraper = http_client.Client(8501, tls=tls, host=host.settings["bind_addr"])
            self.assertIn("pharos_", scraper.must("agent/metrics?format=prometheus", headers=http_client.token_header(self.token)).text)

    def upgrade(self):
        first, files = self.hosts[0], [host.files() for host in self.hosts]
        datacenters = first.datacenters()
        for datacenter in datacenters:
            until(lambda: must(first, "PUT", f"catalog/register?dc={datacenter}", {
                "Node": "outside", "Address": ADDRESS, "Service": {"Service": "web"}}, self.token), "a registration", SECONDS)

        def resolves(host):
            return all(lookups.resolve(host, f"web.service.{each}.consul", SECONDS).addresses == [ADDRESS] for each in datacenters)
        with Askers({host.name: lambda host=host: resolves(host) for host in self.hosts}) as askers:
            for host in self.hosts:
                self.assertTrue(self.old.samefile(f"/proc/{host.process.pid}/exe"))
                self.restart_in_place(host)
                self.expect_writes()
                self.assertEqual(askers.failures_of(2), [], f"during the upgrade of {host.name}")
        for host in self.hosts:
            host.stop()
            host.start().wait_started()
            self.expect_writes()
            until(lambda: resolves(host), f"{host.name} answers after a reboot", SECONDS)
        for host in self.hosts:
            until(lambda: host.shell.run("pharos status"), f"{host.name} is healthy", SECONDS)
        self.assertEqual([host.files() for host in self.hosts], files)

    def restart_in_place(self, host):
        """As debian/service-hook does."""
        host.install(self.new)
        host.shell.run("pharos validate /etc/pharos.d")
        starts = host.log().count("Pharos agent running!")
        host.signal(signal.SIGUSR2)
        until(lambda: host.log().count("Pharos agent running!") > starts, lambda: f"{host.name} is back\n{host.log(30)}", SECONDS)
        self.assertTrue(self.new.samefile(f"/proc/{host.process.pid}/exe"), host.log(30))

    def expect_writes(self):
        for host in self.hosts:
            until(lambda: must(host, "PUT", "kv/written", 1, self.token), f"a write at {host.name}", SECONDS)
            if self.token:
                self.assertEqual(call(host, "PUT", "kv/written", 1)[0], 403, host.name)

    def test_first_cluster(self):
        servers, client = (command for _, command, _ in transcript.steps(guide("first-cluster")) if "pharos agent" in command)
        for number, command in enumerate([*(servers.replace("$n", n) for n in "123"), client], 1):
            flags = re.search(r"(?s)pharos agent (.*?) >", command)[1].replace("\\", "")
            self.add(number, address=re.search(r"-bind=(\S+)", flags)[1]).flags = flags.split()
        # That client agent leaves on SIGTERM, as is the default.
        self.hosts[-1].settings["leave_on_terminate"] = True
        self.start()
        self.upgrade()

    def test_secure_cluster_with_two_datacenters_an_added_machine_and_monitoring(self):
        first, *_ = self.add_servers()
        self.add_datacenter(4)
        self.add_client(5)
        self.start()
        until(lambda: len(first.datacenters()) == 2 and first.addresses("host-5.node.consul"), "all nodes are known", SECONDS)
        state = first.folder / "state"
        command = f"{guide('secure-cluster').section('Secure the cluster').blocks[0].text.strip()} -config-dir /etc/pharos.d -state-dir ~/../state"
        first.shell.run(command)
        for host in self.hosts[1:]:
            shutil.copytree(state / "nodes" / host.name, host.etc / "secure")
        until(lambda: "The cluster is secure" in [host.shell.run(command) for host in self.hosts][-1], "a secure cluster", SECONDS, strict=True)
        self.use_token((state / "management-token").read_text())
        added = self.add_client(6)
        added.start().wait_started()
        first.shell.run(f"{command} -add {added.name}")
        shutil.copytree(state / "nodes" / added.name, added.etc / "secure")
        added.shell.run(command)
        self.use_token(self.token)
        self.monitor()
        self.upgrade()
        self.expect_metrics(state)

    def test_manual_tokens_and_certificates_with_two_datacenters(self):
        security, tokens = guide("security"), guide("security").section("Tokens")
        servers, far, client = self.add_servers(), self.add_datacenter(4), self.add_client(5)
        first, authority = servers[0], secured.Authority(self.cluster.folder)
        for host in self.hosts:
            issued = authority.issue("client.dc1.consul" if host is client else f"server.{'eu-west-1' if host is far else 'dc1'}.consul")
            for key, name in ("ca_file", "ca.pem"), ("cert_file", "agent.pem"), ("key_file", "agent-key.pem"):
                shutil.copy(issued[key], host.etc / name)
            host.put("tls.hcl", security.block("ca_file", "hcl"))
        for server in servers:
            server.put("acl.hcl", tokens.block("default_policy", "hcl"))
        far.put("acl.hcl", replaced(security.block("replication", "hcl"), {"SECRET": secured.MANAGER}))
        for host in self.hosts:
            host.start()
        wait_ready(servers, SECONDS)
        self.use_token(secret_in(first.shell.run("pharos acl bootstrap")))
        first.shell.run("pharos acl policy create -name replication -rules 'acl = \"read\"'\n"
                        f"pharos acl token create -policy-name replication -secret {secured.MANAGER}")
        create_policy, *for_each_agent = tokens.block("set-agent-token").splitlines()
        first.shell.run(create_policy)
        for host in self.hosts:
            until(lambda: host.get("agent/self", self.token), f"{host.name} knows the management token", SECONDS)
            for create, assign in zip(for_each_agent[::2], for_each_agent[1::2], strict=True):
                create = create.replace("web-1", host.name).replace(":dc1", ":eu-west-1" if host is far else ":dc1")
                host.shell.run(replaced(assign, {"SECRET": secret_in(first.shell.run(create))}))
        until(lambda: len(first.datacenters()) == 2, "two datacenters", SECONDS)
        self.upgrade()

    def test_client_agents_and_datacenters(self):
        first, *_ = self.add_servers()
        self.add_datacenter(4)
        self.add_client(5)
        self.add_client(6).put("replica.hcl", guide("client-agents").block("on-demand", "hcl"))
        self.start()
        until(lambda: len(first.datacenters()) == 2, "two datacenters", SECONDS)
        self.upgrade()

    def test_ansible_role(self):
        first, *_ = hosts = [self.add(number) for number in (1, 2, 3, 4)]
        first.shell.run(Guide("ansible", released("examples/ansible/README.md")).block("tls create").splitlines()[0])
        secrets = first.shell.home / "files"
        templates = jinja2.Environment(trim_blocks=True, undefined=jinja2.StrictUndefined)
        templates.filters["to_json"] = json.dumps
        template = templates.from_string(released("examples/ansible/roles/pharos/templates/pharos.hcl.j2"))
        for index, host in enumerate(hosts):
            host.put("pharos.hcl", template.render(
                pharos_datacenter="dc1", pharos_is_server=index < 3, pharos_servers=[each.settings["bind_addr"] for each in hosts[:3]],
                pharos_secrets=str(secrets), lookup=lambda plugin, path: pathlib.Path(path).read_text().strip()))
            certificate = f"dc1-server-consul-{index}" if index < 3 else "dc1-client-consul-0"
            for source, name in ("consul-agent-ca", "ca"), (certificate, "agent"), (f"{certificate}-key", "agent-key"):
                shutil.copy(secrets / f"{source}.pem", host.etc / f"{name}.pem")
        self.start()
        self.upgrade()


if __name__ == "__main__":
    namespace.enter()
    support.main()
