"""What is reported about an import: stale health, locks that are held twice, and differences between busy clusters."""
import itertools
import json
import signal

from tests import support
from tests.support import namespace, secured, until
from tests.support.askers import Askers
from tests.support.secured import MANAGER, must
from tests.support.two_clusters import EXTERNAL, TwoClusters

SHARED = ": the lock is held in both clusters"


class Reports(TwoClusters):
    def test_health_that_is_not_refreshed(self):
        client = self.cluster.start("client", "127.0.0.10", retry_join=["127.0.0.3"], acl=secured.deny(agent=MANAGER))
        reader = "-token=" + secured.make_token(self.target, 'agent_prefix "" { policy = "read" } ' + secured.READS)
        self.copy()
        self.assertEqual(self.faults(), {})
        self.copy("-agent-nodes")
        self.assertEqual(list(self.faults()), ["import-unmonitored"])
        until(lambda: self.target.cli("status", reader)[0] == 0, "a single import leaves the agent healthy", 60)
        self.assertIn("Warning: No import is known", self.target.cli("status", reader, one_line=True)[1])
        follower = self.follow("-agent-nodes")
        until(lambda: not self.faults(), follower.said)
        self.copy("-agent-nodes")
        back = self.follow("-only=agents", "-from=127.0.0.3:8500", "-http-addr=127.0.0.2:8500")
        for each in follower, back:
            each.send_signal(signal.SIGSTOP)
        until(lambda: set(self.faults()) == {"import-stale", "reverse-import-stale"}, "the sessions end", 120, pause=0.5)
        self.assertIn('pharos_import_faults{fault="import-stale"} 1', must(self.target, "GET", "agent/metrics?format=prometheus"))
        for agent in self.target, client:
            until(lambda: "NOT healthy: No import refreshes" in agent.cli("status", reader, one_line=True)[1], "status reports it", 60)
        until(lambda: {"import-stale", "reverse-import-stale"} <= {
            each["Name"] for each in json.loads(client.cli("doctor", "-format=json", reader)[1])}, "doctor reports it", 60)
        for each in follower, back:
            each.send_signal(signal.SIGCONT)
        until(lambda: not self.faults(), "both have new sessions", 60)
        for each in follower, back:
            each.kill()
            each.wait()
        for session in must(self.target, "GET", "session/list"):
            must(self.target, "PUT", f"session/destroy/{session['ID']}")
        self.assertEqual(self.faults()["import-stale"], "no import refreshes the health of 1 copied node")
        must(self.target, "PUT", "catalog/deregister", {"Node": "old"})
        self.assertEqual(self.faults(), {})

    def test_an_import_follows_without_permission_for_sessions(self):
        rules = " ".join(secured.writes(kind, "") for kind in ("node_prefix", "service_prefix", "key_prefix"))
        follower = self.follow("-only=agents", "-token=" + secured.make_token(self.target, rules + ' operator = "read"'))
        until(lambda: list(self.faults()) == ["import-unmonitored"], follower.said)
        until(lambda: self.target.cli("status", f"-token={MANAGER}")[0] == 0, "the agent is healthy", 60)

    def test_locks_that_are_held_in_both_clusters(self):
        def hold(agent, key):
            session = must(agent, "PUT", "session/create", {"Behavior": "delete"})["ID"]
            self.assertTrue(must(agent, "PUT", f"kv/{key or 'pool/' + session}?acquire={session}"))
            if not key:
                must(agent, "PUT", "kv/pool/.lock", {"Limit": 2, "Holders": {session: True}})
            return session

        hold(self.target, "job")
        hold(self.source, None)
        must(self.target, "PUT", f"session/destroy/{hold(self.target, None)}")
        follower = self.follow("-only=keys")
        self.assertNotIn(SHARED, self.copy("-only=keys", "-verify"))
        sessions = [hold(self.target, "leader"), hold(self.target, None)]
        hold(self.source, "job")
        lines = [f'key "{key}"{SHARED}' for key in ("leader", "job", "pool/.lock")]
        until(lambda: all(line in follower.said() for line in lines), follower.said, 120)
        for said in self.copy("-only=keys"), self.copy("-only=keys", "-verify", status=1):
            self.assertEqual([line for line in lines if line not in said], [], said)
        for session in sessions:
            must(self.target, "PUT", f"session/destroy/{session}")
        until(lambda: follower.said().count("No longer held in both clusters") == 2, follower.said, 120)

    def test_verify_on_busy_clusters(self):
        numbers = itertools.count(1)

        def change():
            """The key and the service's address never have the same value twice."""
            number = next(numbers)
            self.write(self.source, {"counter": str(number), f"queue/{number}": "x", f"queue/{number - 1}": None})
            return must(self.source, "PUT", "catalog/register", {**EXTERNAL, "Address": f"10.1.{number // 256}.{number % 256}"})

        with Askers({"changes": change}):
            follower = self.follow()
            # A stall of the import is a real difference.
            until(lambda: self.copy("-verify"), follower.said, 60)
            must(self.target, "PUT", "kv/app/a", "own")
            follower.kill()
            follower.wait()
            later = next(numbers) + 2
            until(lambda: int(self.keys(self.source, "counter")["counter"]) > later, "the source is ahead")
            said = self.copy("-verify", status=1)
        self.assertIn('Difference in key "app/a"', said)
        self.assertIn('Difference in key "counter"', said)
        self.assertIn('Difference in DNS for service "sql", type A', said)


if __name__ == "__main__":
    namespace.enter()
    support.main()
