"""A network of the test's own, where every port is free, and mounts that nobody else sees."""
import os
import pathlib
import subprocess
import sys

_MARK = "PHAROS_TEST_NAMESPACE"


def is_real_root():
    """Root of a user namespace has UID 0 too, but cannot load BPF programs, mount disks or become another user."""
    return os.geteuid() == 0 and pathlib.Path("/proc/self/uid_map").read_text().split() == ["0", "0", "4294967295"]


def enter():
    """Has the calling script run in new network and mount namespaces, in which it is root, with
    nothing in the network but loopback: it is started again there. Needs the right to make
    namespaces; without it a test file is skipped, and a benchmark fails."""
    if os.environ.get(_MARK):
        subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
        return
    os.environ[_MARK] = "yes"
    user = [] if os.geteuid() == 0 else ["--user", "--map-root-user"]
    unshare = ["unshare", "--net", "--mount", *user]
    trial = subprocess.run([*unshare, "true"], capture_output=True, text=True, check=False)
    if trial.returncode != 0 and (sys.modules["__main__"].__package__ or "").startswith("tests"):
        print(f"skipped: __main__: needs network and mount namespaces ({trial.stderr.strip()})\n0 passed, 0 failed")
        sys.exit()
    os.execvp("unshare", [*unshare, sys.executable, *sys.orig_argv[1:]])


def put_over(path, source):
    """Shows the file or directory `source` at `path`."""
    subprocess.run(["mount", "--bind", str(source), str(path)], check=True)


def take_off(*paths):
    """Shows again what was there before; in this order."""
    for path in paths:
        subprocess.run(["umount", "--lazy", str(path)], check=True)


def put_empty_over(path, options="defaults"):
    """Shows an empty directory at `path`. `options` are those of tmpfs."""
    subprocess.run(["mount", "-t", "tmpfs", "-o", options, "none", str(path)], check=True)
    return pathlib.Path(path)


def add_link():
    """A link beside loopback that is up and has an address; without one, some programs take this
    for a machine with no network."""
    for command in ("ip link add eth0 type veth peer name eth1", "ip link set eth1 up",
                    "ip link set eth0 up", "ip address add 198.51.100.1/24 dev eth0"):
        subprocess.run(command.split(), check=True)
