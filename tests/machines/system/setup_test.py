"""`pharos setup` with each resolver that Debian has, on new machines and on machines in use."""
import json
import re
import socket
import unittest

from tests import support
from tests.support import machine, namespace, until, upstream, veth, wire
from tests.support.guide import Guide

CONF = "cat /etc/resolv.conf; readlink /etc/resolv.conf"
FILES = CONF + "; find /etc -type f -newer /root/mark | sort"
FOUND = "getent hosts consul.service.consul"

EXTERNAL = "getent hosts www.example.com"
BOTH = f"for i in 1 2 3 4 5 6; do {EXTERNAL} && {FOUND} || exit; done"
AUTHENTIC = "dig +dnssec @127.0.0.1 consul.service.consul | grep 'flags:.* ad'"
ALREADY = "already forwards queries to the agent"
PID = "systemctl show -p MainPID pharos"
CHECKSUMS = "find /etc -type f -exec md5sum {} + | sort"
# What Docker does at each boot, for its own network and for one of Compose, with a container on each.
DOCKER = """set -e
echo 1 >/proc/sys/net/ipv4/ip_forward
nft add table ip nat
nft 'add chain ip nat POSTROUTING { type nat hook postrouting priority 100; }'
network() {
  ip link add $2 up type bridge; ip address add $3.1/16 dev $2
  nft add rule ip nat POSTROUTING ip saddr $3.0/16 oifname != $2 masquerade
  ip netns add $1; ip link add veth-$1 up master $2 type veth peer name eth0 netns $1
  ip -n $1 address add $3.2/16 dev eth0; ip -n $1 link set eth0 up; ip -n $1 route add default via $3.1
  mkdir -p /etc/netns/$1
  echo nameserver $(grep -o '[0-9][0-9.]*' /etc/docker/daemon.json) >/etc/netns/$1/resolv.conf
  echo hosts: dns >/etc/netns/$1/nsswitch.conf
}
network plain docker0 172.17.0
network compose br-1a2b3c4d5e6f 172.18.0
"""


class SetupTest(unittest.TestCase):
    maxDiff = None

    def node(self, *prepare, address=None):
        node = machine.Machine(address=address)
        node.__enter__()
        self.addCleanup(node.__exit__)
        node.install()
        for script in prepare:
            node.run(script)
        return node


class Setup(SetupTest):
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
        node = self.node("echo nameserver 127.0.0.1 >/etc/resolv.conf", "echo dnssec >/etc/dnsmasq.d/validate.conf",
                         "grep ^trust-anchor /usr/share/dnsmasq-base/trust-anchors.conf >>/etc/dnsmasq.d/validate.conf",
                         address="10.0.0.1/24")
        for unit in "unbound", "named", "dnsmasq":
            with self.subTest(unit):
                node.run(f"systemctl start {unit}")
                self.try_signing(node, unit, AUTHENTIC)
            node.run(f"systemctl stop {unit}")
        node.run("echo DNSSEC=yes >>/etc/systemd/resolved.conf && systemctl restart systemd-resolved && "
                 "ln -sf /run/systemd/resolve/stub-resolv.conf /etc/resolv.conf")
        self.try_signing(node, "systemd-resolved", AUTHENTIC.replace("127.0.0.1", "127.0.0.53"))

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
        self.assertIn("although the agent resolves it; check that it reads /etc/dnsmasq.d", run.stdout)
        self.assertEqual(node.run("ls /etc/dnsmasq.d").stdout, "README\n")

    def test_a_file_that_somebody_changed_since_stays(self):
        node = self.node("echo nameserver 127.0.0.1 >/etc/resolv.conf", "systemctl start dnsmasq",
                         "pharos setup -yes", "echo '# mine' >>/etc/dnsmasq.d/pharos.conf")
        run = node.run("pharos setup -undo", check=False)
        self.assertEqual(run.returncode, 1)
        self.assertIn("/etc/dnsmasq.d/pharos.conf was modified after setup and has not been restored", run.stdout)
        self.assertIn("# mine", node.run("cat /etc/dnsmasq.d/pharos.conf").stdout)


class InUse(SetupTest):
    def setUp(self):
        self.machine = self.node("echo nameserver 10.0.0.53 >/etc/resolv.conf", address="10.0.0.1/24")
        self.run_script = self.machine.run
        veth.sh("ip address replace 10.0.0.53/24 dev switch0; ip address replace 10.0.0.54/24 dev switch0")
        self.recursor = self.name_server("10.0.0.53", "www.example.com")

    def name_server(self, address, name):
        server = self.enterContext(upstream.Upstream(53, address))
        server.negative_ttl = 1
        server.add(name, "A", wire.record(name, "A", 1, socket.inet_aton("192.0.2.1")))
        return server

    def write(self, path, text):
        self.machine.path(path).parent.mkdir(parents=True, exist_ok=True)
        self.machine.path(path).write_text(text)

    def set_up(self):
        """Both kinds of names resolve afterwards, and a second run has nothing to do."""
        said = self.run_script("systemctl reset-failed; pharos setup -yes").stdout
        self.assertNotIn(ALREADY, said)
        self.run_script(BOTH)
        self.assertIn(ALREADY, self.run_script("pharos setup -yes").stdout)
        self.assertEqual(self.finding("resolver"), "")
        return said

    def finding(self, name):
        found = json.loads(self.run_script("pharos doctor -format=json", check=False).stdout)
        return " ".join(each["What"] for each in found if each["Name"] == name)

    def succeeds(self, script):
        until(lambda: self.run_script(script, check=False).returncode == 0, script, 60, pause=0.1, strict=True)

    def test_global_servers_of_resolved(self):
        self.name_server("10.0.0.54", "new.example.com")
        self.write("/etc/systemd/resolved.conf.d/consul.conf", Guide("dns-forwarding").recipe("systemd-resolved", {}))
        self.write("/usr/lib/systemd/resolved.conf.d/zzz.conf", "[Resolve]\nDNS=10.0.0.53\n")
        self.run_script("ln -sf /run/systemd/resolve/stub-resolv.conf /etc/resolv.conf; systemctl enable --now systemd-resolved")
        until(lambda: "DNS=10.0.0.53 in /usr/lib/systemd/resolved.conf.d/zzz.conf" in self.finding("resolver"), "the cause")
        before = self.run_script(CHECKSUMS).stdout
        self.set_up()
        self.machine.reboot()
        self.succeeds(BOTH)
        # A run that fails leaves the earlier setup in place.
        self.write("/usr/lib/systemd/resolved.conf.d/zzz.conf", "[Resolve]\nDNS=10.0.0.54\n")
        self.write("/usr/local/bin/systemctl", "#!/bin/sh\nrm $0; exit 1\n")
        self.assertIn("Setup failed", self.run_script("chmod +x /usr/local/bin/*; pharos setup -yes", check=False).stdout)
        self.run_script(BOTH)
        self.run_script("pharos setup -yes && getent hosts new.example.com")
        self.run_script("pharos setup -undo")
        self.assertEqual(self.run_script(CHECKSUMS).stdout, before)

    def test_resolv_conf_with_rotation_and_dhclient(self):
        original = "nameserver 10.0.0.53\nnameserver 127.0.0.1\noptions rotate timeout:2\n"
        self.write("/etc/resolv.conf", original)
        self.write("/etc/dnsmasq.d/consul.conf", Guide("dns-forwarding").recipe("dnsmasq", {}))
        self.run_script("systemctl start dnsmasq")
        until(lambda: "`options rotate` in /etc/resolv.conf sends a share of the queries to 10.0.0.53" in self.finding("resolver"),
              "the cause")
        self.set_up()
        self.assertEqual(self.run_script("pharos setup -undo >/dev/null; cat /etc/resolv.conf").stdout, original)

        self.write("/etc/resolv.conf", original.replace("rotate ", ""))
        self.assertRegex(self.run_script("pharos setup -yes", check=False).stdout, r"dnsmasq \(pid \d+\) has port 53")
        self.write("/var/lib/dhcp/dhclient.eth0.leases", "lease { option domain-name-servers 10.0.0.53; }")
        self.run_script("systemctl stop dnsmasq")
        self.set_up()
        self.name_server("10.0.0.54", "new.example.com")
        self.run_script(". /etc/dhcp/dhclient-enter-hooks.d/pharos; new_domain_name_servers=10.0.0.54 make_resolv_conf")
        self.succeeds("getent hosts new.example.com")
        self.run_script("rm /run/pharos-dhclient.conf /var/lib/dhcp/*.leases")
        # Another program overwrites the file.
        self.write("/etc/resolv.conf", "nameserver 10.0.0.53\nsearch example.com\n")
        self.set_up()
        self.run_script("getent hosts www && dig @127.0.0.1 -p 8600 consul.service.consul")
        self.assertEqual(self.run_script("pharos setup -undo >/dev/null; cat /etc/resolv.conf").stdout,
                         "nameserver 10.0.0.53\nsearch example.com\n")

    def company_resolver(self, *rules):
        """Another machine, whose dnsmasq knows an external name and one address."""
        company = machine.Machine("company", "10.0.0.2/24")
        self.enterContext(company)
        company.path("/etc/dnsmasq.d/company.conf").write_text(
            "\n".join(["no-resolv", "address=/#/", "host-record=www.example.com,192.0.2.1", *rules, ""]))
        self.write("/etc/resolv.conf", "nameserver 10.0.0.2\n")
        company.run("systemctl restart dnsmasq")
        return company

    def test_the_networks_resolver_knows_the_zone(self):
        company = self.company_resolver("server=/consul/127.0.0.1#8600")
        company.install()
        self.succeeds(FOUND)
        self.assertIn("from the name server 10.0.0.2", self.finding("resolver"))
        for resolver, prepare in ("none", "true"), ("dnsmasq", "echo server=10.0.0.2 >/etc/dnsmasq.d/company.conf; "
                                                    "echo nameserver 127.0.0.1 >/etc/resolv.conf; systemctl restart dnsmasq"):
            self.run_script(prepare)
            self.succeeds(FOUND)
            pid = self.run_script(PID).stdout
            self.assertIn(f"Detected resolver: {resolver}", self.set_up())
            company.run("systemctl stop pharos")
            self.run_script(BOTH)
            company.run("systemctl start pharos")
            self.run_script("pharos setup -undo")
            self.assertEqual(self.run_script(PID).stdout, pid, "the agent restarts in place")

    def test_the_networks_resolver_forwards_a_reverse_zone_to_the_agent(self):
        self.write("/etc/pharos.d/listen.hcl", 'addresses { dns = "127.0.0.1 10.0.0.1" }')
        self.run_script("systemctl restart pharos")
        self.company_resolver("server=/consul/10.0.0.1#8600", "server=/0.10.in-addr.arpa/10.0.0.1#8600",
                              "host-record=printer.example.com,10.1.0.7")
        self.set_up()
        self.assertEqual(re.findall(r'"(.*)" = \[\]', self.run_script("cat /etc/pharos.d/resolver.hcl").stdout), ["0.10.in-addr.arpa"])
        self.assertIn("NXDOMAIN", self.run_script("dig -x 10.0.9.9").stdout)
        self.assertIn("printer", self.run_script("getent hosts 10.1.0.7").stdout)

    def test_forwarding_by_hand_gets_the_trust_anchor(self):
        guide = Guide("dns-forwarding")
        self.write("/etc/unbound/unbound.conf.d/consul.conf", guide.recipe("unbound", {"  forward-no-cache: yes\n": ""}))
        self.write("/etc/bind/named.conf.local", guide.recipe("BIND", {}))
        self.write("/etc/bind/named.conf.options", 'options { directory "/var/cache/bind"; validate-except { "consul"; }; };')
        self.write("/etc/dnsmasq.d/consul.conf", guide.recipe("dnsmasq", {}) + "dnssec\n")
        self.write("/etc/systemd/resolved.conf.d/consul.conf", guide.recipe("systemd-resolved", {}) + "DNSSEC=yes\n")
        self.write("/etc/dnssec-trust-anchors.d/consul.negative", guide.section("systemd-resolved").blocks[1].text)
        self.write("/etc/pharos.d/dnssec.hcl", "dns_config { dnssec { enabled = true } }")
        self.run_script("pharos reload")
        self.succeeds("pharos info | grep ' 13 2 '")
        for unit in "unbound", "named", "dnsmasq", "systemd-resolved":
            with self.subTest(unit):
                address = "127.0.0.53" if unit == "systemd-resolved" else "127.0.0.1"
                self.run_script(f"systemctl restart {unit}; rm /etc/resolv.conf; echo nameserver {address} >/etc/resolv.conf")
                self.succeeds(FOUND)
                before = self.run_script(CHECKSUMS).stdout
                self.run_script("pharos setup -yes && " + AUTHENTIC.replace("127.0.0.1", address))
                self.assertIn(ALREADY, self.run_script("pharos setup -yes").stdout)
                self.run_script("pharos setup -undo")
                self.assertEqual(self.run_script(CHECKSUMS).stdout, before)
            self.run_script(f"systemctl stop {unit}")

    def test_acls_containers_and_the_kernel_cache_across_an_outage_and_a_reboot(self):
        tokens, guide = Guide("security").section("Tokens"), Guide("dns-forwarding").section("Docker containers")
        xdp = Guide("af-xdp", (support.ROOT / "docs/reference/af-xdp.md").read_text())
        self.write("/etc/pharos.d/acl.hcl", tokens.block("default_policy", "hcl").replace("}", "enable_token_persistence = true }"))
        self.run_script("systemctl restart pharos")
        self.succeeds("pharos acl bootstrap >bootstrap")
        secret = re.compile(r"SecretID: +(\S+)")
        manager = secret.search(self.run_script("cat bootstrap").stdout)[1]
        self.run_script = lambda script, **more: self.machine.run(script, PHAROS_HTTP_TOKEN=manager, **more)
        said = ""
        for line in (tokens.block("set-agent-token agent") + tokens.block("services register")).splitlines():
            line = line.replace("web-1", self.machine.name)
            said = self.run_script(line.replace("SECRET", secret.search(said)[1]) if "SECRET" in line else line).stdout

        self.write("/etc/docker/daemon.json", "{" + guide.inline('"dns"') + "}")
        self.run_script(DOCKER)
        self.write("/etc/pharos.d/kernel-cache.hcl", Guide("kernel-cache").block("kernel_cache", "hcl") + guide.block("addresses", "hcl"))
        for _ in range(2):
            self.run_script("set -e\n" + xdp.block("xdp.conf") + Guide("kernel-cache").block("redirect.nft"))
            self.assertEqual(self.run_script("nft list ruleset | grep -cE 'dport 53|masquerade'").stdout, "4\n")
            self.run_script(guide.inline("pharos setup"))

        def hits():
            return int(re.search(r"answered (\d+) queries", self.finding("kernel-cache"))[1])

        def expect_lookups():
            for place in "", "ip netns exec plain", "ip netns exec compose":
                # A lost answer must not be hidden by a retry.
                lookups = (f"RES_OPTIONS='attempts:1 timeout:20' {place} sh -c 'for i in 1 2 3 4 5; do "
                           "getent ahostsv4 web.service.consul. && getent ahostsv4 www.example.com. || exit; done'")
                self.succeeds(lookups)
                before = hits()
                until(lambda: self.run_script(lookups) and hits() > before, f"the kernel answers: {place}", strict=True)
        expect_lookups()
        self.recursor.silent = True
        self.succeeds("dig www.example.com | grep 'Stale Answer'")
        expect_lookups()
        self.recursor.silent = False
        self.machine.reboot()
        self.run_script(DOCKER)
        expect_lookups()
        self.assertIn("dnat to", self.run_script("nft list table ip pharos").stdout)
        self.assertIn(ALREADY, self.run_script("pharos setup -yes").stdout)


if __name__ == "__main__":
    namespace.enter()
    support.main()
