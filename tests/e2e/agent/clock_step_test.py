"""Timeouts do not depend on the wall clock, which a time service may step by hours."""
import concurrent.futures
import email.utils
import pathlib
import time
import unittest

from tests import support
from tests.support import SERVER, Cluster, namespace, until
from tests.support.wall_clock import HOUR, WallClock


class ClockSteps(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster())
        self.clock = WallClock(pathlib.Path(self.cluster.folder, "clock"))
        self.server = self.start("server", "127.0.0.2", **SERVER)
        until(lambda: self.server.get("catalog/service/consul"), "it has registered itself")

    def start(self, name, address, **config):
        agent = self.cluster.add(name, address, **config)
        agent.env = {**self.clock.env, "FAKETIME_NO_CACHE": "1"}
        return agent.start()

    def step(self, agent, seconds):
        self.clock.set(seconds)

        def ahead():
            return email.utils.parsedate_to_datetime(agent.ask("GET", "agent/services").headers["date"]).timestamp() - time.time()
        until(lambda: abs(ahead() - seconds) < 60, "its clock is stepped")

    def test_a_blocking_query_waits_as_long_as_it_asked(self):
        def wait(service, duration):
            index, began = self.server.ask("GET", f"catalog/service/{service}").index, time.monotonic()
            return self.server.get(f"catalog/service/{service}?index={index}&wait={duration}", seconds=60), time.monotonic() - began

        def waiting():
            return self.server.metric("pharos_http_blocking_queries")

        for service, seconds in ("back", -2 * HOUR), ("forward", 2 * HOUR):
            with self.subTest(seconds=seconds), concurrent.futures.ThreadPoolExecutor(2) as pool:
                long = pool.submit(wait, service, "10m")
                until(lambda: waiting() == 1, "the long one waits")
                short = pool.submit(wait, "none", "3s")
                until(lambda: waiting() == 2 or short.done(), "the short one has begun")
                self.step(self.server, seconds)
                self.assertGreater(short.result()[1], 2.9)
                self.server.register(service)
                self.assertTrue(long.result()[0], "the change ends the long one, and not the step")

    def test_a_replica_does_not_expire_early(self):
        client = self.start("client", "127.0.0.3", retry_join=["127.0.0.2"], dns_config={"max_stale": "1h"})
        self.server.register("web", "192.0.2.1")
        until(lambda: client.addresses("web.service.consul"), "the client answers")
        self.server.kill()
        self.step(client, 2 * HOUR)
        until(lambda: "The catalog is stale" in client.log(), "it notices the loss", 60)
        self.assertEqual(client.addresses("web.service.consul"), ["192.0.2.1"])

    def test_a_client_reconnects(self):
        """gRPC's timers, such as its backoff, wait through Abseil, which uses the wall clock."""
        client = self.start("client", "127.0.0.3", retry_join=["127.0.0.2"], catalog_replica="on-demand")
        until(lambda: client.addresses("consul.service.consul"), "the client answers")
        for number, seconds in enumerate((2 * HOUR, -2 * HOUR, 0)):
            self.server.kill()
            until(lambda: client.metric("pharos_replica_connected") == 0, "it notices the loss")
            self.step(client, seconds)
            self.server.start()
            until(lambda: self.server.get("status/leader"), "it leads")
            self.server.register(f"web{number}", "192.0.2.1")
            until(lambda: client.addresses(f"web{number}.service.consul"), f"it answers after a step to {seconds:+} s", 30)


if __name__ == "__main__":
    namespace.enter()
    support.main()
