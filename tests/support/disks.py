"""Disks that fill up, fail, hang or lose power, and files that get damaged."""
import contextlib
import fcntl
import os
import pathlib
import shutil
import struct
import subprocess
import tempfile
import threading
import unittest

from tests.support.namespace import is_real_root
from tests.support.waiting import until

EXT4_IOC_SHUTDOWN, NO_LOG_FLUSH = 0x8004587D, 2


class Disk:
    """For use in `with`: an ext4 file system at `path`. Without root and loop devices, the test is skipped."""

    def __init__(self, megabytes=120):
        if not is_real_root() or not os.access("/dev/loop-control", os.W_OK):
            raise unittest.SkipTest("needs root and loop devices")
        self._folder = tempfile.TemporaryDirectory(prefix="pharos-disk-")
        self._image, self.path = f"{self._folder.name}/image", pathlib.Path(self._folder.name) / "mount"
        self.path.mkdir()
        subprocess.run(["mkfs.ext4", "-q", "-F", "-b", "4096", "-m", "0", self._image, f"{megabytes}M"], check=True,
                       stdout=subprocess.DEVNULL)

    def __enter__(self):
        subprocess.run(["mount", "-o", "loop", self._image, self.path], check=True)
        return self

    def __exit__(self, *unused):
        with self._folder:
            subprocess.run(["umount", "--lazy", self.path], check=True)

    def cut_power(self, agents):
        """Kills the agents, and loses all that they have not synced."""
        running = [agent for agent in agents if agent.process is not None]
        # First, because an fsync that the shutdown interrupts can report success.
        for agent in running:
            agent.process.kill()
        root = os.open(self.path, os.O_RDONLY)
        fcntl.ioctl(root, EXT4_IOC_SHUTDOWN, struct.pack("I", NO_LOG_FLUSH))
        os.close(root)
        for agent in running:
            agent.process.wait()
            agent.process = None
        self.mount_again()

    def mount_again(self):
        subprocess.run(["umount", self.path], check=True)
        self.__enter__()

    def remount(self, option):
        """`ro`, `rw`, or `abort`: read-only despite open files, as after an error, until mount_again()."""
        subprocess.run(["mount", "-o", f"remount,{option}", self.path], check=True)

    @contextlib.contextmanager
    def frozen(self):
        """Every write waits. A process that waits cannot be killed, so end the block before stopping it."""
        assert self.path.is_mount(), "this would freeze the machine's own disk"
        try:
            subprocess.run(["fsfreeze", "--freeze", self.path], check=True)
            yield
        finally:
            subprocess.run(["fsfreeze", "--unfreeze", self.path], check=True)

    @contextlib.contextmanager
    def kept_full(self):
        """Another program takes all space, and all that is freed later."""
        ended = threading.Event()

        def refill():
            while not ended.wait(0.1):
                fill(self.path)
        ballast, thread = fill(self.path), threading.Thread(target=refill)
        thread.start()
        try:
            yield
        finally:
            ended.set()
            thread.join()
            ballast.unlink()


def fill(folder):
    """Leaves no space on the folder's disk; returns the file that takes it."""
    ballast = folder / "ballast"
    with open(ballast, "ab", buffering=0) as file:
        with contextlib.suppress(OSError):  # Most of it, without writing.
            os.posix_fallocate(file.fileno(), file.tell(), shutil.disk_usage(folder).free - (1 << 20))
        with contextlib.suppress(OSError):
            while file.write(bytes(4096)):
                pass
    return ballast


@contextlib.contextmanager
def tampered(process, calls, effect, files=()):
    """strace applies `effect`, such as `error=EIO`, to these system calls of a running process; with `files`, only on those."""
    with tempfile.NamedTemporaryFile("r") as log, subprocess.Popen(
            ["strace", "-f", "-o", "/dev/null", "-p", str(process.pid), f"--trace={calls}", f"--inject={calls}:{effect}",
             *(f"--trace-path={file}" for file in files)], stderr=log) as tracer:
        try:
            said = pathlib.Path(log.name).read_text
            until(lambda: " attached" in said(), lambda: f"strace attaches: {said()}", 60)
            yield
        finally:
            tracer.terminate()


def damages(text):
    """Name -> function that damages a file. A bit is flipped in the last byte of `text`, if the file has that."""
    def flip(path):
        content = bytearray(path.read_bytes())
        found = content.find(text.encode())
        content[found + len(text) - 1 if found >= 0 else len(content) // 2] ^= 1
        path.write_bytes(content)
    return {"emptied": lambda path: path.write_bytes(b""),
            "truncated": lambda path: os.truncate(path, path.stat().st_size // 2),
            "flipped": flip,
            "removed": lambda path: path.unlink()}
