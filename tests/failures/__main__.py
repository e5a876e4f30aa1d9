"""The failure matrix. Cells with a disk of their own need root and loop devices.

    python3 -m tests.failures PATTERN...    runs the cells whose names match, such as 'full_disk-leader-*'
    python3 -m tests.failures               lists all cells
"""
import contextlib
import fnmatch
import os
import signal
import sys
import time
import traceback

from tests.support import grpc_client, namespace

grpc_client.use_debian_python()
namespace.enter()
STUBS = grpc_client.make_stubs(["proto/discovery.proto"])
from tests.failures import cells
from tests.failures.deployment import Deployment
from tests.failures.promises import Promises


def restart(faults):
    for fault in faults:
        fault.stop_victim()
    for fault in faults:
        fault.start_victim()


def run(cell):
    with contextlib.ExitStack() as stack:
        deployment = Deployment(stack, cell)
        faults = [stack.enter_context(cell.fault(victim)) for victim in deployment.victims]
        promises = Promises(deployment, faults, cells.losses(cell))
        deployment.start()
        promises.before()
        if cell.fault.needs_history:
            for fault in faults:
                fault.remember()
            promises.make_history()
        promises.prepare_for_losses()
        deployment.assign_role()
        with promises.never_denied():
            print("The fault begins.")
            for fault in faults:
                fault.begin()
            if cell.time == "restarted":
                time.sleep(cell.fault.lasts)
                restart(faults)
            time.sleep(cell.fault.lasts)
            promises.during()
            print("The fault ends.")
            for fault in faults:
                fault.end()
            promises.after()
            print("A restart shows what was stored.")
            for victim in deployment.victims:
                victim.stop()
                victim.start()
            promises.everything_holds()


def main(patterns):
    names = [name for name in cells.ALL if any(fnmatch.fnmatch(name, pattern) for pattern in patterns)]
    if not names:
        print(__doc__ if patterns else "\n".join(cells.ALL))
        return 2 if patterns not in ([], ["-h"]) else 0
    if os.geteuid() != 0 or not os.access("/dev/loop-control", os.W_OK):
        for name in [name for name in names if cells.ALL[name].fault.disk_megabytes]:
            print(f"skipped: {name}: needs root and loop devices")
            names.remove(name)
    # So that a time limit does not leave a disk frozen.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    failed = 0
    for name in names:
        try:
            run(cells.ALL[name])
            print(f"ok: {name}")
        except Exception:
            failed += 1
            print(f"{traceback.format_exc()}FAIL: {name}")
    print(f"{len(names) - failed} passed, {failed} failed")
    return 1 if failed else 0


sys.exit(main(sys.argv[1:]))
