"""Data with keys and sessions (format 3) opens whole.

`format-3.tar.gz` holds a server's `data` directory, with keys in both its snapshot and its log, a
`backup` of the same state, and in `answers.json` what that server answered. Never regenerate it.
"""
import json
import pathlib
import shutil
import tarfile
import unittest

from tests import support
from tests.support import SERVER, Cluster, namespace, until
from tests.support.secured import call, must


class Format3(unittest.TestCase):
    maxDiff = None

    def setUp(self):
        self.server = self.enterContext(Cluster()).add("one", "127.0.0.2", **SERVER)
        with tarfile.open(pathlib.Path(__file__).with_name("format-3.tar.gz")) as archive:
            archive.extractall(self.server.folder)

    def start(self):
        self.server.start()
        until(lambda: must(self.server, "GET", "health/node/one?consistent"), "it leads")

    def check(self):
        for path, (index, answer) in json.loads((self.server.folder / "answers.json").read_text()).items():
            _, found, headers = call(self.server, "GET", path)
            self.assertEqual((int(headers["X-Consul-Index"]), found), (index, answer), path)
        holder = must(self.server, "GET", "kv/locks/held")[0]
        other = must(self.server, "PUT", "session/create")["ID"]
        self.assertIs(must(self.server, "PUT", f"kv/locks/held?acquire={other}"), False)
        must(self.server, "PUT", f"session/destroy/{holder['Session']}")
        freed = must(self.server, "GET", "kv/locks/held")[0]
        self.assertNotIn("Session", freed)
        self.assertGreater(freed["ModifyIndex"], holder["ModifyIndex"])

    def test_the_data_directory_opens(self):
        self.start()
        self.check()

    def test_the_backup_is_restored_to_a_new_cluster(self):
        shutil.rmtree(self.server.folder / "data")
        self.start()
        self.assertEqual(self.server.cli("snapshot", "restore", str(self.server.folder / "backup"), one_line=True)[0], 0)
        self.check()


if __name__ == "__main__":
    namespace.enter()
    support.main()
