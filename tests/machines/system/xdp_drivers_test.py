"""AF_XDP under Debian's own kernel, whose verifier is stricter than newer ones, with the drivers of real cards and with
VLANs and bonds. The agent has only the capabilities of the drop-in.

For zero copy, set PHAROS_TEST_CARD=igb (QEMU 8 or later) and PHAROS_TEST_KERNEL to an unpacked Linux 6.14 or later.
"""
import os

from tests import support
from tests.support import emulator, until, veth, wire
from tests.support.xdp_agents import QUERY, SECONDS, WEB, XdpTest, as_nobody

DROP_IN = as_nobody("bpf", "net_admin", "net_raw", "ipc_lock")
# The server's card in each test.
CARDS = [os.environ.get("PHAROS_TEST_CARD", "virtio-net-pci"), "e1000e"]


class Drivers(XdpTest):
    def setUp(self):
        self.clients = self.enterContext(veth.Network())

    def plug(self, number):
        self.link, self.number = f"card{number}", number
        self.server = veth.server_address(number)
        self.clients.connect_cards(self.link, number)

    def test_a_card_with_xdp_with_a_vlan_and_in_a_bond(self):
        self.plug(0)
        self.start(prefix=DROP_IN)
        for version in 4, 6:
            self.wait_until_taken(server=veth.server_address(self.number, version))
        self.assertIn(self.state()["mode"], ("copy", "zero-copy"))
        # Full-sized packets still reach the kernel.
        large = wire.query(WEB, edns=wire.opt(options=wire.option(wire.PADDING, bytes(1472 - len(QUERY) - 15))))
        self.assertEqual((len(large), self.is_taken(large)), (1472, False))
        # Each frame is used more than once, and the checksum is computed for each length.
        before = self.count()
        queries = [wire.query(WEB, edns=wire.opt(options=wire.option(wire.PADDING, b"\xa5" * size)))
                   for size in range(512 - len(QUERY) - 14)] * 10
        with self.udp() as asker:
            for first in range(0, len(queries), 20):
                burst = [asker.send(query) for query in queries[first:first + 20]]
                self.assertEqual({wire.Head(asker.recv(4096)).answers for _ in burst}, {1})
        self.assertEqual((len(queries[-1]), self.count()), (512, before + len(queries)))

        for run, last in (veth.sh, 2), (self.clients.sh, 1):
            run(f"ip link add vlan5 link {self.link} up type vlan id 5\nip address add 10.5.0.{last}/24 dev vlan5")
        self.assertFalse(any([self.is_taken(server="10.5.0.2") for _ in range(3)]))
        veth.sh(f"ethtool -K {self.link} rxvlan off")
        before = self.count("passed_vlan")
        until(lambda: not self.is_taken(server="10.5.0.2") and self.count("passed_vlan") > before, "a tag", SECONDS)
        self.wait_until_taken()

        veth.sh(f"ip link del vlan5\nip link set {self.link} down\nip address flush {self.link}\n"
                f"ip link add bond9 up type bond mode active-backup\nip link set {self.link} master bond9\n"
                f"ip address add {self.server}/24 dev bond9")
        self.wait_for_fallback("is a member of a bond")
        until(lambda: not self.is_taken(), "the sockets answer", SECONDS)
        self.assertFalse(self.is_attached())

    def test_a_card_without_xdp_needs_generic_mode(self):
        self.plug(1)
        self.start(prefix=DROP_IN)
        self.wait_for_fallback("does not support XDP in native mode")
        self.assertFalse(self.is_taken())
        self.agent.stop()
        self.start({"xdp_mode": "generic"}, prefix=DROP_IN)
        self.wait_until_taken()
        self.assertEqual(self.state()["mode"], "generic")


if __name__ == "__main__":
    emulator.enter([[f"{card},mac={veth.server_mac(number)}", f"virtio-net-pci,mac={veth.client_mac(number)}"]
                    for number, card in enumerate(CARDS)], ["virtio_net", "igb", "e1000e", "8021q", "bonding"])
    support.main()
