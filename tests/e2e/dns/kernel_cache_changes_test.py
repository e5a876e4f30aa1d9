"""A differential test: across random changes of the catalog, the ACLs and the configuration, the kernel cache of a
server and of a client agent never gives another answer than their sockets."""
import contextlib
import itertools
import os
import random
import socket
import threading

from tests import support
from tests.support import namespace, over_kernel_cache, secured, until, upstream, wire
from tests.support.kernel_cache import KernelCacheTest
from tests.support.seeds import seed

STEPS = int(os.environ.get("PHAROS_TEST_STEPS", "200"))
SERVICES, NODES, WWW = ["a", "b", "c"], ["n1", "n2", "n3"], "www.example.com"
# Threads take a change of ACLs one after the other, so with several, the sockets would differ among themselves.
DNS_CONFIG = {"kernel_cache": ["lo"], "threads": 1, **upstream.PATIENT}
DNS_TOKEN = "5ec5ec5e-0000-4000-8000-0000000000bb"
QUERIES = [wire.query(f"{prefix}{service}.service.consul", qtype, edns=wire.opt())
           for prefix, service, qtype in itertools.product(["", "x."], SERVICES, ["A", "AAAA", "SRV"])]
QUERIES.append(wire.query(WWW, edns=wire.opt()))


def meaning(reply):
    """Without the order of records, and without the TTLs of the recursor, which count down."""
    head = wire.Head(reply)
    return head.flags, sorted((section, rtype, ttl if head.has(wire.AA) else 0, rdata)
                              for section, rtype, _, ttl, rdata in wire.records(reply))


class Changes(KernelCacheTest):
    def setUp(self):
        self.chance = random.Random(seed())
        self.recursor = self.enterContext(upstream.Upstream())
        self.cluster = self.enterContext(support.Cluster())
        shared = {"dns_config": DNS_CONFIG, "recursors": [self.recursor.address]}
        self.server = secured.start_server(
            self.cluster, acl=secured.deny(initial_management=secured.MANAGER, dns=DNS_TOKEN), **shared)
        self.policy = secured.must(self.server, "PUT", "acl/policy", {"Name": "dns", "Rules": secured.READS})["ID"]
        self.create_token()
        self.client = self.cluster.start("client", secured.CLIENT_IP, retry_join=[secured.SERVER_IP],
                                         acl=secured.deny(agent=secured.MANAGER, dns=DNS_TOKEN), **shared)
        until(lambda: self.client.dig("consul.service.consul").answer, "the client answers")
        self.saved = None

    def create_token(self):
        secured.must(self.server, "PUT", "acl/token", {"SecretID": DNS_TOKEN, "Policies": [{"ID": self.policy}]})

    def register(self):
        chance = self.chance
        service, number = chance.choice(SERVICES), chance.randrange(1, 4)
        secured.must(self.server, "PUT", "catalog/register", {
            "Node": f"n{number}", "Address": f"10.{number}.0.{chance.randrange(1, 3)}",
            "NodeMeta": {"rack": str(chance.randrange(2))},
            "Service": {"Service": service, "Port": chance.choice([80, 81]), "Tags": chance.choice([[], ["x"]]),
                        "Address": chance.choice(["", f"192.0.{number}.{chance.randrange(1, 9)}", f"fd00::{number}"])},
            "Check": {"CheckID": service, "Name": service, "ServiceID": chance.choice([service, ""]),
                      "Status": chance.choice(["passing", "passing", "passing", "warning", "critical"])}})

    def deregister(self):
        what = self.chance.choice([{}, {"ServiceID": self.chance.choice(SERVICES)}])
        secured.call(self.server, "PUT", "catalog/deregister", {"Node": self.chance.choice(NODES), **what}, secured.MANAGER)

    def change_rules(self):
        hidden = self.chance.choice(["", f'service "{self.chance.choice(SERVICES)}" {{ policy = "deny" }}',
                                     f'node "{self.chance.choice(NODES)}" {{ policy = "deny" }}'])
        secured.must(self.server, "PUT", f"acl/policy/{self.policy}", {"Name": "dns", "Rules": secured.READS + hidden})

    def replace_token(self):
        secured.revoke(self.server, DNS_TOKEN)
        for agent in self.server, self.client:
            until(lambda: agent.dig("a.service.consul", "A", "+tcp").status == "SERVFAIL", "the token is gone")
        self.compare()
        self.create_token()

    def reload(self):
        chance = self.chance
        self.assertEqual(secured.reload(chance.choice([self.server, self.client]), dns_config={
            **DNS_CONFIG, "only_passing": chance.random() < 0.5, "service_ttl": {"*": f"{chance.randrange(3)}s"},
            "profile": chance.choice(["consul", "standard"]), "rebind_protection": chance.random() < 0.3,
            "allow_recursion": [chance.choice(["127.0.0.0/8", "127.0.0.0/8", "10.0.0.0/8"])]})[0], 200)

    def change_external_name(self):
        self.recursor.add(WWW, "A", wire.record(WWW, "A", 600, socket.inet_aton(f"10.0.0.{self.chance.randrange(1, 99)}")))
        secured.must(self.chance.choice([self.server, self.client]), "DELETE", "dns/cache")

    def save_or_restore(self):
        if self.saved is None:
            self.saved = self.server.ask("GET", "snapshot", token=secured.MANAGER).body
        else:
            self.assertEqual(self.server.ask("PUT", "snapshot", self.saved, secured.MANAGER).status, 200)
            self.saved = None

    def compare(self):
        """A change may still be on its way, so each answer over UDP is between two over TCP."""
        for agent in self.server, self.client:
            with wire.Tcp(agent.dns_port, agent.address) as tcp, wire.udp(agent.dns_port, agent.address) as udp:
                for message in QUERIES:
                    before = tcp.send(message) or meaning(tcp.receive())
                    got = udp.send(message) and meaning(udp.recv(4096))
                    if got != before and (tcp.send(message) or meaning(tcp.receive())) == before:
                        # The kernel may be the first to have the new serial.
                        until(lambda: (tcp.send(message) or meaning(tcp.receive())) == got,
                              f"{agent.name} gives {got} over TCP too, and not {before}")

    @contextlib.contextmanager
    def queries_meanwhile(self):
        """So that entries are made while their sources change."""
        end = threading.Event()

        def ask():
            with socket.socket(type=socket.SOCK_DGRAM) as asker:
                asker.settimeout(1)
                while not end.wait(0.002):
                    for agent, message in itertools.product([self.server, self.client], QUERIES):
                        asker.sendto(message, (agent.address, agent.dns_port))
                    with contextlib.suppress(TimeoutError):  # So that they do not fill the queue of an agent that is slow.
                        for _ in range(2 * len(QUERIES)):
                            asker.recv(4096)
        thread = threading.Thread(target=ask)
        thread.start()
        try:
            yield
        finally:
            end.set()
            thread.join()

    def test_no_answer_is_stale(self):
        changes = {self.register: 12, self.deregister: 3, self.change_rules: 3, self.replace_token: 1, self.reload: 2,
                   self.change_external_name: 1, self.save_or_restore: 1}
        with self.queries_meanwhile():
            for change in self.chance.choices(list(changes), list(changes.values()), k=STEPS):
                change()
                self.compare()
        for agent in self.server, self.client:
            self.assertGreater(int(over_kernel_cache.state(agent.http, secured.MANAGER)["hits"]), STEPS * len(QUERIES) / 2)


if __name__ == "__main__":
    namespace.enter()
    support.main()
