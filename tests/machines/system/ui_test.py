"""The web interface in Chromium, against a running agent: tests/machines/system/ui/pages.mjs.

Pictures of all pages are left in build-logs/ui/, to be looked at.
"""
import os
import pathlib
import subprocess
import sys

HERE = pathlib.Path(__file__).resolve().parent
from tests import support
from tests.support import Agent


def main():
    config = {"node_name": "app-1",
              "ui_config": {"enabled": True, "dashboard_url_templates": {
                  "service": "https://grafana.example/d/{{Service.Name}}?dc={{Datacenter}}"}}}
    with Agent(config) as agent:
        environment = {**os.environ, "AGENT": f"http://127.0.0.1:{agent.ports['http']}",
                       "AGENT_PID": str(agent.process.pid), "DNS_PORT": str(agent.dns_port),
                       "PICTURES": str(support.ROOT / "build-logs" / "ui")}
        run = subprocess.run(["node", str(HERE / "ui" / "pages.mjs"), *sys.argv[1:]],
                             env=environment, check=False)
        agent.allow_kill()
        if run.returncode != 0:
            print(agent.log()[-2000:], file=sys.stderr)
    sys.exit(run.returncode)


main()
