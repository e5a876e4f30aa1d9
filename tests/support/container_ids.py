"""Gives a program the container ID that an engine would: in the path of the file that is mounted on /etc/hostname."""
import hashlib
import pathlib


def container_id(name: str) -> str:
    return hashlib.sha256(name.encode()).hexdigest()


def with_container_id(name: str, folder: pathlib.Path) -> list[str]:
    """The prefix of a command. Its file is kept in `folder`."""
    file = folder / container_id(name) / "hostname"
    file.parent.mkdir(exist_ok=True)
    file.write_text("replica\n")
    return ["unshare", "--mount", "sh", "-c", 'mount --bind "$0" /etc/hostname && exec "$@"', str(file)]
