"""The client libraries, each behind a driver. Run before the tests, as they have no network:
python3 -m tests.support.libraries

A driver (tests/grpc/library_driver.*) takes its agents, token and TLS files from the environment. It answers each line
of its input with one line: OK, or a gRPC status as `NUMBER message`, unless noted. Only `wait` and `close` block.

  token SECRET                 sets the token option of later objects
  register SERVICE PORT...     creates the registration
  set SERVICE PORT [META_KEY]  adds or changes an instance
  remove ID
  health ID STATE [OUTPUT]
  wait MILLISECONDS
  held                         true or false
  error                        why it is not held
  watch SERVICE [FILTER]       creates the watcher
  instances                    ADDRESS:PORT of each, sorted
  stale                        true or false
  watch-error                  why it is stale
  xds                          the xDS bootstrap; not in C++, which has BalancedChannel
  close                        closes both
"""
import functools
import os
import pathlib
import subprocess
import tempfile
from collections.abc import Sequence

from tests.support import releases
from tests.support.grpc_client import DEBIAN_PYTHON
from tests.support.paths import BUILD, ROOT

FOLDER = ROOT / ".cache" / "client-libraries"
GO_MODULE = "pharos.example/pharos.git/client/go"
# Those that the library needs, all from Debian's packages.
GO_DEPENDENCIES = ["google.golang.org/grpc", "google.golang.org/protobuf", "google.golang.org/genproto",
                   "github.com/golang/protobuf", "golang.org/x/net", "golang.org/x/sys", "golang.org/x/text"]
GO_ENVIRONMENT = {"GOCACHE": str(ROOT / ".cache" / "go"), "GOFLAGS": "-mod=mod -buildvcs=false -ldflags=-w", "GOPROXY": "off"}
DRIVERS = {
    "python": [DEBIAN_PYTHON, str(ROOT / "tests/grpc/library_driver.py")],
    "node": ["node", str(ROOT / "tests/grpc/library_driver.mjs")],
    "go": [str(FOLDER / "go-driver")],
    "cpp": [str(BUILD / "tests/grpc/library_driver")],
}


def clean_environment() -> dict[str, str]:
    return {name: value for name, value in os.environ.items() if not name.startswith(("PHAROS_", "CONSUL_"))}


def environment(**variables: str) -> dict[str, str]:
    """For a driver. Nothing listens at the proxy's address, so a library that uses it never connects."""
    proxies = {"http_proxy": "http://127.0.0.1:9", "https_proxy": "http://127.0.0.1:9", "no_proxy": "", "NO_PROXY": ""}
    return {**clean_environment(), "PYTHONPATH": str(ROOT / "client/python"), **proxies, **variables}


@functools.cache
def _go_minor_version() -> str:
    return subprocess.check_output(["go", "env", "GOVERSION"], text=True).split(".")[1]


def go_mod(name: str) -> str:
    """The go.mod of a program that takes the library's dependencies from FOLDER, without a module proxy."""
    return f"module {name}\ngo 1.{_go_minor_version()}\n" + "".join(f"replace {each} => {FOLDER / each}\n" for each in GO_DEPENDENCIES)


def _link_go_dependencies() -> None:
    """Debian's go.mod files require modules that only their tests need, so each gets a new one."""
    for module in GO_DEPENDENCIES:
        (FOLDER / module).mkdir(parents=True, exist_ok=True)
        for source in pathlib.Path("/usr/share/gocode/src", module).iterdir():
            link = FOLDER / module / source.name
            if source.name not in ("go.mod", "go.sum") and not link.is_symlink():
                link.symlink_to(source)
        if not (FOLDER / module / "go.mod").exists():
            (FOLDER / module / "go.mod").write_text(go_mod(module))


def go(*arguments: str, checkout: pathlib.Path = ROOT) -> None:
    """Runs Go in a module that has the library of the checkout."""
    with tempfile.TemporaryDirectory(prefix="pharos-go-") as folder:
        pathlib.Path(folder, "go.mod").write_text(
            go_mod("driver") + f"require {GO_MODULE} v0.0.0\nreplace {GO_MODULE} => {checkout}/client/go\n")
        done = subprocess.run(["go", *arguments], cwd=folder, env={**os.environ, **GO_ENVIRONMENT}, text=True,
                              stderr=subprocess.PIPE, check=False)
    assert done.returncode == 0, done.stderr


def prepare() -> None:
    """Installs the Node library's dependencies, and builds the Go driver."""
    lock, fetched = (ROOT / "package-lock.json").read_text(), ROOT / "node_modules" / ".fetched"
    if not fetched.exists() or fetched.read_text() != lock:
        subprocess.run(["npm", "ci", "--silent", "--ignore-scripts"], cwd=ROOT, check=True, timeout=300)
        fetched.write_text(lock)
    _link_go_dependencies()
    go("build", "-o", DRIVERS["go"][0], str(ROOT / "tests/grpc/library_driver.go"))


@functools.cache
def released_drivers(version: str) -> dict[str, list[str]]:
    """As DRIVERS, with the libraries of a release. C++ is left out, as it would need a build of that release."""
    checkout = releases.extract(version, FOLDER / version, "client", "package.json", "proto", "tests/grpc")
    driver = checkout / "tests/grpc/library_driver"
    go("build", "-o", str(driver), f"{driver}.go", checkout=checkout)
    return {"python": ["env", f"PYTHONPATH={checkout}/client/python", DEBIAN_PYTHON, f"{driver}.py"], "node": ["node", f"{driver}.mjs"],
            "go": [str(driver)]}


class Driver:
    """For use in `with`. Calling it sends a command, in which NAME stands for the language, and returns the answer."""

    def __init__(self, language: str, prefix: Sequence[str] = (), release: str = "", **variables: str) -> None:
        """`prefix` is a command that runs the driver elsewhere. `release` is the version of the library, if not today's."""
        self.language = language
        command = (released_drivers(release) if release else DRIVERS)[language]
        self._log = tempfile.NamedTemporaryFile("a")
        self.process = subprocess.Popen([*prefix, *command], stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=self._log,
                                        text=True, errors="surrogateescape", env=environment(**variables))

    def __call__(self, command: str) -> str:
        assert self.process.stdin and self.process.stdout
        print(command.replace("NAME", self.language), file=self.process.stdin, flush=True)
        answer = self.process.stdout.readline()
        if not answer:
            raise RuntimeError(f"the {self.language} driver ended on {command!r}:\n{self.log()}")
        return answer.strip()

    def log(self) -> str:
        return pathlib.Path(self._log.name).read_text(errors="replace")

    def __enter__(self) -> "Driver":
        return self

    def __exit__(self, *unused: object) -> None:
        """It must exit cleanly at the end of its input, whatever its streams are doing."""
        with self._log, self.process:
            try:
                self.process.communicate(timeout=60)
            finally:
                self.process.kill()
            assert self.process.returncode == 0, f"the {self.language} driver ended with {self.process.returncode}:\n{self.log()}"


if __name__ == "__main__":
    prepare()
