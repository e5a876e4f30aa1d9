"""Installs the libraries outside the checkout and runs their examples, as docs/reference/client-libraries.md says."""
import contextlib
import os
import pathlib
import shutil
import signal
import subprocess
import tempfile
import unittest

from tests.support import namespace

namespace.enter()
from tests import support
from tests.support import Agent, libraries, until
from tests.support.grpc_client import DEBIAN_PYTHON
from tests.support.guide import Guide

MANUAL = Guide("client-libraries", (support.ROOT / "docs/reference/client-libraries.md").read_text())
SOURCES = ["client/go", "client/node", "client/python", "proto/discovery.proto", "package.json", "package-lock.json"]
SECONDS = 200


class Installation(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        libraries.prepare()
        cls.folder = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory(prefix="pharos-libraries-")))
        cls.checkout = cls.folder / "pharos"
        cls.checkout.mkdir()
        cls.environment = {
            **libraries.clean_environment(), **libraries.GO_ENVIRONMENT, "URL": cls.checkout.as_uri(), "CHECKOUT": str(cls.checkout),
            "GIT_CONFIG_GLOBAL": str(cls.folder / "gitconfig"), "GOMODCACHE": str(cls.folder / "go"),
            # There is no network: the dependencies are Debian's, or those that prepare() has fetched.
            "PIP_NO_INDEX": "1", "PIP_NO_BUILD_ISOLATION": "0", "PIP_NO_CACHE_DIR": "1", "npm_config_offline": "true",
            "npm_config_cache": str(cls.folder / "npm"), "npm_config_audit": "false", "npm_config_update_notifier": "false"}
        cls.environment["GOFLAGS"] += " -modcacherw"
        subprocess.run(["cp", "-r", "--parents", *SOURCES, cls.checkout], cwd=support.ROOT, check=True)
        cls.shell("git init -q && git add . && git -c user.name=test -c user.email=test@example.com commit -qm test", cls.checkout)
        cls.agent = cls.enterClassContext(Agent({"ports": {"grpc": 8502}}))

    @classmethod
    def shell(cls, script, folder):
        done = subprocess.run(["bash", "-ec", script], cwd=folder, env=cls.environment, text=True, timeout=SECONDS,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)
        assert done.returncode == 0, f"{script}\n{done.stdout}"

    @contextlib.contextmanager
    def running(self, command, project):
        """Yields a function that returns the output so far. The program is killed at the end."""
        log = project / f"{command.split()[-1].replace('/', '-')}.log"
        with log.open("w") as output, subprocess.Popen(
                command.split(), cwd=project, env={**self.environment, "PATH": f"{project}/bin:{os.environ['PATH']}"},
                stdin=subprocess.PIPE, stdout=output, stderr=subprocess.STDOUT, start_new_session=True) as process:
            try:
                yield log.read_text
            finally:
                os.killpg(process.pid, signal.SIGKILL)

    def follow_manual(self, language, run, create_project, activate=""):
        section = MANUAL.section(language)
        from_git, from_checkout, *examples = (block.text for block in section.blocks)
        register, watch = section.inline(f"{run} register"), section.inline(f"{run} watch")
        for script in from_git, from_checkout:
            project = pathlib.Path(tempfile.mkdtemp(dir=self.folder))
            create_project(project)
            self.shell(activate + script, project)
            for command, text in zip((register, watch), examples, strict=True):
                name = command.split()[-1]
                self.assertEqual(text, (support.ROOT / "examples" / f"grpc-{language.lower()}" / name).read_text())
                (project / name).parent.mkdir(exist_ok=True)
                (project / name).write_text(text)
            with self.running(register, project) as output:
                until(self.ports, output, SECONDS, pause=0.2)
                self.assertEqual(self.ports(), ["8080"])
                if script == from_git:
                    with self.running(watch, project) as output:
                        until(lambda: "8080" in output(), output, SECONDS, pause=0.2)
            until(lambda: not self.ports(), "the killed program is gone from DNS", SECONDS)

    def ports(self):
        return [record.split()[2] for record in self.agent.dig("orders.service.consul", "SRV").rdata(type="SRV")]

    def test_python(self):
        self.follow_manual("Python", "python3", lambda project: self.shell(
            f"{DEBIAN_PYTHON} -m venv --system-site-packages --without-pip .", project), ". bin/activate\n")

    def test_python_needs_only_the_modules_that_a_bundler_collects(self):
        self.shell(f"mkdir pharos_client; cp $CHECKOUT/client/python/pharos_client/*.py pharos_client; {DEBIAN_PYTHON} -c 'import pharos_client'",
                   tempfile.mkdtemp(dir=self.folder))

    def test_node(self):
        def create(project):
            (project / "package.json").write_text("{}")
            shutil.copytree(support.ROOT / "node_modules", project / "node_modules", symlinks=True)
        self.follow_manual("Node", "node", create)

    def test_go(self):
        self.follow_manual("Go", "go run", lambda project: (project / "go.mod").write_text(libraries.go_mod("program")))

    def test_stubs_can_be_generated_without_a_library(self):
        out = self.folder / "stubs"
        out.mkdir()
        self.shell(f"OUT={out}\n" + MANUAL.section("Without a library").block("protoc"), self.checkout)
        self.shell(f"{DEBIAN_PYTHON} -c 'import proto.discovery_pb2_grpc'", out)
        for name in "discovery.pb.go", "discovery_grpc.pb.go":
            self.assertIn("\npackage discovery\n", (out / "example.com/register/discovery" / name).read_text())


if __name__ == "__main__":
    support.main()
