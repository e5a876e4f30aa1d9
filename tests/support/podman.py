"""Real containers that run this machine's programs, so they need no image. Needs root, and namespace.enter()."""
import hashlib
import ipaddress
import json
import os
import pathlib
import resource
import shutil
import subprocess

from tests.support import namespace
from tests.support.paths import PHAROS, ROOT


def configure(folder, network="bridge", driver="vfs"):
    """The variables that make Podman keep all its state in the folder."""
    (folder / "networks").mkdir(parents=True, exist_ok=True)
    files = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    (folder / "containers.conf").write_text(f"""
        [containers]
        default_ulimits = ["nofile={files}:{files}", "nproc=4096:4096"]
        log_driver = "k8s-file"
        netns = "{network}"
        [network]
        network_backend = "netavark"
        network_config_dir = "{folder}/networks"
        [engine]
        cgroup_manager = "cgroupfs"
        events_logger = "none"
        runtime = "runc"
        tmp_dir = "{folder}/tmp"
        """)
    (folder / "storage.conf").write_text(f'[storage]\ndriver = "{driver}"\ngraphroot = "{folder}/store"\nrunroot = "{folder}/run"\n')
    return {"CONTAINERS_CONF": str(folder / "containers.conf"), "CONTAINERS_STORAGE_CONF": str(folder / "storage.conf")}


class Podman:
    """For use in `with`. All its state is in a private /run."""

    def __enter__(self):
        self._folder = namespace.put_empty_over("/run") / "podman"
        namespace.put_empty_over("/dev/shm")
        self._command = ["env", *map("=".join, configure(self._folder).items()), "podman"]
        return self

    def __exit__(self, *unused):
        self.run("pod", "rm", "--all", "--force", "--time=0")
        self.run("rm", "--all", "--force", "--time=0")

    def run(self, *words):
        return subprocess.check_output([*self._command, *words], stdin=subprocess.DEVNULL, text=True).strip()

    def short_id(self, name):
        return self.run("inspect", "--format={{.Id}}", name)[:12]

    def add_network(self, bridge, subnet):
        """It has the name of its bridge, which `podman network create` cannot set in Debian 12."""
        (self._folder / f"networks/{bridge}.json").write_text(json.dumps({
            "name": bridge, "id": hashlib.sha256(bridge.encode()).hexdigest(), "driver": "bridge", "network_interface": bridge,
            "subnets": [{"subnet": subnet, "gateway": str(ipaddress.ip_network(subnet)[1])}], "ipam_options": {"driver": "host-local"}}))

    def start(self, name, *options):
        """Returns the prefix that runs a command in the new container, with the caller's variables for the client libraries."""
        root = self._folder / name
        root.mkdir()
        node = pathlib.Path(shutil.which("node")).resolve().parent
        folders = {"/usr", "/bin", "/lib", "/lib64", str(ROOT), str(PHAROS.parent), str(node)}
        self.run("run", "--detach", f"--name={name}", "--http-proxy=false", f"--env=PATH={node}:/usr/bin:/bin",
                 *(f"--volume={each}:{each}:ro" for each in folders if os.path.exists(each)), *options, "--rootfs", root, "sleep", "1200")
        return [*self._command, "exec", "--interactive", "--env=CONSUL_*", "--env=PYTHON*", name]
