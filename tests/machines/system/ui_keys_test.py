"""Keys, locks and sessions in the web interface, in Chromium: tests/machines/system/ui/keys.mjs.

Pictures are left in build-logs/ui/, to be looked at.
"""
import os
import pathlib
import subprocess
import sys

HERE = pathlib.Path(__file__).resolve().parent
from tests import support
from tests.support import Agent


def main():
    with Agent({"node_name": "app-1", "ui_config": {"enabled": True}}) as agent:
        environment = {**os.environ, "AGENT": f"http://127.0.0.1:{agent.ports['http']}",
                       "PICTURES": str(support.ROOT / "build-logs" / "ui")}
        run = subprocess.run(["node", str(HERE / "ui" / "keys.mjs"), *sys.argv[1:]],
                             env=environment, check=False)
        if run.returncode != 0:
            print(agent.log()[-2000:], file=sys.stderr)
    sys.exit(run.returncode)


main()
