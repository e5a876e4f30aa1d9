"""Scripts that run the programs of the arm64 build in the emulator, laid out as a build folder. Run it to write them."""
import shlex

from tests.support.paths import ROOT

BUILD = ROOT / "build-release-arm64"
FOLDER = BUILD / "emulated"
PROGRAMS = ["agent/pharos", "tests/conformance/catalog_server"]

if __name__ == "__main__":
    for program in PROGRAMS:
        script = FOLDER / program
        script.parent.mkdir(parents=True, exist_ok=True)
        command = ["qemu-aarch64-static", "-cpu", "cortex-a53", "-L", str(ROOT / "build-packages/arm64"), str(BUILD / program)]
        script.write_text(f'#!/bin/sh\nexec {shlex.join(command)} "$@"\n')
        script.chmod(0o755)
