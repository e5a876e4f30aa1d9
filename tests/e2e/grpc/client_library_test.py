"""The C++ client library as a guest in programs, while their agents come and go."""
import signal
import subprocess
import unittest

from tests.support import namespace, until

namespace.enter()
from tests import support
from tests.support import Agent

REGISTRANT = support.BUILD / "tests" / "grpc" / "registrant"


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


class ClientLibrary(support.AgentTest):
    def setUp(self):
        self.address = f"127.0.0.1:{self.agent.ports['grpc']}"

    def test_a_forked_child_has_no_part_in_it(self):
        with Registrant("forks", self.address) as program:
            self.assertEqual(program.ask("wait 60000"), "0")
            self.assertEqual(program.ask("fork"), "4")
            self.assertEqual(program.ask("held"), "1")
            self.assertEqual(self.dig("forks.service.consul").rdata(), ["127.0.0.1"])

    def test_signals_are_for_the_program(self):
        with Registrant("signals", self.address) as program:
            self.assertEqual(program.ask("wait 60000"), "0")
            self.assertEqual(program.ask("signal"), "taken")

    def test_what_was_refused_does_not_keep_the_rest_away(self):
        agent = Agent()
        with agent, Registrant("good", f"127.0.0.1:{agent.ports['grpc']}") as program:
            self.assertEqual(program.ask("wait 60000"), "0")
            self.assertEqual(program.ask("set " + "n" * 513), "asked")
            self.assertRegex(program.ask("wait 60000"), "^3 register.instance.id")
            agent.stop()
            until(lambda: program.ask("held") == "0", "the registration is not held", 60, strict=True)
            self.assertRegex(program.ask("wait 100"), "^4 ", "wait agrees with held")
            agent.__enter__()  # Again, without what it knew.
            self.assertEqual(program.ask("wait 60000"), "0")
            self.assertEqual(agent.dig("good.service.consul").rdata(), ["127.0.0.1"])


class TwoMachines(unittest.TestCase):
    """127.0.0.1 and 127.0.0.2, each with an agent; the program is on the first."""

    def test_a_program_keeps_its_address_and_returns(self):
        near = Agent()
        far = Agent({"bind_addr": "127.0.0.2", "client_addr": "127.0.0.1 127.0.0.2"})
        ports = [agent.ports["grpc"] for agent in (near, far)]

        def named(agent):
            return agent.dig("moves.service.consul").rdata()

        with far, near, Registrant("moves", f"127.0.0.1:{ports[0]}",
                                   f"127.0.0.2:{ports[1]}") as program:
            self.assertEqual(program.ask("wait 60000"), "0")
            self.assertEqual(named(near), ["127.0.0.1"])
            near.stop(signal.SIGKILL)
            until(lambda: named(far), "it is in DNS", 60, strict=True)
            self.assertEqual(named(far), ["127.0.0.1"], "not at the other agent's machine")
            near.__enter__()
            until(lambda: named(near) == ["127.0.0.1"], "it is in DNS", 60, strict=True)
            until(lambda: not named(far), "it is gone from DNS", 60, strict=True)
            self.assertEqual(program.ask("wait 60000"), "0")


if __name__ == "__main__":
    support.main()
