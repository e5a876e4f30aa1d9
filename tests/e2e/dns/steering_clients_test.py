"""Real programs deliver a split of 90:10, although the canary is the nearest address and a third of the instances."""
import collections
import http.server
import pathlib
import subprocess
import threading
import unittest

from tests import support
from tests.support import Cluster, askers, namespace, until
from tests.support.guide import Guide
from tests.support.steering import VERSIONS, add_instance, split, write

NAME, PORT = "web.service.consul", 8080
INSTANCES = {"127.0.0.3": 2, "127.9.0.1": 1, "127.9.0.2": 1}


class Backend(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.send_header("Content-Length", "2")
        self.end_headers()
        self.wfile.write(b"%d\n" % INSTANCES[self.server.server_address[0]])

    def log_message(self, *_):
        pass


def versions(commands):
    done = subprocess.run(["bash", "-ec", commands], capture_output=True, text=True, timeout=120, check=False)
    return collections.Counter(done.stdout.split() if done.returncode == 0 else [])


class Clients(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cluster = cls.enterClassContext(Cluster())
        cls.folder = pathlib.Path(cluster.folder)
        agent = cluster.start("one", "127.0.0.2", **support.SERVER, ports={"dns": 53, "grpc": -1, "grpc_tls": -1})
        cluster.wait_ready([agent])
        for address, version in INSTANCES.items():
            server = cls.enterClassContext(http.server.ThreadingHTTPServer((address, PORT), Backend))
            threading.Thread(target=server.serve_forever, daemon=True).start()
            cls.addClassCleanup(server.shutdown)
            add_instance(agent, "web", address, version, port=PORT)
        write(agent, "resolver", "web", Subsets=VERSIONS)
        split(agent, "web", 10)

    def test_curl(self):
        (self.folder / "resolv.conf").write_text("nameserver 127.0.0.2\n")
        namespace.put_over("/etc/resolv.conf", self.folder / "resolv.conf")
        self.addCleanup(namespace.take_off, "/etc/resolv.conf")
        seen = versions(f"for i in $(seq 200); do curl -fsS --noproxy '*' {NAME}:{PORT}; done")
        self.assertEqual(seen.total(), 200)
        self.assertTrue(2 <= seen["2"] <= 44, seen)  # Wrong less than once in a million runs.

    def test_haproxy_with_srv(self):
        recipe = Guide("load-balancers").recipe("HAProxy", {"127.0.0.1:8600": "127.0.0.2:53"})
        (self.folder / "haproxy.cfg").write_text(
            "defaults\n mode http\n timeout connect 30s\n timeout client 30s\n timeout server 30s\n"
            f"{recipe}\nfrontend in\n bind 127.0.0.1:8000\n default_backend web\n")
        self.enterContext(askers.running("/usr/sbin/haproxy", "-db", "-f", self.folder / "haproxy.cfg"))

        def ask(count):
            return versions(f"curl -fsS --noproxy '*' 'http://127.0.0.1:8000/[1-{count}]'")
        until(lambda: ask(30)["2"] and ask(30)["1"], "HAProxy has both versions")
        self.assertAlmostEqual(ask(400)["2"], 40, delta=6)


if __name__ == "__main__":
    namespace.enter()
    support.main()
