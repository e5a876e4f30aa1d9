"""The web interface in Chromium during outages (tests/machines/system/ui/outages.mjs): three servers with ACLs, 300 services and a
restricted token."""
import json
import os
import pathlib
import subprocess
import sys

from tests import support
from tests.support import Cluster, namespace, secured, until
from tests.support.secured import MANAGER

HERE = pathlib.Path(__file__).resolve().parent
SERVERS = [f"127.0.0.{i}" for i in (2, 3, 4)]


def main():
    with Cluster() as cluster:
        servers = [cluster.start(f"server-{i}", address, server=True, bootstrap_expect=3, retry_join=SERVERS,
                                 ui_config={"enabled": True}, autopilot={"server_stabilization_time": "1s"},
                                 acl=secured.deny(initial_management=MANAGER, agent=MANAGER, dns=MANAGER))
                   for i, address in enumerate(SERVERS, 1)]
        cluster.wait_ready(servers)
        until(lambda: secured.must(servers[0], "GET", "operator/autopilot/health")["FailureTolerance"], "three vote", 90)
        leader = secured.must(servers[0], "GET", "status/leader")
        servers.sort(key=lambda server: not leader.startswith(f"{server.address}:"))
        run = subprocess.run(
            ["node", HERE / "ui" / "outages.mjs", *sys.argv[1:]], check=False,
            env={**os.environ, "PICTURES": str(support.ROOT / "build-logs" / "ui"), "TOKEN": MANAGER,
                 "AGENT": f"http://{servers[0].address}:8500",
                 "SERVERS": json.dumps([{"name": server.name, "pid": server.process.pid} for server in servers])})
        servers[-1].allow_kill()
    return run.returncode


namespace.enter()
sys.exit(main())
