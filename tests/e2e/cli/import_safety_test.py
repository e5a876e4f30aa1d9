"""`pharos import` destroys nothing, whatever happens to the source or the target."""
import re
import shutil
import signal
import subprocess

from tests import support
from tests.support import SERVER, namespace, secured, stored_policy, until
from tests.support.secured import MANAGER, call, must
from tests.support.two_clusters import EXTERNAL, TwoClusters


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

    def test_a_changed_service_leaves_the_id_of_its_node(self):
        # `takeover -undo` sets an ID to hold back Consul's reports, possibly while an import is about to write.
        self.copy()
        node_id = "40e4a748-2192-161a-0510-9bf59fe950b5"
        must(self.target, "PUT", "catalog/register", {**EXTERNAL, "ID": node_id})
        must(self.source, "PUT", "catalog/register", {**EXTERNAL, "Service": {**EXTERNAL["Service"], "Port": 5433}})
        self.copy()
        copy = must(self.target, "GET", "catalog/node/db")
        self.assertEqual((copy["Node"]["ID"], copy["Services"]["sql"]["Port"]), (node_id, 5433))
        for change in {"Address": "10.0.0.6"}, {"TaggedAddresses": {"wan": "192.0.2.1"}}, {"NodeMeta": {"rack": "a"}}, {"NodeMeta": {}}:
            must(self.source, "PUT", "catalog/register", {**EXTERNAL, **change})
            self.copy()
            self.copy("-verify")

    def test_it_stops_before_it_deletes_much(self):
        self.write(self.source, {f"many/{i}": "x" for i in range(30)})
        follower, only_keys = self.follow(), self.follow("-only=keys")
        must(self.source, "DELETE", "kv/many/?recurse")
        self.assertEqual(only_keys.wait(60), 1)
        self.assertRegex(only_keys.said(), "(?s)30 of 32 keys would be deleted.*-force")
        until(lambda: "Stopped for keys, because 30 of 32" in follower.said(), follower.said)
        self.write(self.source, {"later": "x"})
        must(self.source, "PUT", "catalog/deregister", {"Node": "db"})
        until(lambda: not self.target.addresses("sql.service.consul"), "the other kinds go on")
        self.assertEqual(self.faults(), {"import-stopped": "the import has stopped for keys"})
        self.assertIn('Would delete key "many/7"', self.copy("-dry-run", status=1))
        self.copy(status=1)
        self.assertEqual((len(self.keys(self.target, "many/")), self.value("later")), (30, ""))
        self.copy("-force")
        self.assertEqual((self.keys(self.target, "many/"), self.faults()), ({}, {}))
        self.write(self.source, {"later": "again"})
        until(lambda: self.value("later") == "again", follower.said, 60)

    def test_agents_go_on_when_external_nodes_stop(self):
        nodes = [{"Node": f"n{i}", "Address": "10.0.0.6"} for i in range(12)]
        must(self.source, "PUT", "txn", [{"Node": {"Verb": "set", "Node": node}} for node in nodes])
        follower = self.follow("-agent-nodes")
        must(self.source, "PUT", "txn", [{"Node": {"Verb": "delete", "Node": node}} for node in nodes])
        until(lambda: "Stopped for services," in follower.said(), follower.said)
        must(self.source, "PUT", "agent/service/register", {"Name": "web", "Address": "10.0.0.8"})
        until(lambda: self.target.addresses("web.service.consul"), "the agent's service arrives", 60)
        self.assertEqual(len(must(self.target, "GET", "catalog/nodes")), 15)

    def test_it_stops_when_the_source_is_restored(self):
        # A node that changed after the snapshot would stop the nodes too.
        must(self.source, "PUT", "agent/service/register", {"Name": "early"})
        until(lambda: self.source.addresses("early.service.consul"), "the agent has synced its node")
        self.snapshot("save")
        must(self.source, "PUT", "kv/app/a", 2)
        must(self.source, "POST", "query", {"Name": "newer", "Service": {"Service": "sql"}})
        secured.revoke(self.source, self.secret)
        follower = self.follow("-agent-nodes")
        # So that it sees the whole restore at once.
        follower.send_signal(signal.SIGSTOP)
        self.snapshot("restore")
        follower.send_signal(signal.SIGCONT)
        stopped = "the import has stopped for acl, keys, queries"
        until(lambda: self.faults().get("import-stopped") == stopped, follower.said, 60)
        must(self.source, "PUT", "kv/later", 1)
        must(self.source, "PUT", "agent/service/register", {"Name": "web", "Address": "10.0.0.8"})
        until(lambda: self.target.addresses("web.service.consul"), "the agent's service arrives", 60)
        follower.kill()
        follower = self.follow("-agent-nodes")
        self.assertEqual(self.faults()["import-stopped"], stopped)
        follower.kill()
        self.assertIn("has fallen", self.copy(status=1))
        self.assertEqual((self.value("app/a"), self.value("later"), len(must(self.target, "GET", "query"))), ("2", "", 2))
        self.assertEqual(call(self.target, "GET", "acl/token/self", token=self.secret)[0], 403)
        self.copy("-force", "-agent-nodes")
        self.assertNotIn("import-stopped", self.faults())
        self.copy("-verify", "-agent-nodes")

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

    def test_a_refused_policy_is_reported_and_no_token_or_login_goes_without_it(self):
        stored_policy.restore(self.source)
        must(self.source, "PUT", "acl/auth-method", {"Name": "ci", "Type": "jwt", "Config": {"JWTValidationPubKeys": [self.key.pem]}})
        must(self.source, "PUT", "acl/binding-rule", {"AuthMethod": "ci", "BindType": "service", "BindName": "web"})
        must(self.source, "PUT", "acl/binding-rule", {"AuthMethod": "ci", "BindType": "role", "BindName": "pasted"})
        unrelated = secured.make_token(self.source, 'key "other" { policy = "read" }')
        for words in ["-dry-run"], []:
            self.assertRegex(self.copy("-only=acl", *words, status=1), 'copy policy "pasted": .*' + re.escape(stored_policy.REFUSAL))
        tokens = stored_policy.DIRECT, stored_policy.BY_ROLE
        self.assertEqual([stored_policy.readable(self.target, each) for each in (*tokens, unrelated)], [[], [], ["other"]])
        self.assertEqual(must(self.target, "GET", "acl/binding-rules"), [])
        secured.set_rules(self.source, stored_policy.DIRECT, stored_policy.RULES.replace("\u2028", "\n"))
        self.copy("-only=acl")
        self.assertEqual([stored_policy.readable(self.target, each) for each in tokens], [["other"], ["other"]])
        self.assertEqual(len(must(self.target, "GET", "acl/binding-rules")), 2)

    def test_no_token_gets_the_outdated_copy_of_a_refused_policy(self):
        stored_policy.restore(self.source)
        secured.set_rules(self.source, stored_policy.DIRECT, 'key_prefix "" { policy = "read" }')
        self.copy("-only=acl")
        stored_policy.restore(self.source)
        tokens = [must(self.source, "PUT", "acl/token", {links: [{"Name": "pasted"}]})["SecretID"] for links in ("Policies", "Roles")]
        self.assertIn(stored_policy.REFUSAL, self.copy("-only=acl", "-force", status=1))
        self.assertEqual([stored_policy.readable(self.target, each) for each in tokens], [[], []])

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


if __name__ == "__main__":
    namespace.enter()
    support.main()
