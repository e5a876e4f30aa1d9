"""Three servers and a client agent answer glibc, Go, dig and BIND while services come and go, and
the client agent answers on its fast path."""
import itertools
import os
import pathlib
import re
import subprocess
import tempfile
import unittest

from tests import support
from tests.support import Cluster, askers, behind, namespace, resolvers, until

NODE = "127.0.0.9"
WEB = ["10.0.0.1", "10.0.0.2", "10.0.0.3"]
LOOK_GO = """package main
import ("fmt"; "net"; "os")
func main() {
  addresses, _ := net.LookupHost(os.Args[1])
  for _, address := range addresses { fmt.Println(address) }
  _, records, _ := net.LookupSRV("", "", os.Args[1])
  for _, record := range records { fmt.Println("SRV", record.Port) }
}
"""


def lines(*command):
    return subprocess.run(command, stdout=subprocess.PIPE, text=True, check=False).stdout.splitlines()


def glibc(name):
    return sorted({line.split()[0] for line in lines("getent", "ahosts", name)})


class RealClients(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        (self.folder / "look.go").write_text(LOOK_GO)
        subprocess.run(["go", "build", "look.go"], check=True, cwd=self.folder,
                       env={**os.environ, "CGO_ENABLED": "0", "GOCACHE": str(support.ROOT / ".cache" / "go")})
        (self.folder / "resolv.conf").write_text(
            f"nameserver {NODE}\nsearch corp.example.com example.com\noptions ndots:5\n")
        namespace.put_over("/etc/resolv.conf", self.folder / "resolv.conf")
        outside = self.enterContext(behind.Outside())
        outside.negative_ttl = 3600
        cluster = self.enterContext(Cluster())
        self.servers = cluster.start_three_servers()
        self.node = cluster.start(
            "node", NODE, retry_join=[self.servers[0].address], recursors=[outside.address],
            ports={**support.PORTS, "dns": 53}, node_meta={"rack": "r1"},
            query_log={"file": str(self.folder / "queries")},
            dns_config={"rate_limit": {"responses_per_second": 10000, "exempt": []}})
        until(lambda: self.node.get("status/leader"), "the client agent has a server")
        for address in WEB:
            self.node.register("web", address, ID=address)
        recipe = behind.recipe("BIND", 53)[0].replace("127.0.0.1 port 53", f"{NODE} port 53")
        self.bind = self.enterContext(resolvers.Bind(recipe, outside.port))

    def counts(self):
        """Queries in all, those on the fast path, and those that missed the cache."""
        text = self.node.ask("GET", "agent/metrics?format=prometheus").text
        return [sum(map(float, re.findall(rf"^{name}(?:{{.*}})? (\S+)$", text, re.MULTILINE)))
                for name in ("pharos_dns_queries_total", "pharos_dns_fast_path_total", "pharos_cache_misses_total")]

    def test_answers_are_right_and_take_the_fast_path(self):
        def dig(name):
            return support.dig(53, name, server=NODE).rdata()

        def bind(name):
            return support.dig(self.bind.port, name, seconds=20).rdata()

        def go(name):
            return sorted(lines(self.folder / "look", name))

        asks = {
            "glibc": lambda: glibc("web.service.consul") == WEB,
            "glibc, external": lambda: glibc("db.example.com") == ["192.0.2.1", "2001:db8::1"],
            "glibc, missing": lambda: glibc("none.service.consul") == [],
            "Go": lambda: go("web.service.consul") == WEB + ["SRV 80"] * 3,
            "dig": lambda: dig("web.service.consul") == WEB,
            "dig, external": lambda: dig("db.example.com") == ["192.0.2.1"],
            "BIND": lambda: bind("web.service.consul") == WEB,
        }
        with askers.Askers(asks) as steady:
            before = self.counts()
            for number, server in zip(range(1, 7), itertools.cycle(self.servers)):
                address = f"10.1.0.{number}"
                server.register("job", address)
                for look in glibc, dig, bind:
                    until(lambda: look("job.service.consul") == [address], "the service is found", 20)
                self.assertEqual(server.ask("PUT", "agent/service/deregister/job").status, 200)
                for look in glibc, dig, bind, go:
                    until(lambda: look("job.service.consul") == [], "the service is gone", 20)
            until(lambda: self.counts()[0] - before[0] > 500, "500 queries", 120, pause=0.2)
            self.assertEqual(steady.failures_of(10), [])
        queries, fast, misses = (now - then for now, then in zip(self.counts(), before))
        print(f"{fast:.0f} of {queries:.0f} queries on the fast path, {misses:.0f} cache misses")
        self.assertGreater(fast / (queries - misses), 0.95)


if __name__ == "__main__":
    namespace.enter()
    support.main()
