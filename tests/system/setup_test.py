"""`pharos setup` with each resolver that Debian has, on machines where nothing else is set up."""
import re
import unittest

from tests import support
from tests.support import machine

CONF = "cat /etc/resolv.conf; readlink /etc/resolv.conf"
FILES = CONF + "; find /etc -type f -newer /root/mark | sort"
FOUND = "getent hosts consul.service.consul"


class Setup(unittest.TestCase):
    maxDiff = None

    @classmethod
    def setUpClass(cls):
        cls.package = machine.packages()["pharos"]

    def node(self, *prepare, address=None):
        node = machine.Machine(address=address)
        node.__enter__()
        self.addCleanup(node.__exit__)
        node.copy(self.package, "/root/pharos.deb")
        node.run("apt-get install -y ./pharos.deb")
        for script in prepare:
            node.run(script)
        return node

    def try_setup(self, node, resolver, undo="pharos setup -undo"):
        """Programs find services after it, and all files are as they were after it was taken back."""
        before = node.run("sleep 0.01; touch /root/mark; " + FILES, check=False).stdout
        conf = node.run(CONF, check=False).stdout
        self.assertNotEqual(node.run(FOUND, check=False).returncode, 0)
        shown = node.run("pharos setup").stdout
        self.assertIn(f"Detected resolver: {resolver}\n", shown)
        self.assertEqual(node.run(FILES, check=False).stdout, before, "without -yes")
        done = node.run("pharos setup -yes").stdout
        self.assertIn("127.0.0.1", node.run(FOUND).stdout, done)
        self.assertIn("already forwards queries to the agent", node.run("pharos setup -yes").stdout)
        node.run(undo)
        self.assertEqual(node.run(CONF, check=False).stdout, conf)
        self.assertNotEqual(node.run(FOUND, check=False).returncode, 0)
        self.assertEqual(node.run("ls -d /etc/*/pharos.conf /etc/*/*/pharos.conf "
                                  "/etc/pharos.d/resolver.hcl 2>/dev/null", check=False).stdout, "")

    def test_resolved(self):
        # It asks nobody, not even this machine, as long as it sees no network.
        self.try_setup(self.node("systemctl start systemd-resolved && "
                                 "ln -sf /run/systemd/resolve/stub-resolv.conf /etc/resolv.conf",
                                 address="10.0.0.1/24"), "systemd-resolved")

    def test_dnsmasq(self):
        self.try_setup(self.node("echo nameserver 127.0.0.1 >/etc/resolv.conf",
                                 "systemctl start dnsmasq"), "dnsmasq")

    def test_unbound(self):
        self.try_setup(self.node("echo nameserver 127.0.0.1 >/etc/resolv.conf",
                                 "systemctl start unbound"), "unbound")

    def test_bind(self):
        node = self.node("echo nameserver 127.0.0.1 >/etc/resolv.conf", "systemctl start named")
        options = node.run("cat /etc/bind/named.conf*").stdout
        self.try_setup(node, "BIND")
        self.assertEqual(node.run("cat /etc/bind/named.conf*").stdout, options)

    def try_signing(self, node, unit, validates):
        """The resolver follows the agent from unsigned to signed, through a new key-signing key, and back."""
        def sign(enabled):
            node.run(f"echo 'dns_config {{ dnssec {{ enabled = {enabled} }} }}' >/etc/pharos.d/dnssec.hcl && pharos reload")

        def has_anchors(count):
            info = node.run("pharos info").stdout
            return len(re.findall(" 13 2 ", info)) == count
        node.run("pharos setup -yes")
        sign("true")
        for command, count in ("true", 1), ("pharos dnssec rotate -ksk", 2), ("pharos dnssec rotate -ksk -finish -now", 1):
            node.run(command)
            support.until(lambda: has_anchors(count), "the agent has the keys")
            node.run(f"systemctl reset-failed {unit} && pharos setup -yes")  # systemd limits the rate of restarts.
            node.run(validates)
        self.assertIn("already forwards queries to the agent", node.run("pharos setup -yes").stdout)
        sign("false")
        node.run("pharos setup -yes")
        node.run(FOUND)
        self.assertNotEqual(node.run(validates, check=False).returncode, 0)
        node.run("pharos setup -undo")
        self.assertEqual(node.run("grep -rls consul /etc/bind /etc/unbound /etc/dnsmasq.d /etc/dnssec-trust-anchors.d", check=False).stdout, "")

    def test_trust_anchors(self):
        authentic = "dig +dnssec @127.0.0.1 consul.service.consul | grep 'flags:.* ad'"
        node = self.node("echo nameserver 127.0.0.1 >/etc/resolv.conf", "echo dnssec >/etc/dnsmasq.d/validate.conf",
                         "grep ^trust-anchor /usr/share/dnsmasq-base/trust-anchors.conf >>/etc/dnsmasq.d/validate.conf",
                         address="10.0.0.1/24")
        for unit in "unbound", "named", "dnsmasq":
            with self.subTest(unit):
                node.run(f"systemctl start {unit}")
                self.try_signing(node, unit, authentic)
            node.run(f"systemctl stop {unit}")
        node.run("echo DNSSEC=yes >>/etc/systemd/resolved.conf && systemctl restart systemd-resolved && "
                 "ln -sf /run/systemd/resolve/stub-resolv.conf /etc/resolv.conf")
        self.try_signing(node, "systemd-resolved", authentic.replace("127.0.0.1", "127.0.0.53"))

    def test_no_resolver_and_removal_of_the_package(self):
        self.try_setup(self.node(), "none (the agent will act as the resolver)", "apt-get remove -y pharos")

    def test_removal_replaces_an_agent_that_was_made_the_resolver_by_hand(self):
        node = self.node("""echo 'ports { dns = 53 }  recursors = ["10.0.0.53"]' >/etc/pharos.d/port.hcl""",
                         "systemctl restart pharos && echo nameserver 127.0.0.1 >/etc/resolv.conf",
                         "apt-get remove -y pharos")
        self.assertEqual(node.run("cat /etc/resolv.conf").stdout, "nameserver 10.0.0.53\n")

    def test_removal_restores_the_name_servers_of_an_edited_file(self):
        node = self.node("echo nameserver 10.0.0.53 >/etc/resolv.conf", "pharos setup -yes",
                         "echo search service.consul >>/etc/resolv.conf", "apt-get remove -y pharos")
        self.assertEqual(node.run("cat /etc/resolv.conf").stdout, "nameserver 10.0.0.53\nsearch service.consul\n")

    def test_what_does_not_work_is_taken_back(self):
        node = self.node("echo nameserver 127.0.0.1 >/etc/resolv.conf", "systemctl start dnsmasq",
                         # Its configuration folder is not read any more.
                         "sed -i 's/^CONFIG_DIR=.*//' /etc/default/dnsmasq && systemctl restart dnsmasq")
        run = node.run("pharos setup -yes", check=False)
        self.assertEqual(run.returncode, 1)
        self.assertIn("Setup failed, reverting the changes", run.stdout)
        self.assertEqual(node.run("ls /etc/dnsmasq.d").stdout, "README\n")

    def test_a_file_that_somebody_changed_since_stays(self):
        node = self.node("echo nameserver 127.0.0.1 >/etc/resolv.conf", "systemctl start dnsmasq",
                         "pharos setup -yes", "echo '# mine' >>/etc/dnsmasq.d/pharos.conf")
        run = node.run("pharos setup -undo", check=False)
        self.assertEqual(run.returncode, 1)
        self.assertIn("/etc/dnsmasq.d/pharos.conf was modified after setup and has not been restored", run.stdout)
        self.assertIn("# mine", node.run("cat /etc/dnsmasq.d/pharos.conf").stdout)


if __name__ == "__main__":
    support.main()
