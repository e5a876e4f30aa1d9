"""Agents that find a limit on their memory, as in a container. Nothing enforces it, so tests compare it with `peaks`."""
import contextlib
import pathlib
import re
import threading

MIB = 1 << 20


def cap(mebibytes):
    """The prefix of an agent's command."""
    script = f'mount -t tmpfs cap /sys/fs/cgroup && echo {mebibytes * MIB} >/sys/fs/cgroup/memory.max && exec "$@"'
    return ["unshare", "--map-root-user", "--mount", "sh", "-c", script, "capped"]


def memory(agent):
    """Its anonymous memory in MiB."""
    return int(re.search(r"RssAnon:\s*(\d+)", pathlib.Path(f"/proc/{agent.process.pid}/status").read_text())[1]) >> 10


@contextlib.contextmanager
def peaks(*agents):
    """The most memory of each agent during the block, by its name."""
    found, ended = {agent.name: memory(agent) for agent in agents}, threading.Event()

    def watch():
        while not ended.wait(0.02):
            for agent in agents:
                with contextlib.suppress(OSError, TypeError, AttributeError):  # It has ended, which the test finds out.
                    found[agent.name] = max(found[agent.name], memory(agent))

    thread = threading.Thread(target=watch)
    thread.start()
    try:
        yield found
    finally:
        ended.set()
        thread.join()
