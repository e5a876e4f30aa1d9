"""A machine of its own for a test: a whole Debian that systemd has started, with its own files,
processes and network, in namespaces. Needs root, and the root file system of `scripts/setup system`.
"""
import functools
import os
import pathlib
import re
import shutil
import subprocess
import tempfile

from tests import support
from tests.support import until

ROOT = support.ROOT / "build-packages" / "debian"
START_SECONDS = 180
RUN_SECONDS = 300


class Machine:
    """For use in `with`. It has nothing but loopback, unless `address` (such as 10.0.0.1/24) puts it on
    the network that all machines of a test share."""

    def __init__(self, name="machine", address=None):
        self.name, self.address = name, address

    def __enter__(self):
        if not ROOT.is_dir():
            raise AssertionError(f"no root file system in {ROOT}; run scripts/setup system")
        self.folder = pathlib.Path(tempfile.mkdtemp(prefix="pharos-machine-", dir="/var/tmp"))
        self._boot()
        self.run(f"echo {self.name} >/etc/hostname; echo 127.0.1.1 {self.name} >>/etc/hosts")
        return self

    def _boot(self):
        with open(self.folder / "log", "wb") as log:
            self.process = subprocess.Popen(
                ["unshare", "--mount", str(support.ROOT / "tests/support/boot.sh"), str(self.folder),
                 str(ROOT)], stdin=subprocess.DEVNULL, stdout=log, stderr=subprocess.STDOUT)
        try:
            until(lambda: self._init() is not None, "systemd", START_SECONDS, strict=True)
            self.init = self._init()
            if self.address:
                self._connect()
            until(lambda: self.run("systemctl is-system-running", check=False).stdout.strip()
                          in ("running", "degraded"), "the system", START_SECONDS, strict=True)
            self.run(f"hostname {self.name}")
        except BaseException:
            self._power_off()
            raise

    def reboot(self):
        """Only the disk stays: /run, the firewall and the interfaces are new."""
        self.run("systemctl --no-block poweroff", check=False)
        self.process.wait(START_SECONDS)
        self._boot()

    def __exit__(self, *unused):
        """Stops the agent first, and fails if it has crashed at any time."""
        try:
            journal = self.run("systemctl stop pharos 2>/dev/null; journalctl --sync; journalctl -u pharos", check=False).stdout
        finally:
            self._power_off()
        crash = re.search(r"Main process exited, code=(dumped|killed, status=\d+/(ABRT|BUS|FPE|ILL|SEGV|SYS|TRAP))", journal)
        assert not crash, f"{self.name}: the agent crashed:\n{journal[:crash.end()][-3000:]}"

    def _power_off(self):
        # With the machine's first process the kernel ends all others of it; boot.sh then cleans up.
        for process in reversed(self._processes()[1:]):
            try:
                os.kill(process, 9)
            except ProcessLookupError:
                pass
        self.process.wait()
        shutil.rmtree(self.folder, ignore_errors=True)

    def _processes(self):
        """From boot.sh to the machine's first process, as they are seen from here; each has one child."""
        found = [self.process.pid]
        while len(found) < 10:
            try:
                children = pathlib.Path(f"/proc/{found[-1]}/task/{found[-1]}/children").read_text().split()
            except OSError:
                break
            if not children or self._is_init(found[-1]):
                break
            found.append(int(children[0]))
        return found

    def _is_init(self, process):
        try:
            return pathlib.Path(f"/proc/{process}/comm").read_text() == "systemd\n"
        except OSError:
            return False

    def _init(self):
        """The machine's first process, once it is systemd."""
        if self.process.poll() is not None:
            raise AssertionError(f"it did not start:\n{(self.folder / 'log').read_text()}")
        last = self._processes()[-1]
        return last if self._is_init(last) else None

    def _connect(self):
        """A cable to a switch in the test's own network namespace."""
        end = f"m{self.init}"
        subprocess.run(["sh", "-ec", f"""
            ip link show switch0 >/dev/null 2>&1 || ip link add switch0 type bridge
            ip link set switch0 up
            ip link add {end} type veth peer name eth0 netns {self.init}
            ip link set {end} master switch0 up"""], check=True)
        self.run(f"ip address add {self.address} dev eth0 && ip link set eth0 up")

    def run(self, script, check=True, seconds=RUN_SECONDS, **environment):
        """Runs a shell script there, as root. Its output, standard error too, is `stdout`."""
        done = subprocess.run(
            ["nsenter", "-t", str(self.init), "--all", "env", "-i", "HOME=/root", "LC_ALL=C.UTF-8",
             "DEBIAN_FRONTEND=noninteractive",
             "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
             *(f"{name}={value}" for name, value in environment.items()), "bash", "-c",
             "cd\n" + script], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT, text=True, errors="replace", check=False, timeout=seconds)
        if check and done.returncode != 0:
            raise AssertionError(f"{self.name}: {script}\nended with {done.returncode}:\n{done.stdout}")
        return done

    def install(self):
        """Installs the package `pharos`, in a quarter of the time that apt takes with the compressed one."""
        self.path("/root/pharos.deb").write_bytes(_uncompressed_package())
        self.run("dpkg -i pharos.deb")

    def path(self, path):
        """A file of the machine, for reading and writing from here."""
        return pathlib.Path(f"/proc/{self.init}/root") / str(path).lstrip("/")

    def copy(self, source, target):
        shutil.copy(source, self.path(target))


@functools.cache
def _uncompressed_package():
    with tempfile.TemporaryDirectory(dir="/var/tmp") as folder:
        subprocess.run(["sh", "-ec", 'dpkg-deb -R "$0" content; dpkg-deb -Znone -b content pharos.deb', packages()["pharos"]],
                       cwd=folder, check=True, stdout=subprocess.DEVNULL)
        return pathlib.Path(folder, "pharos.deb").read_bytes()


def packages():
    """The packages of this project, made from the build that the tests use: their paths by name. Those in
    the folder PACKAGES are taken if it is set, as only one can make them at a time."""
    folder = os.environ.get("PACKAGES")
    if folder:
        made = pathlib.Path(folder).glob("*.deb")
    else:
        made = subprocess.run([support.ROOT / "scripts" / "package", "-b", str(support.BUILD)], check=True,
                              stdout=subprocess.PIPE, text=True).stdout.split()
    return {pathlib.Path(path).name.split("_")[0]: pathlib.Path(path).resolve() for path in made
            if str(path).endswith(".deb")}
