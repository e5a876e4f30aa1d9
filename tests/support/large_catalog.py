"""An agent with the catalog of a large site, made up by bench/catalog_agent: SERVICES services with INSTANCES
instances each. Two of them do not resolve at all, and ten have one instance that fails."""
import subprocess

from tests import support
from tests.support import Agent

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


class LargeAgent(Agent):
    ready_seconds = FILLED_SECONDS
    stdin = subprocess.PIPE

    def __init__(self, config=None, build=support.PHAROS.parents[1]):
        super().__init__({"log_level": "WARN", **(config or {})},
                         binary=build / "bench" / "catalog_agent" / "catalog_agent")
        self.url = f"http://127.0.0.1:{self.ports['http']}"

    def command(self):
        return [self.binary, self.config_path, SERVICES, INSTANCES, SERVICES_PER_NODE,
                "HTTP GET http://10.1.0.1:8080/health: 200 OK"]

    def is_ready(self):
        return "ready" in self.log().splitlines()

    def __enter__(self):
        super().__enter__()
        try:
            for service in DOWN:
                for instance in range(INSTANCES):
                    self.tell(service, instance, "critical")
            for service in PARTLY:
                self.tell(service, 0, "critical")
        except BaseException:
            self.close()
            raise
        return self

    def ask_to_stop(self, how):
        self.process.stdin.close()

    def expected_statuses(self, how):
        return [0]

    def tell(self, service, instance, status, output=FAILURE):
        """Has the check of an instance say something else."""
        reply = self.ask("PUT", "catalog/register", check_body(service, instance, status, output), seconds=30)
        assert reply.status == 200, reply
