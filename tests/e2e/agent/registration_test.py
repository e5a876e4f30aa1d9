"""What is registered at an agent: it survives a kill, is laid over by files, and leaves DNS when its
checks say so."""
import hashlib
import json
import signal
import socket
import unittest

from tests import support
from tests.support import Agent, http_client, until


class Kept(unittest.TestCase):
    def test_survives_kill_9_at_once(self):
        agent = Agent(mode="server")
        self.addCleanup(agent.__exit__)
        agent.__enter__()
        for i in range(20):
            reply = agent.http.put("agent/service/register", {
                "Name": "web", "ID": f"web-{i}", "Port": 8000 + i,
                "Check": {"TTL": "1h"}})
            self.assertEqual(reply.status, 200)
        agent.http.put("agent/check/pass/service:web-3?note=well")
        agent.http.put("agent/service/deregister/web-19")
        agent.http.put("agent/service/maintenance/web-4?enable=true&reason=why")
        agent.kill()

        agent.__enter__()
        self.assertEqual(len(agent.http.get("agent/services").json), 19)
        self.assertEqual(len(agent.http.get("catalog/service/web").json), 19)
        checks = agent.http.get("agent/checks").json
        self.assertEqual(checks["service:web-3"]["Status"], "passing")
        self.assertEqual(checks["service:web-3"]["Output"], "well")
        self.assertEqual(checks["service:web-5"]["Status"], "critical")
        self.assertEqual(checks["_service_maintenance:web-4"]["Notes"], "why")
        self.assertEqual(agent.dig("web.service.consul", "SRV").rdata(),
                         ["1 1 8003 agent-1.node.dc1.consul."])

    def test_a_healthy_service_does_not_wait_for_its_interval_after_a_restart(self):
        agent = Agent(mode="server")
        self.addCleanup(agent.__exit__)
        agent.__enter__()
        service = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        for interval in "1s", "10h":  # The second registration keeps the first one's result.
            agent.http.put("agent/service/register", {"Name": "web", "Check": {
                "TCP": f"127.0.0.1:{service.getsockname()[1]}", "Interval": interval}})
            until(lambda: agent.dig("web.service.consul").rdata(), "it passes", strict=True)
        agent.kill()
        agent.__enter__()
        until(lambda: agent.http.get("agent/checks").json["service:web"]["Output"], "it has run", strict=True)
        until(lambda: agent.dig("web.service.consul").rdata(), "it passes again", strict=True)

    def test_a_token_for_dns_is_missed_only_once_there_are_tokens(self):
        first, other = (f"{digit * 8}-2222-3333-4444-555555555555" for digit in "12")
        with Agent(mode="server", config={"acl": {"enabled": True, "default_policy": "deny", "tokens": {
                "initial_management": first, "agent": first, "dns": first}}}) as agent:
            until(lambda: agent.dig("consul.service.consul").rdata(), "DNS answers", strict=True)
            self.assertNotIn("DNS cannot resolve catalog names", agent.log_path.read_text())
            agent.http.put(f"agent/token/dns?token={first}", {"Token": other})
            until(lambda: "DNS cannot resolve catalog names" in agent.log_path.read_text(), "it is said", strict=True)

    def test_files_are_laid_over_what_was_registered(self):
        agent = Agent(mode="server")
        self.addCleanup(agent.__exit__)
        agent.__enter__()
        agent.http.put("agent/service/register", {"Name": "web", "Port": 1})
        agent.http.put("agent/service/register", {"Name": "other", "Port": 2})
        agent.stop()
        agent.write("conf.d/web.json", {"service": {"name": "web", "port": 3}})
        agent.__enter__()
        services = agent.http.get("agent/services").json
        self.assertEqual({name: one["Port"] for name, one in services.items()},
                         {"web": 3, "other": 2})

    def test_a_file_that_is_broken_is_left_out_and_said(self):
        agent = Agent(mode="server")
        self.addCleanup(agent.__exit__)
        agent.__enter__()
        agent.http.put("agent/service/register", {"Name": "web", "Port": 1})
        agent.kill()
        broken = agent.folder / "data" / "services" / "broken.json"
        broken.write_text("{")
        agent.__enter__()
        self.assertIn("web", agent.http.get("agent/services").json)
        agent.wait_for_log(str(broken))
        self.assertTrue(broken.exists())


    def test_what_others_take_away_is_back_at_once(self):
        agent = Agent(mode="server")
        self.addCleanup(agent.__exit__)
        agent.__enter__()
        agent.http.put("agent/service/register", {"Name": "web", "Port": 1})
        agent.http.put("catalog/deregister", {"Node": "agent-1"})
        # The periodic sync is a minute away.
        until(lambda: agent.dig("web.service.consul").status == "NOERROR", "the node is back with its service", strict=True)

    def test_an_id_that_no_path_could_name(self):
        agent = Agent(mode="server")
        self.addCleanup(agent.__exit__)
        agent.__enter__()
        refused = agent.http.put("agent/service/register", {"Name": "web", "ID": "web\n1"})
        self.assertEqual(refused.status, 400)
        self.assertIn(r'"web\n1"', refused.text)
        # One that was registered when that was possible can be removed.
        self.assertEqual(agent.http.put("agent/service/register", {"Name": "web"}).status, 200)
        kept = next((agent.folder / "data" / "services").iterdir())
        agent.kill()
        kept.write_text(json.dumps({"ID": "web\n1", "Body": '{"ID": "web\\n1", "Name": "web"}'}))
        # Its file is named for its id.
        kept.rename(kept.with_name(hashlib.sha256(b"web\n1").hexdigest() + ".json"))
        agent.__enter__()
        self.assertEqual(list(agent.http.get("agent/services").json), ["web\n1"])
        self.assertEqual(agent.http.put("agent/service/deregister/web%0A1").status, 200)
        self.assertEqual(agent.http.get("agent/services").json, {})
        self.assertEqual(list(kept.parent.iterdir()), [])


class Health(support.AgentTest):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.client = http_client.Client(cls.agent.ports["http"])

    def status(self, name):
        return self.dig(f"{name}.service.consul", "SRV").status

    def test_a_critical_instance_leaves_dns_before_the_request_is_answered(self):
        self.client.put("agent/service/register",
                        {"Name": "told", "Check": {"TTL": "1h", "Status": "passing"}})
        for word, status in (("fail", "NXDOMAIN"), ("pass", "NOERROR"), ("fail", "NXDOMAIN"),
                             ("warn", "NOERROR")) * 5:
            self.client.put(f"agent/check/{word}/service:told")
            self.assertEqual(self.status("told"), status)

    def test_maintenance(self):
        self.client.put("agent/service/register", {"Name": "kept"})
        self.assertEqual(self.status("kept"), "NOERROR")
        for path in "agent/service/maintenance/kept", "agent/maintenance":
            self.client.put(path + "?enable=true")
            self.assertEqual(self.status("kept"), "NXDOMAIN")
            self.client.put(path + "?enable=false")
            self.assertEqual(self.status("kept"), "NOERROR")

    def test_a_ttl_that_passes(self):
        self.client.put("agent/service/register",
                        {"Name": "late", "Check": {"TTL": "300ms", "Status": "passing"}})
        until(lambda: self.status("late") == "NXDOMAIN", "the TTL has passed", strict=True)
        check = self.client.get("agent/checks").json["service:late"]
        self.assertIn("TTL expired", check["Output"])

    def test_blocking_query_sees_the_change(self):
        self.client.put("agent/service/register",
                        {"Name": "watched", "Check": {"TTL": "1h", "Status": "passing"}})
        index = self.client.get("health/service/watched").index
        connection = self.client.connect()
        self.addCleanup(connection.close)
        connection.request("GET", f"/v1/health/service/watched?passing&index={index}&wait=60s")
        self.client.put("agent/check/fail/service:watched")
        reply = http_client.Reply(connection.getresponse())
        self.assertEqual(reply.json, [])
        self.assertGreater(reply.index, index)

    def test_hash_blocking_sees_the_change(self):
        self.client.put("agent/service/register", {"Name": "hashed", "Port": 1})
        found = self.client.get("agent/service/hashed").json["ContentHash"]
        connection = self.client.connect()
        self.addCleanup(connection.close)
        connection.request("GET", f"/v1/agent/service/hashed?hash={found}&wait=60s")
        self.client.put("agent/service/register", {"Name": "hashed", "Port": 2})
        self.assertEqual(http_client.Reply(connection.getresponse()).json["Port"], 2)

    def test_foreign_changes_of_this_node_are_undone(self):
        self.client.put("agent/service/register", {"Name": "mine"})
        self.client.put("catalog/deregister", {"Node": "agent-1", "ServiceID": "mine"})
        self.assertEqual(self.status("mine"), "NXDOMAIN")
        self.client.put("catalog/register", {
            "Node": "agent-1", "Address": "127.0.0.1", "Service": {"Service": "theirs"}})
        self.agent.signal(signal.SIGHUP)  # With -dev a reload drops what was registered.
        until(lambda: self.status("theirs") == "NXDOMAIN", "what is not ours is gone", strict=True)

    def test_check_ids_and_replacement(self):
        body = {"Name": "many", "Checks": [{"TTL": "1h"}, {"TTL": "2h"}]}
        self.client.put("agent/service/register", body)
        ids = lambda: sorted(check["CheckID"] for check in self.client.get("health/checks/many").json)
        self.assertEqual(ids(), ["service:many:1", "service:many:2"])
        self.client.put("agent/service/register", {"Name": "many", "Check": {"TTL": "1h"}})
        self.assertEqual(ids(), ["service:many", "service:many:1", "service:many:2"])
        self.client.put("agent/service/register?replace-existing-checks",
                        {"Name": "many", "Check": {"TTL": "1h"}})
        self.assertEqual(ids(), ["service:many"])

    def test_no_service_takes_the_check_of_another(self):
        check = {"CheckID": "alive", "TTL": "1h"}
        for name, status in (("redis", "passing"), ("mysql", "critical")):
            reply = self.client.put("agent/service/register",
                                    {"Name": name, "Check": {**check, "Status": status}})
            self.assertEqual(reply.status, 200 if name == "redis" else 400)
        self.assertIn('CheckID "alive" is already used by a check for service "redis"', reply.text)
        self.assertEqual(self.client.put("agent/check/register",
                                         {"Name": "node", **check}).status, 400)
        alive = self.client.get("agent/checks").json["alive"]
        self.assertEqual((alive["ServiceID"], alive["Status"]), ("redis", "passing"))
        self.assertNotIn("mysql", self.client.get("agent/services").json)


if __name__ == "__main__":
    support.main()
