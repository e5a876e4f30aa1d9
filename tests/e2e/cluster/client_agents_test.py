"""Agents in client mode: the whole catalog in each, whatever happens to the servers."""
import base64
import pathlib
import subprocess
import tempfile
import threading
import time
import unittest

from tests import support
from tests.support import Cluster, secured, until, wire

RIGHT = {"10.1.1.1", "10.1.1.2"}


class Asker:
    """Asks every agent for a name all the time, and keeps each answer that is not what it must be."""

    def __init__(self, agents, name, right, interval=0.05):
        self.agents, self.name, self.right, self.interval = agents, name, right, interval
        self.wrong, self.counts = [], {agent.name: 0 for agent in agents}
        self._end = threading.Event()
        self._threads = [threading.Thread(target=self._run, args=(agent,)) for agent in agents]

    def __enter__(self):
        for thread in self._threads:
            thread.start()
        return self

    def __exit__(self, *unused):
        self._end.set()
        for thread in self._threads:
            thread.join()

    def wait_for_more(self, count):
        before = dict(self.counts)
        until(lambda: all(self.counts[name] >= before[name] + count for name in before), f"{count} more queries", 60)

    def _run(self, agent):
        while not self._end.wait(self.interval):
            asked = time.strftime("%T")
            try:
                got = set(wire.addresses(agent.ports["dns"], self.name, seconds=20))
            except OSError as error:
                got = f"{error}"
            self.counts[agent.name] += 1
            if got != self.right:
                self.wrong.append((asked, agent.name, got))


def register(agent, service, address, port=80, check=None):
    body = {"Name": service, "ID": f"{service}-{address}", "Address": address, "Port": port}
    if check:
        body["Check"] = check
    status, said = agent.ask("PUT", "/v1/agent/service/register", body)
    assert status == 200, (status, said)


class ClientAgents(unittest.TestCase):
    def wait_addresses(self, datacenter, agents, name, right, what):
        def fits():
            return all(set(wire.addresses(agent.ports["dns"], name, seconds=20)) == right
                       for agent in agents)
        until(fits, what, 60)

    def test_what_is_registered_at_one_is_answered_by_all(self):
        with Cluster.datacenter() as dc:
            one, two = dc.clients
            register(one, "web", "10.1.1.1")
            register(two, "web", "10.1.1.2")
            self.wait_addresses(dc, dc.clients + dc.servers, "web.service.consul", RIGHT, "web")
            # Reads and writes of the HTTP API, by each mode.
            self.assertEqual(one.catalog_register("external", 99, node="outside"), 200)
            for agent in dc.clients + dc.servers:
                for mode in ("consistent", ""):
                    self.assertEqual(agent.port_of("external", mode), 99, (agent.name, mode))
            reply = two.ask("GET", "/v1/catalog/service/external?stale")
            status, headers = reply.status, reply.headers
            self.assertEqual(status, 200)
            self.assertEqual(headers["x-consul-knownleader"], "true")
            until(lambda: int(two.ask("GET", "catalog/service/external?stale").headers["x-consul-lastcontact"]) < 5000,
                  "a recent contact")
            until(lambda: two.leader() == dc.wait_leader().raft_address, "the leader at a client")
            # Its server tells it once in a second, and may have been new itself when it last did.
            peers = sorted(server.raft_address for server in dc.servers)
            until(lambda: sorted(two.get("/v1/status/peers")) == peers, "the servers at a client")
            # A query that waits at one is answered by a change at the other.
            index = int(headers["x-consul-index"])
            woken = []
            waiter = threading.Thread(target=lambda: woken.append(two.ask(
                "GET", f"/v1/catalog/service/external?index={index}&wait=10m")))
            waiter.start()
            self.assertEqual(one.catalog_register("external", 100, node="outside"), 200)
            waiter.join()
            self.assertIn(b'"ServicePort":100', woken[0].body)
            # Nodes of clients are in the catalog and healthy.
            nodes = {node["Node"] for node in one.get("/v1/catalog/nodes")}
            self.assertLessEqual({agent.name for agent in dc.clients + dc.servers}, nodes)
            status, said = one.ask("PUT", "/v1/agent/service/deregister/web-10.1.1.1")
            self.assertEqual((status, said), (200, ""))
            self.wait_addresses(dc, dc.clients, "web.service.consul", {"10.1.1.2"}, "one less")

    def test_whoever_is_killed_leaves_dns_everywhere_and_comes_back(self):
        key = base64.b64encode(bytes(range(32))).decode()
        config = {"encrypt": key, "gossip_lan": {"profile": "lan"}}
        with Cluster.datacenter(config=config) as dc:
            agents = dc.servers + dc.clients
            right = {f"10.7.0.{i}" for i in range(len(agents))}
            for i, agent in enumerate(agents):
                register(agent, "everywhere", f"10.7.0.{i}")
            self.wait_addresses(dc, agents, "everywhere.service.consul", right, "all of them")
            for i, agent in enumerate(agents):
                others = [other for other in agents if other is not agent]
                agent.kill()
                self.wait_addresses(dc, others, "everywhere.service.consul",
                                    right - {f"10.7.0.{i}"}, f"{agent.name} has gone")
                agent.start()
                self.wait_addresses(dc, agents, "everywhere.service.consul", right,
                                    f"{agent.name} is back")

    def test_answers_go_on_while_servers_are_killed_and_when_none_is_left(self):
        with Cluster.datacenter() as dc:
            one, two = dc.clients
            register(one, "web", "10.1.1.1", check={"TTL": "1h", "Status": "passing"})
            register(two, "web", "10.1.1.2")
            self.wait_addresses(dc, dc.clients, "web.service.consul", RIGHT, "web")
            with Asker(dc.clients, "web.service.consul", RIGHT) as asker:
                for server in dc.servers:
                    server.kill()
                    left = dc.wait_leader()
                    dc.wait_ready(dc.clients)
                    self.assertEqual(two.catalog_register(f"after-{server.number}", 1), 200)
                    self.assertEqual(one.port_of(f"after-{server.number}"), 1)
                    server.start()
                    dc.wait_ready()
                images = [client.metric("pharos_replica_images_total") for client in dc.clients]
                for server in dc.servers:
                    server.kill()
                until(lambda: "EDE: 3" in one.dig("web.service.consul").text, "a stale answer")
                asker.wait_for_more(26)
                self.assertGreater(one.metric("pharos_dns_stale_total"), 0)
            self.assertEqual(asker.wrong, [])
            self.assertLessEqual(max(images), 5, "a client goes on where it was, if it can")
            self.assertIsNotNone(left)
            # Reads that are to be new say so, stale ones do not wait.
            self.assertEqual(one.port_of("web", "stale"), 80)
            status, said = one.ask("GET", "/v1/catalog/service/web?consistent")
            self.assertEqual((status, said), (500, "No cluster leader"))
            # What is known of the own node is seen here, though nobody can be told.
            status, _ = one.ask("PUT", "/v1/agent/check/fail/service:web-10.1.1.1")
            self.assertEqual(status, 200)
            self.wait_addresses(dc, [one], "web.service.consul", {"10.1.1.2"}, "withdrawn here")
            self.wait_addresses(dc, [two], "web.service.consul", RIGHT, "not known there")
            for server in dc.servers:
                server.start()
            dc.wait_ready()
            self.wait_addresses(dc, dc.clients + dc.servers, "web.service.consul", {"10.1.1.2"},
                                "everybody is told at last")
            until(lambda: "EDE" not in one.dig("web.service.consul").text, "fresh again")

    def test_a_client_that_starts_without_servers_answers_from_its_copy(self):
        with Cluster.datacenter(1, 1) as dc:
            server, client = dc.servers[0], dc.clients[0]
            self.assertEqual(server.catalog_register("web", 80), 200)
            self.wait_addresses(dc, [client], "web.service.consul", {"10.0.0.1"}, "web")
            client.stop()
            server.kill()
            client.start()
            until(lambda: support.answers(client.ports["dns"]), "DNS")
            reply = client.dig("web.service.consul")
            self.assertEqual(reply.rdata(), ["10.0.0.1"])
            self.assertIn("EDE: 3", reply.text)
            # The same after a copy that was written while it ran.
            server.start()
            dc.wait_ready()
            self.assertEqual(server.catalog_register("written-while-running", 81), 200)
            copy = client.folder / "data" / "replica" / "catalog"
            until(lambda: secured.stores(client, "written-while-running"), "it is written", 60)
            client.kill()
            server.kill()
            client.start()
            until(lambda: support.answers(client.ports["dns"]), "DNS")
            until(lambda: client.dig("written-while-running.service.consul").rdata() ==
                    ["10.0.0.1"], "from disk")
            # A damaged one is none: nothing is answered that may be wrong.
            client.kill()
            octets = bytearray(copy.read_bytes())
            octets[len(octets) // 2] ^= 1
            copy.write_bytes(octets)
            client.start()
            until(lambda: support.answers(client.ports["dns"]), "DNS")
            self.assertEqual(client.dig("web.service.consul").status, "SERVFAIL")
            client.wait_for_log("Ignoring the stored catalog replica")
            server.start()
            dc.wait_ready()
            self.wait_addresses(dc, [client], "web.service.consul", {"10.0.0.1"}, "from the server")

    def test_a_copy_that_is_too_old_is_not_served(self):
        with Cluster.datacenter(1, 1, config={"dns_config": {"max_stale": "4s"}}) as dc:
            server, client = dc.servers[0], dc.clients[0]
            self.assertEqual(server.catalog_register("web", 80), 200)
            self.wait_addresses(dc, [client], "web.service.consul", {"10.0.0.1"}, "web")
            server.kill()
            until(lambda: client.dig("web.service.consul").status == "SERVFAIL", "too old", 60)
            self.assertIn("EDE: 22", client.dig("web.service.consul").text)
            server.start()
            dc.wait_ready()
            self.wait_addresses(dc, [client], "web.service.consul", {"10.0.0.1"}, "served again")


class ClientWithoutACertificate(unittest.TestCase):
    """Its servers have certificates, and it knows their authority alone."""

    def setUp(self):
        folder = tempfile.TemporaryDirectory(prefix="pharos-tls-")
        self.addCleanup(folder.cleanup)
        self.folder = pathlib.Path(folder.name)
        for name in ("ours", "another"):
            self.openssl("req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256",
                         "-nodes", "-days", "2", "-subj", f"/CN={name}", "-keyout", f"{name}.key",
                         "-out", f"{name}.pem")
        self.openssl("req", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
                     "-subj", "/CN=server.dc1.consul", "-keyout", "server.key", "-out", "csr")
        self.openssl("x509", "-req", "-in", "csr", "-CA", "ours.pem", "-CAkey", "ours.key",
                     "-set_serial", "7", "-days", "2", "-out", "server.pem")
        (self.folder / "authorities").mkdir()
        (self.folder / "authorities" / "ours.pem").write_bytes((self.folder / "ours.pem").read_bytes())

    def openssl(self, *arguments):
        subprocess.run(["openssl", *arguments], check=True, capture_output=True, cwd=self.folder)

    def path(self, name):
        return str(self.folder / name)

    def test_it_speaks_tls_all_the_same(self):
        with Cluster.of_servers(1, config={
                "ca_file": self.path("ours.pem"), "cert_file": self.path("server.pem"),
                "key_file": self.path("server.key"), "verify_outgoing": True}) as cluster:
            self.assertEqual(cluster[0].catalog_register("web", 1), 200)
            works = [
                {"ca_file": self.path("ours.pem"), "verify_outgoing": True},
                {"ca_path": self.path("authorities"), "verify_outgoing": True},
                {"tls": {"defaults": {"ca_file": self.path("ours.pem"), "verify_outgoing": True},
                         "internal_rpc": {"verify_server_hostname": True}}},
                {},  # Until the server verifies who comes, TLS is the client's choice.
            ]
            for settings in works:
                with self.subTest(settings=settings):
                    client = self.client(cluster, settings)
                    until(lambda client=client: client.dig("web.service.consul").answer,
                                 "the client answers from its server")
                    client.stop()
            fails = [
                ({"ca_file": self.path("another.pem"), "verify_outgoing": True}, "another authority"),
                ({"verify_outgoing": True}, "the system's authorities"),
            ]
            for settings, shows in fails:
                with self.subTest(shows=shows):
                    client = self.client(cluster, settings)
                    what = f"The server at {cluster[0].raft_address} is unavailable"
                    until(lambda client=client, what=what: what in client.log(), "it says so")
                    self.assertEqual(client.dig("web.service.consul").status, "SERVFAIL")
                    client.stop()

    def client(self, cluster, settings):
        ports = dict(zip(["dns", "http", "server"], support.free_ports(3)))
        client = cluster.add_on_ports(len(cluster.agents), ports, [cluster[0].raft_address], 0,
                                {"server": False, **settings})
        cluster.servers.append(client)
        client.start()
        until(lambda: support.answers(client.ports["dns"]), "the client answers, whatever it says")
        return client


if __name__ == "__main__":
    support.main()
