"""The procedures of docs/guides/recovery.md, each after the fault that it is for."""
import shutil
import signal
import struct
import zlib

from tests import support
from tests.support import namespace, until
from tests.support.guide import Guide
from tests.support.guide_cluster import ADDRESS, NAME, GuideTest, shell
from tests.support.secured import MANAGER, deny, must

GUIDE = Guide("recovery")


def edit_snapshot(server, old, new):
    """Replaces bytes in a stopped server's snapshots, and corrects their checksums (cluster/raft/state/image_file.h)."""
    for path in (server.folder / "data/raft/log").glob("snapshot-*[0-9]"):
        image = bytearray(path.read_bytes().replace(old, new))
        offset = 16
        while (size := struct.unpack_from(">I", image, offset)[0]) != 0xffffffff:
            struct.pack_into(">I", image, offset + 4, zlib.crc32(image[offset + 8:offset + 8 + size]))
            offset += 8 + size
        path.write_bytes(image)


class Recovery(GuideTest):
    def status(self, agent):
        return agent.cli("status", f"-token={MANAGER}", one_line=True)[1]

    def test_back_up_and_restore(self):
        self.follow(GUIDE.section("Back up and restore"), shell(self.client))

    def test_lost_quorum(self):
        survivor, *lost = self.servers

        def lose_two_servers():
            for server in lost:
                server.kill()

        def return_with_another_history():
            until(lambda: must(self.client, "PUT", "kv/owner", "survivor"), "the client follows the recovered server", 60)
            survivor.signal(signal.SIGSTOP)
            for server in lost:
                server.start()
            until(lambda: must(lost[0], "PUT", "kv/owner", "returned"), "they form a quorum", 60)
            survivor.signal(signal.SIGCONT)
            for server in lost:
                until(lambda: "it was recovered from this cluster" in self.status(server), f"{server.name} says so", 60)
                until(lambda: must(server, "PUT", "kv/owner", "returned"), "nobody leaves a cluster that has a quorum", 60)

        def all_have_the_survivors_write():
            for agent in *self.servers, self.client:
                self.assertEqual(agent.get("kv/owner?stale&raw", MANAGER), "survivor")
        self.follow(GUIDE.section("Lost quorum"), {"survivor": shell(survivor), "former": [shell(server) for server in lost]},
                    fault=lose_two_servers, steps={"mv ": return_with_another_history}, invariants=[all_have_the_survivors_write])

    def test_a_former_server_without_a_quorum_follows_the_recovered_cluster(self):
        survivor, former, _ = self.servers
        for server in self.servers:
            server.kill()
        self.assertEqual(survivor.cli("operator", "raft", "recover", "-data-dir", str(survivor.folder / "data"), "-yes")[0], 0)
        survivor.start()
        until(lambda: must(self.client, "PUT", "kv/owner", "survivor"), "the client follows the recovered server", 60)
        for _ in "first start", "restart":
            former.start()
            until(lambda: "recovered without it" in self.status(former), "it stands down", 60)
            until(lambda: former.get("kv/owner?raw", MANAGER) == "survivor", "it serves the recovered data", 60)
            self.assertEqual(former.ask("GET", "status/ready").status, 503)
            former.stop()

    def test_loss_of_all_servers(self):
        first = shell(self.servers[0])
        first.run("pharos snapshot save backup.pharos")

        def start_empty_servers():
            for server in self.servers:
                server.kill()
                shutil.rmtree(server.folder / "data")
            for server in self.servers:
                server.start(acl=deny(agent=MANAGER, dns=MANAGER))
            until(lambda: "lacks this agent's ACL tokens" in self.status(self.client), "the client meets the new cluster", 60)
            until(lambda: "Stale Answer" in self.client.dig(NAME).text, "its answers are marked")

        def is_fresh():
            self.assertNotIn("Stale Answer", self.client.dig(NAME).text)
        self.follow(GUIDE.section("Loss of all servers"), first, fault=start_empty_servers, invariants=[is_fresh])

    def test_corrupted_data(self):
        damaged = self.servers[1]

        def damage():
            damaged.stop()
            for path in (damaged.folder / "data/raft").rglob("server.json"):
                path.write_bytes(b"\xff" * 32)
            damaged.start()
            until(lambda: "its data are damaged" in self.status(damaged), "it says so")
        self.follow(GUIDE.section("Corrupted data"), shell(damaged), fault=damage)

    def test_a_server_that_differs_fetches_the_leaders_data(self):
        for server in self.servers:
            server.may_diverge = True
        odd = self.servers[2]
        odd.stop()
        edit_snapshot(odd, ADDRESS.encode(), b"192.0.2.8")
        odd.start()
        until(lambda: "This server has diverged" in odd.log(), "it notices")
        until(lambda: self.running_servers_are_the_healthy_voters() is self.nothing_is_lost() is None, "it is repaired", 60)
        self.assertTrue((odd.folder / "data/raft/log.old").is_dir())
        for server in self.servers[:2]:
            self.assertNotIn("has diverged", server.log())


if __name__ == "__main__":
    namespace.enter()
    support.main()
