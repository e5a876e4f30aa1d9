"""The kernel cache under Debian's own kernel, which has a stricter verifier and tc filters in place of tcx: glibc, musl
and Go resolve through it behind a redirect from port 53, on loopback and in a container on a bridge."""
import contextlib
import os
import signal
import subprocess

from tests import support
from tests.support import emulator, namespace, tc_programs, until, veth, wire
from tests.support.guide import redirect_command
from tests.support.kernel_cache import WEB, NetworkTest
from tests.support.xdp_agents import as_nobody

FOLDER = support.ROOT / "build-release/resolver-clients"
# Each prints the first address of a name.
FILES = {
    "look.c": """#include <arpa/inet.h>
        #include <netdb.h>
        #include <stdio.h>
        int main(int count, char** names) {
          struct addrinfo* found;
          return getaddrinfo(names[1], 0, 0, &found) || puts(inet_ntoa(((struct sockaddr_in*)found->ai_addr)->sin_addr)) < 0;
        }""",
    "look.go": """package main
        import ("fmt"; "net"; "os")
        func main() { found, _ := net.LookupHost(os.Args[1]); fmt.Println(found[0]) }""",
    "resolv.conf": "nameserver 172.17.0.1\noptions timeout:2 attempts:1\n", "nsswitch.conf": "hosts: dns\n"}
CLIENTS = ["glibc", "musl", "go"]


def build_clients():
    FOLDER.mkdir(parents=True, exist_ok=True)
    for name, text in FILES.items():
        (FOLDER / name).write_text(text)
    subprocess.run("gcc -o glibc look.c && musl-gcc -static -o musl look.c && go build -o go look.go", shell=True, check=True,
                   cwd=FOLDER, env={**os.environ, "CGO_ENABLED": "0", "GOCACHE": str(support.ROOT / ".cache/go")})


class Resolvers(NetworkTest):
    def look_up(self, client, network=None):
        """The address, or None."""
        with network.inside() if network else contextlib.nullcontext():
            done = subprocess.run([FOLDER / client, WEB], capture_output=True, text=True, check=False)
        return done.stdout.strip() if done.returncode == 0 else None

    def expect_hits(self, address, container):
        def both_queries_hit(client, network):
            before = self.count()
            return self.look_up(client, network) == address and self.count() >= before + 2
        for network in None, container:
            for client in CLIENTS:
                until(lambda: both_queries_hit(client, network), lambda: f"the kernel answers {client}; {self.state()}", 60)

    def count_filters(self):
        return sum(veth.sh(f"tc filter show dev {link} {hook}").count("direct-action")
                   for link in ("lo", "port0") for hook in ("ingress", "egress"))

    def test_behind_a_redirect_also_after_the_agent_is_frozen_or_killed(self):
        container = self.enterContext(veth.Network())
        container.connect("port0")
        veth.sh("""ip link add docker0 up type bridge; ip address add 172.17.0.1/24 dev docker0
                   ip address flush port0; ip link set port0 master docker0""")
        self.addCleanup(veth.sh, "ip link del docker0; nft flush ruleset")
        veth.sh(redirect_command())
        container.sh("ip address add 172.17.0.2/24 dev port0")
        for name in "resolv.conf", "nsswitch.conf":
            namespace.put_over(f"/etc/{name}", FOLDER / name)
        settings = {"addresses": {"dns": "0.0.0.0"}, "ports": {"dns": 8600}}
        agent = self.start(["lo", "docker0"], **settings)
        self.expect_hits("192.0.2.7", container)
        agent.register("web", "192.0.2.8", ID="web-0")
        self.assertEqual([self.look_up(client) for client in CLIENTS], ["192.0.2.8"] * 3)

        def expect_no_answers():
            until(lambda: self.look_up("musl") is None, "the lease ends")
            self.assertEqual([self.look_up(client, network) for client in CLIENTS for network in (None, container)], [None] * 6)
        agent.signal(signal.SIGSTOP)
        expect_no_answers()
        agent.signal(signal.SIGCONT)
        self.expect_hits("192.0.2.8", container)
        agent.kill()
        expect_no_answers()
        self.assertEqual(self.count_filters(), 4)
        agent = self.start(["lo", "docker0"], **settings)
        self.expect_hits("192.0.2.7", container)
        self.assertEqual(self.count_filters(), 4)
        veth.sh("tc qdisc del dev lo clsact")
        until(lambda: self.count_filters() == 4, "the filters are attached again", 60)
        agent.stop()
        self.assertEqual(self.count_filters(), 0)

    def test_it_stands_aside_for_other_filters_for_a_rate_limit_and_for_source_nat(self):
        self.add_docker0()
        container, port = self.connect_to_docker0()
        self.start(["lo", "docker0"], addresses={"dns": "0.0.0.0"}, ports={"dns": 8600})
        where = {"server": "172.17.0.1", "network": container}
        until(lambda: self.is_answered(**where), "the bridge forwards")
        for link, hook, priority in (port, "ingress", 1), (port, "ingress", 0xffff), (port, "egress", 1), ("docker0", "ingress", 1):
            self.wait_for_hit(**where)
            with tc_programs.tc_filter(link, hook, tc_programs.PASS, priority):
                self.wait_until_aside(f"{link} has another tc filter")
                self.assert_never_hit(**where)
        self.wait_for_hit(**where)
        self.nft("""chain in { type filter hook input priority 0; iifname docker0 udp dport 8600 limit rate over 1000/second drop; }
                    chain out { type nat hook output priority -100; udp dport 53 redirect to :8600; }
                    chain post { type nat hook postrouting priority 100; udp dport 8600 ct status dnat snat ip to 172.17.0.1; }""")
        self.wait_until_aside("chain in of")
        self.assert_never_hit(**where)
        for source in "172.17.0.1", "127.0.0.1":
            self.wait_for_hit(source=source)
        self.assert_never_hit(port=53)

    def test_xdp_answers_from_it(self):
        clients = self.enterContext(veth.Network())
        clients.connect_cards("card1", 1)
        agent = self.start(["card1"], {"xdp": ["card1"], "threads": 1}, addresses={"dns": "0.0.0.0 ::"},
                           prefix=as_nobody("bpf", "net_admin", "net_raw", "ipc_lock"))
        taken = lambda: int(agent.get("agent/self")["Stats"]["xdp_card1"]["queries"])
        for version in 4, 6:
            where, before = {"server": veth.server_address(1, version), "network": clients}, taken()
            until(lambda: self.ask(wire.query("consul", "SOA"), **where) and taken() > before, "AF_XDP answers", 120)
            self.wait_for_hit(**where)


if __name__ == "__main__":
    if not emulator.is_guest():
        build_clients()
    emulator.enter([[f"virtio-net-pci,mac={veth.server_mac(1)}", f"virtio-net-pci,mac={veth.client_mac(1)}"]],
                   ["virtio_net", "veth", "br_netfilter", "cls_bpf", "sch_ingress", "nft_redir", "nft_chain_nat",
                    "nft_nat", "nft_ct", "nft_limit"])
    support.main()
