"""ACLs go by what a request does and by the servers' policy, and end with their token."""
import json
import queue
import unittest

from tests.support import grpc_client

grpc_client.use_debian_python()
from tests.support import namespace

namespace.enter()
from tests import support
from tests.support import Cluster, secured, until
from tests.support.secured import CLIENT_IP, MANAGER, OTHER_IP, READS, SERVER_IP, call, deny, make_token, must, register, writes

import grpc

STUBS = grpc_client.make_stubs()
from proto import discovery_pb2 as pb
from proto import discovery_pb2_grpc as stubs

WITH_GRPC = {**support.PORTS, "grpc": 8502, "grpc_tls": -1}
CUT = "X-Consul-Results-Filtered-By-ACLs"
OFF = {"enabled": False}


class AclTest(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster())

    def start_client(self, name="app", address=CLIENT_IP, **config):
        client = self.cluster.start(name, address, retry_join=[SERVER_IP], ports=WITH_GRPC, **config)
        until(lambda: client.get("status/leader"), f"{name} follows")
        return client

    def channel(self, agent):
        return self.enterContext(grpc.insecure_channel(f"{agent.address}:8502", [("grpc.enable_http_proxy", 0)]))

    def assert_denied(self, function, *arguments, **options):
        with self.assertRaises(grpc.RpcError) as raised:
            function(*arguments, **options)
        self.assertEqual(raised.exception.code(), grpc.StatusCode.PERMISSION_DENIED)


class ServersPolicy(AclTest):
    def assert_closed(self, client):
        self.assertEqual(client.addresses("db.service.consul"), [])
        status, found, headers = call(client, "GET", "catalog/service/db?stale&cached")
        self.assertNotIn("10.0.0.5", str(found), status)
        self.assertEqual(headers["X-Consul-Default-Acl-Policy"], "deny")
        self.assertEqual(call(client, "GET", "agent/self")[0], 403)
        self.assertEqual(call(client, "PUT", "agent/service/register", {"Name": "web"})[0], 403)
        self.assert_denied(stubs.RegistrationStub(self.channel(client)).Register,
                           pb.RegisterRequest(instance=pb.InstanceSpec(service="web")), timeout=60)

    def test_it_holds_at_clients_without_an_acl_block_also_without_servers(self):
        server = secured.start_server(self.cluster)
        register(server, "db", "10.0.0.5")
        clients = self.start_client(), self.start_client("small", OTHER_IP, catalog_replica="on-demand")
        for client in clients:
            until(lambda: must(client, "GET", "catalog/service/db?cached"), "a token is accepted")
            self.assert_closed(client)
            client.stop()
        server.kill()
        for client in clients:
            client.start()
            until(lambda: call(client, "GET", "agent/self", token=MANAGER)[0] == 200, "it knows the tokens")
            self.assert_closed(client)
        server.start(acl=OFF)
        for client in clients:
            until(lambda: client.addresses("db.service.consul"), "ACLs are off again")

    def test_it_comes_on_at_a_running_client(self):
        server = secured.start_server(self.cluster, acl=OFF)
        register(server, "db", "10.0.0.5")
        client = self.start_client()
        until(lambda: client.addresses("db.service.consul"), "the name")
        log = secured.begin(client, "GET", "agent/monitor").getresponse()
        watch = stubs.DiscoveryStub(self.channel(client)).Watch(pb.WatchRequest(selector=pb.Selector(service="db")), timeout=30)
        next(watch)
        server.kill()
        server.start(acl=deny(initial_management=MANAGER))
        log.read()  # It ends.
        with self.assertRaises(grpc.RpcError) as raised:
            list(watch)
        self.assertEqual(raised.exception.code(), grpc.StatusCode.UNAVAILABLE)
        self.assert_closed(client)

    def test_a_stricter_client_stays_strict_for_what_its_servers_answer(self):
        server = secured.start_server(self.cluster, acl={**deny(initial_management=MANAGER), "default_policy": "allow"})
        for client in (self.start_client(acl=deny()),
                       self.start_client("small", OTHER_IP, acl=deny(), catalog_replica="on-demand")):
            change = {"Node": f"by-{client.name}", "Address": "192.0.2.1"}
            self.assertEqual(call(client, "PUT", "catalog/register", change)[0], 403)
            self.assertEqual(call(client, "GET", "operator/raft/configuration")[0], 403)
            self.assertEqual(call(client, "GET", "catalog/nodes")[1], [])
            until(lambda: must(client, "PUT", "catalog/register", change), "a token is accepted")
        self.assertEqual(call(server, "GET", "operator/raft/configuration")[0], 200)

    def test_an_on_demand_agent_answers_by_its_token(self):
        server = secured.start_server(self.cluster)
        for service in "db", "web":
            register(server, service, "10.0.0.5")
        nodes = 'node_prefix "" { policy = "read" } '
        token = make_token(server, nodes + writes("service", "web") + writes("service", "own") + writes("node", "app"))
        must(server, "POST", "query", {"Name": "plain", "Service": {"Service": "db"}})
        must(server, "POST", "query", {"Name": "lent", "Token": make_token(server, READS), "Service": {"Service": "db"}})
        client = self.start_client(catalog_replica="on-demand", acl=deny(default=token), services=[{"name": "own"}])
        until(lambda: client.addresses("own.service.consul"), "its own service")
        # Each is asked for the first time.
        self.assertEqual(client.addresses("web.service.consul"), ["10.0.0.5"])
        self.assertEqual(client.dig("db.service.consul").status, "NXDOMAIN")
        self.assertEqual(client.addresses("lent.query.consul"), ["10.0.0.5"])
        self.assertEqual(client.addresses("plain.query.consul"), [])
        secured.set_rules(server, token, READS)
        until(lambda: client.addresses("db.service.consul"), "the new rules")
        secured.revoke(server, token)
        until(lambda: client.dig("web.service.consul").status == "SERVFAIL", "the deletion")


class Effects(AclTest):
    def setUp(self):
        super().setUp()
        self.server = secured.start_server(self.cluster, ports=WITH_GRPC)

    def test_a_command_needs_permission_for_all_that_it_removes(self):
        server, same = self.server, "11111111-2222-3333-4444-555555555555"
        register(server, "db", "10.0.0.5", "db-1", ID=same, Check={"Name": "up", "ServiceID": "db", "Status": "critical"})
        register(server, "web", "10.0.0.6", "db-1", ID=same)
        token = make_token(server, writes("node", "web-1") + writes("node", "DB-1") + writes("service", "web"))
        must(server, "PUT", "catalog/register", {"ID": same, "Node": "web-1", "Address": "10.0.0.7"}, token)
        for path, body in (("register", {"Node": "DB-1", "Address": "10.0.0.7"}), ("deregister", {"Node": "DB-1"})):
            self.assertEqual(call(server, "PUT", f"catalog/{path}", body, token)[0], 403, body)
        call(server, "PUT", "catalog/deregister", {"Node": "db-1", "ServiceID": "web", "CheckID": "up"}, token)
        self.assertEqual([(each["Node"], each["CheckID"]) for each in must(server, "GET", "health/checks/db")], [("db-1", "up")])
        # Whoever may write both names renames the node.
        must(server, "PUT", "catalog/register", {"ID": same, "Node": "db-2", "Address": "10.0.0.8"})
        self.assertEqual(len(must(server, "GET", "catalog/nodes")), 3)
        self.assertEqual(call(server, "POST", "query", {"Session": same, "Service": {"Service": "db"}})[0], 403)

    def test_an_id_is_taken_in_any_letter_case(self):
        server = self.server
        must(server, "PUT", "agent/service/register", {"Name": "db", "Check": {"TTL": "1h"}})
        token = make_token(server, writes("service", "web"))
        registration = stubs.RegistrationStub(self.channel(server))
        for taken in "DB", "consul":
            self.assertEqual(call(server, "PUT", "agent/service/register", {"Name": "web", "ID": taken}, token)[0], 403, taken)
            self.assert_denied(registration.Register, pb.RegisterRequest(instance=pb.InstanceSpec(service="web", id=taken)),
                               metadata=[("x-consul-token", token)], timeout=60)
        for taken in "serfhealth", "_node_maintenance", "_service_maintenance:db":
            body = {"Name": "web", "Check": {"CheckID": taken, "TTL": "1h"}}
            self.assertEqual(call(server, "PUT", "agent/service/register", body, token)[0], 403, taken)
        self.assertEqual(sorted(must(server, "GET", "catalog/services")), ["consul", "db"])

    def test_no_answer_tells_whether_a_filter_fits_hidden_data(self):
        server = self.server
        must(server, "PUT", "agent/service/register",
             {"Name": "db", "Tags": ["yes"], "Meta": {"owner": "yes"}, "Check": {"TTL": "1h", "Notes": "yes"}})
        register(server, "web", "10.0.0.5", NodeMeta={"rack": "yes"})
        token = make_token(server, 'node "server" { policy = "read" } service "web" { policy = "read" }')
        for path in ("agent/services?filter=Meta.owner%3D%3D", "agent/checks?filter=Notes%3D%3D",
                     "catalog/services?filter=ServiceMeta.owner%3D%3D", "catalog/services?filter=NodeMeta.rack%3D%3D",
                     "catalog/services?node-meta=rack:", "catalog/nodes?node-meta=rack:", "catalog/service/db?tag=",
                     "health/service/db?tag=", "health/state/any?filter=Notes%3D%3D", "catalog/node/server?filter=Meta.owner%3D%3D",
                     "catalog/node-services/server?filter=Meta.owner%3D%3D"):
            fits, misses = (call(server, "GET", path + value, token=token) for value in ("yes", "other"))
            self.assertEqual((fits[0], fits[1], fits[2][CUT]), (200, misses[1], misses[2][CUT]), path)

    def test_explain_shows_what_the_token_may_read(self):
        server = self.server
        must(server, "PUT", "agent/service/register", {"Name": "db", "Address": "10.0.0.5", "Check": {"TTL": "1h"}})
        must(server, "PUT", "agent/check/fail/service:db?note=private-words")
        must(server, "POST", "query", {"Name": "q", "Service": {"Service": "db"}})
        monitor = make_token(server, 'agent_prefix "" { policy = "read" }')
        for name in "db.service.consul", "q.query.consul":
            path = f"dns/explain?name={name}"
            until(lambda: "private-words" in json.dumps(must(server, "GET", path)), "the output")
            shown = json.dumps(must(server, "GET", path, token=monitor))
            self.assertNotRegex(shown, "private-words|10.0.0.5")
            self.assertIn("your token needs service:read", shown)

    def test_open_requests_end_with_their_token_or_its_permission(self):
        server = self.server
        must(server, "PUT", "agent/service/register", {"Name": "db"})
        agent = 'agent_prefix "" { policy = "read" } '
        token, narrowed = (make_token(server, READS + agent) for _ in range(2))
        own_hash = call(server, "GET", "agent/service/db", token=MANAGER)[2]["X-Consul-ContentHash"]
        index = call(server, "GET", "catalog/services", token=MANAGER)[2]["X-Consul-Index"]
        waiting = [secured.begin(server, "GET", path, token=token)
                   for path in ("event/list?index=1", f"agent/service/db?hash={own_hash}", f"catalog/services?index={index}")]
        streams = [secured.begin(server, "GET", "agent/monitor", token=each).getresponse() for each in (token, narrowed)]
        secured.revoke(server, token)
        secured.set_rules(server, narrowed, READS)
        self.assertEqual([each.getresponse().status for each in waiting], [403] * 3)
        for stream in streams:
            stream.read()
            self.assertEqual((stream.status, stream.isclosed()), (200, True))

    def hold(self, token, requests=None, **opening):
        requests = requests or queue.Queue()
        self.addCleanup(requests.put, None)
        requests.put(pb.HoldRequest(open=pb.HoldOpen(**opening)))
        return stubs.RegistrationStub(self.channel(self.server)).Hold(
            iter(requests.get, None), metadata=[("x-consul-token", token)], timeout=30)

    def test_a_lease_needs_the_permission_of_its_services_throughout(self):
        server = self.server
        db, web = (make_token(server, writes("service", name)) for name in ("db", "web"))
        held = self.hold(db, instances=[pb.InstanceSpec(service="db")])
        lease = next(held).opened.lease_id
        self.assert_denied(next, self.hold(web, lease_id=lease))
        self.assertTrue(must(server, "GET", "catalog/service/db"))
        secured.set_rules(server, db, writes("service", "other"))
        self.assert_denied(next, held)
        held = self.hold(web, instances=[pb.InstanceSpec(service="web")])
        next(held)
        secured.revoke(server, web)
        self.assert_denied(next, held)

    def test_a_containers_instance_needs_its_permission_until_its_holder_replaces_it(self):
        for name, services in ("db", ["db", "web"]), ("web", ["db"]):
            token, requests = make_token(self.server, writes("service", "web") + writes("service", "db")), queue.Queue()
            held = self.hold(token, requests, holder_address="172.17.0.3", instances=[pb.InstanceSpec(service="web")])
            next(held)
            requests.put(pb.HoldRequest(register=pb.HoldRegister(instance=pb.InstanceSpec(service="db", id=name))))
            self.assertTrue(next(held).HasField("done"))
            self.assertCountEqual([each["Service"] for each in must(self.server, "GET", "agent/services").values()], services)
            secured.set_rules(self.server, token, writes("service", "db" if "web" in services else "web"))
            self.assert_denied(next, held)
            until(lambda: not must(self.server, "GET", "agent/services"), "the lease has ended")


class Rotation(AclTest):
    def test_only_tokens_that_were_set_by_request_go_before_those_of_files(self):
        server = secured.start_server(self.cluster)
        old, new = (make_token(server, READS) for _ in range(2))
        client = self.cluster.add("app", CLIENT_IP, retry_join=[SERVER_IP])
        # As earlier versions stored a file's token.
        stored = client.folder / "data" / "acl-tokens.json"
        stored.parent.mkdir()
        stored.write_text(json.dumps({"default": old}))
        client.start(acl={**deny(default=old), "enable_token_persistence": True})
        until(lambda: client.addresses("consul.service.consul"), "DNS answers")
        must(client, "PUT", "agent/token/agent", {"Token": MANAGER})
        self.assertEqual(secured.reload(client, acl={**deny(default=new), "enable_token_persistence": True})[0], 200)
        secured.revoke(server, old)
        until(lambda: call(client, "GET", "agent/services", token=old)[0] == 403, "the deletion")
        self.assertEqual(call(client, "GET", "agent/services")[0], 200)
        self.assertEqual(json.loads(stored.read_text()), {"agent": MANAGER, "configured_sha256": {"agent": ""}})

    def test_a_deleted_initial_management_token_stays_deleted(self):
        server = secured.start_server(self.cluster)
        successor = "5ec5ec5e-0000-4000-8000-0000000000bb"
        self.assertEqual(secured.reload(server, acl=deny(initial_management=successor))[0], 200)
        until(lambda: must(server, "GET", "acl/token/self", token=successor), "the new token")
        secured.revoke(server, successor)
        until(lambda: "will not be recreated" in server.log(), "the warning")
        server.stop()
        server.start()
        until(lambda: server.log().count("will not be recreated") == 2, "the warning after a restart")
        self.assertEqual(call(server, "GET", "acl/token/self", token=successor)[0], 403)

    def test_status_explain_and_doctor_name_a_missing_permission(self):
        server = secured.start_server(self.cluster)
        rules = READS + writes("node", "app")
        token = make_token(server, rules)
        client = self.start_client(acl=deny(default=token), services=[{"name": "db"}])
        for words in ["status"], ["explain", "db.service.consul"], ["doctor"]:
            until(lambda: "lacks permission 'service:write' on \"db\"" in support.unwrapped(
                client.cli(words[0], "-token", MANAGER, *words[1:], one_line=True)[1]), words[0])
        secured.set_rules(server, token, rules + writes("service", "db"))
        until(lambda: client.addresses("db.service.consul"), "the service")
        until(lambda: client.cli("status", "-token", MANAGER, one_line=True)[0] == 0, "status is content")


if __name__ == "__main__":
    support.main()
