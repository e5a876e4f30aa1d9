"""A property of every writable object: what is written is read back, also after a restart and at a client agent."""
import base64
import datetime
import random
import unittest
import uuid

from tests import support
from tests.support import Cluster, namespace, secured
from tests.support.issuers import Key
from tests.support.secured import CLIENT_IP, MANAGER, SERVER_IP, must
from tests.support.seeds import seed

SEED = seed()
ROUNDS = 12


def missing(written, read, path=""):
    """Where `read` differs. It may have more members, and may leave out empty ones."""
    if isinstance(written, dict) and isinstance(read, dict):
        return [each for name, value in written.items() for each in missing(value, read.get(name), f"{path}.{name}")]
    if isinstance(written, list) and isinstance(read, list) and len(written) == len(read):
        return [each for pair in zip(written, read) for each in missing(*pair, path + "[]")]
    return [] if written == read or (not written and read is None) else [f"{path}: wrote {written!r:.80}, read {read!r:.80}"]


class Objects(random.Random):
    """Each `write_` method writes a random object, and returns it with a function that reads it."""

    def __init__(self, agent, pem):
        super().__init__(SEED)
        self.agent, self.pem = agent, pem

    def name(self):
        return "n" + self.randbytes(6).hex()

    def text(self, longest=30):
        return "".join(self.choices('aZ9 "\\<&é漢😀/=', k=self.randrange(1, longest)))

    def flag(self):
        return self.random() < 0.5

    def port(self):
        return self.randrange(1, 65536)

    def several(self, make):
        return [make() for _ in range(self.randrange(1, 4))]

    def meta(self):
        return dict(self.several(lambda: (self.name(), self.text())))

    def some(self, **members):
        return {name: value for name, value in members.items() if self.random() < 0.7}

    def put(self, path, body, method="PUT"):
        return must(self.agent, method, path, body)

    def reader(self, path, *steps):
        def read():
            value = must(self.agent, "GET", path)
            for step in steps:
                value = value[step]
            return value
        return read

    def service(self):
        ports = [{"Name": self.name(), "Port": self.port(), "Default": i == 0} for i in range(self.randrange(1, 4))]
        self.shuffle(ports)
        proxy = {"DestinationServiceName": self.name(), **self.some(
            DestinationServiceID=self.name(), LocalServiceAddress="127.0.0.1", LocalServicePort=self.port(), Mode="direct",
            Config={"a_b": [self.text(), 1]}, MeshGateway={"Mode": "local"}, TransparentProxy={"OutboundListenerPort": self.port()},
            Upstreams=self.several(lambda: {"DestinationName": self.name(), "LocalBindPort": self.port()}),
            Expose={"Checks": True, "Paths": [{"Path": "/a", "ListenerPort": self.port()}]}, AccessLogs={"Enabled": True})}
        return {"ID": self.name(), **self.choice([{"Port": self.port()}, {"Ports": ports}]),
                **self.choice([{"Kind": "connect-proxy", "Proxy": proxy}, {"Connect": {"Native": True}}]),
                **self.some(Tags=self.several(lambda: self.text(self.choice([9, 3000]))), Address="192.0.2.7", Meta=self.meta(),
                            EnableTagOverride=self.flag(), Weights={"Passing": self.port(), "Warning": self.port()},
                            TaggedAddresses={"wan": {"Address": "192.0.2.8", "Port": self.port()}},
                            Locality={"Region": self.name(), "Zone": self.name()})}

    def grants(self):
        return self.some(Policies=[{"Name": "builtin/global-read-only"}], NodeIdentities=[{"NodeName": self.name(), "Datacenter": "dc1"}],
                         ServiceIdentities=[{"ServiceName": self.name(), "Datacenters": self.several(self.name)}],
                         TemplatedPolicies=[{"TemplateName": "builtin/node", "TemplateVariables": {"name": self.name()}}],
                         Description=self.text())

    def write_agent_service(self):
        service, name = self.service(), self.name()
        self.put("agent/service/register", {**service, "Name": name})
        return [service] * 2, lambda: [self.reader(f"agent/service/{service['ID']}")(), self.reader(f"health/service/{name}", 0, "Service")()]

    def write_agent_check(self):
        check = {"CheckID": self.name(), "Name": self.text(), **self.some(Notes=self.text(), Status="warning")}
        self.put("agent/check/register", {**check, "TTL": "1h"})
        return check, self.reader("agent/checks", check["CheckID"])

    def write_catalog_entry(self):
        service = {**self.service(), "Service": self.name()}
        node = {"Node": self.name(), "Address": "192.0.2.1", **self.some(ID=str(uuid.UUID(bytes=self.randbytes(16))), TaggedAddresses=self.meta())}
        check = {"CheckID": self.name(), "Name": self.text(), "ServiceID": service["ID"], "Status": "passing", "Notes": self.text(),
                 "Output": self.text(), "Definition": {"HTTP": "http://a/", "Interval": "10s", **self.some(
                     Timeout="2s", Method="POST", Header={"A": [self.text()]}, Body=self.text(), TLSSkipVerify=self.flag(),
                     TLSServerName=self.name(), DeregisterCriticalServiceAfter="1m30s")}}
        meta = self.meta()
        self.put("catalog/register", {**node, "NodeMeta": meta, "Service": service, "Check": check})
        return {"Node": {**node, "Meta": meta}, "Service": service, "Checks": [check]}, self.reader(f"health/service/{service['Service']}", 0)

    def write_query(self):
        failover = self.choice([{"NearestN": self.randrange(3), "Datacenters": self.several(self.name)},
                                {"Datacenters": None, "Targets": self.several(lambda: {"Datacenter": self.name()})}])
        query = {"Name": self.name(), "Service": {"Service": self.name(), **self.some(
            Failover=failover, OnlyPassing=self.flag(), IgnoreCheckIDs=self.several(self.name), Near="_agent",
            Tags=self.several(self.name), NodeMeta=self.meta(), ServiceMeta=self.meta(), Connect=self.flag())},
            **self.some(DNS={"TTL": "90s"}, Token=self.name(), Template={"Type": "name_prefix_match", "Regexp": "^a(.*)$", "RemoveEmptyTags": self.flag()})}
        return query, self.reader("query/" + self.put("query", query, "POST")["ID"], 0)

    def write_gateway(self):
        listeners = self.several(lambda: {"Port": self.port(), "Protocol": "http", "Services": [{"Name": self.name(), "Hosts": self.several(self.name)}]})
        gateway = {"Kind": "ingress-gateway", "Name": self.name(), **self.some(Listeners=listeners, TLS={"Enabled": self.flag()}, Meta=self.meta())}
        self.put("config", gateway)
        return gateway, self.reader("config/ingress-gateway/" + gateway["Name"])

    def write_policy(self):
        policy = {"Name": self.choice(["", "team/"]) + self.name(), **self.some(
            Description=self.text(), Datacenters=self.several(self.name), Rules=f'# {self.text()}\nkey "{self.name()}" {{ policy = "read" }}\n')}
        self.put("acl/policy", policy)
        return policy, self.reader("acl/policy/name/" + policy["Name"])

    def write_role(self):
        role = {"Name": self.name(), **self.grants()}
        return role, self.reader("acl/role/" + self.put("acl/role", role)["ID"])

    def write_token(self):
        zone = datetime.timezone(datetime.timedelta(minutes=self.choice([0, 120, -210, 345])))
        expiry = (datetime.datetime.now(zone) + datetime.timedelta(days=self.randrange(1, 999))).isoformat(timespec="seconds")
        token = {**self.grants(), **self.some(Local=self.flag(), ExpirationTime=expiry.replace("+00:00", "Z"), SecretID=str(uuid.uuid4()))}
        return token, self.reader("acl/token/" + self.put("acl/token", token)["AccessorID"])

    def write_auth_method_and_rule(self):
        method = {"Name": self.name(), "Type": "jwt", "Config": {"JWTValidationPubKeys": [self.pem], "ClaimMappings": {"a": "b"}, **self.some(
            BoundAudiences=self.several(self.text), ClockSkewLeeway=self.choice(["90s", 10**9]))}, **self.some(
            DisplayName=self.text(), Description=self.text(), MaxTokenTTL="5m0s", TokenLocality=self.choice(["local", "global"]))}
        rule = {"AuthMethod": method["Name"], **self.some(Description=self.text(), Selector="value.b == c"), **self.choice([
            {"BindType": "role", "BindName": "${value.b}"},
            {"BindType": "templated-policy", "BindName": "builtin/node", "BindVars": {"name": "${value.b}"}}])}
        self.put("acl/auth-method", method)
        paths = "acl/auth-method/" + method["Name"], "acl/binding-rule/" + self.put("acl/binding-rule", rule)["ID"]
        return [method, rule], lambda: [self.reader(path)() for path in paths]

    def write_key(self):
        key = {"Key": self.name(), "Flags": self.getrandbits(64), "Value": base64.b64encode(self.randbytes(40)).decode()}
        self.put("txn", [{"KV": {"Verb": "set", **key}}])
        return key, self.reader("kv/" + key["Key"], 0)

    def write_session(self):
        session = {"NodeChecks": [], **self.some(Name=self.text(), TTL="600s", Behavior="delete", LockDelay=self.randrange(1, 60) * 10**9)}
        return session, self.reader("session/info/" + self.put("session/create", session)["ID"], 0)

    def autopilot(self):
        settings = {"CleanupDeadServers": self.flag(), "LastContactThreshold": "1s", "MaxTrailingLogs": self.port(), "MinQuorum": 3,
                    "ServerStabilizationTime": "7s", "RedundancyZoneTag": self.name(), "DisableUpgradeMigration": True, "UpgradeVersionTag": self.name()}
        self.put("operator/autopilot/configuration", settings)
        return settings, self.reader("operator/autopilot/configuration")


class RoundTrip(unittest.TestCase):
    def test_what_is_written_is_read_back(self):
        cluster = self.enterContext(Cluster())
        server = secured.start_server(cluster)
        client = cluster.start("client", CLIENT_IP, retry_join=[SERVER_IP], acl=secured.deny(agent=MANAGER))
        objects = Objects(client, Key(cluster.folder, "key").pem)
        written = [(name, *getattr(objects, name)()) for name in dir(objects) if name.startswith("write_") for _ in range(ROUNDS)]
        written.append(("autopilot", *objects.autopilot()))

        def check():
            self.assertEqual([each for name, value, read in written for each in missing(value, read(), name)], [], f"seed {SEED}")

        check()
        backup = str(server.folder / "backup")
        for verb in "save", "restore":
            self.assertEqual(server.cli("snapshot", verb, "-token", MANAGER, backup, one_line=True)[0], 0)
        for agent in server, client:
            agent.kill()
            agent.start()
        cluster.wait_ready([server, client])
        check()


if __name__ == "__main__":
    namespace.enter()
    support.main()
