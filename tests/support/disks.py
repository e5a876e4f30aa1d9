"""Disks that fill up or lose power, and files that get damaged."""
import contextlib
import fcntl
import os
import pathlib
import struct
import subprocess
import tempfile

EXT4_IOC_SHUTDOWN, NO_LOG_FLUSH = 0x8004587D, 2


class Disk:
    """For use in `with`: an ext4 file system at `path`. It needs root and loop devices."""

    def __init__(self, megabytes=120):
        self._folder = tempfile.TemporaryDirectory(prefix="pharos-disk-")
        self._image, self.path = f"{self._folder.name}/image", pathlib.Path(self._folder.name) / "mount"
        self.path.mkdir()
        subprocess.run(["mkfs.ext4", "-q", "-F", "-b", "4096", self._image, f"{megabytes}M"], check=True, stdout=subprocess.DEVNULL)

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
        subprocess.run(["umount", self.path], check=True)
        self.__enter__()


def fill(folder):
    """Leaves no space on the folder's disk; returns the file that takes it."""
    ballast = folder / "ballast"
    with open(ballast, "ab", buffering=0) as file, contextlib.suppress(OSError):
        while file.write(bytes(65536)):
            pass
    return ballast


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
