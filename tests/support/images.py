"""Container images as archives in the format of `docker save`, made without a container engine."""
import hashlib
import io
import json
import pathlib
import platform
import re
import shutil
import subprocess
import tarfile
import tempfile

from tests.support.paths import ROOT


def _archive(fill, config, names):
    """`fill` writes the files of the only layer into a folder."""
    with tempfile.TemporaryDirectory(prefix="pharos-image-") as folder:
        root = pathlib.Path(folder)
        root.chmod(0o755)
        fill(root)
        layer = subprocess.run(["tar", "--numeric-owner", "-C", root, "-c", "."], stdout=subprocess.PIPE, check=True).stdout
    description = {"os": "linux", "architecture": {"x86_64": "amd64", "aarch64": "arm64"}[platform.machine()], "config": config,
                   "rootfs": {"type": "layers", "diff_ids": [f"sha256:{hashlib.sha256(layer).hexdigest()}"]}}
    manifest = [{"Config": "config.json", "Layers": ["layer.tar"], "RepoTags": list(names)}]
    result = io.BytesIO()
    with tarfile.open(fileobj=result, mode="w") as archive:
        for name, content in (("layer.tar", layer), ("config.json", json.dumps(description).encode()),
                              ("manifest.json", json.dumps(manifest).encode())):
            member = tarfile.TarInfo(name)
            member.size = len(content)
            archive.addfile(member, io.BytesIO(content))
    return result.getvalue()


def pharos(binary, *names):
    """What the Containerfile makes of this program."""
    instructions = dict(re.findall(r"^([A-Z]+) (.*)$", (ROOT / "Containerfile").read_text(), re.MULTILINE))
    config = {"User": instructions["USER"], "Entrypoint": json.loads(instructions["ENTRYPOINT"]),
              "Volumes": {path: {} for path in instructions["VOLUME"].split()}}
    return _archive(lambda root: subprocess.run([ROOT / "scripts/image-root", binary, root], capture_output=True, check=True),
                    config, names)


def busybox(binary, *names):
    """It has a shell and the usual commands, and sleeps by default."""
    def fill(root):
        (root / "bin").mkdir()
        shutil.copy(binary, root / "bin/busybox")
        for name in set(subprocess.check_output([binary, "--list"], text=True).split()) - {"busybox"}:
            (root / "bin" / name).symlink_to("busybox")
    return _archive(fill, {"Env": ["PATH=/bin"], "Cmd": ["sleep", "2147483647"]}, names)


def static_program(binary, *names):
    return _archive(lambda root: shutil.copy(binary, root), {"Entrypoint": [f"/{binary.name}"]}, names)
