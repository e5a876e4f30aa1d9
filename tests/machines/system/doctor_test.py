"""`pharos doctor` on machines that were broken on purpose names the fault."""
import json
import unittest

from tests import support
from tests.support import machine, until

CONFIG = "/etc/pharos.d/pharos.hcl"


class DoctorTest(unittest.TestCase):
    maxDiff = None

    def node(self, name="one", address=None, config=None):
        node = machine.Machine(name, address)
        node.__enter__()
        self.addCleanup(node.__exit__)
        node.install()
        if config:
            node.path(CONFIG).write_text(f'data_dir = "/var/lib/pharos"\n{config}')
            node.run("systemctl restart pharos")
        return node

    def findings(self, node):
        run = node.run("pharos doctor -format=json", check=False)
        return {each["Name"]: each for each in json.loads(run.stdout)}, run.returncode

    def wait_for(self, node, name):
        found = {}

        def look():
            found.update(self.findings(node)[0])
            return name in found
        try:
            until(look, name, 40, strict=True)
        except AssertionError as error:
            raise AssertionError(f"{error}; there were {found}") from None
        return found[name]


class OneMachine(DoctorTest):
    def test_each_fault_is_named(self):
        node = self.node()
        node.run("pharos setup -yes")
        usual = self.findings(node)[0]
        self.assertLessEqual(set(usual), {"clock"}, usual)
        faults = (
            ("configuration", "echo 'servre = true' >/etc/pharos.d/bad.hcl", "rm /etc/pharos.d/bad.hcl"),
            ("agent-down", "systemctl stop pharos", "systemctl start pharos"),
            ("port-taken", "systemctl stop pharos && systemctl start dnsmasq",
             "systemctl stop dnsmasq && systemctl start pharos"),
            ("data-dir", "chown root: /var/lib/pharos", "chown pharos: /var/lib/pharos"),
            ("dns-loop", "echo 'recursors = [\"127.0.0.1\"]' >/etc/pharos.d/x.hcl", "rm /etc/pharos.d/x.hcl"),
            ("resolver", "cp /etc/resolv.conf . && echo nameserver 127.0.0.2 >/etc/resolv.conf",
             "cat resolv.conf >/etc/resolv.conf"),
            ("trouble", "install -m 600 /dev/null /etc/pharos.d/y.hcl && systemctl reload pharos",
             "rm /etc/pharos.d/y.hcl && systemctl reload pharos"),
            ("unreadable", "install -m 600 /dev/null /etc/pharos.d/z.hcl", "rm /etc/pharos.d/z.hcl"),
            ("maintenance", "pharos maint -enable", "pharos maint -disable"),
            ("checks", "curl -sfX PUT 127.0.0.1:8500/v1/agent/service/register -d '"
             '{"Name":"web","Check":{"TCP":"127.0.0.1:1","Interval":"1s"}}\'',
             "pharos services deregister -id=web"),
        )
        for name, breaks, mends in faults:
            with self.subTest(name):
                node.run(breaks)
                found = self.wait_for(node, name)
                self.assertTrue(found["What"] and found["Means"] and found["Mend"], found)
                text = node.run("pharos doctor", check=False)
                self.assertIn(f"{name}: ", text.stdout)
                self.assertEqual(text.returncode,
                                 2 if "CRITICAL" in text.stdout else 1, text.stdout)
                node.run(mends)
                until(lambda: name not in self.findings(node)[0], f"the end of {name}", 40, strict=True)

    def test_what_only_the_service_runs_into_comes_first(self):
        node = self.node()
        node.run("pharos setup -yes && cd /etc/pharos.d && pharos tls ca create && chmod 644 *.pem && cp *ca.pem /root")
        for name, config, prepare, words in (
                ("start-error", "", "chmod 600 /etc/pharos.d/x.hcl", "chgrp pharos /etc/pharos.d/x.hcl"),
                ("start-error", 'ca_file = "/root/consul-agent-ca.pem"  verify_outgoing = true', "true", "sandbox hides"),
                ("sandbox", 'data_dir = "/opt/consul"', "install -d -o pharos /opt/consul", "ReadWritePaths=/opt/consul"),
                ("check-sandbox", 'enable_local_script_checks = true  check { name = "ping"  interval = "1s"  args = ['
                 '"/usr/bin/python3", "-c", "import socket\\ntry: socket.socket(2, 3, 1)\\n'
                 'except OSError as e: print(e); exit(2)"] }', "true", "CAP_NET_RAW")):
            with self.subTest(words):
                node.path("/etc/pharos.d/x.hcl").write_text(config)
                node.run(f"chmod 644 /etc/pharos.d/x.hcl && {prepare} && systemctl --no-block restart pharos")

                def is_first():
                    found = [each for each in self.findings(node)[0].values() if each["Name"] != "clock"]
                    return found and found[0]["Name"] == name and words in found[0]["Mend"]
                try:
                    until(is_first, name, 40, strict=True)
                except AssertionError as error:
                    raise AssertionError(f"{error}; there were {self.findings(node)}") from None


class SeveralMachines(DoctorTest):
    KEY = "pUqJrVyVRj5jsiYEkM/tFQYfWyJIv4s3XkvDwy7Cu5s="
    OTHER_KEY = "HS5lJ+XuTlYKWaeGYyG+/A7J0UnRbfVjqkx5wDIoMNc="

    def server(self, name, address, joins, expect, key=KEY):
        return self.node(name, address + "/24", f"""
            server = true  bootstrap_expect = {expect}  bind_addr = "{address}"
            retry_join = {json.dumps(joins)}  retry_interval = "1s"  encrypt = "{key}" """)

    def test_faults_between_machines(self):
        addresses = ["10.9.0.1", "10.9.0.2"]
        one = self.server("one", addresses[0], addresses, 2)
        two = self.server("two", addresses[1], addresses, 2)
        until(lambda: one.run("pharos operator raft list-peers", check=False).stdout.count("true")
                     == 2, "two voters", 60, strict=True)
        # A firewall that lets gossip through, and nothing to the servers' port.
        two.run("nft add table inet filter && nft 'add chain inet filter input { type filter hook input "
                "priority 0; }' && nft add rule inet filter input tcp dport 8300 drop")
        self.assertIn("two at 10.9.0.2", self.wait_for(one, "firewall")["What"])
        two.run("nft delete table inet filter && systemctl kill -s KILL pharos; systemctl stop pharos")
        found = self.wait_for(one, "no-quorum")
        self.assertEqual(found["Status"], "critical")
        self.assertIn("two at 10.9.0.2", found["What"])

    def test_another_key(self):
        one = self.server("one", "10.9.0.1", [], 1)
        two = self.server("two", "10.9.0.2", ["10.9.0.1"], 1, self.OTHER_KEY)
        self.wait_for(two, "key")
        one.run("pharos members")


if __name__ == "__main__":
    support.main()
