"""An agent with the catalog of a large site, made up by bench/catalog_agent: SERVICES services with INSTANCES
instances each. Two of them do not resolve at all, and ten have one instance that fails."""
import json
import subprocess
import time
import urllib.request

import lib

SERVICES, INSTANCES, SERVICES_PER_NODE = 5000, 20, 50
DOWN = (17, 3100)
PARTLY = tuple(range(400, 5000, 460))
FILLED_SECONDS = 120
FAILURE = "HTTP GET http://10.1.0.1:8080/health: 503 Service Unavailable"


def check_body(service, instance, status, output=FAILURE):
    """The registration that gives the check of an instance this status."""
    node, name = f"node-{service // SERVICES_PER_NODE}-{instance}", f"svc-{service}"
    return {"Node": node, "SkipNodeUpdate": True, "Check": {
        "Node": node, "CheckID": f"service:{name}", "Name": "alive", "ServiceID": name, "Status": status,
        "Output": output}}


class Agent(lib.Agent):
    """For use in `with`, as lib.Agent is."""

    def __init__(self, config=None, build=lib.BUILD):
        super().__init__({"log_level": "WARN", **(config or {})},
                         binary=build / "bench" / "catalog_agent" / "catalog_agent")
        self.url = f"http://127.0.0.1:{self.ports['http']}"

    def command(self):
        return [self.binary, self.folder / "config.json", str(SERVICES), str(INSTANCES),
                str(SERVICES_PER_NODE), "HTTP GET http://10.1.0.1:8080/health: 200 OK"]

    def __enter__(self):
        with open(self.log_path, "wb") as log:
            self.process = subprocess.Popen(self.command(), stdin=subprocess.PIPE, stdout=log,
                                            stderr=subprocess.STDOUT)
        try:
            deadline = time.monotonic() + FILLED_SECONDS
            while "ready" not in self.log().splitlines():
                if self.process.poll() is not None or time.monotonic() > deadline:
                    raise AssertionError(f"no catalog within {FILLED_SECONDS} s:\n{self.log()}")
                time.sleep(0.05)
            for service in DOWN:
                for instance in range(INSTANCES):
                    self.tell(service, instance, "critical")
            for service in PARTLY:
                self.tell(service, 0, "critical")
        except BaseException:
            self.__exit__()
            raise
        return self

    def stop(self, how=None):
        """Ends it by the end of its standard input."""
        self.process.stdin.close()
        try:
            return self.process.wait(lib.STOP_SECONDS)
        except subprocess.TimeoutExpired:
            self.process.kill()
            self.process.wait()
            raise

    def tell(self, service, instance, status, output=FAILURE):
        """Has the check of an instance say something else."""
        body = check_body(service, instance, status, output)
        request = urllib.request.Request(f"{self.url}/v1/catalog/register", json.dumps(body).encode(), method="PUT")
        with urllib.request.urlopen(request, timeout=30) as reply:
            reply.read()
