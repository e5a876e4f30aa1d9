"""Dialogs of the web interface in Chromium, and the ACL objects and sessions in them: tests/machines/system/ui/dialogs.mjs.

Pictures are left in build-logs/ui/, to be looked at.
"""
import os
import pathlib
import subprocess
import sys

HERE = pathlib.Path(__file__).resolve().parent
from tests import support
from tests.support import Cluster, until
from tests.support.secured import MANAGER, deny


def main():
    config = {"ui_config": {"enabled": True}, "acl": deny(initial_management=MANAGER, agent=MANAGER)}
    with Cluster.datacenter(2, 0, "dc1", config) as cluster:
        agent, other = cluster.servers
        until(lambda: agent.ask("GET", f"catalog/node/{agent.name}", token=MANAGER).value and
              agent.ask("GET", "acl/tokens", token=MANAGER).status == 200, "the cluster is ready")
        environment = {**os.environ, "AGENT": f"http://127.0.0.1:{agent.ports['http']}", "NODE": agent.name, "TOKEN": MANAGER,
                       "OTHER_PID": str(other.process.pid), "PICTURES": str(support.ROOT / "build-logs" / "ui")}
        run = subprocess.run(["node", str(HERE / "ui" / "dialogs.mjs"), *sys.argv[1:]], env=environment, check=False)
        if run.returncode != 0:
            print(agent.log()[-2000:], file=sys.stderr)
    sys.exit(run.returncode)


main()
