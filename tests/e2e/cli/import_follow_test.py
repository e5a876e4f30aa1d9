"""What `pharos import -follow` costs, and that it survives being killed."""
import pathlib
import random

from tests import support
from tests.support import namespace, until
from tests.support.secured import must
from tests.support.two_clusters import TwoClusters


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
        choose = random.Random(support.seed())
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
