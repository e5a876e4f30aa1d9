"""gRPC streams in a cluster: cut-off agents, other datacenters, and tokens that change or are new."""
import queue
import signal
import subprocess
import threading
import unittest
import uuid

from tests.support import namespace, until

namespace.enter()
from tests.support import grpc_client

grpc_client.use_debian_python()
from tests import support
from tests.support import Cluster
from tests.support.cluster import PORTS, SERVER

import grpc

STUBS = grpc_client.make_stubs(
    grpc_client.PROTOS + [str(path.relative_to(support.ROOT)) for path in sorted((support.ROOT / "proto" / "xds").glob("*.proto"))])
from proto import discovery_pb2 as pb
from proto import discovery_pb2_grpc as stubs
from proto import health_pb2
from proto import health_pb2_grpc
from proto.xds import ads_pb2
from proto.xds import ads_pb2_grpc
from proto.xds import endpoint_pb2

SECONDS = 90
MANAGER = "5ec5ec5e-0000-4000-8000-000000000001"
DENY = {"enabled": True, "default_policy": "deny", "enable_token_replication": True,
        "tokens": {"initial_management": MANAGER, "agent": MANAGER, "replication": MANAGER}}
NODES = 'node_prefix "" { policy = "read" } '
READ_ORDERS = NODES + 'service "orders" { policy = "read" }'
ENDPOINTS = "type.googleapis.com/envoy.config.endpoint.v3.ClusterLoadAssignment"
REGISTRATION, DISCOVERY = "pharos.discovery.v1.Registration", "pharos.discovery.v1.Discovery"
Status = health_pb2.HealthCheckResponse


class Stream:
    """The responses of a call, and then its error, as they arrive."""

    def __init__(self, call):
        self.call, self.responses = call, queue.Queue()
        threading.Thread(target=self._read, daemon=True).start()

    def _read(self):
        try:
            for response in self.call:
                self.responses.put(response)
        except grpc.RpcError as error:
            self.responses.put(error)

    def next(self):
        response = self.responses.get(timeout=SECONDS)
        assert not isinstance(response, grpc.RpcError), response
        return response

    def end(self):
        """The status code, which must come next."""
        error = self.responses.get(timeout=SECONDS)
        assert isinstance(error, grpc.RpcError), error
        return error.code()


class Caller:
    """Calls one agent with one token."""

    def __init__(self, test, agent, token=""):
        self.test = test
        self.channel = test.enterContext(grpc.insecure_channel(f"{agent.address}:8502", [("grpc.enable_http_proxy", 0)]))
        self.options = {"metadata": [("x-consul-token", token)], "wait_for_ready": True}
        self.discovery = stubs.DiscoveryStub(self.channel)
        self.health = health_pb2_grpc.HealthStub(self.channel)

    def stream(self, method, request):
        call = method(request, **self.options)
        self.test.addCleanup(call.cancel)
        return Stream(call)

    def converse(self, method, first):
        requests = queue.Queue()
        requests.put(first)
        self.test.addCleanup(requests.put, None)
        stream = self.stream(method, iter(requests.get, None))
        stream.send = requests.put
        return stream

    def hold(self, service, report=True):
        return self.converse(stubs.RegistrationStub(self.channel).Hold, pb.HoldRequest(open=pb.HoldOpen(
            instances=[pb.InstanceSpec(service=service, port=80)], report_agent_state=report)))

    def watch(self, after=None, report=True, **selector):
        resume = {"resume_index": after.index, "resume_epoch": after.epoch} if after else {}
        return self.stream(self.discovery.Watch, pb.WatchRequest(
            selector=pb.Selector(**{"service": "orders", **selector}), report_agent_state=report, **resume))

    def lookup(self, limit=0, **selector):
        request = pb.LookupRequest(selector=pb.Selector(**{"service": "orders", **selector}), limit=limit)
        return self.discovery.Lookup(request, timeout=SECONDS, **self.options)

    def lookup_code(self, **selector):
        try:
            self.lookup(**selector)
        except grpc.RpcError as error:
            return error.code()
        return grpc.StatusCode.OK

    def check(self, name):
        return self.health.Check(health_pb2.HealthCheckRequest(service=name), timeout=SECONDS, **self.options).status

    def watch_health(self, name):
        return self.stream(self.health.Watch, health_pb2.HealthCheckRequest(service=name))

    def endpoints(self, *names):
        return self.converse(ads_pb2_grpc.AggregatedDiscoveryServiceStub(self.channel).StreamAggregatedResources,
                             ads_pb2.DiscoveryRequest(type_url=ENDPOINTS, resource_names=names))


def ids(response):
    return sorted(each.id for each in response.changed)


def addresses(response):
    """Of an xDS response, by name."""
    found = {}
    for resource in response.resources:
        assignment = endpoint_pb2.ClusterLoadAssignment.FromString(resource.value)
        found[assignment.cluster_name] = sorted(each.endpoint.address.socket_address.address
                                                for place in assignment.endpoints for each in place.lb_endpoints)
    return found


def put(agent, path, body):
    reply = agent.ask("PUT", path, body, MANAGER, SECONDS)
    assert reply.status == 200, reply.text
    return reply


def register(agent, instance, address, **more):
    put(agent, "agent/service/register", {"Name": "orders", "ID": instance, "Address": address, "Port": 80, **more})


def steer(agent, kind, name, **fields):
    put(agent, "config", {"Kind": f"service-{kind}", "Name": name, **fields})


def weights(instances):
    return {each.id: each.weight for each in instances}


class Follower:
    """Follows `orders` by Watch, as the client libraries do, and by xDS."""

    def __init__(self, caller):
        self.caller, self.watch, self.xds, self.known = caller, caller.watch(), caller.endpoints("orders"), {}

    def expect(self, want, ips):
        """The very next responses lead to these weights by ID, and to these addresses."""
        response = self.watch.next()
        if response.full:
            self.known.clear()
        for key in response.removed:
            del self.known[key.node, key.id]
        self.known.update({(each.node, each.id): each for each in response.changed})
        test = self.caller.test
        test.assertEqual(weights(self.known.values()), want)
        test.assertEqual(sorted(each.address for each in self.known.values()), list(ips))
        test.assertEqual(weights(self.caller.lookup().instances), want)
        test.assertEqual(addresses(self.xds.next()), {"orders": list(ips)})


def new_token(agent, rules, datacenters=(), local=False):
    """Its secret, and a function that changes its policy."""
    body = {"Name": uuid.uuid4().hex, "Rules": rules, "Datacenters": list(datacenters)}
    policy = put(agent, "acl/policy", body).json
    secret = put(agent, "acl/token", {"Policies": [{"ID": policy["ID"]}], "Local": local}).json["SecretID"]
    return secret, lambda **changes: put(agent, f"acl/policy/{policy['ID']}", body | changes)


class ClusterTest(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster())

    def start(self, name, number, **config):
        return self.cluster.start(name, f"127.0.0.{number}", ports={**PORTS, "grpc": 8502, "grpc_tls": -1}, **config)

    def start_ready(self, name, number, **config):
        agent = self.start(name, number, **config)
        until(lambda: agent.get(f"health/node/{name}", MANAGER), f"{name} is in the catalog", SECONDS)
        return agent

    def start_two(self, **config):
        here = self.start_ready("here", 2, **SERVER, **config)
        there = self.start_ready("there", 3, **SERVER, datacenter="dc2", retry_join_wan=[here.address], **config)
        until(lambda: here.get("catalog/nodes?dc=dc2", MANAGER), "dc2 is reached", SECONDS)
        return here, there


class CutOff(ClusterTest):
    def test_streams_that_ask_and_the_health_service_report_it(self):
        server = self.start_ready("server", 2, **SERVER, acl=DENY)
        register(server, "a", "10.0.0.1")
        seen = []
        for number, replica in (3, "full"), (4, "on-demand"):
            caller = Caller(self, self.start_ready(replica, number, retry_join=[server.address], catalog_replica=replica, acl=DENY), MANAGER)
            streams = caller.hold("new"), caller.watch(), caller.watch_health(REGISTRATION)
            unaware = caller.hold("old", report=False), caller.watch(report=False)
            for stream in streams + unaware:
                stream.next()
            seen.append((caller, *streams, *unaware))
        server.signal(signal.SIGSTOP)
        for caller, hold, watch, health, *_ in seen:
            self.assertIn("no contact", hold.next().agent_state.reason)
            self.assertTrue(watch.next().agent_state.cut_off)
            self.assertEqual(health.next().status, Status.NOT_SERVING)
            self.assertEqual([caller.check(name) for name in (DISCOVERY, "", "orders")], [Status.NOT_SERVING, Status.SERVING, Status.SERVING])
            late = caller.watch()
            self.assertEqual(ids(late.next()), ["a"])
            self.assertTrue(late.next().agent_state.cut_off)
            hold.send(pb.HoldRequest(request_number=7, health=pb.HoldHealth(id="new")))
            self.assertEqual(hold.next().request_number, 7)
        server.signal(signal.SIGCONT)
        for _, hold, watch, health, *unaware in seen:
            for stream in hold, watch:
                response = stream.next()
                self.assertTrue(response.HasField("agent_state") and not response.agent_state.cut_off, response)
            self.assertEqual(health.next().status, Status.SERVING)
            self.assertTrue(all(stream.responses.empty() for stream in unaware))

    def test_streams_follow_the_changes_that_it_makes_locally(self):
        server = self.start_ready("server", 2, **SERVER)
        client = self.start_ready("client", 3, retry_join=[server.address])
        caller = Caller(self, client)
        hold = caller.hold("orders", report=False)
        hold.next()
        watch, xds = caller.watch(report=False), caller.endpoints("orders")
        first = watch.next()
        xds.next()
        server.kill()
        # A change that waits for a server shows locally after a second.
        for address in "10.0.0.1", "10.0.0.2":
            hold.send(pb.HoldRequest(register=pb.HoldRegister(instance=pb.InstanceSpec(service="orders", address=address, port=80))))
            self.assertEqual([each.address for each in watch.next().changed], [address])
            self.assertEqual(addresses(xds.next()), {"orders": [address]})
        self.assertTrue(caller.watch(first).next().full)
        hold.call.cancel()
        self.assertEqual(addresses(xds.next()), {"orders": []})
        server.start()
        until(lambda: not server.get("catalog/node/client")["Services"], "the instance leaves the catalog", SECONDS)

    def test_an_election_is_not_reported_and_a_lost_quorum_is(self):
        join = [f"127.0.0.{number}" for number in (2, 3, 4)]
        servers = [self.start(f"s{number}", number, server=True, bootstrap_expect=3, retry_join=join) for number in (2, 3, 4)]
        self.cluster.wait_ready(servers, SECONDS)
        address = until(servers[0].leader, "a leader", SECONDS)
        leader, follower, last = sorted(servers, key=lambda server: server.raft_address != address)
        watch = Caller(self, last).watch()
        watch.next()
        leader.kill()
        until(lambda: last.leader() not in ("", address), "a new leader", SECONDS)
        register(last, "a", "10.0.0.1")
        self.assertEqual(ids(watch.next()), ["a"])
        follower.kill()
        until(lambda: watch.next().agent_state.cut_off, "the report", SECONDS)

    def test_a_holder_goes_on_serving_while_only_gossip_has_failed_its_node(self):
        server = self.start_ready("server", 2, **SERVER)
        caller = Caller(self, self.start_ready("client", 3, retry_join=[server.address]))
        hold = caller.hold("orders")
        hold.next()
        # The rule for local addresses comes first unless it is moved.
        rules = ["pref 10 ipproto udp dport 8301 blackhole", "pref 11 ipproto tcp dport 8301 blackhole"]
        for command in "add pref 100 table local", "delete pref 0", *(f"add {rule}" for rule in rules):
            subprocess.run(["ip", "rule", *command.split()], check=True)
        try:
            until(lambda: "not alive in the leader's gossip pool" in server.log(), "gossip fails the node", 90)
            self.assertEqual([caller.check(REGISTRATION), caller.check(DISCOVERY)], [Status.SERVING, Status.SERVING])
        finally:
            for rule in rules:
                subprocess.run(["ip", "rule", "delete", *rule.split()], check=True)
        self.assertEqual(server.addresses("orders.service.consul"), ["127.0.0.3"])


class Resuming(ClusterTest):
    def test_a_watch_is_right_after_permissions_changed(self):
        server = self.start_ready("server", 2, **SERVER, acl=DENY)
        register(server, "a", "10.0.0.1")
        secret, change = new_token(server, NODES)
        caller = Caller(self, server, secret)

        def watch_both(last, last_services):
            return caller.watch(last), caller.stream(caller.discovery.WatchServices, pb.WatchServicesRequest(
                resume_index=last_services.index, resume_epoch=last_services.epoch))

        streams = watch_both(None, pb.WatchServicesResponse())
        firsts = [stream.next() for stream in streams]
        for rules, instances, services in (READ_ORDERS, ["a"], ["orders"]), (NODES + " ", [], []):
            change(Rules=rules)
            if not instances:
                register(server, "secret", "10.0.0.2")  # The streams end before they report this.
            self.assertEqual([stream.end() for stream in streams], [grpc.StatusCode.UNAVAILABLE] * 2)
            streams = watch_both(*firsts)
            firsts = [stream.next() for stream in streams]
            self.assertEqual([first.full for first in firsts], [True, True])
            self.assertEqual((ids(firsts[0]), [each.name for each in firsts[1].changed]), (instances, services))

    def test_only_a_complete_lookup_of_the_same_selector_is_resumed(self):
        server = self.start_ready("server", 2, **SERVER)
        register(server, "a", "10.0.0.1", Tags=["v1"])
        register(server, "b", "10.0.0.2")
        caller = Caller(self, server)
        self.assertFalse(caller.watch(caller.lookup()).next().full)
        for partial in caller.lookup(limit=1), caller.lookup(tags=["v1"]):
            self.assertEqual(ids(caller.watch(partial).next()), ["a", "b"])


class Steering(ClusterTest):
    def test_every_method_follows_entries_also_on_demand(self):
        server = self.start_ready("server", 2, **SERVER)
        client = self.start_ready("client", 3, retry_join=[server.address], catalog_replica="on-demand")
        register(server, "old", "10.0.0.1", Tags=["v1"])
        for number, service in enumerate(["blue", "green", "green", "standby", "a", "b", "c"], 2):
            register(server, f"{service}{number}", f"10.0.0.{number}", Name=service, Tags=["v1"])
        # Each is the first to need its target.
        for service in "a", "b", "c":
            steer(server, "resolver", f"to-{service}", Redirect={"Service": service})
        caller = Caller(self, client)
        self.assertEqual(weights(caller.lookup(service="to-a").instances), {"a6": 1})
        self.assertEqual(caller.check("to-b"), Status.SERVING)
        self.assertEqual(addresses(caller.endpoints("to-c").next()), {"to-c": ["10.0.0.8"]})

        followers = [Follower(Caller(self, agent)) for agent in (server, client)]
        plain = caller.lookup()

        def expect(want, *ips):
            for follower in followers:
                follower.expect(want, ips)

        expect({"old": 1}, "10.0.0.1")
        steer(server, "resolver", "orders", Redirect={"Service": "blue"})
        expect({"blue2": 1}, "10.0.0.2")
        redirected = caller.lookup()
        self.assertEqual(ids(caller.watch(plain).next()), ["blue2"])
        self.assertEqual(caller.watch(redirected).next(), pb.WatchResponse(index=redirected.index, epoch=redirected.epoch))
        steer(server, "splitter", "blue", Splits=[{"Weight": 90}, {"Weight": 10, "Service": "green"}])
        expect({"blue2": 65535, "green3": 3641, "green4": 3641}, "10.0.0.2", "10.0.0.3", "10.0.0.4")
        self.assertEqual(weights(caller.lookup(tags=["v1"]).instances), {"blue2": 1})
        for membership in {"include": pb.INCLUDE_ALL}, {"filter": "Service.Port == 80"}:
            self.assertEqual(weights(caller.lookup(**membership).instances), {"old": 1})
        self.assertEqual(sorted(weights(caller.lookup(limit=2).instances).values()), [7282, 65535])
        self.assertGreater(sum(caller.lookup(limit=1).instances[0].id == "blue2" for _ in range(100)), 70)
        put(server, "agent/service/deregister/green4", None)
        expect({"blue2": 65535, "green3": 7282}, "10.0.0.2", "10.0.0.3")
        self.assertEqual(server.ask("DELETE", "config/service-splitter/blue").status, 200)
        expect({"blue2": 1}, "10.0.0.2")

        steer(server, "resolver", "blue", Failover={"*": {"Service": "standby"}})
        health = caller.watch_health("orders")
        self.assertEqual(health.next().status, Status.SERVING)
        put(server, "agent/service/maintenance/blue2?enable=true", None)
        expect({"standby5": 1}, "10.0.0.5")
        put(server, "agent/service/maintenance/standby5?enable=true", None)
        expect({})
        self.assertEqual(health.next().status, Status.NOT_SERVING)
        self.assertEqual(server.ask("DELETE", "config/service-resolver/orders").status, 200)
        expect({"old": 1}, "10.0.0.1")
        self.assertEqual(health.next().status, Status.SERVING)

    def test_each_token_has_its_own_view_of_another_datacenter(self):
        here, there = self.start_two(acl=DENY, primary_datacenter="dc1")
        register(here, "a", "10.1.0.1")
        register(there, "a", "10.2.0.1")
        steer(here, "resolver", "orders", Failover={"*": {"Datacenters": ["dc2"]}})
        steer(here, "resolver", "alias", Redirect={"Service": "orders"})
        everywhere, local = (Caller(self, here, new_token(here, READ_ORDERS, local=is_local)[0]) for is_local in (False, True))
        self.assertEqual(everywhere.lookup_code(service="alias"), grpc.StatusCode.NOT_FOUND)
        far, near = Follower(everywhere), Follower(local)
        for follower in far, near:
            follower.expect({"a": 1}, ["10.1.0.1"])
        put(here, "agent/service/maintenance/a?enable=true", None)
        far.expect({"a": 1}, ["10.2.0.1"])
        near.expect({}, [])
        self.assertEqual(ids(local.watch().next()), [])
        register(there, "b", "10.2.0.2")
        far.expect({"a": 1, "b": 1}, ["10.2.0.1", "10.2.0.2"])
        put(here, "agent/service/maintenance/a?enable=false", None)
        for follower in far, near:
            follower.expect({"a": 1}, ["10.1.0.1"])

        # Clients keep instances by node and ID, which are unique only in one datacenter.
        manager = Caller(self, here, MANAGER)
        for agent in here, there:
            put(agent, "catalog/register", {"Node": "twin", "Address": agent.address, "Service": {"Service": "both"}})
        steer(here, "resolver", "remote", Redirect={"Service": "both", "Datacenter": "dc2"})
        steer(here, "splitter", "both", Splits=[{"Weight": 90}, {"Weight": 10, "Service": "remote"}])
        self.assertEqual(weights(manager.watch(service="both").next().changed), {"both": 65535, "both@dc2": 7282})

        there.kill()
        steer(here, "resolver", "orders", Redirect={"Service": "uncached", "Datacenter": "dc2"})
        self.assertEqual((ids(far.watch.next()), addresses(far.xds.next())), ([], {"orders": []}))
        self.assertTrue(far.watch.next().agent_state.datacenter_unreachable)
        self.assertEqual(manager.lookup_code(), grpc.StatusCode.UNAVAILABLE)
        self.assertEqual(manager.watch().end(), grpc.StatusCode.UNAVAILABLE)
        self.assertEqual(manager.check("orders"), Status.UNKNOWN)


class Datacenters(ClusterTest):
    def test_every_method_reaches_another_one(self):
        here, there = self.start_two()
        client = self.start_ready("client", 4, retry_join=[here.address], catalog_replica="on-demand", translate_wan_addrs=True)
        until(lambda: "dc2" in client.datacenters(), "the client knows dc2", SECONDS)
        register(here, "near", "10.1.0.1")
        register(there, "far", "10.2.0.1", TaggedAddresses={"wan": {"Address": "198.51.100.1", "Port": 443}})
        name = "orders.service.dc2.consul"
        seen = []
        for agent, want in (here, ("10.2.0.1", 80)), (client, ("198.51.100.1", 443)):
            caller = Caller(self, agent)
            until(lambda caller=caller: caller.lookup_code(datacenter="DC2") == grpc.StatusCode.OK, "a lookup in dc2", SECONDS)
            (far,) = caller.lookup(datacenter="dc2").instances
            self.assertEqual((far.datacenter, far.address, far.port), ("dc2", *want))
            self.assertEqual(caller.lookup_code(datacenter="dc3"), grpc.StatusCode.NOT_FOUND)
            self.assertEqual(caller.watch(datacenter="dc3").end(), grpc.StatusCode.NOT_FOUND)
            self.assertEqual(caller.check(name), Status.SERVING)
            watch, health, xds = caller.watch(datacenter="dc2"), caller.watch_health(name), caller.endpoints(name, "orders")
            self.assertEqual((ids(watch.next()), health.next().status), (["far"], Status.SERVING))
            self.assertEqual(addresses(xds.next()), {name: [want[0]], "orders": ["10.1.0.1"]})
            seen.append((caller, watch, health, xds))
        put(there, "agent/service/maintenance/far?enable=true", None)
        for _, watch, health, xds in seen:
            self.assertEqual([key.id for key in watch.next().removed], ["far"])
            self.assertEqual(health.next().status, Status.NOT_SERVING)
            self.assertEqual(addresses(xds.next()), {name: []})
        there.kill()
        for caller, watch, *_ in seen:
            state = watch.next().agent_state
            self.assertEqual((state.datacenter_unreachable, state.cut_off), (True, False))
            self.assertEqual(caller.lookup_code(service="uncached", datacenter="dc2"), grpc.StatusCode.UNAVAILABLE)
            # It holds up no other name, and is not reported as empty.
            self.assertEqual(addresses(caller.endpoints("uncached.service.dc2.consul", "orders").next()), {"orders": ["10.1.0.1"]})
        until(lambda: "waiting for endpoints" in here.log(), "the log has the cause", SECONDS)
        there.start()
        for _, watch, *_ in seen:
            until(lambda watch=watch: watch.next() == pb.WatchResponse(agent_state={}), "dc2 is back", SECONDS)

    def test_tokens_work_at_once_and_only_where_their_policies_apply(self):
        here, there = self.start_two(acl=DENY, primary_datacenter="dc1")
        register(there, "far", "10.2.0.1")
        # Replication to the secondary takes longer than these calls.
        write = NODES + 'service_prefix "" { policy = "write" }'
        for use in (lambda caller: caller.lookup().instances, lambda caller: caller.watch().next().changed,
                    lambda caller: caller.hold("held").next().opened.lease_id, lambda caller: caller.check("orders") == Status.SERVING,
                    lambda caller: addresses(caller.endpoints("orders").next())["orders"]):
            self.assertTrue(use(Caller(self, there, new_token(here, write)[0])))
        self.assertEqual(Caller(self, there, str(uuid.uuid4())).lookup_code(), grpc.StatusCode.PERMISSION_DENIED)

        for secret, _ in new_token(here, READ_ORDERS, local=True), new_token(here, READ_ORDERS, ["dc1"]):
            caller = Caller(self, here, secret)
            self.assertEqual(caller.lookup_code(datacenter="dc2"), grpc.StatusCode.NOT_FOUND)
            self.assertEqual(addresses(caller.endpoints("orders.service.dc2.consul").next()), {"orders.service.dc2.consul": []})
        secret, change = new_token(here, READ_ORDERS, ["dc2"])
        watch = Caller(self, here, secret).watch(datacenter="dc2")
        self.assertEqual(ids(watch.next()), ["far"])
        change(Rules=NODES)
        self.assertEqual(watch.end(), grpc.StatusCode.UNAVAILABLE)


if __name__ == "__main__":
    support.main()
