"""The failure matrix. Cells with a disk of their own need root and loop devices.

    python3 -m tests.faults.failures PATTERN...    runs the cells whose names match, such as 'full_disk-leader-*'
    python3 -m tests.faults.failures               lists all cells
"""
import fnmatch
import signal
import sys
import traceback
import unittest

from tests.support import grpc_client, namespace

grpc_client.use_debian_python()
namespace.enter()
STUBS = grpc_client.make_stubs(["proto/discovery.proto"])
from tests.faults.failures import cells, events, phases, site

ALL = cells.ALL | events.ALL


def main(patterns):
    names = [name for name in ALL if any(fnmatch.fnmatch(name, pattern) for pattern in patterns)]
    if not names:
        print(__doc__ if patterns else "\n".join(ALL))
        return 2 if patterns not in ([], ["-h"]) else 0
    # So that a time limit does not leave a disk frozen.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    passed = failed = 0
    for name in names:
        try:
            (site if name in events.ALL else phases).run(ALL[name])
            passed += 1
            print(f"ok: {name}")
        except unittest.SkipTest as reason:
            print(f"skipped: {name}: {reason}")
        except Exception:
            failed += 1
            print(f"{traceback.format_exc()}FAIL: {name}")
    print(f"{passed} passed, {failed} failed")
    return 1 if failed else 0


sys.exit(main(sys.argv[1:]))
