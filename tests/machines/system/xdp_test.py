"""The commands of docs/reference/af-xdp.md and docs/guides/kernel-cache.md, on a machine with systemd and the package."""
import re
import unittest

from tests import support
from tests.support import guide, machine, namespace, until, veth

GUIDE = (support.ROOT / "docs/reference/af-xdp.md").read_text()
CHECK = 'enable_local_script_checks = true\ncheck { name = "c" interval = "1s" args = ["grep", "^Cap[AE]", "/proc/self/status"] }\n'


class Guide(unittest.TestCase):
    def test_the_drop_in_is_needed_and_enough(self):
        node = self.enterContext(machine.Machine("one", "10.0.0.2/24"))
        veth.sh("ip address add 10.0.0.1/24 dev switch0\nethtool -K switch0 tx off")
        node.copy(machine.packages()["pharos"], "/root/pharos.deb")
        node.run("apt-get install -y ./pharos.deb")
        node.path("/etc/pharos.d/xdp.hcl").write_text(re.search(r"```hcl\n(.*?)```", GUIDE, re.DOTALL)[1] + CHECK)
        node.path("/etc/pharos.d/kernel-cache.hcl").write_text(guide.Guide("kernel-cache").block("kernel_cache", "hcl"))
        node.run("chmod 644 /etc/pharos.d/xdp.hcl /etc/pharos.d/kernel-cache.hcl && systemctl restart pharos")

        def doctor():
            self.assertEqual(support.dig(8600, "consul", "SOA", server="10.0.0.2").status, "NOERROR")
            node.run("dig +nocookie @127.0.0.1 -p 8600 consul.service.consul")
            return support.unwrapped(node.run("pharos doctor", check=False).stdout)
        self.assertIn("not in use on eth0: the agent lacks CAP_BPF, CAP_NET_ADMIN, CAP_NET_RAW", doctor())
        node.run(re.search(r"```sh\n(.*?)```", GUIDE, re.DOTALL)[1])
        until(lambda: re.search(r"AF_XDP has taken [1-9]\d* queries on eth0 \(copy mode", doctor()), "AF_XDP", 30)
        until(lambda: re.search(r"kernel cache has answered [1-9]\d* queries on lo", doctor()), "the kernel cache", 30)
        self.assertNotIn("xdp-fallback", doctor())
        self.assertEqual(node.run("systemctl show --value -p User pharos").stdout, "pharos\n")
        until(lambda: node.run("curl -s localhost:8500/v1/agent/checks").stdout.count("\\t" + "0" * 16) == 2,
                  "a check without capabilities", 30)
        node.run("systemctl kill -s KILL pharos; systemctl stop pharos")
        self.assertNotIn("xdp", node.run("ip link show eth0").stdout)


if __name__ == "__main__":
    namespace.enter()
    support.main()
