"""The test support itself: queries that run in parallel each get their own reply."""
import concurrent.futures
import pathlib
import socket
import unittest

from tests import support
from tests.support import namespace

COUNT = 10


class ParallelQueries(unittest.TestCase):
    def test_no_two_share_a_source_port(self):
        # Left to choose among so few ports, the kernel would give some of them the same one.
        pathlib.Path("/proc/sys/net/ipv4/ip_local_port_range").write_text("40000 40007")
        with socket.socket(type=socket.SOCK_DGRAM) as server, concurrent.futures.ThreadPoolExecutor(COUNT) as pool:
            server.bind(("127.0.0.1", 5300))
            server.settimeout(30)
            replies = [pool.submit(support.dig, 5300, f"n{i}.example", seconds=30) for i in range(COUNT)]
            queries = [server.recvfrom(512) for _ in replies]
            for query, sender in queries:
                server.sendto(query[:2] + bytes([query[2] | 0x80]) + query[3:], sender)
            self.assertEqual(len({sender for _, sender in queries}), COUNT)
            self.assertEqual([reply.result().question[0].owner for reply in replies], [f"n{i}.example." for i in range(COUNT)])


if __name__ == "__main__":
    namespace.enter()
    support.main()
