"""Where the project and the programs under test are. PHAROS_BUILD and PHAROS choose others."""
import os
import pathlib

ROOT = pathlib.Path(__file__).resolve().parents[2]
BUILD = pathlib.Path(os.environ.get("PHAROS_BUILD", ROOT / "build")).absolute()
PHAROS = pathlib.Path(os.environ.get("PHAROS", BUILD / "agent" / "pharos")).absolute()
