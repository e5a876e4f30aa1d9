"""The web interface in Chromium (tests/machines/system/ui/states.mjs) when it cannot know: a client agent behind nginx, with
ACLs, TLS and a second datacenter, whose parts are stopped one by one."""
import json
import os
import pathlib
import subprocess
import sys

HERE = pathlib.Path(__file__).resolve().parent
from tests import support
from tests.support import Cluster, namespace, secured, ui_proxy, until
from tests.support.secured import MANAGER

SERVERS, CLIENT, FAR, PROXY = [f"127.0.0.{i}" for i in (2, 3, 4)], "127.0.0.5", "127.0.1.2", "10.9.0.9"


def main():
    subprocess.run(["ip", "address", "add", PROXY, "dev", "lo"], check=True)
    with Cluster() as cluster:
        authority = secured.Authority(cluster.folder)

        def start(name, address, certificate, **config):
            tokens = {"initial_management": MANAGER} if address in SERVERS else {}
            acl = secured.deny(agent=MANAGER, dns=MANAGER, replication=MANAGER, **tokens)
            return cluster.start(
                name, address, primary_datacenter="dc1", acl={**acl, "enable_token_replication": True},
                ui_config={"enabled": True}, gossip_lan={}, gossip_wan={},
                **{**authority.issue(certificate, name), "verify_outgoing": True}, **config)
        servers = [start(f"server-{i}", address, "server.dc1.consul", server=True, bootstrap_expect=3, retry_join=SERVERS)
                   for i, address in enumerate(SERVERS, 1)]
        far = start("far", FAR, "server.dc2.consul", datacenter="dc2", retry_join_wan=SERVERS, **support.SERVER)
        # The page at http://proxy.test may read, because its host is allowed, but not write.
        client = start("desk", CLIENT, "client.dc1.consul", retry_join=SERVERS, http_config={"allowed_origins": ["https://proxy.test"]})
        until(lambda: client.addresses("consul.service.dc2.consul"), "the other datacenter is known", 90)
        until(lambda: secured.must(client, "GET", "operator/autopilot/health")["FailureTolerance"], "three vote", 90)
        until(lambda: secured.must(far, "GET", "catalog/nodes"), "the token is replicated", 90)
        with ui_proxy.running(pathlib.Path(cluster.folder), PROXY, CLIENT):
            run = subprocess.run(
                ["node", HERE / "ui" / "states.mjs", *sys.argv[1:]], check=False,
                env={**os.environ, "PICTURES": str(support.ROOT / "build-logs" / "ui"), "TOKEN": MANAGER,
                     "AGENT": f"http://{CLIENT}:8500", "PROXY": f"http://{PROXY}/pharos",
                     "SERVER": f"http://{SERVERS[2]}:8500",
                     "PIDS": json.dumps({agent.name: agent.process.pid for agent in (*servers, far, client)})})
        for agent in (*servers[:2], far, client):
            agent.allow_kill()
    return run.returncode


namespace.enter()
sys.exit(main())
