"""Podman with a store of its own. Run as a program, it builds the image and the packages as the guide says.

The base image is made from Debian's packages, so that no image registry is needed."""
import os
import resource
import subprocess

from tests.support.guide import Guide, replaced
from tests.support.paths import ROOT

FOLDER = ROOT / "build-packages/image"
ARCHIVE, PACKAGES = FOLDER / "pharos.tar", FOLDER / "packages"
BASE = "docker.io/library/debian:bookworm"


def configure(folder, network):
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
    (folder / "storage.conf").write_text(f'[storage]\ndriver = "overlay"\ngraphroot = "{folder}/store"\nrunroot = "{folder}/run"\n')
    return {"CONTAINERS_CONF": str(folder / "containers.conf"), "CONTAINERS_STORAGE_CONF": str(folder / "storage.conf")}


def build():
    guide = Guide("containers")
    # The machine's own CAs, in case a proxy serves the npm registry.
    commands = f"""
        podman image exists {BASE} ||
          mmdebstrap --variant=minbase --customize-hook='copy-in /usr/local/share/ca-certificates /usr/local/share' bookworm |
          podman import -c 'ENV NODE_EXTRA_CA_CERTS=/etc/ssl/certs/ca-certificates.crt' - {BASE}
        rm -rf {ARCHIVE} {PACKAGES}
        {guide.block("-t pharos")}
        {replaced(guide.block("--target"), {"-o packages": f"-o {PACKAGES}"})}
        podman save -o {ARCHIVE} pharos
        """
    subprocess.run(["bash", "-eo", "pipefail", "-c", commands.replace("podman build", "podman build --network=host")],
                   cwd=ROOT, env={**os.environ, **configure(FOLDER, "host")}, check=True)


if __name__ == "__main__":
    build()
