"""An agent that gets I/O errors for the files in its data_dir when it starts."""
import contextlib
import unittest

from tests import support
from tests.support import SERVER, Cluster, namespace, until

ADDRESS = "192.0.2.1"
# No stall makes the agent fail in the pool.
PATIENT = {"profile": "local", "suspicion_mult": 100}


@contextlib.contextmanager
def unreadable(data):
    """Each file becomes a link to one whose first byte cannot be read (EIO)."""
    files = [path for path in data.rglob("*") if path.is_file() and "replica" not in path.parts]
    aside = {path: data.parent / f"aside-{number}" for number, path in enumerate(files)}
    for path in files:
        path.rename(aside[path])
        path.symlink_to("/proc/self/mem")
    yield
    for path in files:
        # The agent learns these two from gossip again.
        assert path.is_symlink() or path.name in ("local.snapshot", "cluster"), f"{path} was replaced or removed"
    # A TTL check that is loaded before its state would start as critical.
    for path in sorted(files, key=lambda path: path.parent.name != "state"):
        aside[path].rename(path)


class UnreadableFiles(unittest.TestCase):
    def test_registrations_stay_in_the_catalog_and_are_loaded_later(self):
        cluster = self.enterContext(Cluster())
        server = cluster.start("server", "127.0.0.2", **SERVER, gossip_lan=PATIENT)
        client = cluster.start("app", "127.0.0.10", retry_join=["127.0.0.2"], leave_on_terminate=False, gossip_lan=PATIENT,
                               services=[{"name": "before", "address": ADDRESS}])

        def resolving():
            return {name for name in ("before", "after", "web", "paused") if server.addresses(f"{name}.service.consul")}

        until(client.leader, "a leader")
        for name in "web", "paused":
            client.register(name, ADDRESS)
        client.http.put("agent/check/register", {"Name": "alive", "ServiceID": "web", "TTL": "1h"})
        client.http.put("agent/check/pass/alive")
        client.http.put("agent/service/maintenance/paused?enable=true&reason=moving")
        until(lambda: resolving() == {"before", "web"}, "all is registered")
        node_id = client.get("agent/self")["Config"]["NodeID"]
        client.stop()

        with unreadable(client.folder / "data"):
            client.start(services=[{"name": "after", "address": ADDRESS}])
            until(lambda: client.get("agent/self")["Stats"]["agent"]["last_sync_s"] != "never", "it has compared the catalog")
            until(lambda: resolving() == {"before", "after", "web"}, "nothing is removed")
            until(lambda: {member["Name"]: member["Tags"]["id"] for member in server.get("agent/members")}["app"] == "",
                  "the pool knows that it lacks its ID")
            self.assertEqual(server.get("catalog/node/app")["Node"]["ID"], node_id)
            self.assertEqual(client.ask("PUT", "agent/service/deregister/web").status, 500)
            status, said = client.cli("status", one_line=True)
            self.assertEqual(status, 1)
            self.assertIn("Stored registrations cannot be read", said)
            self.assertIn("repair or replace that disk", client.cli("doctor", one_line=True)[1])

        until(lambda: resolving() == {"after", "web"}, "all is read, and what the agent does not have is removed")
        self.assertEqual({name: (check["Status"], check["Notes"]) for name, check in client.get("agent/checks").items()},
                         {"alive": ("passing", ""), "_service_maintenance:paused": ("critical", "moving")})
        self.assertNotIn("Stored registrations", client.cli("status", one_line=True)[1])
        client.stop()
        client.start()
        until(lambda: client.get("agent/self")["Config"]["NodeID"] == node_id, "it has its ID again")
        self.assertEqual(set(client.get("agent/services")), {"after", "web", "paused"})


if __name__ == "__main__":
    namespace.enter()
    support.main()
