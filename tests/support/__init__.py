"""What the tests that run real binaries share. It needs only Python's standard library and dig.

A test file is a unittest module that ends with `support.main()`. Run one from the project's root:

    python3 -m tests.e2e.dns.dot_test [Class.test ...]

The modules that are not imported here provide other programs, networks and machines to test with.
"""
from tests.support.agent import READY_SECONDS, STOP_SECONDS, Agent, sanitizer_report, use_real_timeouts
from tests.support.cases import AgentTest, main, unwrapped
from tests.support.cluster import PORTS, SERVER, Cluster, wait_ready
from tests.support.dns_client import DNS_HOST, NoReply, answers, dig
from tests.support.namespace import is_real_root
from tests.support.paths import BUILD, PHAROS, ROOT
from tests.support.ports import free_ports
from tests.support.seeds import seed
from tests.support.waiting import send_signal, until

__all__ = ["BUILD", "DNS_HOST", "PHAROS", "PORTS", "READY_SECONDS", "ROOT", "SERVER", "STOP_SECONDS", "Agent", "AgentTest",
           "Cluster", "NoReply", "answers", "dig", "free_ports", "is_real_root", "main", "sanitizer_report", "seed",
           "send_signal", "until", "unwrapped", "use_real_timeouts", "wait_ready"]
