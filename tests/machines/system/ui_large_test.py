"""The web interface in Chromium with 100,000 instances, some of which change all the time:
tests/machines/system/ui/large.mjs."""
import os
import pathlib
import subprocess
import sys
import threading

HERE = pathlib.Path(__file__).resolve().parent
from tests import support
from tests.support import large_catalog

CHANGES_PER_SECOND = 20


def change(agent, ended):
    """Has instances of svc-2500 fail and pass again until `ended`."""
    turn = 0
    while not ended.wait(1 / CHANGES_PER_SECOND):
        status = "critical" if turn // large_catalog.INSTANCES % 2 == 0 else "passing"
        agent.tell(2500, turn % large_catalog.INSTANCES, status, f"turn {turn}")
        turn += 1


def main():
    with large_catalog.LargeAgent({"ui_config": {"enabled": True}}) as agent:
        ended = threading.Event()
        changes = threading.Thread(target=change, args=(agent, ended))
        changes.start()
        try:
            run = subprocess.run(
                ["node", HERE / "ui" / "large.mjs", *sys.argv[1:]], check=False,
                env={**os.environ, "AGENT": agent.url, "PICTURES": str(support.ROOT / "build-logs" / "ui")})
        finally:
            ended.set()
            changes.join()
        if run.returncode != 0:
            print(agent.log()[-2000:], file=sys.stderr)
    return run.returncode


sys.exit(main())
