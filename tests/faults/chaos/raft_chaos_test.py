"""Three servers under load while one after the other is killed, paused or stopped: nothing that was
acknowledged is lost, reads are linearizable, indexes never go back, and DNS is answered all the time.

PHAROS_KILLS says how often the leader is killed (4 unless given; 50 is the whole trial)."""
import os
import random
import signal
import socket
import subprocess
import sys
import threading
import time
import unittest

from tests import support
from tests.support import Cluster, until
from tests.support.linearizable import NEVER, Operation, is_linearizable

KILLS = int(os.environ.get("PHAROS_KILLS", "4"))
WRITERS = 16
SHARED_KEYS = 2
HANG_SECONDS = 60
QUERY = (b"\x12\x34\x01\x00\x00\x01\x00\x00\x00\x00\x00\x00"
         b"\x03dns\x07service\x06consul\x00\x00\x21\x00\x01")


class Load:
    """Clients of all kinds, each in a thread, until `stop`."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.stopping = threading.Event()
        self.lock = threading.Lock()
        self.faults = []
        self.acknowledged = [0] * WRITERS
        self.attempted = [0] * WRITERS
        self.counts = {"acknowledged": 0, "failed": 0, "reads": 0, "dns": 0}
        self.histories = [[] for _ in range(SHARED_KEYS)]
        self.next_value = 0
        self.dns_answers = {server.name: 0 for server in cluster}
        self.killed = set()  # Processes, from just before their end.
        self.local = threading.local()
        jobs = [(self.write_own, i) for i in range(WRITERS)]
        jobs += [(self.use_shared, i % SHARED_KEYS) for i in range(4)]
        jobs += [(self.ask_dns, server) for server in cluster]
        jobs += [(self.watch_index, server) for server in cluster]
        self.threads = [threading.Thread(target=self.run, args=(number, *job)) for number, job in enumerate(jobs)]
        for thread in self.threads:
            thread.start()

    def run(self, number, job, argument):
        self.local.random = random.Random(f"{support.seed()} {number}")
        try:
            job(argument)
        except Exception as error:  # Said at the end, by the test.
            self.fault(f"{job.__name__}: {error!r}")

    def fault(self, text):
        with self.lock:
            self.faults.append(text)
        self.stopping.set()

    def count(self, what):
        with self.lock:
            self.counts[what] += 1

    def wait_for_writes(self, count):
        wanted = self.counts["acknowledged"] + count
        until(lambda: self.stopping.is_set() or self.counts["acknowledged"] > wanted, "changes are accepted", HANG_SECONDS)

    def wait_for_dns(self, server):
        """Until it has answered another query, and so all before that."""
        before = self.dns_answers[server.name]
        until(lambda: self.stopping.is_set() or self.dns_answers[server.name] > before, f"{server.name} answers DNS", HANG_SECONDS)

    def kill(self, server):
        self.wait_for_dns(server)
        self.killed.add(server.process)
        server.kill()

    def some_server(self):
        running = self.cluster.running()
        return self.local.random.choice(running) if running else None

    def write_own(self, number):
        """A register that nobody else writes: what is read is what was last acknowledged, or tried
        later."""
        key = f"own-{number}"
        while not self.stopping.is_set():
            server = self.some_server()
            value = self.attempted[number] % 65000 + 1
            self.attempted[number] = value
            try:
                if server and server.catalog_register(key, value, node=f"node-{number}") == 200:
                    self.acknowledged[number] = value
                    self.count("acknowledged")
                    if self.local.random.random() < 0.2:
                        self.check_own(number, key)
                    continue
            except OSError:
                pass
            self.count("failed")
            self.stopping.wait(0.02)

    def check_own(self, number, key):
        server = self.some_server()
        low = self.acknowledged[number]
        try:
            value = server.port_of(key) if server else low
        except OSError:
            return
        self.count("reads")
        if value is None or not low <= value <= self.attempted[number]:
            self.fault(f"{key} is {value}; {low} was acknowledged, {self.attempted[number]} tried")

    def use_shared(self, key):
        history = self.histories[key]
        while not self.stopping.is_set():
            if len(history) > 250:
                return
            server = self.some_server()
            if server is None:
                self.stopping.wait(0.05)
                continue
            begun = time.monotonic()
            if self.local.random.random() < 0.5:
                with self.lock:
                    self.next_value += 1
                    value = self.next_value
                try:
                    status = server.catalog_register(f"shared-{key}", value, node=f"shared-{key}")
                except OSError:
                    status = 0
                # Of a refusal nobody knows here what stands behind it.
                ended = time.monotonic() if status == 200 else NEVER
                operation = Operation(True, value, begun, ended)
            else:
                try:
                    value = server.port_of(f"shared-{key}")
                except OSError:
                    continue
                operation = Operation(False, value, begun, time.monotonic())
            with self.lock:
                history.append(operation)
            self.stopping.wait(self.local.random.random() * 0.4)

    def ask_dns(self, server):
        """Whoever has answered once and lives on answers each query."""
        while not self.stopping.is_set():
            process = server.process
            with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as asker:
                asker.settimeout(0.1)
                asker.connect(("127.0.0.1", server.ports["dns"]))
                ready = waits = False
                while not self.stopping.is_set() and process and process not in self.killed:
                    try:
                        if not waits:
                            asker.send(QUERY)
                        answer = asker.recv(4096)
                    except TimeoutError:
                        waits = True  # If the answer never comes, wait_for_dns() fails.
                        continue
                    except OSError:
                        waits = False
                        if ready and process not in self.killed:
                            self.fault(f"{server.name} refused a DNS query")
                            return
                        time.sleep(0.02)
                        continue
                    waits = False
                    if process in self.killed:
                        break  # Its successor may have answered.
                    if answer[3] & 15 == 0 and answer[7] > 0:
                        ready = True
                        self.dns_answers[server.name] += 1
                        self.count("dns")
                    elif ready:
                        self.fault(f"{server.name} answered {answer!r} at {time.strftime('%T')}")
                    time.sleep(0.005)
            self.stopping.wait(0.05)

    def watch_index(self, server):
        last, indexed = 0, None
        while not self.stopping.is_set():
            process = server.process
            try:
                headers = server.ask("GET", "/v1/catalog/services?stale").headers
                index = int(headers["x-consul-index"])
            except (OSError, KeyError):
                self.stopping.wait(0.05)
                continue
            # A server that was killed starts with its last snapshot and comes up to the others.
            if process is None or process in self.killed:
                continue
            if process is not indexed:
                indexed, last = process, 0
            if index < last:
                self.fault(f"{server.name} went from index {last} back to {index}")
            last = index
            self.stopping.wait(0.03)

    def stop(self):
        self.stopping.set()
        for thread in self.threads:
            thread.join()


class Chaos(unittest.TestCase):
    def end(self, cluster, load):
        cluster.wait_ready(seconds=30)
        for server in cluster:
            load.wait_for_dns(server)
        load.stop()
        self.assertEqual(load.faults, [])
        for number in range(WRITERS):
            for server in cluster:
                value = server.port_of(f"own-{number}")
                self.assertGreaterEqual(value or 0, load.acknowledged[number], server.name)
                self.assertLessEqual(value or 0, load.attempted[number], server.name)
        for key, history in enumerate(load.histories):
            final = cluster[0].port_of(f"shared-{key}")
            now = time.monotonic()
            self.assertTrue(is_linearizable([*history, Operation(False, final, now, now)]), history)
        print(f"  {load.counts}")

    def test_the_leader_is_killed_again_and_again(self):
        with Cluster.of_servers(3) as cluster:
            self.assertEqual(cluster[0].catalog_register("dns", 1), 200)
            load = Load(cluster)
            try:
                gaps, chance = [], random.Random(support.seed())
                for _ in range(KILLS):
                    if load.stopping.is_set():
                        break
                    leader = cluster.wait_leader()
                    load.kill(leader)
                    began = time.monotonic()
                    load.wait_for_writes(WRITERS)
                    gaps.append(time.monotonic() - began)
                    leader.start()
                    cluster.wait_ready(seconds=30)
                    load.wait_for_writes(chance.randrange(10 * WRITERS))
                gaps.sort()
                print(f"  {len(gaps)} kills; until {WRITERS} more changes were acknowledged: median "
                      f"{gaps[len(gaps) // 2]:.2f} s, longest {gaps[-1]:.2f} s")
                self.end(cluster, load)
            finally:
                load.stop()

    def test_all_are_killed_and_some_are_paused(self):
        with Cluster.of_servers(3) as cluster:
            self.assertEqual(cluster[0].catalog_register("dns", 1), 200)
            load = Load(cluster)
            try:
                load.wait_for_writes(10 * WRITERS)
                paused = cluster.wait_leader()
                other = next(server for server in cluster if server is not paused)
                paused.signal(signal.SIGSTOP)
                until(lambda: other.leader() not in ("", paused.raft_address) and other.catalog_register("meanwhile", 1) == 200,
                      "another leader accepts a change", HANG_SECONDS)
                paused.signal(signal.SIGCONT)
                load.wait_for_writes(10 * WRITERS)
                cluster.wait_ready(seconds=30)
                for server in cluster:
                    load.kill(server)
                for server in cluster:
                    server.start()
                cluster.wait_ready(seconds=30)
                load.wait_for_writes(10 * WRITERS)
                self.end(cluster, load)
            finally:
                load.stop()

    def test_a_leader_that_is_cut_off_is_replaced_and_found_again(self):
        if not support.is_real_root() or subprocess.run(
                ["unshare", "-n", "-m", "ip", "link", "add", "name", "probe", "type", "bridge"],
                stderr=subprocess.DEVNULL, check=False).returncode != 0:
            self.skipTest("network namespaces and bridges take root")
        done = subprocess.run(["unshare", "-n", "-m", sys.executable, "-m", "tests.faults.chaos.cut_off"],
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
        self.assertEqual(done.returncode, 0, done.stdout)
        print(done.stdout)


if __name__ == "__main__":
    support.main()
