"""`pharos import` between two clusters with ACLs.

IMPORT_SOURCE  another binary for the source, such as Consul
"""
import base64
import os
import pathlib
import random
import shutil
import subprocess
import unittest

from tests import support
from tests.support import SERVER, Cluster, issuers, namespace, secured, until
from tests.support.secured import MANAGER, call, must

EXTERNAL = {"Node": "db", "Address": "10.0.0.5", "NodeMeta": {"rack": ""},
            "Service": {"Service": "sql", "Port": 5432, "Tags": ["main"]},
            "Check": {"Name": "up", "Status": "passing", "ServiceID": "sql"}}


class TwoClusters(unittest.TestCase):
    def setUp(self):
        cluster = self.cluster = self.enterContext(Cluster())
        acl = secured.deny(master=MANAGER, agent=MANAGER, default=MANAGER)
        self.source = cluster.add("old", "127.0.0.2", **SERVER, acl=acl, limits={"kv_max_value_size": 1_000_000})
        self.source.settings.update(gossip_lan={}, gossip_wan={}, ports=support.PORTS)
        self.source.binary = os.environ.get("IMPORT_SOURCE", support.PHAROS)
        self.source.start()
        self.target = cluster.start("new", "127.0.0.3", **SERVER, acl=acl)
        for agent in self.source, self.target:
            until(lambda: must(agent, "GET", f"health/node/{agent.name}"), "the server is registered")
        self.key = issuers.Key(cluster.folder, "key")
        self.token_file = pathlib.Path(cluster.folder) / "token"
        self.token_file.write_text(MANAGER)
        must(self.source, "PUT", "acl/policy", {"Name": "app", "Rules": 'key_prefix "app/" { policy = "read" }'})
        must(self.source, "PUT", "acl/role", {"Name": "apps", "Policies": [{"Name": "app"}]})
        self.secret = must(self.source, "PUT", "acl/token", {"Roles": [{"Name": "apps"}]})["SecretID"]
        must(self.source, "PUT", "acl/auth-method", {"Name": "ci", "Type": "jwt", "MaxTokenTTL": "5m", "Config": {
            "JWTValidationPubKeys": [self.key.pem]}})
        must(self.source, "PUT", "acl/binding-rule", {"AuthMethod": "ci", "BindType": "role", "BindName": "apps"})
        must(self.source, "PUT", "catalog/register", EXTERNAL)
        must(self.source, "POST", "query", {"Name": "sql", "Service": {"Service": "sql"}})
        must(self.source, "PUT", f"kv/app/a?flags={2**64 - 1}", "first")
        must(self.source, "PUT", "kv/app/large", "x" * 500_000)
        must(self.source, "PUT", f"kv/leader?acquire={must(self.source, 'PUT', 'session/create')['ID']}")

    def command(self, *words):
        return [support.PHAROS, "import", "-from=127.0.0.2:8500", f"-from-token-file={self.token_file}",
                "-http-addr=127.0.0.3:8500", f"-token={MANAGER}", *words]

    def copy(self, *words, status=0):
        done = subprocess.run(self.command(*words), stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                              timeout=120, check=False)
        self.assertEqual(done.returncode, status, done.stdout)
        return done.stdout

    def value(self, key):
        return call(self.target, "GET", f"kv/{key}?raw", token=MANAGER)[1]

    def follow(self, *words):
        """The process, once its first round is done. `said()` is its output."""
        log = self.token_file.with_name(f"import-{random.random()}")
        with log.open("w") as output:
            follower = self.enterContext(subprocess.Popen(self.command("-follow", *words), stdout=output, stderr=output))
        self.addCleanup(follower.kill)
        follower.said = log.read_text
        until(lambda: "Following" in follower.said(), follower.said, 120)
        return follower

    @staticmethod
    def write(agent, values):
        """Through transactions, which take any name. None deletes."""
        operations = [{"KV": {"Verb": "delete" if value is None else "set", "Key": key,
                              "Value": base64.b64encode((value or "").encode()).decode()}} for key, value in values.items()]
        for at in range(0, len(operations), 64):
            must(agent, "PUT", "txn", operations[at:at + 64])

    @staticmethod
    def keys(agent, prefix):
        found = call(agent, "GET", f"kv/{prefix}?recurse", token=MANAGER)[1] or []
        return {each["Key"]: base64.b64decode(each["Value"] or "").decode() for each in found}


class Import(TwoClusters):
    def test_it_copies_once_and_says_what_it_leaves_out(self):
        planned = self.copy("-dry-run")
        for line in ('Skipped key "leader": a session holds it', 'Skipped node "old": it runs an agent',
                     "keys: 2 new,", "Not copied: sessions: 1"):
            self.assertIn(line, planned)
        self.assertEqual(self.value("app/a"), "")
        self.copy()
        self.assertEqual(must(self.target, "GET", "kv/app/a", token=self.secret)[0]["Flags"], 2**64 - 1)
        self.assertEqual(len(self.value("app/large")), 500_002)
        self.assertEqual(self.target.addresses("sql.query.consul"), ["10.0.0.5"])
        login = must(self.target, "POST", "acl/login", {"AuthMethod": "ci", "BearerToken": self.key.sign()})
        self.assertEqual(login["Roles"][0]["Name"], "apps")
        must(self.target, "POST", "acl/logout", token=login["SecretID"])
        must(self.target, "PUT", "kv/own", 1)
        self.assertEqual(self.copy().count(": 0 new, 0 changed, 0 deleted"), 8)
        self.assertIn("keys: 0 new, 0 changed, 0 deleted", self.copy("-prune", "-prefix=app/"))
        must(self.source, "DELETE", f"acl/token/{must(self.source, 'GET', 'acl/token/self', token=self.secret)['AccessorID']}")
        self.assertRegex(self.copy("-prune"), r"(?s)Only in the target, and kept: token.*tokens: 0 new, 0 changed, 1 deleted.*keys: 0 new, 0 changed, 1 deleted")
        self.token_file.write_text(self.secret)
        self.assertIn("global-management", self.copy("-prune", status=1))

    def test_only_agents_leaves_external_nodes_alone(self):
        must(self.target, "PUT", "catalog/register", {"Node": "own", "Address": "10.0.0.6"})
        self.copy("-only=agents", "-prune")
        self.assertEqual([each["Node"] for each in must(self.target, "GET", "catalog/nodes")], ["new", "old", "own"])

    def test_it_follows_changes_and_keeps_those_of_the_target(self):
        must(self.source, "PUT", "agent/service/register", {"Name": "web", "Address": "10.0.0.8"})
        follower = self.enterContext(subprocess.Popen(self.command("-follow", "-agent-nodes"), stdout=subprocess.DEVNULL))
        self.addCleanup(follower.kill)
        until(lambda: self.value("app/large") and self.target.addresses("web.service.consul"), "the first copy is done")
        self.assertEqual(self.target.addresses("consul.service.consul"), ["127.0.0.3"])
        must(self.target, "PUT", "catalog/deregister", {"Node": "old"})
        until(lambda: self.target.addresses("web.service.consul"), "the copy of an agent's node is restored")
        must(self.target, "PUT", "kv/app/a", "newer")
        must(self.source, "DELETE", "kv/app/large")
        must(self.source, "PUT", "catalog/register", {**EXTERNAL, "Check": {**EXTERNAL["Check"], "Status": "critical"}})
        must(self.source, "PUT", "agent/service/deregister/web")
        until(lambda: not self.value("app/large") and not self.target.addresses("sql.service.consul") and
             not self.target.addresses("web.service.consul"), "the changes have arrived")
        self.assertEqual(self.value("app/a"), '"newer"')

    def test_what_cannot_be_copied_is_named_in_a_dry_run_too(self):
        must(self.source, "PUT", "kv/app/huge", "x" * 900_000)
        must(self.target, "PUT", "acl/policy", {"Name": "app", "Rules": 'operator = "write"'})
        for words in ["-dry-run"], []:
            said = self.copy(*words, status=1)
            for part in ('key "app/huge"', 'Conflict in policy "app"', 'role "apps": one of its policies'):
                self.assertIn(part, said)
        self.assertEqual(call(self.target, "GET", "acl/token/self", token=self.secret)[0], 403)

    def test_verify_compares_data_and_dns(self):
        self.assertIn('key "app/a": only the source has it', self.copy("-verify", status=1))
        self.copy()
        self.assertIn("services in DNS: 1 equal (0 without records), 0 different\nThe clusters agree.", self.copy("-verify"))
        self.assertIn("-dns-addr", self.copy("-verify", "-dns-addr=127.0.0.3:1", status=1))
        for mistake, error in ("-prefix=typo/", "no key that begins"), ("-exclude=a/,b/", "can be repeated"):
            self.assertIn(error, self.copy("-verify", mistake, status=1))
        must(self.target, "PUT", "kv/own/key", 1)
        self.assertIn('key "own/key": only the target has it', self.copy("-verify", status=1))
        self.copy("-verify", "-exclude=own/", "-exclude=other/")
        must(self.source, "PUT", "agent/service/register", {"Name": "web", "Address": "10.0.0.8"})
        until(lambda: self.source.addresses("web.service.consul"), "the service is in DNS")
        self.assertIn('service "web", type A: the source has 1 (only there: 10.0.0.8); the target has 0',
                      self.copy("-verify", "-exclude=own/", status=1))

    def test_indexes_do_not_fall(self):
        index = must(self.source, "GET", "kv/leader")[0]["ModifyIndex"]
        self.copy()
        self.target.kill()
        self.target.start()
        until(lambda: must(self.target, "PUT", "kv/leader", 1), "the target has restarted")
        for key in "app/a", "leader":
            self.assertGreater(must(self.target, "GET", f"kv/{key}")[0]["ModifyIndex"], index + 1_000_000)
        self.assertEqual(call(self.target, "PUT", "operator/kv-index?minimum=1", token=self.secret)[0], 403)
        self.assertEqual(call(self.target, "PUT", f"operator/kv-index?minimum={2**63}", token=MANAGER)[0], 400)

    def test_locks_and_semaphores_are_left_alone(self):
        must(self.source, "PUT", f"kv/pool/.lock?flags={0xe0f69a2baa414de0}", {"Limit": 2, "Holders": {}})
        must(self.source, "PUT", "kv/other/.lock", {"Limit": 2, "Holders": []})
        self.copy()
        self.assertEqual((self.value("pool/.lock"), self.value("other/.lock")), ("", ""))
        must(self.target, "PUT", f"kv/app/a?acquire={must(self.target, 'PUT', 'session/create')['ID']}", 7)
        must(self.source, "DELETE", "kv/app/a")
        self.copy("-overwrite", "-prune")
        self.assertEqual(self.value("app/a"), "7")

    def test_a_token_that_cannot_write_the_records_still_copies(self):
        narrow = secured.make_token(self.target, 'key_prefix "app/" { policy = "write" }')
        said = self.copy("-only=keys", "-prefix=app/", f"-token={narrow}")
        self.assertRegex(said, "(?s)will not know what this one has copied.*cannot be raised.*keys: 2 new")


class Safety(TwoClusters):
    def snapshot(self, verb):
        subprocess.run([self.source.binary, "snapshot", verb, "-http-addr=127.0.0.2:8500", f"-token={MANAGER}",
                        self.token_file.with_name("backup")], check=True, capture_output=True)

    def test_a_second_import_undoes_nothing(self):
        self.write(self.source, {f"vault/{name}": "old" for name in ("rotated", "deleted", "both", "follows", "goes")})
        self.copy()
        self.write(self.target, {"vault/rotated": "new", "vault/deleted": None, "vault/both": "new", "vault/own": "new"})
        self.write(self.source, {"vault/both": None, "vault/follows": "later", "vault/goes": None})
        secured.revoke(self.target, self.secret)
        must(self.target, "PUT", "catalog/register", {**EXTERNAL, "Address": "10.0.0.6"})
        for _ in range(2):
            self.assertEqual(self.copy(status=1).count("Conflict in"), 5)
            self.assertEqual(self.keys(self.target, "vault/"),
                             {"vault/rotated": "new", "vault/both": "new", "vault/follows": "later", "vault/own": "new"})
            self.assertEqual(call(self.target, "GET", "acl/token/self", token=self.secret)[0], 403)
            self.assertEqual(self.target.addresses("sql.service.consul"), ["10.0.0.6"])
        self.copy("-only=keys", "-exclude=vault/")
        self.copy("-overwrite")
        self.assertEqual(self.keys(self.target, "vault/"), {**self.keys(self.source, "vault/"), "vault/own": "new"})
        self.copy("-verify", "-exclude=vault/own")

    def test_it_stops_before_it_deletes_much(self):
        self.write(self.source, {f"many/{i}": "x" for i in range(30)})
        follower = self.follow()
        must(self.source, "DELETE", "kv/many/?recurse")
        self.assertEqual(follower.wait(30), 1)
        self.assertRegex(follower.said(), "(?s)30 of 32 keys would be deleted.*-force")
        self.assertIn('Would delete key "many/7"', self.copy("-dry-run", status=1))
        self.copy(status=1)
        self.assertEqual(len(self.keys(self.target, "many/")), 30)
        self.copy("-force")
        self.assertEqual(self.keys(self.target, "many/"), {})

    def test_it_stops_when_the_source_is_restored(self):
        self.snapshot("save")
        must(self.source, "PUT", "kv/app/a", 2)
        follower = self.follow()
        self.snapshot("restore")
        self.assertEqual(follower.wait(30), 1)
        must(self.source, "PUT", "kv/later", 1)
        self.assertIn("has fallen", self.copy(status=1))
        self.assertEqual(self.value("app/a"), "2")
        self.copy("-force")
        self.copy("-verify")

    def test_it_stops_when_the_source_was_restored_and_is_busy_again(self):
        self.snapshot("save")
        must(self.source, "PUT", "kv/app/a", 2)
        self.copy()
        self.snapshot("restore")
        must(self.source, "PUT", "kv/later", 1)
        must(self.source, "PUT", "catalog/register", {**EXTERNAL, "Node": "later"})
        self.assertIn('key "app/a" has fallen', self.copy(status=1))
        self.assertEqual(self.value("app/a"), "2")

    def test_an_auth_method_with_a_rule_of_the_target_is_kept(self):
        self.copy()
        rule = must(self.target, "PUT", "acl/binding-rule", {"AuthMethod": "ci", "BindType": "service", "BindName": "own"})
        must(self.source, "DELETE", "acl/auth-method/ci")
        self.assertIn('Conflict in auth method "ci"', self.copy(status=1))
        self.assertEqual(must(self.target, "GET", "acl/binding-rules"), [rule])
        must(self.target, "DELETE", f"acl/binding-rule/{rule['ID']}")
        self.assertIn("auth methods: 0 new, 0 changed, 1 deleted", self.copy())

    def test_it_stops_when_the_source_is_replaced(self):
        self.copy()
        self.source.kill()
        shutil.rmtree(self.source.settings["data_dir"])
        self.source.start()
        until(lambda: must(self.source, "PUT", "kv/new", 1), "the new cluster leads")
        self.assertIn("none of the servers", self.copy("-prune", status=1))
        self.assertEqual(self.value("app/a"), '"first"')

    def test_another_source_deletes_nothing_of_the_first(self):
        self.copy()
        other = self.cluster.start("other", "127.0.0.4", **SERVER)
        until(lambda: must(other, "PUT", "kv/other", 1), "it leads")
        self.copy("-from=127.0.0.4:8500")
        self.assertEqual((self.value("other"), self.value("app/a")), ("1", '"first"'))

    def test_renamed_policies_and_roles_keep_their_tokens(self):
        other = must(self.source, "PUT", "acl/policy", {"Name": "other"})
        role = must(self.source, "GET", "acl/role/name/apps")
        follower = self.follow()
        must(self.source, "PUT", f"acl/role/{role['ID']}", {"Name": "renamed", "Policies": role["Policies"]})
        until(lambda: must(self.target, "GET", "acl/role/name/renamed"), "the role is renamed")
        follower.kill()
        app = must(self.source, "GET", f"acl/policy/{role['Policies'][0]['ID']}")
        for policy, name in (app, "between"), (other, "app"), (app, "other"):
            must(self.source, "PUT", f"acl/policy/{policy['ID']}", {"Name": name, "Rules": policy["Rules"]})
        self.copy()
        must(self.target, "GET", "kv/app/a", token=self.secret)
        self.copy("-verify")


class Following(TwoClusters):
    def test_one_changed_key_moves_little(self):
        def traffic():
            return int(pathlib.Path("/proc/net/dev").read_text().partition("lo:")[2].split()[0])

        self.write(self.source, {f"flat/{i:04}": "x" * 4000 for i in range(3000)})
        follower = self.follow("-only=keys")
        before = traffic()
        self.write(self.source, {"flat/1234": "changed"})
        until(lambda: "1 changed" in follower.said(), follower.said)
        self.assertLess(traffic() - before, 3000 * 4000 / 30)

    def test_keys_of_any_name_arrive_across_kills(self):
        choose = random.Random(1)
        parts = ["a", "b", "ab", "/", "/", ".", "é", "ж", " ", "%", "\x01", "\ufffd", "~"]

        def name():
            if choose.random() < 0.5:
                return f"k/flat/{choose.randrange(900):03}" + choose.choice(["", "", "", *parts[:-2]])
            return "k/" + "".join(choose.choices(parts, k=choose.randrange(5)))

        self.write(self.source, {f"k/flat/{i:03}-{'n' * 40}": "x" * 100 for i in range(900)})
        follower = self.follow("-only=keys", "-exclude=k/ab/")
        for step in range(12):
            known = list(self.keys(self.source, "k/"))
            self.write(self.source, {name(): f"{step}" * choose.choice([1, 3000]) for _ in range(15)} |
                       dict.fromkeys(choose.sample(known, 5)))
            if step % 4 == 3:
                must(self.source, "DELETE", f"kv/k/flat/{step}?recurse")
                follower.kill()
                self.assertNotIn("Conflict", follower.said())
                follower = self.follow("-only=keys", "-exclude=k/ab/")
            wanted = {key: value for key, value in self.keys(self.source, "k/").items() if not key.startswith("k/ab/")}
            until(lambda: self.keys(self.target, "k/") == wanted,
                  lambda: f"{set(self.keys(self.target, 'k/').items()) ^ set(wanted.items())!s:.500} {follower.said()}", 60)

    def test_the_journal_stays_small(self):
        for i in range(130):
            must(self.source, "PUT", "acl/policy", {"Name": f"p{i}"})
        self.copy()
        self.assertLess(len(must(self.target, "GET", "kv/_pharos-import/?keys")), 40)
        policy = must(self.source, "GET", "acl/policies")
        must(self.source, "DELETE", "acl/policy/" + next(each["ID"] for each in policy if each["Name"] == "p7"))
        self.assertIn("policies: 0 new, 0 changed, 1 deleted", self.copy())


if __name__ == "__main__":
    namespace.enter()
    support.main()
