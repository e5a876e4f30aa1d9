"""examples/client, built with the client of the package libpharos-dev: it registers, finds itself, and
leaves."""
import os
import pathlib
import subprocess
import tempfile
import unittest

from tests import support
from tests.support import Agent, machine

EXAMPLE = support.ROOT / "examples" / "client"


def run(*command, **options):
    done = subprocess.run([str(part) for part in command], stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, text=True, check=False, **options)
    if done.returncode != 0:
        raise AssertionError(f"{command} ended with {done.returncode}:\n{done.stdout[-5000:]}")
    return done.stdout


class ClientBuilds(unittest.TestCase):
    def setUp(self):
        folder = tempfile.TemporaryDirectory(prefix="pharos-client-")
        self.addCleanup(folder.cleanup)
        self.folder = pathlib.Path(folder.name)

    def try_it(self, program):
        # The agent's gRPC port is the one that programs ask unless told otherwise.
        with Agent({"ports": {"grpc": 8502}}) as agent:
            for _ in range(20):  # Its registration and its watch must not race.
                self.assertEqual(run(program), "127.0.0.1:8080\n")
            self.assertEqual(agent.dig("hello.service.consul").status, "NXDOMAIN")

    def test_with_the_package(self):
        package = self.folder / "package"
        run("dpkg-deb", "-x", machine.packages()["libpharos-dev"], package)
        found = next(package.glob("usr/lib/*/pkgconfig"))
        flags = run("pkg-config", "--define-variable=prefix=" + str(package / "usr"), "--cflags",
                    "--libs", "pharos-client", env={**os.environ, "PKG_CONFIG_PATH": str(found)})
        run(os.environ.get("CXX", "g++"), "-std=c++20", EXAMPLE / "hello.cc", "-o", self.folder / "program", *flags.split())
        self.try_it(self.folder / "program")
        self.assertTrue((package / "usr/share/pharos/proto/discovery.proto").is_file())


if __name__ == "__main__":
    support.main()
