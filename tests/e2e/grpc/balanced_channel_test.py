"""pharos::BalancedChannel, with real gRPC servers as the instances."""
import collections
import concurrent.futures
import os
import tempfile
import uuid

from tests.support import grpc_client, namespace, until

grpc_client.use_debian_python()
namespace.enter()
from tests import support
from tests.support import secured, slow_link
from tests.support.libraries import Driver

import grpc


class Backend:
    """Answers /test.Echo/Who with its name. `peers` are the connections that have called."""

    def __init__(self, name, address, credentials):
        self.peers = set()

        def who(request, call):
            self.peers.add(call.peer())
            return name.encode()

        self.server = grpc.server(concurrent.futures.ThreadPoolExecutor(2))
        self.server.add_generic_rpc_handlers([grpc.method_handlers_generic_handler(
            "test.Echo", {"Who": grpc.unary_unary_rpc_method_handler(who)})])
        at = f"[{address}]:0" if ":" in address else f"{address}:0"
        self.port = self.server.add_secure_port(at, credentials) if credentials else self.server.add_insecure_port(at)
        self.server.start()


class Balancing(support.AgentTest):
    def setUp(self):
        self.service = "s" + uuid.uuid4().hex[:8]
        # The library must not use the program's own xDS configuration.
        self.program = self.enterContext(Driver("cpp", CONSUL_GRPC_ADDR=f"127.0.0.1:{self.agent.ports['grpc']}",
                                                GRPC_XDS_BOOTSTRAP_CONFIG="{}"))

    def register(self, name, port, address="127.0.0.1", **more):
        self.agent.register(self.service, address, ID=self.service + name, Port=port, **more)

    def deregister(self, name):
        self.assertEqual(self.agent.ask("PUT", f"agent/service/deregister/{self.service}{name}").status, 200)

    def serve(self, name, address="127.0.0.1", credentials=None):
        backend = Backend(name, address, credentials)
        self.addCleanup(lambda: backend.server.stop(0).wait())
        return backend

    def add(self, name, address="127.0.0.1", credentials=None, **more):
        backend = self.serve(name, address, credentials)
        self.register(name, backend.port, address, **more)
        return backend

    def balance(self, *more):
        self.assertEqual(self.program(" ".join(["balance", self.service, *map(str, more)])), "OK")

    def reaches(self, name, command="call"):
        """Calls until that instance answers. No call may fail."""
        def answers():
            answer = self.program(command)
            self.assertRegex(answer, "^[a-z]")
            return answer == name
        until(answers, f"a call to {name}", 60, pause=0, strict=True)

    def certified(self, names):
        """The CA's file, and a server's credentials with these subject alternative names."""
        authority = secured.Authority(self.enterContext(tempfile.TemporaryDirectory()))
        pem, key = authority._make("own", "own", authority, f"subjectAltName={names}", "basicConstraints=CA:FALSE")
        return authority.pem, grpc.ssl_server_credentials([(key.read_bytes(), pem.read_bytes())])

    def test_a_connection_is_kept_while_others_come_and_go_and_its_weight_changes(self):
        steady = self.add("steady")
        self.balance()
        for number in range(4):
            self.reaches("steady")
            self.register("steady", steady.port, Weights={"Passing": number + 1, "Warning": 1})
            self.add(f"new{number}", "::1" if number % 2 else "127.0.0.1")
            self.reaches(f"new{number}")
            self.deregister(f"new{number}")
        self.reaches("steady")
        self.assertEqual(len(steady.peers), 1)

    def test_calls_follow_the_weights(self):
        self.add("heavy", Weights={"Passing": 9, "Warning": 1})
        self.add("light", "::1")
        self.add("draining", Weights={"Passing": 1, "Warning": 0}, Check={"TTL": "1h", "Status": "warning"})
        self.balance()
        self.reaches("heavy")
        self.reaches("light")
        shares = collections.Counter(self.program("call") for _ in range(500))
        self.assertEqual(set(shares), {"heavy", "light"})
        self.assertLess(shares["light"], 100)  # 50 are expected, with a standard deviation of 7.

    def test_a_canary_of_another_service_takes_over_without_a_failed_call(self):
        def steer(kind, **fields):
            self.assertEqual(self.agent.ask("PUT", "config", {"Kind": f"service-{kind}", "Name": self.service, **fields}).status, 200)

        old, canary = self.add("old"), self.service + "-canary"
        for name in "one", "two":
            self.agent.register(canary, "127.0.0.1", ID=canary + name, Port=self.serve(name).port)
        self.balance()
        self.reaches("old")
        steer("splitter", Splits=[{"Weight": 90}, {"Weight": 10, "Service": canary}])
        self.reaches("one")
        self.reaches("two")
        self.assertGreater([self.program("call") for _ in range(500)].count("old"), 400)  # 450 are expected.
        steer("splitter", Splits=[{"Weight": 100, "Service": canary}])
        until(lambda: "old" not in {self.program("call") for _ in range(50)}, "no call goes to the old instance", 60)
        old.server.stop(0).wait()
        steer("resolver", Redirect={"Service": canary})
        self.assertEqual(self.agent.ask("DELETE", f"config/service-splitter/{self.service}").status, 200)
        self.assertEqual({self.program("call") for _ in range(200)}, {"one", "two"})

    def test_a_kept_channel_follows_the_service_through_having_no_instance(self):
        self.add("a")
        self.balance()
        self.assertEqual(self.program("call-first"), "a")
        self.deregister("a")
        until(lambda: self.program("call-first").startswith("14 "), "calls fail with UNAVAILABLE", 60)
        self.add("b")
        until(lambda: self.program("call-first") == "b", "a call to the new instance", 60)
        self.program("close")
        self.assertEqual(self.program("call-first"), "b")

    def test_an_instance_that_is_down_gets_no_calls(self):
        self.register("down", 9, Weights={"Passing": 100, "Warning": 1})
        self.add("up")
        self.balance()
        self.reaches("up")
        self.assertEqual({self.program("call") for _ in range(50)}, {"up"})

    def test_no_call_fails_on_a_slow_link(self):
        for port, name in enumerate("ab", 7001):
            self.enterContext(slow_link.running(f"127.0.0.1:{port}", f"127.0.0.1:{self.serve(name).port}", 0.1))
            self.register(name, port)
            if name == "a":
                self.balance()
            self.reaches(name)

    def test_tls_with_each_name_of_the_service(self):
        for pattern, option in [("{}", ""), ("{}.service.consul", ""), ("api.example.com", "api.example.com")]:
            with self.subTest(pattern):
                self.service += "x"
                ca_file, credentials = self.certified("DNS:" + pattern.format(self.service))
                first = self.add("a", credentials=credentials)
                self.balance(ca_file, option)
                self.reaches("a")
                self.add("b", "::1", credentials)
                self.reaches("b", "call-first")
                self.reaches("a")
                self.assertEqual(len(first.peers), 1)

    def test_tls_with_a_certificate_that_lists_addresses(self):
        ca_file, credentials = self.certified("IP:127.0.0.1,IP:127.0.0.2")
        self.add("a", credentials=credentials)
        self.balance(ca_file)
        self.assertEqual(self.program("call"), "a")
        self.add("b", "127.0.0.2", credentials)
        self.reaches("b")

    def test_a_certificate_of_another_service_is_refused(self):
        ca_file, credentials = self.certified("DNS:other")
        backend = self.add("a", credentials=credentials)
        self.balance(ca_file)
        self.assertRegex(self.program("call"), "^14 .*not in peer certificate")
        self.assertFalse(backend.peers)

    def test_destroyed_channels_leave_no_sockets(self):
        def descriptors():
            return len(os.listdir(f"/proc/{self.program.process.pid}/fd"))

        self.add("a")
        self.balance()
        self.reaches("a")
        before = descriptors()
        for _ in range(20):
            self.balance()
            self.reaches("a")
        until(lambda: descriptors() < before + 10, "the old sockets are closed", 60)


if __name__ == "__main__":
    support.main()
