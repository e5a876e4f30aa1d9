"""A network that is cut: no FIN and no RST comes, as when a cable is pulled or a host loses power."""
import subprocess
import unittest

from tests.support import namespace, until

namespace.enter()
from tests.support import grpc_client

grpc_client.use_debian_python()
from tests import support
from tests.e2e.grpc import grpc_test
from tests.support import Agent


def ip(arguments):
    subprocess.run(["ip", *arguments.split()], check=True)


class CutNetwork(unittest.TestCase):
    """The agent's host and that of a service, with a link between them."""

    links = 0  # A link goes some time after the network of its other end: each has its own name.

    def setUp(self):
        CutNetwork.links += 1
        self.here, self.there = f"agent{self.links}", f"service{self.links}"
        self.address = f"10.9.{self.links}.1"
        ip(f"link add {self.here} type veth peer name {self.there}")
        ip(f"addr add {self.address}/24 dev {self.here}")
        ip(f"link set {self.here} up")
        self.agent = self.enterContext(Agent({
            "client_addr": f"127.0.0.1 {self.address}",
            "grpc_config": {"keepalive_interval": "400ms", "keepalive_timeout": "400ms"}}))

    def start_holder(self, *instances):
        """On the other host, which is a network of the process's own until the link is moved there."""
        holder = self.enterContext(grpc_test.Holder(
            self.agent.ports["grpc"], *instances, host=self.address, options=["--keepalive-ms", "1000"],
            prefix=["unshare", "--net", "sh", "-c", 'echo; read linked; exec "$@"', "holder"]))
        holder.process.stdout.readline()  # It is in its network.
        ip(f"link set {self.there} netns {holder.process.pid}")
        there = ["nsenter", "--net", "--target", str(holder.process.pid)]
        for command in (f"ip addr add 10.9.{self.links}.2/24 dev {self.there}",
                        f"ip link set {self.there} up"):
            subprocess.run([*there, *command.split()], check=True)
        holder.process.stdin.write("linked\n")
        holder.process.stdin.flush()
        holder.wait_until_held()
        return holder

    def wait_until_in_dns(self, service):
        """With such short keepalives, a stall ends a stream too, and the holder opens another."""
        until(lambda: grpc_test.addresses(self.agent, service) == ["127.0.0.9"], "it is in DNS", 60, strict=True)

    def test_a_holder_behind_it_is_gone_from_dns(self):
        self.start_holder("cut-off:c1:80")
        self.wait_until_in_dns("cut-off")
        ip(f"link set {self.here} down")
        until(lambda: grpc_test.addresses(self.agent, "cut-off") == [], "it is gone from DNS", 60, strict=True)

    def test_a_holder_is_back_once_it_is_mended(self):
        holder = self.start_holder("mended:m1:80")
        ip(f"link set {self.here} down")
        until(lambda: grpc_test.addresses(self.agent, "mended") == [], "it is gone from DNS", 60, strict=True)
        ip(f"link set {self.here} up")
        holder.wait_until_held()
        self.wait_until_in_dns("mended")


if __name__ == "__main__":
    support.main()
