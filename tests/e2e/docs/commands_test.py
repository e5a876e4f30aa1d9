"""Every `pharos` command in the manual's shell blocks has subcommands and options that exist. This also covers the
blocks that no test runs."""
import functools
import re
import subprocess
import unittest

from tests import support
from tests.support.guide import Guide

# From the program's name to the end of its command.
COMMAND = re.compile(r"(?:^|[|(]|&&|\$) *(?:sudo +|[A-Z_]+=\S+ +)*pharos +((?:'[^']*'|\"[^\"]*\"|[^|#)&>\n])*)", re.MULTILINE)


@functools.cache
def read_help(words):
    """Whether the command exists, whether it needs a subcommand, and its options."""
    text = subprocess.run([support.PHAROS, *words, "-h"], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                          check=False).stdout
    exists = text.split()[:2 + len(words)] == ["Usage:", "pharos", *words]
    return exists, not words or "Subcommands:" in text, re.findall(r"^  (-[\w-]+)", text, re.MULTILINE)


def unknown_words(command):
    words, path = re.sub(r"'[^']*'|\"[^\"]*\"", "TEXT", command).split(), ()
    while words and re.fullmatch(r"[a-z][a-z-]*", words[0]) and read_help((*path, words[0]))[0]:
        path += (words.pop(0),)
    _, needs_subcommand, options = read_help(path)
    if needs_subcommand and words and not words[0].startswith("-"):
        return words[:1]
    if path in (("lock",), ("watch",)):  # What follows their options is another program's.
        words = words[:next((i for i, word in enumerate(words) if not word.startswith("-")), None)]
    return [word for word in words if re.match(r"-\w", word) and word.partition("=")[0] not in options]


class Commands(unittest.TestCase):
    def test_the_manual_names_only_what_exists(self):
        count = 0
        for path in [support.ROOT / "README.md", *support.ROOT.glob("docs/guides/*.md"), *support.ROOT.glob("docs/reference/*.md")]:
            for block in Guide(path.name, path.read_text()).blocks:
                for command in COMMAND.findall(block.text.replace("\\\n", " ")) if block.language in ("sh", "console") else []:
                    count += 1
                    with self.subTest(page=path.name, command=command):
                        self.assertEqual(unknown_words(command), [])
        self.assertGreater(count, 60)

    def test_mistakes_are_found(self):
        for command, wrong in (("membres", "membres"), ("operator raft list-peer", "list-peer"),
                               ("members -wan -detail=true", "-detail=true")):
            self.assertEqual(unknown_words(command), [wrong])


if __name__ == "__main__":
    support.main()
