"""`pharos takeover` under systemd, and a node's life afterwards. The nodes mostly wait, so they run side by side."""
import concurrent.futures
import functools
import itertools
import json
import pathlib
import unittest

from tests import support
from tests.support import SERVER, Cluster, machine, namespace, until, veth
from tests.support.consul import CONSUL, Consul, Denials, following
from tests.support.consul_layouts import LAYOUTS, PACKAGES, unit
from tests.support.guide import Guide

OLD, NEW = "10.0.0.1", "10.0.0.2"
CLUSTERS = [f"-from={OLD}:8500", f"-http-addr={NEW}:8500"]
TAKEOVER = "pharos takeover " + " ".join(CLUSTERS)
PATIENT = {"gossip_lan": {"suspicion_mult": 100}}
UPGRADE = "dpkg -i pharos.deb"


class Node(machine.Machine):
    numbers = itertools.count(10)

    def __init__(self, name):
        self.ip = f"10.0.0.{next(self.numbers)}"
        super().__init__(name, f"{self.ip}/24")

    def must(self, script):
        return self.run("set -e\n" + script).stdout.strip()

    def wait(self, script):
        until(lambda: self.run(script, check=False).returncode == 0,
              lambda: f"{self.name}: {script}\n{self.must('journalctl -n 40')}", 120, pause=0.5)

    def start_consul(self, layout, **more):
        """With a check, a watch and a socket that work only for Consul's user, and two units that depend on it."""
        self.copy(CONSUL, "/root/consul")
        self.must(f"useradd --system consul\n{layout.install}\ninstall -d -o consul -g consul -m 700 /var/lib/consul {layout.folder}")
        self.path(layout.config).parent.mkdir(exist_ok=True)
        self.path(layout.config).write_text("disable_update_check = true" if layout.config.endswith(".hcl") else '{"disable_update_check": true}')
        self.path(f"{layout.folder}/node.json").write_text(json.dumps({
            "node_name": self.name, "data_dir": "/var/lib/consul", "advertise_addr": self.ip, "retry_join": [OLD], "retry_interval": "1s",
            "client_addr": "0.0.0.0", "addresses": {"http": "127.0.0.1 unix:///var/lib/consul/http.sock"}, "enable_local_script_checks": True,
            "watches": [{"type": "event", "name": self.name, "args": ["sh", "-c", "cat >/var/lib/consul/event"]}],
            "services": [{"name": self.name, "check": {"args": ["sh", "-c", "touch /var/lib/consul/checked || exit 2"], "interval": "2s"}}],
            **PATIENT, **more}))
        for name, relation in ("app", "Requires"), ("bound", "BindsTo" if layout.unit == "consul" else "Wants"):
            self.must(unit("ExecStart=/bin/sleep infinity", f"{relation}={layout.unit}.service\nAfter={layout.unit}.service", name))
        self.must(f"systemctl enable {layout.unit}; systemctl start {layout.unit} app bound")
        self.wait(f"consul services register -name={self.name}-api")

    def wait_for_agent(self, is_pharos=True):
        self.wait("curl -sf --unix-socket /var/lib/consul/http.sock localhost/v1/agent/self | grep -o '\"Version\":[^,]*' | head -n 1 | "
                  f"grep {'' if is_pharos else '-v'} pharos")
        for name in self.name, f"{self.name}-api":
            self.wait(f"dig +short @::1 -p 8600 {name}.service.consul | grep -x {self.ip}")

    def dependents(self):
        return self.must("systemctl start app bound; systemctl show -p MainPID app bound")

    def agent_pid(self):
        return self.must("pgrep -o -u consul -f '^[^ ]* agent '")


class Takeover(unittest.TestCase):
    def setUp(self):
        cluster = self.enterContext(Cluster())
        veth.sh("ip link add switch0 address 02:00:00:00:00:01 type bridge; ip link set switch0 up; "
                f"ip address add {OLD}/24 dev switch0; ip address add {NEW}/24 dev switch0")
        self.servers = [cluster.start("consul-1", OLD, kind=Consul, **SERVER, **PATIENT), cluster.start("pharos-1", NEW, **SERVER, **PATIENT)]
        for server in self.servers:
            until(lambda: server.get(f"health/node/{server.name}"), "the server is registered", 60)
        self.enterContext(following(["import", *CLUSTERS, "-agent-nodes", "-follow"], cluster.folder, "there"))
        self.enterContext(following(["import", f"-from={NEW}:8500", f"-http-addr={OLD}:8500", "-only=agents", "-follow"],
                                    cluster.folder, "back"))
        self.packages = pathlib.Path(machine.packages()["pharos"]).parent

    def undisturbed(self, node, command):
        """Runs the command, during which no name is denied and no dependent unit restarts."""
        before = node.dependents()
        with Denials(self.servers, [f"{node.name}.node.consul", f"{node.name}.service.consul", f"{node.name}-api.service.consul"]) as denials:
            output = node.must(command)
        self.assertEqual((denials.found, node.dependents()), ([], before), output)
        self.assertNotRegex(node.must("systemctl --failed"), "consul|pharos")
        return output

    def add_service(self, node, folder, reload, name):
        node.must(f"""echo 'service {{ name = "{name}" }}' >{folder}/{name}.hcl; {reload}""")
        for server in self.servers:
            until(lambda: node.ip in server.addresses(f"{name}.service.consul"), f"{server.name} has {name} of {node.name}", 60, pause=0.5)

    def upgrade(self, node, command):
        pid = node.agent_pid()
        node.must(command)
        node.wait(f"[ /proc/{pid}/exe -ef /usr/bin/pharos ]")
        node.wait_for_agent()

    def move_reboot_and_go_back(self, layout, node):
        node.start_consul(layout)
        node.install()
        state = f"systemctl cat {layout.unit} pharos; stat -Lc '%s %G' $(which consul) /etc/pharos.d/.; dpkg-divert --list"
        before = node.must(state)
        self.assertNotRegex(self.undisturbed(node, TAKEOVER), "Failed|Warning|No supervisor")
        self.add_service(node, layout.folder, layout.reload, "managed")
        self.upgrade(node, UPGRADE)
        node.reboot()
        node.wait_for_agent()
        self.add_service(node, layout.folder, "pharos validate /etc/pharos.d; " + (
            "systemctl reload pharos" if layout.unit == "consul" else "pharos reload"), "later")
        node.wait(f"consul event -name={node.name} && grep {node.name} /var/lib/consul/event")
        self.assertEqual(self.findings(node) & {"configuration", "data-dir", "unreadable", "sandbox", "unit-changed", "agent-down"}, set())
        self.undisturbed(node, TAKEOVER + " -undo")
        self.assertEqual(node.must(state), before)
        node.reboot()
        node.wait_for_agent(is_pharos=False)

    @staticmethod
    def findings(node):
        return {each["Name"] for each in json.loads(node.run("pharos doctor -format=json", check=False).stdout)}

    def outlive_the_deb(self, node):
        node.start_consul(PACKAGES["deb"])
        node.install()
        self.undisturbed(node, TAKEOVER)
        node.must("dpkg -i consul.deb")
        node.wait_for_agent()
        self.undisturbed(node, Guide("migration").block("apt-get remove"))
        self.assertIn("Consul is gone", node.run(TAKEOVER + " -undo", check=False).stdout)
        node.must("dpkg -i consul.deb; dpkg --purge consul")
        node.wait_for_agent()
        self.undisturbed(node, "pharos setup -yes")
        node.reboot()
        node.wait(f"getent hosts {node.name}.service.consul")
        self.add_service(node, "/etc/pharos.d", "consul reload", "own")
        node.must("sed -i '/^ExecStart/s/$/ -ui/' /usr/lib/systemd/system/consul.service; systemctl daemon-reload")
        self.assertIn("unit-changed", self.findings(node))
        node.must("dpkg -i consul.deb; rm /var/lib/consul/node-id")
        self.assertIn("pharos setup -undo", node.run(TAKEOVER + " -undo", check=False).stdout)
        self.undisturbed(node, f"rm /etc/pharos.d/own.hcl; pharos setup -undo; {TAKEOVER} -undo")

    def outlive_the_rpm(self, node):
        node.start_consul(PACKAGES["rpm"])
        node.copy(next(self.packages.glob("*.rpm")), "/root/pharos.rpm")
        node.must("rpm -i --nodeps pharos.rpm")
        self.undisturbed(node, TAKEOVER)
        self.upgrade(node, "rpm -U --force --nodeps pharos.rpm")
        self.assertEqual(node.must("stat -c %U /var/lib/pharos"), "consul")
        node.must("rpm -e consul")
        node.wait_for_agent()
        node.reboot()
        node.wait_for_agent()

    def fail_to_start(self, node):
        node.start_consul(LAYOUTS["puppet"])
        node.install()
        node.must("""echo 'pid_file = "/root/pid"' >/etc/pharos.d/own.hcl; systemctl stop bound; sed -i /BindsTo/d /etc/systemd/system/bound.service""")
        self.assertRegex(self.undisturbed(node, f"systemctl daemon-reload; ! {TAKEOVER}"), "(?s)/root/pid.*runs Consul again")
        node.wait_for_agent(is_pharos=False)

    def go_back_from_a_separate_unit(self, node):
        """As 0.4.0 left a node."""
        node.start_consul(LAYOUTS["puppet"])
        node.install()
        self.undisturbed(node, TAKEOVER)
        node.must(f"""systemctl disable --now consul
            cd /etc/systemd/system; rm ../system.control/pharos.service consul.service.d/* /etc/pharos.d/consul.args; sed -i /BindsTo/d bound.service
            printf '[Unit]\\nConditionPathExists=!/\\n' >consul.service.d/pharos-takeover.conf
            cd /etc/pharos.d; chgrp pharos 00-consul.json
            echo 'node_name = "{node.name}"  service {{ name = "{node.name}"  check {{ ttl = "1h"  status = "passing" }} }}' >copy.hcl
            sed -i -e '/^drop_in\\|^config_group/d; /consul.args"/s//gone"/; /^  unit:/a is_enabled: true' \\
                -e "/^pharos {{/,/^}}/ {{ s/consul.service/pharos.service/; s/uid: .*/uid: $(id -u pharos)/ }}" takeover/journal
            systemctl enable --now pharos""")
        self.undisturbed(node, TAKEOVER + " -undo")
        self.assertEqual(node.run("systemctl is-enabled consul pharos; systemctl is-active consul pharos").stdout.split(),
                         ["enabled", "disabled", "active", "inactive"])

    def scenarios(self):
        return {**{name: functools.partial(self.move_reboot_and_go_back, layout) for name, layout in LAYOUTS.items()},
                "deb": self.outlive_the_deb, "rpm": self.outlive_the_rpm, "failing": self.fail_to_start,
                "separate": self.go_back_from_a_separate_unit}

    def test_each_node(self):
        def run(name, scenario):
            with Node(name) as node:
                scenario(node)

        with concurrent.futures.ThreadPoolExecutor(6) as pool:
            for name, result in [(name, pool.submit(run, name, scenario)) for name, scenario in self.scenarios().items()]:
                with self.subTest(name):
                    result.result()


if __name__ == "__main__":
    namespace.enter()
    support.main()
