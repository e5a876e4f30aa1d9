"""The example in examples/three-services, as its README tells it."""
import json
import os
import re
import subprocess
import unittest
import urllib.error
import urllib.request

from tests import support
from tests.support import until

RUN = support.ROOT / "examples" / "three-services" / "run.py"


class ThreeServices(unittest.TestCase):
    def setUp(self):
        self.ports = support.free_ports(6)
        # Nothing listens there, so whatever uses the proxy fails.
        proxy = {"http_proxy": "http://127.0.0.1:9", "no_proxy": "", "NO_PROXY": ""}
        self.run = subprocess.Popen([RUN, support.PHAROS, *map(str, self.ports)], text=True, env=os.environ | proxy,
                                    stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        self.addCleanup(self.stop)
        self.processes = {}
        for line in self.run.stdout:
            if started := re.match(r"(\S+) started with PID (\d+)", line):
                self.processes[started[1]] = int(started[2])
            if len(self.processes) == 4:
                break

    def stop(self):
        self.run.terminate()
        self.run.communicate(timeout=support.STOP_SECONDS)

    def ask_web(self):
        """What web says; None while something on the way does not answer."""
        try:
            with urllib.request.urlopen(f"http://127.0.0.1:{self.ports[2]}/", timeout=20) as reply:
                return json.load(reply)
        except (urllib.error.URLError, ConnectionError):
            return None

    def stock_ports(self):
        try:
            reply = support.dig(self.ports[1], "stock.service.consul", "SRV")
        except AssertionError:
            return []  # The agent is not there yet.
        return [int(rdata.split()[2]) for rdata in reply.rdata()]

    def test_traffic_moves_to_the_instance_that_is_left(self):
        first, second = self.ports[4:]
        until(lambda: self.stock_ports() == sorted([first, second]),
                   "both instances of stock are well", strict=True)
        answer = until(self.ask_web, "web gets an answer through orders from stock", strict=True)
        self.assertEqual(answer["then"]["service"], "orders")
        self.assertEqual(answer["then"]["then"]["service"], "stock")

        subprocess.run(["kill", str(self.processes[f"stock-{first}"])], check=True)
        until(lambda: self.stock_ports() == [second], "the instance has left DNS", strict=True)
        answer = until(self.ask_web, "web gets an answer again", strict=True)
        self.assertEqual(answer["then"]["then"]["instance"], f"stock-{second}")

        subprocess.run(["kill", str(self.processes[f"stock-{second}"])], check=True)
        until(lambda: support.dig(
            self.ports[1], "stock.service.consul", "SRV").status == "NXDOMAIN", "the name is gone", strict=True)
        self.assertIsNone(self.ask_web())


if __name__ == "__main__":
    support.main()
