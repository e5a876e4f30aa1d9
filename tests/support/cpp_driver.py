"""A program that uses the C++ client library as a test tells it to."""
import os
import subprocess

from tests.support.paths import BUILD


class CppDriver:
    """tests/grpc/library_driver.cc, for use in `with`. Calling it sends a command and returns the answer."""

    def __init__(self, *addresses, **variables):
        inherited = {name: value for name, value in os.environ.items() if not name.startswith(("CONSUL_", "PHAROS_"))}
        self.process = subprocess.Popen(
            [BUILD / "tests" / "grpc" / "library_driver"], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
            encoding="utf-8", errors="surrogateescape",
            env={**inherited, "CONSUL_GRPC_ADDR": ",".join(addresses), **{name: str(value) for name, value in variables.items()}})

    def __enter__(self):
        return self

    def __exit__(self, *unused):
        """The program must end by itself, and without a crash."""
        try:
            self.process.communicate(timeout=60)
        finally:
            self.process.kill()
        assert self.process.returncode == 0, f"the driver ended with {self.process.returncode}"

    def __call__(self, command):
        print(command, file=self.process.stdin, flush=True)
        return self.process.stdout.readline().strip()
