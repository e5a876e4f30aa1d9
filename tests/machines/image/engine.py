"""Builds the image and the packages as the guide says, in a Podman store of its own.

The base image is made from Debian's packages, so that no image registry is needed."""
import os
import subprocess

from tests.support.guide import Guide, replaced
from tests.support.paths import ROOT
from tests.support.podman import configure

FOLDER = ROOT / "build-packages/image"
ARCHIVE, PACKAGES = FOLDER / "pharos.tar", FOLDER / "packages"
BASE = "docker.io/library/debian:bookworm"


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
        podman save --multi-image-archive -o {ARCHIVE} pharos {BASE}
        """
    subprocess.run(["bash", "-eo", "pipefail", "-c", commands.replace("podman build", "podman build --network=host")],
                   cwd=ROOT, env={**os.environ, **configure(FOLDER, "host", "overlay")}, check=True)


if __name__ == "__main__":
    build()
