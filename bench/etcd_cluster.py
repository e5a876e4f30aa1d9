"""An etcd cluster to compare with."""
import contextlib
import json
import subprocess
import tempfile
import time
import urllib.request

from tests import support


class Etcd:
    """Three members, for use in `with`."""

    def __enter__(self) -> "Etcd":
        self._folder = tempfile.TemporaryDirectory(prefix="etcd-")
        ports = support.free_ports(6)
        self.clients, peers = ports[:3], ports[3:]
        cluster = ",".join(f"m{i}=http://127.0.0.1:{peers[i]}" for i in range(3))
        self.processes = [subprocess.Popen(
            ["etcd", "--name", f"m{i}", "--data-dir", f"{self._folder.name}/m{i}",
             "--listen-client-urls", f"http://127.0.0.1:{self.clients[i]}",
             "--advertise-client-urls", f"http://127.0.0.1:{self.clients[i]}",
             "--listen-peer-urls", f"http://127.0.0.1:{peers[i]}",
             "--initial-advertise-peer-urls", f"http://127.0.0.1:{peers[i]}",
             "--initial-cluster", cluster, "--log-level", "error"],
            stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) for i in range(3)]
        deadline = time.monotonic() + 20
        while time.monotonic() < deadline:
            for port in self.clients:
                with contextlib.suppress(OSError, ValueError):
                    request = urllib.request.Request(
                        f"http://127.0.0.1:{port}/v3/maintenance/status", b"{}", method="POST")
                    status = json.load(urllib.request.urlopen(request, timeout=1))
                    if status.get("leader") == status["header"]["member_id"]:
                        self.leader_port = port
                        self.url = f"http://127.0.0.1:{port}/v3/kv/put"
                        return self
            time.sleep(0.1)
        raise SystemExit("etcd has no leader")

    def __exit__(self, *unused: object) -> None:
        for process in self.processes:
            process.kill()
            process.wait()
        self._folder.cleanup()
