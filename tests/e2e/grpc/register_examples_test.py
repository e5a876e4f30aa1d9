"""Programs that register themselves, in each language as docs/reference/grpc.md tells to start them."""
import os
import pathlib
import re
import shutil
import signal
import socket
import subprocess
import tempfile
import time
import unittest

from tests import support
from tests.support import Agent, npm_client, until

# Packages, which scripts/test has fetched, and what is compiled are kept from run to run.
FOLDER = npm_client.EXAMPLES
LANGUAGES = ["Python", "Node", "Go"]
# Set for the programs themselves: nothing listens there, so one that uses it never registers.
DEAD_PROXY = "http_proxy=http://127.0.0.1:9 https_proxy=http://127.0.0.1:9 no_proxy= NO_PROXY="


def commands(language):
    """The shell commands behind the name of the language."""
    text = (support.ROOT / "docs" / "reference/grpc.md").read_text()
    return re.search(rf"^\*\*{language}\*\*.*?^```sh\n(.*?)^```", text, re.M | re.S)[1]


def cpp_program():
    text = (support.ROOT / "docs" / "reference/grpc.md").read_text()
    return re.search(r"^\*\*C\+\+\*\*.*?^```cpp\n(.*?)^```", text, re.M | re.S)[1]


class Program:
    """Follows the manual as far as `orders 8080`, with an agent that it is told, for use in `with`."""

    def __init__(self, language, agent):
        script = commands(language).replace(" orders 8080", f" {language.lower()} 8080 {agent}")
        *before, last = script.strip().split("\n")
        self.process = subprocess.Popen(
            ["bash", "-ec", "\n".join([*before, f"export {DEAD_PROXY}", "exec " + last])], cwd=FOLDER,
            stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, start_new_session=True,
            env={**os.environ, "npm_config_audit": "false", "npm_config_fund": "false"})

    def __enter__(self):
        return self

    def __exit__(self, *unused):
        if self.process.poll() is None:
            os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()


class Port:
    """Where an agent is away: connections are refused, but while it is waited for one."""

    def __init__(self):
        self.port, = support.free_ports(1)
        self.address = f"127.0.0.1:{self.port}"

    def wait_for_a_try(self, seconds=60):
        """The seconds until somebody connects, which is ended."""
        began = time.monotonic()
        with socket.create_server(("127.0.0.1", self.port)) as listener:
            listener.settimeout(seconds)
            listener.accept()[0].close()
        return time.monotonic() - began


class RegisterExamples(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        for part in ("examples/grpc-python", "examples/grpc-node", "examples/grpc-go", "proto"):
            shutil.copytree(support.ROOT / part, FOLDER / part, dirs_exist_ok=True)
        cls.agent = Agent()
        cls.agent.__enter__()
        cls.addClassCleanup(cls.agent.__exit__)

    def named(self, service):
        return self.agent.dig(f"{service}.service.consul").rdata() == ["127.0.0.1"]

    def test_each_is_in_dns_while_it_runs(self):
        for language in LANGUAGES:
            with self.subTest(language):
                with Program(language, f"127.0.0.1:{self.agent.ports['grpc']}") as program:
                    until(lambda: self.named(language) or program.process.poll(), "it is in DNS", 300, strict=True)
                    self.assertTrue(self.named(language))
                until(lambda: not self.named(language), "it is gone from DNS", 300, strict=True)

    def test_each_is_back_soon_after_its_agent(self):
        for language in LANGUAGES:
            port = Port()
            with self.subTest(language), Program(language, port.address):
                port.wait_for_a_try(300)  # It may have to be compiled.
                # Who looks every few seconds only is late after one of the outages.
                for outage in range(6):
                    time.sleep(2 + outage / 3)
                    self.assertLess(port.wait_for_a_try(), 2.5)

    def test_the_program_in_cpp_compiles_and_registers(self):
        with tempfile.TemporaryDirectory(prefix="pharos-cpp-") as folder:
            source = pathlib.Path(folder) / "main.cc"
            source.write_text(cpp_program().replace(
                "registration({},", '''registration({{"127.0.0.1:%d"}, nullptr},''' %
                self.agent.ports["grpc"]))
            flags = subprocess.run(["pkg-config", "--cflags", "--libs", "grpc++", "protobuf"],
                                   check=True, capture_output=True, text=True).stdout.split()
            subprocess.run(["g++", "-std=c++20", "-O0", f"-I{support.ROOT}/client", str(source),
                            str(support.BUILD / "client" / "libpharos-client.a"), *flags, "-o",
                            f"{folder}/program"], check=True)
            process = subprocess.Popen([f"{folder}/program"])
            try:
                until(lambda: self.named("orders") or process.poll() is not None, "it is gone from DNS", 300, strict=True)
                self.assertIsNone(process.poll())
            finally:
                process.kill()
                process.wait()
            until(lambda: not self.named("orders"), "it is gone from DNS", 300, strict=True)


if __name__ == "__main__":
    support.main()
