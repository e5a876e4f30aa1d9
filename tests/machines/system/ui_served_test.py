"""The web interface as people have it, in Chromium (tests/machines/system/ui/served.mjs): behind nginx as docs/reference/web-interface.md
sets it up, over HTTPS, at an agent that is no server, for another datacenter, and without a leader."""
import json
import os
import pathlib
import subprocess
import sys

HERE = pathlib.Path(__file__).resolve().parent
from tests import support
from tests.support import Cluster, namespace, ui_proxy, until

SERVER, OTHER, CLIENT, FAR, PROXY = "127.0.0.2", "127.0.0.3", "127.0.0.4", "127.0.1.2", "127.0.0.9"


def main():
    with Cluster() as cluster:
        folder = pathlib.Path(cluster.folder)
        subprocess.run([support.PHAROS, "tls", "create", "-servers=1"], cwd=folder, check=True,
                       stdout=subprocess.DEVNULL)
        certificate = folder / "dc1-server-consul-0"
        both = {"server": True, "bootstrap_expect": 2, "retry_join": [SERVER, OTHER], "performance": {"raft_multiplier": 10}}
        server = cluster.start("server", SERVER, **both)
        other = cluster.start("other", OTHER, **both)
        far = cluster.start("far", FAR, datacenter="dc2", retry_join_wan=[SERVER], **support.SERVER)
        client = cluster.start(
            "desk", CLIENT, server=False, retry_join=[SERVER], ui_config={"enabled": True},
            ports={**support.PORTS, "https": 8501, "grpc": -1, "grpc_tls": -1},
            tls={"https": {"cert_file": f"{certificate}.pem", "key_file": f"{certificate}-key.pem"}})
        until(lambda: client.get("status/leader"), "the agent follows a server")
        until(lambda: far.get("status/leader"), "the other datacenter has a leader")
        until(lambda: len(client.datacenters()) == 2, "both datacenters are known")
        server.register("web", "10.1.0.1")
        client.register("desk-tool", "10.1.0.4")
        far.register("ledger", "10.2.0.1")
        until(lambda: client.addresses("web.service.consul"), "the service is known here")
        with ui_proxy.running(folder, PROXY, CLIENT, certificate):
            run = subprocess.run(
                ["node", HERE / "ui" / "served.mjs", *sys.argv[1:]], check=False,
                env={**os.environ, "PICTURES": str(support.ROOT / "build-logs" / "ui"), "PLACES": json.dumps({
                    "proxy": f"http://{PROXY}/pharos", "secureProxy": f"https://{PROXY}/pharos",
                    "client": f"http://{CLIENT}:8500", "secure": f"https://{CLIENT}:8501"}),
                     "SERVER_PID": str(other.process.pid)})
        other.allow_kill()
        if run.returncode != 0:
            print(client.log()[-3000:], file=sys.stderr)
    return run.returncode


namespace.enter()
sys.exit(main())
