"""Mistakes that Python and Node would let pass are reported."""
import subprocess
import unittest

from tests.support import namespace

namespace.enter()
from tests import support
from tests.support import Agent, libraries
from tests.support.grpc_client import DEBIAN_PYTHON


def run(*command):
    environment = {**libraries.clean_environment(), "PYTHONPATH": str(support.ROOT / "client/python")}
    return subprocess.run(command, cwd=support.ROOT, env=environment, text=True, timeout=120, check=False,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT)


def python(script):
    return run(DEBIAN_PYTHON, "-c", f"import sys, time\nfrom pharos_client import *\n{script}")


class Arguments(unittest.TestCase):
    def test_node_names_a_misspelled_key(self):
        libraries.prepare()
        for call, said in (("Registration({service: 'a', prot: 80})", 'unknown key "prot" in the instance'),
                           ("Watcher('a', {agents: {adresses: []}})", 'unknown key "adresses" in agents'),
                           ("Watcher('a', console.log)", "the options must be an object")):
            self.assertIn(said, run("node", "-e", f"new (require('./client/node').{call.replace('(', ')(', 1)}").stdout)

    def test_python_names_an_argument_of_the_wrong_kind(self):
        self.assertIn("expected Agents(", python("Watcher('a', agents=['127.0.0.1:8502'])").stdout)
        self.assertIn("not async", python("async def f(instances): pass\nWatcher('a', f)").stdout)

    def test_a_python_callback_that_exits_does_not_stop_the_watcher(self):
        with Agent({"ports": {"grpc": 8502}}):
            done = python("watcher = Watcher('a', lambda instances: sys.exit(1))\nwatcher.wait(60)\n"
                          "held = Registration(InstanceSpec('a', port=80))\nwhile not watcher.instances: time.sleep(0.01)")
        self.assertEqual((done.returncode, "a callback failed" in done.stdout), (0, True), done.stdout)


if __name__ == "__main__":
    support.main()
