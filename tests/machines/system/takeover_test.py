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
from tests.support.consul_layouts import LAYOUTS, LOCAL, PACKAGES, USUAL, Layout, script, unit
from tests.support.guide import Guide, replaced

OLD, NEW = "10.0.0.1", "10.0.0.2"
CLUSTERS = [f"-from={OLD}:8500", f"-http-addr={NEW}:8500"]
TAKEOVER = "pharos takeover " + " ".join(CLUSTERS)
PATIENT = {"gossip_lan": {"suspicion_mult": 100}}
UPGRADE = "dpkg -i pharos.deb"
SECOND_AGENT = "agent -dev -node=second -http-port=9500 -dns-port=-1 -grpc-port=-1 -server-port=9300 -serf-lan-port=9301 -serf-wan-port=-1"
AS_CONSUL = "setpriv --reuid consul --regid consul --clear-groups consul agent -config-dir=/etc/consul.d"

SHELL_OVERRIDE = """mkdir /etc/systemd/system/consul.service.d; cat >/etc/systemd/system/consul.service.d/override.conf <<'END'
[Service]
ExecStart=
ExecStart=/bin/sh -c 'exec consul agent -config-dir=/etc/consul.d'
END
"""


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

    def wait_for_agent(self, is_pharos=True, port=8600):
        self.wait("curl -sf --unix-socket /var/lib/consul/http.sock localhost/v1/agent/self | grep -o '\"Version\":[^,]*' | head -n 1 | "
                  f"grep {'' if is_pharos else '-v'} pharos")
        for name in self.name, f"{self.name}-api":
            self.wait(f"dig +short @::1 -p {port} {name}.service.consul | grep -x {self.ip}")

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

    def upgrade(self, node, command, port=8600):
        pid = node.agent_pid()
        node.must(command)
        node.wait(f"[ /proc/{pid}/exe -ef /usr/bin/pharos ]")
        node.wait_for_agent(port=port)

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
        self.assertEqual(self.findings(node) & {"configuration", "data-dir", "unreadable", "sandbox", "unit-changed", "agent-down", "next-boot"}, set())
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

    def outlive_the_rpm(self, node, more=""):
        node.start_consul(PACKAGES["rpm"]._replace(install=PACKAGES["rpm"].install + more))
        node.copy(next(self.packages.glob("*.rpm")), "/root/pharos.rpm")
        node.must("rpm -i --nodeps pharos.rpm")
        self.assertEqual("will be a link" in self.undisturbed(node, TAKEOVER), bool(more))
        self.upgrade(node, "rpm -U --force --nodeps pharos.rpm")
        self.assertEqual(node.must("stat -c %U /var/lib/pharos"), "consul")
        if not more:
            # An upgrade starts a failed unit, although it is disabled. An rpm system has no deb-systemd-invoke.
            node.must("""rm /usr/bin/deb-systemd-invoke; rm /etc/systemd/system/multi-user.target.wants/consul.service
                         echo typo >/etc/pharos.d/own.hcl; systemctl daemon-reload; systemctl restart --no-block consul""")
            node.wait("systemctl is-failed consul")
            node.must("rm /etc/pharos.d/own.hcl; rpm -U --force --nodeps pharos.rpm; systemctl enable consul")
            node.wait_for_agent()
        node.must("rpm -e pharos; rpm -i --nodeps pharos.rpm; pharos takeover")
        node.wait_for_agent()
        node.must("curl -sf localhost:8500/v1/agent/self | grep '\"Server\":false'")
        node.must("rpm -e consul")
        node.wait_for_agent()
        node.reboot()
        node.wait_for_agent()

    def stay_stopped_through_an_upgrade(self, node):
        node.start_consul(Layout(*USUAL, LOCAL + unit("User=consul\nExecStart=/usr/local/bin/consul agent -config-dir=/etc/consul.d\n"
                                                      "ExecStop=/bin/false"), ""))
        node.install()
        self.undisturbed(node, TAKEOVER)
        node.must(f"systemctl stop consul; systemctl is-failed consul; {UPGRADE}; systemctl is-failed consul")

    def fail_to_start(self, node):
        node.start_consul(LAYOUTS["puppet"])
        node.install()
        node.must("""echo 'pid_file = "/root/pid"' >/etc/pharos.d/own.hcl; systemctl stop bound; sed -i /BindsTo/d /etc/systemd/system/bound.service""")
        self.assertIn("cannot write pid_file /root/pid", self.undisturbed(node, f"systemctl daemon-reload; ! {TAKEOVER} -dry-run"))
        node.must("""echo 'ports { grpc = 8502 }' >/etc/pharos.d/own.hcl; systemd-run python3 -m http.server 8502""")
        node.wait("curl -s localhost:8502")
        self.assertRegex(self.undisturbed(node, f"! {TAKEOVER}"), "(?s)8502.*runs Consul again")
        node.wait_for_agent(is_pharos=False)

    def lose_the_unit_during_the_move(self, node):
        node.start_consul(LAYOUTS["puppet"])
        node.install()
        node.must("sed -i '/^User/a ExecStartPre=/bin/false' /etc/systemd/system/consul.service; systemctl daemon-reload")
        self.assertIn("runs without a supervisor", node.must(f"! {TAKEOVER}"))
        node.wait_for_agent()

    def outlive_the_role(self, layout, node):
        """Roles go by the version, or by the file's content."""
        node.start_consul(LAYOUTS[layout])
        node.install()
        version, name = node.must("consul version"), LAYOUTS[layout].unit
        self.undisturbed(node, TAKEOVER)
        self.assertEqual(node.must("consul version"), version)
        node.must(f"install consul /usr/local/bin; systemctl restart {name}")
        node.wait_for_agent()
        if layout == "shell":
            node.must("pgrep -f '^/usr/local/bin/consul agent'")
            node.must("""install /usr/bin/pharos /usr/local/bin/consul; systemctl restart consul
                         test ! -L /usr/local/bin/consul""")
            node.wait_for_agent()
            self.assertNotIn("consul-runs", self.findings(node))
            node.must(f"{TAKEOVER} || true; cmp consul /usr/local/bin/consul.before-pharos")
            node.must(script("/usr/local/bin/consul", 'exec pharos agent -config-dir=/etc/pharos.d')
                      + "systemctl restart consul; cmp consul /usr/local/bin/consul.before-pharos")
            node.wait_for_agent()
            node.must("ln -sf /usr/bin/pharos /usr/local/bin/consul; systemctl restart consul")
            node.wait_for_agent()
            self.upgrade(node, UPGRADE)
        node.must("dpkg -r pharos; dpkg -i pharos.deb" + ("" if name == "consul" else f"; systemctl restart {name}"))
        node.wait_for_agent()
        self.assertNotIn("next-boot", self.findings(node))
        if layout == "wrapper":
            self.assertIn(f"systemctl enable {name}", node.must(f"systemctl disable {name}; pharos takeover"))
            node.must(f"systemctl enable {name}")
            keeper = f"/etc/systemd/system/{name}.service.d/zz-pharos-link.conf"
            node.must(f"test -e {keeper}; {TAKEOVER} -undo; test ! -e {keeper}; systemctl restart {name}")
            node.wait_for_agent(is_pharos=False)
        if layout == "shell":
            self.assertIn("Enabling consul.service", node.must("systemctl disable consul; pharos takeover; systemctl is-enabled consul"))
            node.must("""rm /etc/systemd/system/consul.service.d/zz-pharos-link.conf; cd /usr/local/bin
                         mv consul.before-pharos consul; systemctl restart consul""")
            node.wait_for_agent(is_pharos=False)

    def move_with_the_tarball(self, node):
        """Under a strict umask, with files for the user `pharos` and the directories of its unit."""
        node.start_consul(PACKAGES["deb"])
        node.copy(next(self.packages.glob("*_linux_*.tar.gz")), "/root/pharos.tar.gz")
        steps = Guide("installation").block("useradd").replace("systemctl enable --now pharos", "")
        node.must(f"""tar -xf pharos.tar.gz --strip-components=1; {steps}
            cd /etc/pharos.d; echo GREETING=hello >pharos.env
            echo 'log_file = "/var/log/pharos/agent.log"  pid_file = "/run/pharos/pid"' | install -o pharos -g root -m 600 /dev/stdin own.hcl""")
        self.undisturbed(node, f"umask 077; {TAKEOVER}")
        node.must("test -s /var/log/pharos/agent.log; grep -q GREETING=hello /proc/$(cat /run/pharos/pid)/environ")
        node.must("touch /run/pharos/collector.sock; systemctl restart consul; test -e /run/pharos/collector.sock")
        node.wait_for_agent()
        self.undisturbed(node, Guide("migration").block("apt-get remove"))
        node.must("dpkg --purge consul")
        node.reboot()
        node.wait_for_agent()
        node.must("dpkg -i consul.deb")
        self.undisturbed(node, TAKEOVER + " -undo")
        self.assertEqual(node.must("stat -c '%U %G %a' /etc/pharos.d/own.hcl; dpkg-divert --list '*consul*'; ls /etc/dpkg/dpkg.cfg.d | grep pharos || true"),
                         "pharos root 600")

    def outlive_the_deb_behind_a_link(self, node):
        node.start_consul(PACKAGES["deb"]._replace(install=PACKAGES["deb"].install + SHELL_OVERRIDE))
        node.install()
        self.assertIn("will be a link", self.undisturbed(node, TAKEOVER))
        node.must("dpkg -r consul")
        node.reboot()
        node.wait_for_agent()

    def let_a_start_script_install_consul(self, node):
        node.start_consul(Layout(*USUAL, script("/opt/update", "[ -e /opt/current ] || { install /root/consul /usr/local/bin; touch /opt/current; }")
                                 + script("/opt/start", f"set -e; ${{0%/*}}/update; exec {AS_CONSUL}") + unit("ExecStart=/opt/start"), ""))
        node.install()
        self.assertIn("If a script of consul.service installs Consul", self.undisturbed(node, TAKEOVER))
        node.must("rm /opt/current; systemctl restart consul")
        node.wait_for_agent(is_pharos=False)
        self.assertIn("consul-runs", self.findings(node))
        node.must(TAKEOVER)
        node.wait_for_agent()

    def let_a_sandboxed_script_change_the_program(self, node):
        """The sandbox protects /usr, where Consul is only linked. The second agent rules out a link to Pharos."""
        node.start_consul(Layout(*USUAL, "install -D consul /opt/consul/consul; ln -s /opt/consul/consul /usr/local/bin\n" + unit(
            f"ProtectSystem=full\nExecStart=/bin/sh -ec 'chown -R consul /opt/consul; exec {AS_CONSUL}'"), ""))
        node.must(f"systemd-run consul {SECOND_AGENT}")
        node.install()
        self.assertIn("consul.service will run", self.undisturbed(node, f"{TAKEOVER} -node={node.name}"))
        for role in "cp --remove-destination consul /opt/consul", "cp consul /usr/local/bin", "ln -sf /usr/bin/pharos /usr/local/bin/consul":
            node.must(f"systemctl stop consul; {role}; systemctl start consul")
            node.wait_for_agent()

    def leave_an_application_disabled(self, script, node):
        node.start_consul(Layout(*USUAL, LOCAL + unit(f"ExecStart=/bin/sh -c '{script}'", name="consulting"), "", "consulting"))
        node.install()
        self.undisturbed(node, TAKEOVER)
        self.assertIn("systemctl enable consulting", node.must("systemctl disable consulting; pharos takeover; ! systemctl is-enabled consulting"))
        node.must("rm -r /etc/pharos.d/takeover /usr/local/bin/consul.before-pharos; pharos takeover || true; ! systemctl is-enabled consulting")

    def share_the_log_directory(self, node):
        node.start_consul(LAYOUTS["puppet"])
        node.install()
        node.must(f"install -d -o pharos /var/log/pharos; systemd-run --uid=pharos pharos {SECOND_AGENT} -log-file=/var/log/pharos/")
        node.wait("curl -s localhost:9500")
        self.assertIn("cannot write log_file", node.must(f"""chmod 750 /var/log/pharos; echo 'log_file = "/var/log/pharos/own"' >/etc/pharos.d/own.hcl
            ! {TAKEOVER} -dry-run; rm /etc/pharos.d/own.hcl"""))
        node.must("""install -d -o pharos /run/pharos; runuser -u pharos touch /run/pharos/second.sock
            echo 'dnstap { socket = "/run/pharos/second.sock" }' >/etc/pharos.d/own.hcl""")
        self.undisturbed(node, TAKEOVER)
        self.assertEqual(node.must("stat -c %U /run/pharos/second.sock"), "pharos")
        self.assertEqual(node.must("stat -c %U /var/log/pharos /var/log/pharos/*").split(), ["pharos", "pharos"])

    def keep_port_53(self, node):
        """Behind a script that changes the user, beside a second agent."""
        node.start_consul(Layout(*USUAL, LOCAL + "setcap cap_net_bind_service=ep /usr/local/bin/consul\n" + unit(f"ExecStart=/bin/sh -c '{AS_CONSUL}'"), ""),
                          ports={"dns": 53})
        node.must(f"systemd-run consul {SECOND_AGENT}")
        node.install()
        self.undisturbed(node, f"{TAKEOVER} -node={node.name}")
        self.upgrade(node, UPGRADE, port=53)
        node.must("setcap -r /usr/bin/pharos")
        self.assertIn("next-boot", self.findings(node))
        node.must("pharos takeover")
        node.reboot()
        node.wait_for_agent(port=53)

    def give_way_to_a_slow_supervisor(self, node):
        """It waits without starting a process."""
        loop = script("/opt/start", f"exec python3 -c 'import os, time\nwhile True: os.system(\"{AS_CONSUL}\"); time.sleep(8)'")
        node.start_consul(Layout(*USUAL, LOCAL + loop + unit("ExecStart=/opt/start", name="slow"), "", "slow"))
        node.install()
        for command in TAKEOVER, TAKEOVER + " -undo":
            self.undisturbed(node, command)
            node.must(f"grep slow.service /proc/{node.agent_pid()}/cgroup")

    def wait_for_a_wrapper_to_stop(self, settings, node):
        node.start_consul(Layout(*USUAL, LOCAL + unit(
            f"User=consul\n{settings}\nExecStart=/bin/sh -c 'trap \"\" TERM; sleep infinity & consul agent -config-dir=/etc/consul.d'",
            name="shop"), "", "shop"))
        node.install()
        self.undisturbed(node, TAKEOVER)
        node.must(f"systemctl is-active shop; grep shop.service /proc/{node.agent_pid()}/cgroup")

    def wait_for_a_slow_wrapper(self, before, after, node):
        """It would take any other agent for its own."""
        guard = f'sleep {before}; ! kill -0 "$(cat /var/lib/consul/pid)" || exit 0; consul agent -config-dir=/etc/consul.d; sleep {after}; exit 1'
        node.start_consul(Layout(*USUAL, LOCAL + script("/opt/start", guard) + unit(
            "User=consul\nRestart=on-failure\nExecStart=/opt/start", name="shop"), "", "shop"), pid_file="/var/lib/consul/pid")
        node.install()
        self.assertNotIn("No supervisor", node.must(TAKEOVER))
        node.must(f"systemctl is-active shop; grep shop.service /proc/{node.agent_pid()}/cgroup")

    def restart_a_wrapper_before_systemd_does(self, delay, lag_seconds, node, failing_call="none"):
        """After the delay, systemd would restart the unit and those that require it. The machine is busy."""
        node.start_consul(Layout(*USUAL, LOCAL + script("/opt/start", "echo >>/tmp/starts; consul agent -config-dir=/etc/consul.d; exit 1")
                                 + unit(f"User=consul\nRestart=on-failure\nRestartSec={delay}\nExecStart=/opt/start", name="shop"), "", "shop"))
        node.install()
        faults = f'case "$*" in *reset-failed*) sleep {lag_seconds};; *"{failing_call}"*) exit 1; esac'
        node.must("mv /usr/bin/systemctl /opt\n" + script("/usr/bin/systemctl", faults + '; exec /opt/systemctl "$@"'))
        node.must(unit("ExecStart=/bin/sleep infinity", "BindsTo=shop.service\nAfter=shop.service", "sidecar") + "systemctl start sidecar")
        self.undisturbed(node, TAKEOVER)
        self.assertEqual(node.must("wc -l </tmp/starts"), "2")
        node.wait("systemctl is-active sidecar")
        self.undisturbed(node, TAKEOVER + " -undo")
        self.assertEqual(node.must("wc -l </tmp/starts; systemctl show -P RestartUSec shop").split(), ["3", delay])
        node.wait("systemctl is-active sidecar")

    def move_a_wrapper_without_a_link(self, node):
        """A second agent rules the link out."""
        node.start_consul(Layout(*USUAL, LOCAL + script("/opt/start", "consul agent -config-dir=/etc/consul.d; exit 1")
                                 + unit("User=consul\nExecStart=/opt/start", name="shop"), "", "shop"))
        node.install()
        node.must(f"systemd-run consul {SECOND_AGENT}")
        node.wait("curl -s localhost:9500")
        output = node.must(f"{TAKEOVER} -node={node.name} 2>&1")
        self.assertIn("whatever starts Consul must start", output)
        self.assertNotRegex(output, "Failed|is missing")
        node.wait_for_agent()

    def wait_for_a_watchdog(self, node):
        """It has been asleep since before the command."""
        loop = 'while true; do kill -0 "$(cat /var/lib/consul/pid)" || consul agent -config-dir=/etc/consul.d & sleep 12; done'
        node.start_consul(Layout(*USUAL, LOCAL + script("/opt/start", loop) + unit("User=consul\nExecStart=/opt/start", name="shop"), "", "shop"),
                          pid_file="/var/lib/consul/pid")
        node.install()
        node.must(TAKEOVER)
        node.must(f"grep shop.service /proc/{node.agent_pid()}/cgroup")

    def move_before_a_check_has_run(self, node):
        node.start_consul(LAYOUTS["puppet"], checks=[{"name": f"rare-{each}", "args": ["true"], "interval": "40s"} for each in range(5)])
        node.install()
        node.wait(f"curl -sf {NEW}:8500/v1/health/node/{node.name} | grep rare-")
        node.must(TAKEOVER)
        node.wait_for_agent()

    def go_back_from_an_own_copy(self, node):
        node.start_consul(LAYOUTS["shell"])
        node.install()
        self.undisturbed(node, TAKEOVER)
        node.must(script("/opt/own", 'exec /usr/bin/pharos "$@"') + "mv /opt/own /usr/local/bin/consul")
        node.must(f"{TAKEOVER} -undo; cmp consul /usr/local/bin/consul")
        node.wait_for_agent(is_pharos=False)

    def keep_an_own_start_script(self, node):
        node.start_consul(LAYOUTS["puppet"])
        node.install()
        self.undisturbed(node, TAKEOVER)
        node.must(script("/opt/start", "exec pharos agent -config-dir=/etc/pharos.d") + """cd /etc/systemd/system; rm consul.service.d/*
            sed -i 's,^ExecStart=.*,ExecStart=/opt/start\\nSupplementaryGroups=pharos,' consul.service; systemctl daemon-reload; systemctl restart consul""")
        node.wait_for_agent()
        self.assertNotIn("Consul will start", node.run("pharos doctor", check=False).stdout)
        node.must("pharos takeover; test ! -e /etc/systemd/system/consul.service.d/zz-pharos.conf")

    def replace_a_wrapper_by_an_own_unit(self, node):
        node.start_consul(LAYOUTS["wrapper"])
        node.install()
        self.undisturbed(node, TAKEOVER)
        node.must(f"systemctl disable --now {LAYOUTS['wrapper'].unit}\n"
                  + unit("User=consul\nSupplementaryGroups=pharos\nExecStart=/usr/bin/pharos agent -config-dir=/etc/pharos.d", name="pharos"))
        node.must("systemctl daemon-reload; systemctl enable --now pharos")
        node.wait_for_agent()
        self.assertNotIn("next-boot", self.findings(node))

    def force_a_move_that_the_trial_refuses(self, node):
        node.start_consul(LAYOUTS["puppet"])
        node.install()
        node.must("""sed -i '/^User/a ExecStartPre=+/usr/bin/install -d -o consul /run/dns' /etc/systemd/system/consul.service
            systemctl daemon-reload; echo 'query_log { file = "/run/dns/queries" }' >/etc/pharos.d/own.hcl""")
        self.assertIn("Pharos could not start", node.must(f"! {TAKEOVER}"))
        node.must("""echo 'tls { https { cert_file = "/missing" key_file = "/missing" } }  ports { https = 8501 }' >/etc/pharos.d/tls.hcl""")
        self.assertIn("Pharos could not start", node.must(f"! {TAKEOVER} -force -dry-run && rm /etc/pharos.d/tls.hcl"))
        self.assertIn("Pharos may not start", self.undisturbed(node, f"{TAKEOVER} -force"))
        node.wait_for_agent()

    def leave_other_programs_of_the_unit_alone(self, node):
        """One is an agent too, and one needs the mode of /run/pharos. The sandbox gets a new directory just before the move."""
        vault = "cp /usr/bin/dash /usr/local/bin/vault; echo 'while sleep 1; do :; done' >/opt/agent\n"
        node.start_consul(Layout(*USUAL, LOCAL + vault + script("/opt/start", "cd /opt; vault agent & exec consul agent -config-dir=/etc/consul.d")
                                 + "install -d /var/lib/consul\n"
                                 + unit("User=consul\nProtectSystem=strict\nReadWritePaths=/var/lib/consul\nExecStart=/opt/start"), ""))
        node.install()
        node.must("""install -d -o consul -g consul -m 770 /run/pharos /var/log/dns
            echo 'query_log { file = "/var/log/dns/queries" }  dnstap { socket = "/run/pharos/tap.sock" }' >/etc/pharos.d/own.hcl""")
        self.assertIn("cannot write query_log.file", node.must(f"! {TAKEOVER} -dry-run"))
        node.must("sed -i 's,^ReadWritePaths=,&/var/log/dns ,' /etc/systemd/system/consul.service; systemctl daemon-reload")
        self.undisturbed(node, TAKEOVER)
        self.assertNotIn("consul-runs", self.findings(node))
        self.assertEqual(node.must(f"{TAKEOVER} >/dev/null; pgrep -cx vault; stat -c %a /run/pharos").split(), ["1", "770"])

    def restart_a_wrapper_that_provides_a_directory(self, node):
        """It then gets a newer Pharos by hand, and a second Consul."""
        node.start_consul(Layout(*USUAL, LOCAL + unit(
            "User=consul\nRuntimeDirectory=agent\nRestart=always\nRestartSec=60\nExecStart=/bin/sh -c 'consul agent -config-dir=/etc/consul.d | cat'",
            name="discovery"), "", "discovery"), pid_file="/run/agent/pid")
        node.install()
        node.must(TAKEOVER)
        node.must(f"grep discovery.service /proc/{node.agent_pid()}/cgroup")
        node.must(f"""install -D /usr/bin/pharos /opt/newer/pharos; ln -sf /opt/newer/pharos /usr/local/bin/consul; systemctl restart discovery
            cmp consul /usr/local/bin/consul.before-pharos; [ /usr/local/bin/consul -ef /opt/newer/pharos ]
            systemd-run /root/consul {SECOND_AGENT}""")
        node.wait("curl -s localhost:9500")
        node.wait_for_agent()
        self.assertNotIn("consul-runs", self.findings(node))
        node.must(f"{TAKEOVER}; curl -s localhost:9500")

    def start_from_a_closed_directory(self, node):
        node.start_consul(Layout(*USUAL, LOCAL + "chmod 700 /root\n" + unit(
            f"WorkingDirectory=/root\nExecStart=/bin/sh -c '{AS_CONSUL}; sleep infinity'", name="jobs"), "", "jobs"))
        node.install()
        self.assertIn("No supervisor", self.undisturbed(node, TAKEOVER))
        node.wait_for_agent()
        self.undisturbed(node, TAKEOVER + " -undo")
        node.wait_for_agent(is_pharos=False)
        self.assertNotIn("chown", node.run("pharos doctor -http-addr=unix:///var/lib/consul/http.sock", check=False).stdout)

    def move_again_after_a_wipe(self, node):
        node.start_consul(LAYOUTS["puppet"])
        node.install()
        self.undisturbed(node, TAKEOVER)
        node.must("""systemctl stop consul; rm -r /etc/systemd/system/consul.service.d /var/lib/pharos/*
                     rm /etc/systemd/system.control/pharos.service; systemctl daemon-reload""")
        self.assertIn("no longer has the data", " ".join(node.must(f"! {TAKEOVER}").split()))
        node.must("systemctl start consul")
        node.wait_for_agent(is_pharos=False)
        self.assertIn("remove /etc/pharos.d/takeover/journal", " ".join(node.must(f"! {TAKEOVER}").split()))
        node.wait_for_agent(is_pharos=False)
        node.must("rm /etc/pharos.d/takeover/journal")
        node.wait(f"{TAKEOVER} -dry-run")  # Until the import has copied the node again.
        self.assertIn("the same answers", node.must(TAKEOVER))
        node.wait_for_agent()

    def change_to_an_own_unit(self, name, node):
        node.start_consul(LAYOUTS["puppet"])
        node.install()
        self.undisturbed(node, TAKEOVER)
        node.must("systemctl disable --now consul; rm -r /etc/systemd/system/consul.service.d /etc/systemd/system.control/pharos.service\n"
                  + unit("User=consul\nSupplementaryGroups=pharos\nExecStart=/usr/bin/pharos agent -config-dir=/etc/pharos.d", name=name))
        node.must(f"systemctl daemon-reload; systemctl enable --now {name}")
        node.wait_for_agent()
        self.assertNotIn("next-boot", self.findings(node))
        self.assertIn("a unit of your own", " ".join(node.must("! pharos takeover").split()))
        node.must(f"systemctl is-active {name}; test $(systemctl is-enabled consul) = disabled")

    def keep_an_own_stop_command(self, node):
        node.start_consul(LAYOUTS["init"])
        node.install()
        node.must(r"""mkdir /etc/systemd/system/consul.service.d
            printf '[Service]\nExecStop = /usr/bin/touch /root/drained\n' >/etc/systemd/system/consul.service.d/override.conf
            systemctl daemon-reload""")
        self.undisturbed(node, TAKEOVER)
        pid = node.agent_pid()
        node.must("rm -f drained; install consul /usr/local/bin; systemctl stop consul; test -e drained")
        node.wait(f"! kill -0 {pid}")

    def keep_what_the_operator_changes(self, node):
        """A directory for logs, new versions of Consul's configuration, a prefix of the command, and at last a unit of their own."""
        node.start_consul(PACKAGES["deb"])
        node.install()
        node.must(r"""mkdir -p /etc/systemd/system/consul.service.d; cd /etc/pharos.d
            echo 'query_log { file = "/var/log/dns/queries" }  addresses { https = "unix:///run/unused/https.sock" }' >own.hcl
            printf '[Service]\nLogsDirectory=dns\n' >/etc/systemd/system/consul.service.d/logs.conf; systemctl daemon-reload""")
        self.undisturbed(node, TAKEOVER)
        self.assertEqual(node.must("systemctl show -p RuntimeDirectory --value consul"), "")
        for version, options in (2, "--force-confnew"), (3, ""):
            node.must(f"""echo '# {version}' >package/etc/consul.d/consul.hcl; sed -i 's/^Version.*/Version: {version}/' package/DEBIAN/control
                dpkg-deb -Znone -b package consul.deb; dpkg {options} -i consul.deb </dev/null""")
            node.wait_for_agent()
            node.must(TAKEOVER)
        node.must("sed -i 's,^ExecStart=\",ExecStart=/usr/bin/nice \",' /etc/systemd/system/consul.service.d/zz-pharos.conf; systemctl daemon-reload")
        self.assertNotIn("Consul will start", node.run("pharos doctor", check=False).stdout)
        node.must("systemctl disable --now consul; rm /etc/systemd/system.control/pharos.service\n"
                  + unit("User=consul\nSupplementaryGroups=pharos\nExecStart=/usr/bin/pharos agent -config-dir=/etc/pharos.d", name="pharos"))
        node.must("systemctl daemon-reload; systemctl enable --now pharos; dpkg -r consul; test \"$(systemctl is-enabled consul)\" != enabled")

    def repair(self, node):
        node.start_consul(LAYOUTS["puppet"])
        node.install()
        self.undisturbed(node, TAKEOVER)
        consul_returns = "rm /etc/systemd/system/consul.service.d/*; systemctl daemon-reload"
        for fault, expected in {"systemctl disable consul": "No agent will start", consul_returns: "Consul will start"}.items():
            self.assertIn(expected, node.must(f"{fault}; ! pharos doctor"))
            self.undisturbed(node, "pharos takeover")
            self.assertNotIn("next-boot", self.findings(node))

        node.must("echo typo >/etc/pharos.d/own.hcl; systemctl stop consul; ! pharos takeover")
        node.must("! pgrep -u consul")
        node.must("rm /etc/pharos.d/own.hcl; pharos takeover")
        node.must("sed -i '/^User/a ExecStartPre=/missing' /etc/systemd/system/consul.service; systemctl daemon-reload")
        self.assertIn("next-boot", self.findings(node))
        node.must("sed -i /missing/d /etc/systemd/system/consul.service; systemctl daemon-reload")

        node.must(f"consul services register -name={node.name}-pharos; {consul_returns}; systemctl restart consul")
        node.wait_for_agent(is_pharos=False)
        node.must(f"consul services register -name={node.name}-consul")
        self.assertIn("consul-runs", self.findings(node))
        self.assertIn("Consul's servers still run", node.must("! pharos takeover"))
        node.must(TAKEOVER)
        for server, suffix in itertools.product(self.servers, ("pharos", "consul")):
            until(lambda: server.addresses(f"{node.name}-{suffix}.service.consul"), f"{server.name} has the service from {suffix}", 60)

        # Consul's servers and the journal are gone.
        node.must(f"ip route add prohibit {OLD}; rm -r /etc/pharos.d/takeover; {consul_returns}; systemctl restart --no-block consul")
        node.wait("pgrep -x consul && curl -s localhost:8500")
        node.must(TAKEOVER)
        node.reboot()
        node.wait_for_agent()

    def set_up_a_new_machine(self, node):
        node.copy(machine.packages()["pharos"], "/root/pharos.deb")
        node.must(replaced(Guide("migration").block("web.hcl"), {"10.0.1.1": NEW, "./pharos_*.deb": "./pharos.deb", '"web"': f'"{node.name}"'}))
        until(lambda: self.servers[1].addresses(f"{node.name}.service.consul") == [node.ip], "the node has joined", 60)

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
                "separate": self.go_back_from_a_separate_unit, "unitless": self.lose_the_unit_during_the_move,
                "stopped": self.stay_stopped_through_an_upgrade,
                **{f"role-{name}": functools.partial(self.outlive_the_role, name) for name in ("shell", "init", "wrapper")},
                "linked-deb": self.outlive_the_deb_behind_a_link, "linked-rpm": functools.partial(self.outlive_the_rpm, more=SHELL_OVERRIDE),
                "installing": self.let_a_start_script_install_consul, "logs": self.share_the_log_directory,
                "sandbox": self.let_a_sandboxed_script_change_the_program,
                "shop": functools.partial(self.leave_an_application_disabled, f"{AS_CONSUL} & python3 -m http.server"),
                "shop-behind": functools.partial(self.leave_an_application_disabled, f"python3 -m http.server & exec {AS_CONSUL}"),
                "tarball": self.move_with_the_tarball, "setcap": self.keep_port_53, "slow": self.give_way_to_a_slow_supervisor,
                "slow-stop": functools.partial(self.wait_for_a_wrapper_to_stop, "TimeoutStopSec=20"),
                "leaving": functools.partial(self.wait_for_a_wrapper_to_stop, "TimeoutStopSec=5\nExecStop=-/bin/sh -c 'sleep 4; consul leave'"),
                "slow-start": functools.partial(self.wait_for_a_slow_wrapper, 3, 0), "slow-end": functools.partial(self.wait_for_a_slow_wrapper, 0, 3),
                "watchdog": self.wait_for_a_watchdog, "own-script": self.keep_an_own_start_script, "unwrapped": self.replace_a_wrapper_by_an_own_unit,
                "quick": functools.partial(self.restart_a_wrapper_before_systemd_does, "100ms", 2),
                "patient": functools.partial(self.restart_a_wrapper_before_systemd_does, "42s", 7),
                "unknown-delay": functools.partial(self.restart_a_wrapper_before_systemd_does, "100ms", 2, failing_call="-p RestartUSec"),
                "early": self.move_before_a_check_has_run, "forced": self.force_a_move_that_the_trial_refuses,
                "own-copy": self.go_back_from_an_own_copy, "vault": self.leave_other_programs_of_the_unit_alone,
                "directory": self.restart_a_wrapper_that_provides_a_directory,
                "unlinked": self.move_a_wrapper_without_a_link, "wiped": self.move_again_after_a_wipe,
                **{f"own-{name}": functools.partial(self.change_to_an_own_unit, name) for name in ("pharos", "discovery")},
                "stop": self.keep_an_own_stop_command, "changes": self.keep_what_the_operator_changes,
                "closed": self.start_from_a_closed_directory, "repair": self.repair, "new": self.set_up_a_new_machine}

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
