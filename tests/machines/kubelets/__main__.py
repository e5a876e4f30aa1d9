"""Usage: python3 -m tests.machines.kubelets 4|6 [COMMAND...]

Starts an IPv4 or IPv6 cluster with the tests' images, and runs the command or a shell in it, with kubectl and helm.
The cluster ends with the command. Needs root.
"""
import os
import shlex
import subprocess
import sys

from tests.machines.kubelets.base import WITH_THE_TEST, add_images, add_old_release
from tests.support import namespace
from tests.support.kubernetes_cluster import KubernetesCluster


def main():
    if sys.argv[1:2] not in (["4"], ["6"]):
        sys.exit(__doc__)
    namespace.enter()
    with KubernetesCluster(int(sys.argv[1])) as cluster:
        add_images(cluster)
        add_old_release(cluster)
        variables = [f"{name}={cluster.environment[name]}" for name in ("HOME", "KUBECONFIG")]
        enter = cluster.folder.parent / "enter"
        enter.write_text(f'#!/bin/sh\ncd {cluster.folder} && exec env {shlex.join(variables)} '
                         f'PATH={shlex.quote(cluster.environment["PATH"])} "$@"\n')
        enter.chmod(0o755)
        print(f"The cluster is ready. From another terminal: nsenter -t {os.getpid()} -n -m {enter} COMMAND...", flush=True)
        return subprocess.run([*WITH_THE_TEST, enter, *(sys.argv[2:] or ["bash"])], check=False).returncode


sys.exit(main())
