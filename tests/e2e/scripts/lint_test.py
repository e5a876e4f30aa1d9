"""Which files scripts/lint checks, in a repository with one source and its header."""
import json
import pathlib
import shutil
import subprocess
import tempfile
import unittest

from tests import support

CHEAP = "#pragma once\nstruct Name { int size; };\n"
EXPENSIVE = "#pragma once\nstruct Name { Name(const Name&); int size; };\n"
FINDING = "performance-unnecessary-value-param"
COMPILE = "g++ -std=c++20 -I.. -MD -MF size.d -c ../base/size.cc -o size.o"


@unittest.skipUnless(shutil.which("clang-tidy-22"), "needs clang-tidy-22")
class Lint(unittest.TestCase):
    def setUp(self):
        self.root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="pharos-lint-")))
        for name, text in {
                ".gitignore": "/build/\n/.cache/\n", "base/name.h": CHEAP,
                "base/size.cc": '#include "base/name.h"\nint SizeOf(Name name) { return name.size; }\n',
                "build/build.ninja": f"rule cc\n  command = {COMPILE}\n  deps = gcc\n  depfile = size.d\nbuild size.o: cc\n",
                "build/compile_commands.json": json.dumps([{"output": "size.o", "command": COMPILE}]),
                **{name: (support.ROOT / name).read_text() for name in (".clang-tidy", "scripts/lint")}}.items():
            (self.root / name).parent.mkdir(exist_ok=True)
            (self.root / name).write_text(text)
        self.shell("ninja -C build && git init -q -b main && git config user.name test && git config user.email test@example.com")
        self.commit(31)

    def shell(self, command):
        return subprocess.run(command, shell=True, cwd=self.root, check=True, text=True, stdout=subprocess.PIPE).stdout

    def commit(self, times=1):
        self.shell(f"git add . && for i in $(seq {times}); do git commit -q --allow-empty -m change; done")

    def lint(self, options="-includers"):
        return self.shell(f"python3 scripts/lint {options}; echo status $?")

    def test_a_changed_header_is_noticed_in_the_source_that_includes_it(self):
        self.assertRegex(self.lint(), "files checked: 0;.*\nstatus 0")
        self.assertRegex(self.lint("base/name.h base/size.cc"), "files checked: 2;.*\nstatus 0")
        (self.root / "base/name.h").write_text(EXPENSIVE)
        self.assertRegex(self.lint(), f"(?s)size.cc:2:.*{FINDING}.*status 1")
        self.commit()
        self.assertIn(FINDING, self.lint())

    def test_by_default_only_the_changed_files_are_checked(self):
        (self.root / "base/name.h").write_text(EXPENSIVE)
        self.assertRegex(self.lint(""), "files checked: 1;.*\nstatus 0")
        (self.root / "base/size.cc").write_text('#include "base/name.h"\nint SizeOf(Name name) { return name.size + 1; }\n')
        self.assertRegex(self.lint(""), f"(?s)size.cc:2:.*{FINDING}.*status 1")

    def test_a_move_and_a_comment_are_not_changes_but_a_removed_suppression_is(self):
        source = self.root / "base/size.cc"
        (self.root / "base/name.h").write_text(EXPENSIVE)
        source.write_text(source.read_text().replace("int SizeOf", f"// NOLINTNEXTLINE({FINDING})\nint SizeOf"))
        self.commit(31)
        self.shell("mkdir base/text && git mv base/name.h base/text/ && sed -i '1i// The size of a name.' base/size.cc && "
                   "sed -i s,base/name.h,base/text/name.h, base/size.cc && ninja -C build")
        self.assertRegex(self.lint(), "files checked: 0;.*\nstatus 0")
        self.shell("sed -i /NOLINT/d base/size.cc")
        self.assertIn(FINDING, self.lint())

    def test_old_commits_count_until_the_upstream_branch_has_them(self):
        self.shell("git checkout -q -b topic --track main")
        (self.root / "base/name.h").write_text(EXPENSIVE)
        self.commit(31)
        self.assertIn(FINDING, self.lint())
        self.shell("git branch -f main topic")
        self.assertIn("files checked: 0;", self.lint())


if __name__ == "__main__":
    support.main()
