#!/usr/bin/env python3
"""The C++ client library as a guest in programs, while their agents come and go."""
import pathlib
import signal
import subprocess
import sys
import time
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent))
import namespace

namespace.enter()
import lib

REGISTRANT = lib.BUILD / "tests" / "grpc" / "registrant"


class Registrant:
    """tests/grpc/registrant.cc, for use in `with`."""

    def __init__(self, service, *agents):
        self.process = subprocess.Popen([str(REGISTRANT), service, "8080", *agents],
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)

    def __enter__(self):
        return self

    def __exit__(self, *unused):
        self.process.kill()
        self.process.wait()
        self.process.stdin.close()
        self.process.stdout.close()

    def ask(self, command):
        self.process.stdin.write(command + "\n")
        self.process.stdin.flush()
        return self.process.stdout.readline().strip()


def wait_until(what, seconds=60):
    deadline = time.monotonic() + seconds
    while not what():
        if time.monotonic() > deadline:
            raise AssertionError(f"not so in {seconds} s")
        time.sleep(0.01)


class ClientLibrary(lib.AgentTest):
    def setUp(self):
        self.address = f"127.0.0.1:{self.agent.ports['grpc']}"

    def test_a_forked_child_has_no_part_in_it(self):
        with Registrant("forks", self.address) as program:
            self.assertEqual(program.ask("wait 10000"), "0")
            self.assertEqual(program.ask("fork"), "4")
            self.assertEqual(program.ask("held"), "1")
            self.assertEqual(self.dig("forks.service.consul").rdata(), ["127.0.0.1"])

    def test_signals_are_for_the_program(self):
        with Registrant("signals", self.address) as program:
            self.assertEqual(program.ask("wait 10000"), "0")
            self.assertEqual(program.ask("signal"), "taken")

    def test_what_was_refused_does_not_keep_the_rest_away(self):
        agent = lib.Agent()
        with agent, Registrant("good", f"127.0.0.1:{agent.ports['grpc']}") as program:
            self.assertEqual(program.ask("wait 10000"), "0")
            self.assertEqual(program.ask("set " + "n" * 513), "asked")
            self.assertRegex(program.ask("wait 10000"), "^3 register.instance.id")
            agent.stop()
            wait_until(lambda: program.ask("held") == "0")
            self.assertRegex(program.ask("wait 100"), "^4 ", "wait agrees with held")
            agent.__enter__()  # Again, without what it knew.
            self.assertEqual(program.ask("wait 60000"), "0")
            self.assertEqual(agent.dig("good.service.consul").rdata(), ["127.0.0.1"])


class TwoMachines(unittest.TestCase):
    """127.0.0.1 and 127.0.0.2, each with an agent; the program is on the first."""

    def test_a_program_keeps_its_address_and_returns(self):
        near = lib.Agent()
        far = lib.Agent({"bind_addr": "127.0.0.2", "client_addr": "127.0.0.1 127.0.0.2"})
        ports = [agent.ports["grpc"] for agent in (near, far)]

        def named(agent):
            return agent.dig("moves.service.consul").rdata()

        with far, near, Registrant("moves", f"127.0.0.1:{ports[0]}",
                                   f"127.0.0.2:{ports[1]}") as program:
            self.assertEqual(program.ask("wait 10000"), "0")
            self.assertEqual(named(near), ["127.0.0.1"])
            near.stop(signal.SIGKILL)
            wait_until(lambda: named(far))
            self.assertEqual(named(far), ["127.0.0.1"], "not at the other agent's machine")
            near.__enter__()
            wait_until(lambda: named(near) == ["127.0.0.1"])
            wait_until(lambda: not named(far))
            self.assertEqual(program.ask("wait 10000"), "0")


if __name__ == "__main__":
    lib.main()
