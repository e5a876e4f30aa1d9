"""What `pharos import` copies, follows and verifies."""
import subprocess

from tests import support
from tests.support import namespace, secured, until
from tests.support.secured import MANAGER, call, must
from tests.support.two_clusters import EXTERNAL, TwoClusters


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
        self.assertEqual(self.copy().count(": 0 new, 0 changed, 0 deleted"), 9)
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
        until(lambda: self.target.addresses("consul.service.consul") == ["127.0.0.2"], "the name leads to the source's server")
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


if __name__ == "__main__":
    namespace.enter()
    support.main()
