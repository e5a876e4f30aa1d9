"""Runs `pharos sync kubernetes`, and makes the objects that it reads."""
import os
import pathlib
import re
import signal
import subprocess
import tempfile

from tests.support import http_client
from tests.support.agent import sanitizer_report
from tests.support.paths import PHAROS
from tests.support.ports import free_ports
from tests.support.waiting import until

SECONDS = 120


def environment(in_pod=False):
    """Without the Kubernetes credentials of whoever runs the tests."""
    kept = {name: value for name, value in os.environ.items() if not name.startswith("KUBE")}
    return {**kept, "HOME": "/nonexistent", **({"KUBERNETES_SERVICE_HOST": "127.0.0.1"} if in_pod else {})}


def services(namespace):
    return f"/api/v1/namespaces/{namespace}/services"


def slices(namespace):
    return f"/apis/discovery.k8s.io/v1/namespaces/{namespace}/endpointslices"


def service(name, annotations=None, **spec):
    notes = {f"consul.hashicorp.com/{key}": value for key, value in (annotations or {}).items()}
    return {"metadata": {"name": name, "annotations": notes}, "spec": {"ports": [{"name": "http", "port": 80}], **spec}}


def endpoints(addresses, unready=()):
    return [{"addresses": [address], "conditions": {"ready": address not in unready}, "nodeName": "node-1", "zone": "zone-1",
             "targetRef": {"kind": "Pod", "name": "pod-" + address.replace(".", "-")}} for address in addresses]


def endpoint_slice(name, of, addresses):
    return {"metadata": {"name": name, "labels": {"kubernetes.io/service-name": of}}, "addressType": "IPv4",
            "ports": [{"name": "http", "port": 8080}], "endpoints": endpoints(addresses)}


class Sync:
    """`with Sync(...)` runs one until the end of the block. It must then exit with status 0, unless it was ended before."""

    def __init__(self, kubeconfig, http_address, *flags, in_pod=False, host="127.0.0.1"):
        self.port, self.environment = free_ports(1)[0], environment(in_pod)
        self.http = http_client.Client(self.port, timeout=SECONDS)
        self.command = [PHAROS, "sync", "kubernetes", f"-kubeconfig={kubeconfig}", f"-http-addr={http_address}",
                        f"-listen={host}:{self.port}", *flags]

    def __enter__(self):
        descriptor, name = tempfile.mkstemp(prefix="pharos-sync-")
        self._log = pathlib.Path(name)
        self.process = subprocess.Popen(self.command, stdin=subprocess.DEVNULL, stdout=descriptor, stderr=descriptor,
                                        env=self.environment)
        os.close(descriptor)
        return self

    def __exit__(self, error, *unused):
        try:
            if error:
                print(self.log()[-4000:])
            if self.process.returncode is None:
                self.stop()
            assert not sanitizer_report(self.log()), sanitizer_report(self.log())
        finally:
            self.kill()
            self._log.unlink()

    def stop(self):
        self.process.terminate()
        self.process.send_signal(signal.SIGCONT)
        assert self.process.wait(SECONDS) == 0, self.log()[-4000:]

    def kill(self):
        self.process.kill()
        self.process.wait()

    def log(self):
        return self._log.read_text(errors="replace")

    def metric(self, name):
        return int(re.findall(rf"^pharos_sync_{name} (\d+)$", self.http.get("/metrics").text, re.MULTILINE)[0])

    def health(self):
        return self.http.get("/health/ready")

    def wait_ready(self, writer=True):
        until(lambda: self.metric("writer") == writer and self.health().status == 200,
              lambda: f"the sync is ready\n{self.log()[-4000:]}", SECONDS, pause=0.1)
        return self
