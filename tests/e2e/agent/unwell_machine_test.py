"""Agents on machines that are not well: disks that are full or take nothing, few file descriptors. An
agent is its node's resolver, so it comes up and answers whatever else is broken."""
import base64
import contextlib
import os
import pathlib
import signal
import socket
import subprocess
import tempfile
import unittest

from tests import support
from tests.support import Agent, Cluster, namespace, until
from tests.support.disks import fill


@contextlib.contextmanager
def disk(options):
    """A directory on a disk of its own."""
    with tempfile.TemporaryDirectory(prefix="pharos-disk-") as folder:
        subprocess.run(["mount", "-t", "tmpfs", "-o", options, "none", folder], check=True)
        try:
            yield pathlib.Path(folder)
        finally:
            subprocess.run(["umount", "-l", folder], check=True)


def troubles(agent):
    return agent.get("/v1/agent/self")["Stats"].get("troubles", {})


class Disks(unittest.TestCase):
    def client(self, cluster, data_dir):
        """An agent in client mode that keeps its data there; not started."""
        ports = dict(zip(["dns", "http", "server"], support.free_ports(3)))
        join = [server.raft_address for server in cluster.servers if server.process]
        client = cluster.add_on_ports(len(cluster.agents), ports, join, 0,
                                {"server": False, "data_dir": str(data_dir)})
        cluster.servers.append(client)
        return client

    def test_a_client_answers_without_a_disk_to_write_to(self):
        with Cluster.of_servers(1) as cluster:
            self.assertEqual(cluster[0].catalog_register("web", 1), 200)
            with disk("size=1m,ro") as read_only, disk("size=1m") as full:
                fill(full)
                for folder in (read_only, full / "data"):
                    with self.subTest(folder=folder):
                        client = self.client(cluster, folder)
                        client.start()
                        until(lambda client=client: client.dig("web.service.consul").answer,
                                     "the client answers")
                        self.assertIn("Cannot save the node ID", troubles(client))
                        client.wait_for_log("Cannot save the node ID")
                        said = client.log().count("Cannot save the node ID")
                        self.assertEqual(said, 1, client.log())
                        first = client.get("/v1/agent/self")["Config"]["NodeID"]
                        client.kill()
                        client.start()
                        until(lambda client=client: client.dig("web.service.consul").answer,
                                     "the client answers again")
                        self.assertEqual(client.get("/v1/agent/self")["Config"]["NodeID"], first)
                        client.stop()

    def test_what_the_disk_does_not_take_is_registered_and_stored_later(self):
        with disk("size=4m") as folder, Cluster.of_servers(1) as cluster:
            client = self.client(cluster, folder / "data").start()
            until(client.is_ready, "the client answers")
            ballast = fill(folder)
            # Larger than the space that other writes may free.
            late = {"Name": "late", "Meta": {f"key{number}": "x" * 500 for number in range(60)}}
            status, said = client.ask("PUT", "/v1/agent/service/register", late)
            self.assertEqual(status, 500)
            self.assertIn("No space left on device", said)
            until(lambda: cluster[0].dig("late.service.consul").answer, "it resolves")
            ballast.unlink()
            until(lambda: client.metric("pharos_disk_queued_writes") == 0, "it is stored")
            client.kill()
            client.start()
            until(client.is_ready, "the client answers again")
            self.assertIn("late", client.get("/v1/agent/services"))

    def test_a_server_that_has_lost_its_identity_answers_from_the_others(self):
        with Cluster.of_servers(3) as cluster:
            self.assertEqual(cluster[0].catalog_register("web", 1), 200)
            server = cluster[2]
            server.kill()
            raft = server.folder / "data" / "raft"
            for identity in raft.rglob("server.json"):
                identity.write_bytes(bytes(32))
            (server.folder / "data" / "node-id").write_bytes(b"")
            server.start()
            until(lambda: server.dig("web.service.consul").answer, "it answers")
            damaged, = (what for what in troubles(server) if "data are damaged" in what)
            self.assertIn("server.json", troubles(server)[damaged])
            server.stop()
            raft.rename(server.folder / "damaged")
            server.start()
            until(lambda: cluster.voters(cluster[0]) == ["server-0", "server-1", "server-2"],
                         "it votes again", 40)

    def test_damaged_gossip_keys_do_not_keep_an_agent_down(self):
        # Without `encrypt` nobody is joined, and nothing is said in clear.
        for key in (base64.b64encode(bytes(32)).decode(), ""):
            with self.subTest(key=key), Cluster.of_servers(1, start=False, gossip=True,
                                                        config={"encrypt": key}) as cluster:
                serf = cluster[0].folder / "data" / "serf"
                serf.mkdir(parents=True)
                (serf / "local.keyring").write_bytes(b"")
                cluster[0].start()
                cluster.wait_ready()
                pool = cluster[0].get("/v1/agent/self")["Stats"]["serf_lan"]
                self.assertEqual(pool["encrypted"], "true")
                self.assertIn("The gossip keyring is damaged", str(troubles(cluster[0])))

    def test_a_server_without_room_follows_the_leader_until_it_has_some(self):
        with Cluster.of_servers(1) as cluster, disk("size=64m") as folder:
            self.assertEqual(cluster[0].catalog_register("web", 1), 200)
            ballast = fill(folder)
            late = cluster.add_server()
            config = (late.folder / "config.json").read_text()
            (late.folder / "config.json").write_text(
                config.replace(str(late.folder / "data"), str(folder / "data")))
            late.start()
            until(lambda: late.dig("web.service.consul").answer, "it answers")
            self.assertRegex(troubles(late)["Cannot write the Raft log to disk"], f"{folder}/data.*No space left on device")
            self.assertEqual(cluster.voters(cluster[0]), ["server-0"])
            ballast.unlink()
            until(lambda: cluster.voters(cluster[0]) == ["server-0", "server-1"],
                         "it joins the cluster", 40)
            until(lambda: troubles(late) == {}, "all is stored")

    def test_a_leader_without_room_hands_the_lead_over(self):
        with contextlib.ExitStack() as disks:
            folders = [disks.enter_context(disk("size=80m")) for _ in range(3)]
            with Cluster.of_servers(3, start=False) as cluster:
                for server, folder in zip(cluster, folders):
                    path = server.folder / "config.json"
                    path.write_text(path.read_text().replace(str(server.folder / "data"),
                                                             str(folder / "data")))
                    server.start()
                cluster.wait_ready()
                self.assertEqual(cluster[0].catalog_register("web", 1), 200)
                full = cluster.wait_leader()
                ballast = fill(folders[full.number])
                other = cluster[(full.number + 1) % 3]
                # Uses up the space that the log has reserved.
                padding = {f"padding-{i}": "x" * 500 for i in range(60)}
                number = 0

                def led_by_another():
                    nonlocal number
                    number += 1
                    other.ask("PUT", "/v1/catalog/register", {
                        "Node": f"n-{number % 50}", "Address": "10.0.0.1",
                        "Service": {"Service": "fill", "Port": number, "Meta": padding}})
                    return cluster.leader() not in (full, None)

                until(led_by_another, "another server leads", 60)
                self.assertEqual(other.catalog_register("web", 2), 200)
                self.assertTrue(full.dig("web.service.consul").answer)
                self.assertIn("The disk that holds the Raft log is nearly full", troubles(full))
                ballast.unlink()
                until(lambda: full.port_of("web", "stale") == 2, "it follows", 30)
                until(lambda: troubles(full) == {}, "nothing is amiss", 30)


class Descriptors(unittest.TestCase):
    def test_idle_connections_never_take_what_questions_need(self):
        config = {"limits": {"http_max_conns_per_client": 1000},
                  "dns_config": {"tcp_connections_per_client_max": 1000}}
        with Agent(config, prefix=["prlimit", "--nofile=160:160"]) as agent, \
                contextlib.ExitStack() as held:
            for port in ("dns", "http", "grpc"):
                for _ in range(150):
                    idle = held.enter_context(socket.socket())
                    idle.settimeout(1)
                    with contextlib.suppress(OSError):
                        idle.connect(("127.0.0.1", agent.ports[port]))
            for _ in range(10):
                self.assertEqual(agent.dig("agent-1.node.consul").status, "NOERROR")
                self.assertEqual(agent.dig("agent-1.node.consul", "A", "+tcp").status, "NOERROR")
                self.assertGreater(agent.metric("process_open_fds"), 0)
            # Room was made at once, and not by the timeout of idle connections.
            for name in "pharos_dns_tcp_closed_total", "pharos_http_refused_total":
                self.assertGreater(agent.metric(name + '{reason="connection cap"}'), 0, name)
            agent.wait_for_log("the limit is 160;")
            self.assertGreater(agent.metric("pharos_grpc_connections_refused_total"), 0)
            held.close()
            hello = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + bytes([0, 0, 0, 4, 0, 0, 0, 0, 0])

            def welcome():
                with socket.create_connection(("127.0.0.1", agent.ports["grpc"]), 20) as client:
                    client.sendall(hello)
                    return client.recv(4)[3:] == b"\4"  # SETTINGS, which an HTTP/2 server begins with.

            until(welcome, "gRPC takes clients again", 30)


class Manager:
    """What systemd hears."""

    def __init__(self, folder):
        self.path = f"{folder}/notify"
        self.socket = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self.socket.bind(self.path)
        self.socket.settimeout(20)

    def next(self, *passed_over):
        while True:
            message = self.socket.recv(4096).decode()
            if not message.startswith(passed_over):
                return message


class Systemd(unittest.TestCase):
    def test_it_is_told_of_start_reload_life_and_end(self):
        with tempfile.TemporaryDirectory() as folder:
            manager = Manager(folder)
            prefix = ["env", f"NOTIFY_SOCKET={manager.path}", "WATCHDOG_USEC=300000"]
            with Agent(prefix=prefix) as agent:
                self.assertIn(f"Serving DNS on 127.0.0.1:{agent.dns_port}", manager.next("READY"))
                self.assertEqual(manager.next("STATUS"), "READY=1")
                self.assertEqual(manager.next("STATUS"), "WATCHDOG=1")
                agent.signal(signal.SIGHUP)
                self.assertRegex(manager.next("STATUS", "WATCHDOG"),
                                 "^RELOADING=1\nMONOTONIC_USEC=[0-9]+$")
                self.assertEqual(manager.next("STATUS", "WATCHDOG"), "READY=1")
                agent.process.send_signal(signal.SIGTERM)
                self.assertEqual(manager.next("STATUS", "WATCHDOG"), "STOPPING=1")
                self.assertEqual(agent.wait_exit(), 1)
                self.assertNotIn("did not stop in time", agent.log())

    def test_a_server_that_waits_for_others_is_ready(self):
        with tempfile.TemporaryDirectory() as folder:
            manager = Manager(folder)
            with Cluster.of_servers(1, expect=3, start=False) as cluster:
                cluster[0].env = {"NOTIFY_SOCKET": manager.path}
                cluster[0].start()
                self.assertEqual(manager.next("STATUS"), "READY=1")


class WithoutACluster(unittest.TestCase):
    def test_a_registration_is_answered(self):
        config = {"performance": {"rpc_hold_timeout": "1s"}}
        with Cluster.of_servers(1, expect=2, start=False, config=config) as cluster:
            cluster[0].start()
            until(lambda: cluster[0].leader() == "", "it answers")
            status, _ = cluster[0].ask("PUT", "/v1/agent/service/register", {"Name": "shop"})
            self.assertEqual(status, 200)
            status, body = cluster[0].ask("PUT", "/v1/catalog/register",
                                             {"Node": "n", "Address": "10.0.0.1"})
            self.assertEqual((status, body), (500, "No cluster leader"))


if __name__ == "__main__":
    namespace.enter()
    assert os.geteuid() == 0
    support.main()
