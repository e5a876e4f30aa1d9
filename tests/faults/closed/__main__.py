"""The matrix of security settings: no omitted or broken setting gives anyone more access.

    python3 -m tests.faults.closed PATTERN...    runs the cells whose names match, such as 'leader-secure-acl*'
    python3 -m tests.faults.closed               builds the cluster, and lists its cells
"""
import collections
import fnmatch
import os
import sys
import traceback

from tests.support import Cluster, grpc_client, namespace

grpc_client.use_debian_python()
namespace.enter()
os.environ["GRPC_VERBOSITY"] = "NONE"  # It would log each refused handshake.
STUBS = grpc_client.make_stubs([f"proto/{name}.proto" for name in ("acl", "catalog", "discovery", "dnssec", "image", "import", "kv", "log", "peer")])
from tests.faults.closed import phases
from tests.faults.closed.deployment import Deployment


def describe(gains):
    actions = collections.defaultdict(list)
    for caller, access in sorted(gains):
        actions[f"{caller} at {access.agent}, {access.listener}"].append(access.action)
    return "".join(f"  {where}: {', '.join(each)}\n" for where, each in actions.items())


def run_cells(deployment, names, passed):
    """Runs the cells that `passed` lacks, and adds them to it. Stops at one that leaves the cluster broken."""
    for name in (name for name in names if name not in passed):
        passed[name] = False
        try:
            outcome, gains = phases.run(deployment, deployment.cells[name])
        except Exception:
            print(f"{traceback.format_exc()}{deployment.roles[deployment.cells[name].role].log(25)}\nFAIL: {name}", flush=True)
            return
        passed[name] = not gains
        print(f"{describe(gains)}{'FAIL' if gains else 'ok'}: {name} ({outcome})", flush=True)


def main(patterns):
    if patterns == ["-h"]:
        return print(__doc__)
    passed = {}
    while True:
        with Cluster() as cluster:
            deployment = Deployment(cluster)
            if not patterns:
                return print(*deployment.cells, sep="\n")
            matches = {pattern: fnmatch.filter(deployment.cells, pattern) for pattern in patterns}
            assert all(matches.values()), f"no cell matches {[pattern for pattern in patterns if not matches[pattern]]}"
            names = [name for each in matches.values() for name in each]
            run_cells(deployment, names, passed)
        if set(names) == set(passed):
            print(f"{sum(passed.values())} passed, {len(passed) - sum(passed.values())} failed")
            return 0 if all(passed.values()) else 1


sys.exit(main(sys.argv[1:]))
