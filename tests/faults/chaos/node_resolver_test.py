"""Real programs look outside names up through the one `nameserver` of their machine, while recursors die,
restart and change, and the agent itself restarts."""
import itertools
import os
import pathlib
import socket
import subprocess
import sys
import tempfile
import unittest

from tests import support
from tests.support import Agent, askers, namespace, until, upstream, wire

namespace.enter()

SOURCES = {
    "musl.c": """#include <netdb.h>
        int main(int count, char** names) { struct addrinfo* found; return !!getaddrinfo(names[1], 0, 0, &found); }""",
    "look.go": """package main
        import ("net"; "os")
        func main() { if _, failure := net.LookupHost(os.Args[1]); failure != nil { panic(failure) } }""",
    "resolv.conf": "nameserver 127.0.0.1\n", "nsswitch.conf": "hosts: dns\n", "page": "here\n",
    "dhcp.conf": "nameserver 127.0.0.2\nnameserver 127.0.0.3\n"}
PROGRAMS = {
    "getent": "getent hosts NAME",
    "curl": "curl -fsS --noproxy '*' http://NAME/page",
    "apt": "/usr/lib/apt/apt-helper -o Acquire::http::Proxy=DIRECT -o Acquire::Retries=0 -o APT::Sandbox::User=root "
           "download-file http://NAME/page NAME",
    "python": f"""{sys.executable} -c 'import socket; socket.getaddrinfo("NAME", 80)'""",
    "node": """node -e 'require("dns").promises.resolve4("NAME")'""",
    "go": "./look NAME",
    "musl": "./musl NAME"}


class NodeResolver(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        for name, text in SOURCES.items():
            (self.folder / name).write_text(text)
        subprocess.run("musl-gcc -static -o musl musl.c && go build look.go", shell=True, check=True, cwd=self.folder,
                       env={**os.environ, "CGO_ENABLED": "0", "GOCACHE": str(support.ROOT / ".cache" / "go")})
        namespace.add_link()
        for name in "resolv.conf", "nsswitch.conf":
            namespace.put_over(f"/etc/{name}", self.folder / name)
        self.recursors = [self.enterContext(upstream.Upstream(53, f"127.0.0.{last}")) for last in (2, 3, 4)]
        self.enterContext(askers.running(sys.executable, "-m", "http.server", "-b", "127.0.0.1", "80", cwd=self.folder))
        self.agent = self.enterContext(Agent(
            {"ports": {"dns": 53}, "recursors": [f"file:{self.folder}/dhcp.conf"]}))
        self.numbers = itertools.count()

    def look_up(self, command):
        name = f"host-{next(self.numbers)}.example.com"  # No cache has it.
        for recursor in self.recursors:
            recursor.add(name, "A", wire.record(name, "A", 60, socket.inet_aton("127.0.0.1")))
            recursor.add(name, "AAAA")
        run = subprocess.run(command.replace("NAME", name), shell=True, cwd=self.folder, capture_output=True,
                             check=False)
        self.assertEqual(run.returncode, 0, run)
        return True

    def test_no_look_up_fails(self):
        first, second, third = self.recursors
        programs = self.enterContext(askers.Askers(
            {name: lambda command=command: self.look_up(command) for name, command in PROGRAMS.items()}))
        first.silent = True
        self.assertEqual(programs.failures_of(3), [], "the first recursor is dead")

        asked = first.asked()
        second.stop()
        until(lambda: first.asked() > asked, "a question finds no recursor", 30)
        second.__enter__()
        self.assertEqual(programs.failures_of(3), [], "the second has restarted")

        (self.folder / "dhcp.conf").write_text("nameserver 127.0.0.4\n")
        until(third.asked, "the file is followed", 30)
        self.assertEqual(programs.failures_of(2), [], "the file names another")
        second.stop()
        self.assertEqual(programs.failures_of(2), [], "only the other one is left")

        self.agent.stop()
        self.agent.__enter__()
        programs.failures_of(1)  # These may have begun while the agent was away.
        self.assertEqual(programs.failures_of(3), [], "the agent has restarted")


support.main()
