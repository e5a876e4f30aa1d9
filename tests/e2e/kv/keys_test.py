"""Keys, sessions and their commands, through a client agent with ACLs on."""
import base64
import contextlib
import json
import os
import pathlib
import signal
import subprocess
import tempfile
import time
import unittest

from tests import support
from tests.support import PORTS, SERVER, Agent, Cluster, namespace, secured, until
from tests.support.secured import CLIENT_IP, MANAGER, SERVER_IP, call, must

LIMIT = 512 << 10


def environment(agent, token=MANAGER):
    return {**os.environ, "PHAROS_HTTP_ADDR": f"{agent.address}:{PORTS['http']}", "PHAROS_HTTP_TOKEN": token}


def run(agent, *words, given=b"", token=MANAGER):
    # From a file, as a busy machine takes long to pass megabytes through a pipe.
    with tempfile.TemporaryFile() as source:
        source.write(given)
        source.seek(0)
        done = subprocess.run([support.PHAROS, *words], stdin=source, capture_output=True, timeout=90,
                              env=environment(agent, token), check=False)
    return done.returncode, done.stdout, done.stderr.decode()


def is_running(pid):
    try:
        return pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] != "Z"
    except OSError:
        return False


class Keys(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cluster = cls.enterClassContext(Cluster())
        cls.folder = pathlib.Path(cluster.folder)
        cls.server = cluster.start("server", SERVER_IP, **SERVER, session_ttl_min="1s",
                                   acl=secured.deny(initial_management=MANAGER, agent=MANAGER))
        watch = {"type": "key", "key": "watched", "token": MANAGER,
                 "args": ["sh", "-c", f"cat >> {cls.folder}/watched; echo >> {cls.folder}/watched"]}
        cls.client = cluster.start("client", CLIENT_IP, retry_join=[SERVER_IP], acl=secured.deny(agent=MANAGER),
                                   watches=[watch])
        until(lambda: must(cls.client, "GET", "health/node/client"), "the client is registered")

    def session(self, **fields):
        return must(self.client, "PUT", "session/create", {"LockDelay": "0s", **fields})["ID"]

    def start_lock(self, *words):
        process = self.enterContext(subprocess.Popen([support.PHAROS, "lock", *words], env=environment(self.client),
                                                     stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True))
        self.addCleanup(process.kill)
        return process

    def test_odd_names_and_binary_values_survive_export_and_import(self):
        key, value, flags = "odd/a b%2F?#+é", bytes(range(256)), 2**64 - 1
        self.assertEqual(run(self.client, "kv", "put", f"-flags={flags}", key, "-", given=value)[0], 0)
        exported = run(self.client, "kv", "export", "odd/")[1]
        self.assertEqual(json.loads(exported), [{"key": key, "flags": flags, "value": base64.b64encode(value).decode()}])
        self.assertEqual(run(self.client, "kv", "import", "-prefix=copy", "-", given=exported)[1].decode(),
                         f"Imported: copy/{key}\n")
        self.assertEqual(run(self.server, "kv", "get", f"copy/{key}")[1], value + b"\n")
        self.assertEqual(run(self.client, "kv", "get", "-keys", "copy/")[1], b"copy/odd/\n")
        self.assertEqual(run(self.client, "kv", "delete", "-recurse", "copy/")[0], 0)
        self.assertEqual(run(self.client, "kv", "get", f"copy/{key}"), (1, b"", f"Error! No key exists at: copy/{key}\n"))

    def test_cas_writes_once(self):
        put = "kv", "put", "-cas", "-modify-index=0", "once"
        self.assertEqual(run(self.client, *put, "-1")[0], 0)
        self.assertEqual(run(self.client, *put, "2"), (1, b"", "Error! Did not write to once: CAS failed\n"))
        self.assertEqual(run(self.client, "kv", "get", "once")[1], b"-1\n")

    def test_the_largest_value_is_forwarded_and_a_larger_one_is_refused(self):
        self.assertEqual(run(self.client, "kv", "put", "large", "-", given=b"x" * LIMIT)[0], 0)
        self.assertEqual(len(run(self.client, "kv", "get", "large")[1]), LIMIT + 1)
        for size in LIMIT + 1, 40 << 20:
            status, _, error = run(self.client, "kv", "put", "large", "-", given=b"y" * size)
            self.assertEqual(status, 1)
            self.assertRegex(error, "413.*too large")

    def test_large_folders_are_listed_once_and_report_a_hidden_key(self):
        names = [f"top/{folder}/{number:02}" for folder in "abc" for number in range(40)] + ["top/a", "top/a0", "top/b/"]
        for first in range(0, len(names), 60):
            must(self.client, "PUT", "txn", [{"KV": {"Verb": "set", "Key": name}} for name in names[first:first + 60]])
        listed = ["top/a", "top/a/", "top/a0", "top/b/", "top/c/"]
        for denial, expected, is_cut in (("", listed, None), ('key "top/b/39"', listed, "true"), ('key_prefix "top/c/"', listed[:-1], "true")):
            rules = 'key_prefix "top/" { policy = "read" } ' + (denial and denial + ' { policy = "deny" }')
            token = secured.make_token(self.server, rules, self.client)
            _, found, headers = call(self.client, "GET", "kv/top/?keys&separator=/", token=token)
            self.assertEqual((found, headers.get("X-Consul-Results-Filtered-By-ACLs")), (expected, is_cut), denial)

    def test_a_token_sees_and_deletes_only_its_keys(self):
        token = secured.make_token(self.server, 'key_prefix "app/" { policy = "write" } key "app/secret" { policy = "deny" }',
                                   self.client)
        for key in "app/open", "app/secret":
            must(self.client, "PUT", f"kv/{key}", 1)
        status, names, headers = call(self.client, "GET", "kv/app/?keys", token=token)
        self.assertEqual((status, names, headers["X-Consul-Results-Filtered-By-ACLs"]), (200, ["app/open"], "true"))
        self.assertIn("left out", run(self.client, "kv", "export", "app/", token=token)[2])
        for prefix in "app/none/", "none":
            self.assertEqual(run(self.client, "kv", "export", prefix, token=token)[:2], (0, b"[]\n"))
        for prefix, asker in ("app/", ""), ("app/secret", token):
            self.assertEqual(run(self.client, "kv", "export", prefix, token=asker)[:2], (1, b""), "it would look like an empty store")
        self.assertEqual(call(self.client, "DELETE", "kv/app/?recurse", token=token)[0], 403)
        self.assertEqual(call(self.client, "PUT", "txn", [{"KV": {"Verb": "delete-tree", "Key": "app/"}}], token)[0], 409)
        self.assertEqual(len(must(self.client, "GET", "kv/app/?keys")), 2)

    def test_values_do_not_reach_the_client_agent(self):
        must(self.client, "PUT", "kv/private", "only-on-servers")
        must(self.client, "PUT", "catalog/register", {"Node": "later", "Address": "10.0.0.7"})
        until(lambda: secured.stores(self.client, "10.0.0.7"), "the client has stored a later change", 40)
        self.assertTrue(secured.stores(self.server, "only-on-servers"))
        self.assertFalse(secured.stores(self.client, "only-on-servers"))

    def test_a_session_ends_with_its_ttl_and_wakes_a_reader(self):
        session = self.session(TTL="3s", Behavior="delete")
        self.assertIs(must(self.client, "PUT", f"kv/ephemeral?acquire={session}"), True)
        index = must(self.client, "GET", "kv/ephemeral")[0]["ModifyIndex"]
        self.assertEqual(call(self.client, "GET", f"kv/ephemeral?index={index}&wait=10m", token=MANAGER)[0], 404)
        self.assertEqual(call(self.client, "PUT", f"session/renew/{session}", token=MANAGER)[0], 404)

    def test_a_closed_connection_ends_its_wait_on_the_server(self):
        def waiting():
            return self.server.metric("pharos_kv_blocking_queries", MANAGER)

        must(self.client, "PUT", "kv/awaited", 1)
        index = must(self.client, "GET", "kv/awaited")[0]["ModifyIndex"]
        readers = [secured.begin(self.client, "GET", f"kv/awaited?index={index}", token=MANAGER) for _ in range(150)]
        until(lambda: waiting() >= 150, "all wait")
        for reader in readers:
            reader.close()
        until(lambda: waiting() <= 1, "only the agent's own watch waits")

    def test_a_session_ends_with_its_check_and_fences_off_its_writes(self):
        must(self.client, "PUT", "agent/check/register", {"Name": "own", "TTL": "1h", "Status": "passing"})
        session = until(lambda: self.session(NodeChecks=["own"]), "the check is in the catalog")
        must(self.client, "PUT", f"kv/leader?acquire={session}")
        fenced = [{"KV": {"Verb": "check-session", "Key": "leader", "Session": session}},
                  {"KV": {"Verb": "set", "Key": "state", "Value": "MQ=="}}]
        must(self.client, "PUT", "txn", fenced)
        must(self.client, "PUT", "agent/reload")
        self.assertTrue(must(self.client, "GET", f"session/info/{session}"))
        must(self.client, "PUT", "agent/check/fail/own")
        until(lambda: call(self.client, "PUT", "txn", fenced, MANAGER)[0] == 409, "the write is refused")

    def test_a_check_of_type_session_follows_its_session(self):
        def status():
            return must(self.client, "GET", "health/node/monitor?stale")[0]["Status"]

        must(self.client, "PUT", "catalog/register", {"Node": "monitor", "Address": "10.0.0.9", "Check": {
            "Name": "alive", "Type": "session", "Definition": {"SessionName": "a \"b\""}}})
        session = self.session(Node="monitor", Name='a "b"', NodeChecks=["alive"])
        until(lambda: status() == "passing", "the client agent sees it pass")
        must(self.client, "PUT", f"session/destroy/{session}")
        until(lambda: status() == "critical", "the client agent sees it fail")

    def test_sessions_and_transactions_answer_as_in_consul(self):
        session = self.session(NodeChecks=[], Checks=["missing"])
        self.assertEqual(call(self.client, "GET", "session/info/" + "x" * 36, token=MANAGER)[0], 500)
        operations = [{"KV": {"Verb": verb, "Key": "absent", "Session": "x"}} for verb in ("zz", "get", "lock", "set")]
        errors = call(self.client, "PUT", "txn", operations, MANAGER)[1]["Errors"]
        self.assertEqual([each["What"] for each in errors], ['unknown KV verb "zz"', 'key "absent" doesn\'t exist',
                                                             "failed session lookup: index error: UUID must be 36 characters"])
        check = must(self.client, "PUT", "txn", [{"Check": {"Verb": "get", "Check": {"Node": "client", "CheckID": "serfHealth"}}}])
        self.assertIsNone(check["Results"][0]["Check"]["ServiceTags"])

        other = self.session()
        index = call(self.server, "GET", f"session/info/{session}", token=MANAGER)[2]["X-Consul-Index"]
        with contextlib.closing(secured.begin(self.server, "GET", f"session/info/{session}?index={index}", token=MANAGER)) as reader:
            until(lambda: "pharos_kv_blocking_queries 2\n" in must(self.server, "GET", "agent/metrics?format=prometheus"), "it waits")
            for each in other, session:
                must(self.server, "PUT", f"session/destroy/{each}")
            self.assertEqual(json.load(reader.getresponse()), [])

    def test_an_index_of_another_cluster_ends_at_the_next_change(self):
        with contextlib.closing(secured.begin(self.server, "GET", f"kv/moved?index={2**40}", token=MANAGER)) as reader:
            until(lambda: "pharos_kv_blocking_queries 2\n" in must(self.server, "GET", "agent/metrics?format=prometheus"), "it waits")
            must(self.server, "PUT", "kv/moved", 1)
            self.assertEqual(reader.getresponse().status, 200)

    def test_a_lock_delay_lasts_as_long_as_it_says(self):
        successor = self.session()
        for i, (delay, is_free) in enumerate([("1ms", True)] * 5 + [("1m", False)]):
            first = self.session(LockDelay=delay)
            must(self.client, "PUT", f"kv/delayed-{i}?acquire={first}")
            must(self.client, "PUT", f"session/destroy/{first}")
            time.sleep(0.002)
            self.assertIs(must(self.client, "PUT", f"kv/delayed-{i}?acquire={successor}"), is_free)

    def test_watches_get_null_for_a_missing_key(self):
        seen = self.folder / "watched"
        until(lambda: seen.read_text() == "null\n", "the handler has run")
        self.assertEqual(run(self.client, "watch", "-type=keyprefix", "-prefix=watched")[1], b"null\n")
        must(self.client, "PUT", "kv/watched", 1)
        entry = until(lambda: json.loads(seen.read_text().splitlines()[1]), "the handler has the entry")
        self.assertEqual((entry["Key"], entry["Value"], entry["Session"]), ("watched", "MQ==", ""))
        self.assertEqual(json.loads(run(self.client, "watch", "-type=key", "-key=watched")[1]), entry)

    def test_lock_excludes_and_cleans_up(self):
        holder = self.start_lock("job", "echo $CONSUL_LOCK_HELD; sleep 600 & echo $!; wait")
        self.assertEqual(holder.stdout.readline(), "true\n")
        grandchild = int(holder.stdout.readline())
        self.assertEqual(run(self.client, "lock", "-timeout=100ms", "job", "echo", "second")[:2], (1, b""))
        self.assertIn("does not match semaphore use", run(self.client, "lock", "-n=2", "job", "true")[2])
        holder.send_signal(signal.SIGHUP)
        self.assertEqual(holder.wait(60), 0)
        self.assertFalse(is_running(grandchild))
        self.assertEqual(run(self.client, "lock", "-child-exit-code", "job", "exit 7"),
                         (2, b"", "Error running handler: exit status 7\n"))
        self.assertEqual(call(self.client, "GET", "kv/job/?keys", token=MANAGER)[0], 404)

    def test_a_lost_lock_stops_its_command(self):
        holder = self.start_lock("-child-exit-code", "lost", "echo $CONSUL_LOCK_SESSION; exec sleep 600")
        must(self.client, "PUT", f"session/destroy/{holder.stdout.readline().strip()}")
        self.assertEqual(holder.wait(60), 2)
        self.assertIn("Lock lost", holder.stderr.read())

    def test_a_lost_lock_fails_although_a_failed_command_does_not(self):
        self.assertEqual(run(self.client, "lock", "kept", "exit 7")[0], 0)
        for prefix, rest in ("ends", ""), ("runs", "; exec sleep 600"):
            status, _, said = run(self.client, "lock", prefix, f"{support.PHAROS} kv delete {prefix}/.lock{rest}")
            self.assertEqual(status, 1, said)
            self.assertIn("Lock lost", said)

    def test_a_parameter_with_a_false_value_is_off(self):
        def ask(method, path):
            return call(self.client, method, path, token=MANAGER)[:2]

        for key in "off", "off/a":
            must(self.client, "PUT", f"kv/{key}", 1)
        for query in "recurse=false", "keys=0", "raw=False":
            self.assertEqual([each["Key"] for each in ask("GET", f"kv/off?{query}")[1]], ["off"], query)
        for method, path in (("DELETE", "kv/off?recurse"), ("PUT", "agent/reload?restart"), ("PUT", "agent/force-leave/x?prune"),
                             ("PUT", "agent/join/127.0.0.2?wan")):
            self.assertEqual(ask(method, f"{path}=maybe")[0], 400, path)
        self.assertEqual(len(ask("GET", "agent/members?wan=false")[1]), 2)
        self.assertEqual(ask("DELETE", "kv/?recurse=false")[0], 400)
        self.assertEqual(ask("DELETE", "kv/off?recurse=false")[0], 200)
        self.assertEqual(ask("GET", "kv/off?keys"), (200, ["off/a"]))
        self.assertEqual(ask("DELETE", "kv/off?recurse")[0], 200)
        self.assertEqual(ask("GET", "kv/off?keys")[0], 404)

    def test_a_semaphore_admits_its_limit(self):
        holders = [self.start_lock("-n=2", "pool", "echo in; exec sleep 600") for _ in range(2)]
        self.assertEqual([each.stdout.readline() for each in holders], ["in\n"] * 2)
        third = "lock", "-n=2", "-timeout=100ms", "pool", "echo", "in"
        self.assertEqual(run(self.client, *third)[:2], (1, b""))
        for holder in holders:
            holder.terminate()
            holder.wait(60)
            self.assertEqual(run(self.client, *third)[:2], (0, b"in\n"))

    def test_snapshots_and_metrics_show_sizes(self):
        for i in range(9):
            must(self.client, "PUT", f"kv/many/{i}", 1)
        run(self.client, "snapshot", "save", self.folder / "backup")
        sizes = json.loads(run(self.client, "snapshot", "inspect", "-format=json", self.folder / "backup")[1])
        self.assertIn({"Name": "many/", "Count": 9, "Sum": 63}, sizes["StatsKV"])
        run(self.server, "snapshot", "save", "-append-filename=status,node,dc", self.folder / "named.snap")
        detailed = run(self.client, "snapshot", "inspect", "-format=json", "-kvdetails", "-kvdepth=1", "-kvfilter=many/",
                       self.folder / "named-dc1-server-leader.snap")[1]
        self.assertEqual(json.loads(detailed)["StatsKV"], [{"Name": "many", "Count": 9, "Sum": 63}])
        self.assertIn('pharos_kv_prefix_keys{prefix="many/"} 9', must(self.server, "GET", "agent/metrics?format=prometheus"))


class EmptyExport(unittest.TestCase):
    def test_it_succeeds_without_acls(self):
        with Agent() as agent:
            self.assertEqual(agent.cli("kv", "export"), (0, "[]\n"))

    def test_it_fails_if_the_permission_is_unknown(self):
        with Agent({"http_config": {"block_endpoints": ["/v1/internal/"]}}) as agent:
            status, said = agent.cli("kv", "export")
            self.assertEqual(status, 1, said)
            self.assertIn("Cannot tell whether ACLs hide keys", said)


class WhileServersStart(unittest.TestCase):
    def test_a_valid_token_is_never_refused(self):
        cluster = self.enterContext(Cluster())
        addresses = [SERVER_IP, "127.0.0.3"]
        config = {"acl": secured.deny(initial_management=MANAGER, agent=MANAGER), "retry_join": addresses}
        servers = [cluster.add(f"server-{i}", address, server=True, bootstrap_expect=2, **config,
                               performance={"raft_multiplier": 1, "rpc_hold_timeout": "500ms"})
                   for i, address in enumerate(addresses)]
        servers[0].start()
        self.assertEqual(until(lambda: call(servers[0], "GET", "kv/a?stale", token=MANAGER)[0], "it answers"), 500)
        servers[0].kill()
        for server in servers:
            server.start(performance={"raft_multiplier": 1})  # From here on, a request may wait for as long as usual.
        client = cluster.start("client", CLIENT_IP, retry_join=addresses, acl=secured.deny(default=MANAGER))
        # These requests have an empty token header, so the agent's default token counts.
        until(lambda: call(client, "PUT", "kv/a", 1)[0] == 200, "the write is accepted")
        for _ in range(20):
            token = must(client, "PUT", "acl/token", {"Policies": [{"Name": "global-management"}]})["SecretID"]
            self.assertEqual([call(each, "GET", "kv/a?stale", token=token)[0] for each in servers], [200, 200])


if __name__ == "__main__":
    namespace.enter()
    support.main()
