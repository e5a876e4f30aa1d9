"""Runs a test file under Debian's own kernel, with emulated network cards. QEMU needs neither KVM nor a network.

The guest sees this machine's files read-only. PHAROS_TEST_KERNEL names another unpacked kernel package.
"""
import os
import pathlib
import re
import shlex
import shutil
import subprocess
import sys
import tempfile

from tests import support

KERNEL = pathlib.Path(os.environ.get("PHAROS_TEST_KERNEL", support.ROOT / "build-packages/kernel"))
# Libraries load slowly in the guest, so it runs the static program.
RELEASE = os.environ.get("PHAROS", support.ROOT / "build-release/agent/pharos")
_MARK = "PHAROS_TEST_GUEST"
_INIT = """#!/busybox sh
set -e
for module in {modules}; do /busybox insmod /$module; done
/busybox mount -t 9p -o trans=virtio,version=9p2000.L,ro,cache=loose,msize=262144 root /root
for mount in proc:proc sysfs:sys devtmpfs:dev tmpfs:run; do /busybox mount -t ${{mount%:*}} none /root/${{mount#*:}}; done
/busybox cp /pharos /root/run/
export PATH=/usr/sbin:/usr/bin TMPDIR=/run PHAROS=/run/pharos PYTHONPATH={project} {mark}=yes
/busybox ip link set lo up
/busybox chroot /root {command} || true
/busybox poweroff -f
"""


def _output(*command, **options):
    return subprocess.run(command, stdout=subprocess.PIPE, check=True, **options).stdout


def _list_modules(version, names):
    """The files of these modules and of those that they need, in the order of loading."""
    base = KERNEL if (KERNEL / "lib/modules").exists() else KERNEL / "usr"
    if not (base / "lib/modules" / version / "modules.dep").exists():
        _output("/sbin/depmod", "-b", base, version)
    lines = _output("/sbin/modprobe", "-d", base, "-S", version, "--show-depends", "-a", *names, text=True)
    return list(dict.fromkeys(re.findall(r"^insmod (\S+)", lines, re.MULTILINE)))


def _write_initramfs(path, modules):
    with tempfile.TemporaryDirectory() as name:
        folder = pathlib.Path(name)
        files = [pathlib.Path(shutil.copy(file, folder)).name for file in modules]
        shutil.copy(shutil.which("busybox"), folder)
        shutil.copy(RELEASE, folder / "pharos")
        (folder / "root").mkdir()
        command = shlex.join([sys.executable, "-B", *sys.orig_argv[1:]])
        (folder / "init").write_text(_INIT.format(modules=" ".join(files), project=shlex.quote(str(support.ROOT)),
                                                  mark=_MARK, command=command))
        (folder / "init").chmod(0o755)
        names = "\n".join(os.listdir(folder)).encode()
        pathlib.Path(path).write_bytes(_output("busybox", "cpio", "-o", "-H", "newc", input=names, cwd=folder))


def is_guest():
    return bool(os.environ.get(_MARK))


def enter(cables, modules):
    """Starts the calling script again in the guest, and exits with its result. Each of `cables` lists the QEMU
    devices that it connects."""
    if is_guest():
        return
    if os.uname().machine != "x86_64":
        print(f"skipped: {sys.argv[0]}: needs x86-64\n0 passed, 0 failed")
        sys.exit(0)
    [image] = KERNEL.glob("boot/vmlinuz-*")
    cards = []
    for hub, devices in enumerate(cables):
        for port, device in enumerate(devices):
            cards += ["-netdev", f"hubport,id=n{hub}p{port},hubid={hub}", "-device", f"{device},netdev=n{hub}p{port},romfile="]
    with tempfile.NamedTemporaryFile() as initramfs:
        _write_initramfs(initramfs.name, _list_modules(image.name.removeprefix("vmlinuz-"),
                                                       ["virtio_pci", "9pnet_virtio", "9p", *modules]))
        # The guest's clock counts instructions, so that a busy host does not make its deadlines pass.
        console = _output(
            "qemu-system-x86_64", "-accel", "tcg", "-machine", "q35", "-cpu", "max", "-m", "1G", "-nodefaults", "-no-reboot",
            "-icount", "shift=1", "-display", "none", "-serial", "stdio", "-kernel", image, "-initrd", initramfs.name,
            "-append", "console=ttyS0 loglevel=0 panic=-1", *cards,
            "-virtfs", "local,path=/,mount_tag=root,security_model=none,multidevs=remap,readonly=on",
            stdin=subprocess.DEVNULL, text=True, errors="replace")
    print(console.strip())
    sys.exit(0 if console.rstrip().endswith(" passed, 0 failed") else 1)
