"""`pharos takeover` with each combination of ACL policy, TLS mode and gossip key. Each has clusters of its own."""
import concurrent.futures
import contextlib
import itertools
import pathlib
import subprocess
import unittest

from tests import support
from tests.support import PHAROS, SERVER, Cluster, namespace, until
from tests.support.consul import CONSUL_PANIC, Consul, following
from tests.support.secured import MANAGER, SERVER_NAME, VERIFY, Authority

NEW_MANAGER = "5ec5ec5e-0000-4000-8000-0000000000bb"
POLICIES = "off", "allow", "deny"
TLS_MODES = "none", "outgoing", "mutual", "auto_encrypt"
GOSSIP_KEYS = "", "pUqJrVyVRj5jsiYEkM/tFQYfWyJIv4s3XkvDwy7Cu5s="


def acl(policy, token, **more):
    tokens = {"agent": token, "default": token, **more}
    return {} if policy == "off" else {"primary_datacenter": "dc1", "acl": {"enabled": True, "default_policy": policy, "tokens": tokens}}


def tls(mode, authority):
    """The settings of a server, and those of the node."""
    if mode == "none":
        return {}, {}
    server, outgoing = authority.issue(SERVER_NAME), {"verify_outgoing": True, "ca_file": str(authority.pem)}
    return {"outgoing": ({**server, **outgoing}, outgoing),
            "mutual": ({**server, **VERIFY}, {**authority.issue("client.dc1.consul"), **VERIFY}),
            "auto_encrypt": ({**server, **VERIFY, "auto_encrypt": {"allow_tls": True}, "connect": {"enabled": True}},
                             {**outgoing, "verify_server_hostname": True, "auto_encrypt": {"tls": True}})}[mode]


class Security(unittest.TestCase):
    def move(self, number, policy, mode, key):
        old_ip, new_ip, node_ip = (f"127.0.{number}.{each}" for each in (2, 3, 10))
        with Cluster() as cluster, contextlib.ExitStack() as stack:
            folder = pathlib.Path(cluster.folder)
            for_server, for_node = tls(mode, Authority(folder))
            old, new = (cluster.start(name, ip, **kind, **SERVER, **for_server, **acl(policy, token, master=token), encrypt=key)
                        for name, ip, token, kind in (("consul-1", old_ip, MANAGER, {"kind": Consul}), ("pharos-1", new_ip, NEW_MANAGER, {})))
            for server, token in (old, MANAGER), (new, NEW_MANAGER):
                (folder / server.address).write_text(token)
                until(lambda: server.get(f"health/node/{server.name}", token), "the server is registered", 120)
            node = cluster.add(f"node-{number}", node_ip, kind=Consul, retry_join=[old_ip], services=[{"name": "web"}],
                               **for_node, **acl(policy, MANAGER), encrypt=key)
            stack.callback(node.close)

            def between(source, target):
                return [f"-from={source}:8500", f"-from-token-file={folder / source}",
                        f"-http-addr={target}:8500", f"-token-file={folder / target}"]

            def is_copied():
                if node.process is None or (not node.running and CONSUL_PANIC in node.log(10)):
                    node.process = None
                    node.start()
                return new.addresses("web.service.consul")

            def takeover(*words):
                done = subprocess.run([PHAROS, "takeover", *between(old_ip, new_ip), *node.move_options(), *words],
                                      stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
                self.assertEqual(done.returncode, 0, done.stdout)

            stack.enter_context(following(["import", *between(old_ip, new_ip), "-agent-nodes", "-follow"], folder, "there"))
            stack.enter_context(following(["import", *between(new_ip, old_ip), "-only=agents", "-follow"], folder, "back"))
            until(is_copied, lambda: f"Pharos has the service\n{node.log(20)}", 120, pause=0.2)
            takeover("-dry-run")
            self.assertFalse(node.etc.exists() or (node.folder / "pharos").exists())
            self.assertEqual([each["Name"] for each in new.get("agent/members", NEW_MANAGER)], ["pharos-1"])
            takeover()
            self.assertEqual(list(node.pids()), ["pharos"])
            self.assertEqual(node.addresses("web.service.consul"), [node_ip])

    def test_each_combination(self):
        combinations = list(itertools.product(POLICIES, TLS_MODES, GOSSIP_KEYS))
        with concurrent.futures.ThreadPoolExecutor(4) as pool:
            for each, result in [(each, pool.submit(self.move, number, *each)) for number, each in enumerate(combinations, 1)]:
                with self.subTest(each):
                    result.result()


if __name__ == "__main__":
    namespace.enter()
    support.main()
