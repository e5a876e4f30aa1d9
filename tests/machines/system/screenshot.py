"""Usage: tests/machines/system/screenshot.py [SECONDS]

Writes docs/ui.png: the overview of three servers with 3,000 instances, after SECONDS (600) of queries from dnsperf.
Needs dnsperf, and the browser that `scripts/test system` installs.
"""
import os
import pathlib
import random
import socket
import subprocess
import sys

HERE = pathlib.Path(__file__).resolve().parent
from tests import support
from tests.support import Cluster, namespace, until, upstream, wire

TEAMS = "orders payments search mail billing catalog shipping reviews accounts media".split()
SERVICES = [f"{team}-{role}" for team in TEAMS for role in "api web worker db cache queue".split()]
INSTANCES, QUERIES_PER_SECOND = 50, 20000
FAILING = {"mail-queue": INSTANCES, "payments-api": 7, "search-cache": 2, "media-worker": 1}
TAKE = """import { browser, page, pictures } from './browser.mjs';
await page.goto(process.env.PAGE);
await page.getByRole('row', { name: /mail-queue .*NXDOMAIN/ }).waitFor();
await page.getByText('server-4').first().waitFor();
await page.screenshot({ path: `${pictures}/ui.png`, clip: { x: 0, y: 0, width: 1440, height: 780 } });
await browser.close();"""


def register(server, service, instance, fails):
    node = SERVICES.index(service) // 6 * INSTANCES + instance
    address = f"10.1.{node // 250}.{node % 250 + 1}"
    status, said = server.ask("PUT", "catalog/register", {
        "Node": f"node-{node}", "Address": address, "Service": {"Service": service, "Port": 8080},
        "Check": {"Name": f"{service} health", "ServiceID": service, "Status": "critical" if fails else "passing",
                  "Output": f"HTTP GET http://{address}:8080/health: " + ("503 Service Unavailable" if fails else "200 OK")}})
    assert status == 200, said


def main():
    seconds = int(sys.argv[1]) if len(sys.argv) > 1 else 600
    addresses = [f"127.0.0.{i}" for i in (2, 3, 4)]
    with Cluster() as cluster, upstream.Upstream(53, "127.0.0.53") as recursor:
        recursor.add("www.example", "A", wire.record("www.example", "A", 30, socket.inet_aton("192.0.2.9")))
        servers = [cluster.start(f"server-{address[-1]}", address, server=True, bootstrap_expect=3, retry_join=addresses,
                                 recursors=["127.0.0.53"], ui_config={"enabled": True}, gossip_lan={"profile": "lan"}) for address in addresses]
        until(lambda: servers[0].get("status/leader"), "a leader", 60)
        for service in SERVICES:
            for instance in range(INSTANCES):
                register(servers[0], service, instance, False)
        for service, count in FAILING.items():
            for instance in range(count):
                register(servers[0], service, instance, True)
        queries = pathlib.Path(cluster.folder) / "queries"
        names = [f"{service}.service.consul" for service in SERVICES] + ["www.example"] * 15
        queries.write_text("".join(f"{name} A\n" for name in random.Random(1).choices(names, k=10000)))
        load = ["dnsperf", "-s", addresses[0], "-p", str(support.PORTS["dns"]), "-d", queries, "-Q", str(QUERIES_PER_SECOND), "-l"]
        subprocess.run([*load, str(seconds)], check=True, stdout=subprocess.DEVNULL)
        with subprocess.Popen([*load, "30"], stdout=subprocess.DEVNULL):
            subprocess.run(["node", "--input-type=module", "-e", TAKE], cwd=HERE / "ui", check=True, env={
                **os.environ, "PICTURES": str(support.ROOT / "docs"), "PAGE": f"http://{addresses[0]}:8500/ui/dc1/overview"})


namespace.enter()
main()
