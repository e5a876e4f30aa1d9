"""The web interface in Chromium, of an agent that wants tokens: tests/machines/system/ui/access.mjs.

Pictures are left in build-logs/ui/, to be looked at.
"""
import os
import pathlib
import subprocess
import sys

HERE = pathlib.Path(__file__).resolve().parent
from tests import support
from tests.support import Agent

TOKEN = "5ec5ec5e-0000-4000-8000-000000000001"


def main():
    config = {"ui_config": {"enabled": True}, "acl": {
        "enabled": True, "default_policy": "deny", "tokens": {"initial_management": TOKEN, "dns": TOKEN}},
        "limits": {"state_max_bytes": 8 << 20}, "dns_config": {"only_passing": True}}
    with Agent(config) as agent:
        environment = {**os.environ, "AGENT": f"http://127.0.0.1:{agent.ports['http']}",
                       "TOKEN": TOKEN, "PICTURES": str(support.ROOT / "build-logs" / "ui")}
        run = subprocess.run(["node", str(HERE / "ui" / "access.mjs")], env=environment, check=False)
        if run.returncode != 0:
            print(agent.log()[-2000:], file=sys.stderr)
    sys.exit(run.returncode)


main()
