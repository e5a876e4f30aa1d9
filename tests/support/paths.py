"""Where the project and the programs under test are. PHAROS_BUILD and PHAROS choose others."""
import os
import pathlib

ROOT = pathlib.Path(__file__).resolve().parents[2]
BUILD = pathlib.Path(os.environ.get("PHAROS_BUILD", ROOT / "build")).absolute()
PHAROS = pathlib.Path(os.environ.get("PHAROS", BUILD / "agent" / "pharos")).absolute()
# For a test that an ordinary user runs without scripts/test.
os.environ["PATH"] = os.environ.get("PATH", os.defpath) + ":/usr/sbin"


def dynamically_linked(binary):
    """The program itself, or the default build in place of the release, which is static and so ignores LD_PRELOAD."""
    with open(binary, "rb") as program:
        return binary if b"/ld-linux" in program.read(4096) else BUILD / "agent" / "pharos"
