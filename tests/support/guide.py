"""The manual as tests: reads the code blocks of a page, and runs its procedures as they are written.

    run_procedure(Guide("recovery").section("Lost quorum"), AgentShell(survivor), fault=lose_two_servers,
                  invariants=[nothing_is_lost], throughout={"DNS": lambda: client.addresses(NAME)})
"""
import collections
import re
import textwrap

from tests.support.askers import Askers
from tests.support.paths import ROOT
from tests.support.waiting import until

# `target` is the word after the language, as in ```sh first. It names the machine that runs the block.
Block = collections.namedtuple("Block", "language target text")
_FENCE = re.compile(r"^( *)```(\w*) ?(\w*)\n(.*?)^\1```$", re.MULTILINE | re.DOTALL)


def replaced(text, changes):
    """The text with each value of `changes` in place of its key, all of which it must contain."""
    for old, new in changes.items():
        assert old in text, f"{old} is not in:\n{text}"
        text = text.replace(old, new)
    return text


class Guide:
    """A page of docs/guides, or a section of one."""

    def __init__(self, name, text=None):
        self.name = name
        self.text = (ROOT / "docs/guides" / f"{name}.md").read_text() if text is None else text
        self.blocks = [Block(found[2], found[3], textwrap.dedent(found[4])) for found in _FENCE.finditer(self.text)]

    def section(self, heading):
        """With its subsections."""
        prose = _FENCE.sub(lambda block: " " * len(block[0]), self.text)  # A comment in a block is not a heading.
        start = re.search(rf"^(#+) {re.escape(heading)}$", prose, re.MULTILINE)
        assert start, f"{self.name} has no heading {heading!r}"
        end = re.compile(rf"^#{{1,{len(start[1])}}} |\Z", re.MULTILINE).search(prose, start.end())
        return Guide(f"{self.name}, {heading}", self.text[start.end():end.start()])

    def block(self, part, language="sh"):
        """The text of the only block that contains `part`."""
        found = [block.text for block in self.blocks if block.language == language and part in block.text]
        assert len(found) == 1, f"{self.name} has {len(found)} {language} blocks with {part!r}; expected one"
        return found[0]

    def inline(self, start):
        """The first `code` in the prose that begins with `start`."""
        found = re.search(rf"`({re.escape(start)}[^`]*)`", _FENCE.sub("", self.text))
        assert found, f"{self.name} does not mention `{start}`"
        return " ".join(found[1].split())

    def recipe(self, heading, changes):
        """The first block of a section, with the test's addresses and ports in it."""
        return replaced(self.section(heading).blocks[0].text, changes)


def redirect_command():
    """Loads the kernel cache guide's redirect from port 53, without the files and the service that make it last."""
    rules = re.search(r"^table .*?^}\n", Guide("kernel-cache").block("nft"), re.MULTILINE | re.DOTALL)
    assert rules, "the guide has no rules"
    return f"nft -f - <<'END'\n{rules[0]}END\n"


def run_procedure(guide, shells, fault=None, steps=None, values=None, may_fail=(), invariants=(), throughout=None,
                  seconds=60):
    """Runs every `sh` block in order, and returns their output. A command that fails ends the test.

    shells      A Shell, or a dictionary of them by the targets of the blocks. A list of shells runs one after the
                other. Unless it is a key, the target `each` means all.
    fault       Called first, to break what the procedure repairs.
    steps       What the prose tells the reader to do: text -> function to call before the block with that text.
    values      Placeholder -> text, or a function that returns it when its block is due.
    may_fail    Texts of blocks whose exit status the caller does not judge.
    invariants  Functions that must all hold within `seconds` of the last block. They assert, or return False.
    throughout  Name -> function that must succeed from before the fault until the invariants hold.
    """
    shells = shells if isinstance(shells, dict) else {"": shells}
    steps, values = steps or {}, values or {}
    blocks = [block for block in guide.blocks if block.language == "sh"]
    assert blocks, f"{guide.name} has no commands"
    for text in *steps, *values, *may_fail:
        assert any(text in block.text for block in blocks), f"no command of {guide.name} contains {text!r}"
    output = []
    with Askers(throughout or {}) as askers:
        if fault:
            fault()
        for block in blocks:
            for text, step in steps.items():
                if text in block.text:
                    step()
            commands = block.text
            for name, value in values.items():
                if name in commands:
                    commands = re.sub(rf"\b{re.escape(name)}\b", value() if callable(value) else value, commands)
            succeeds = None if any(text in block.text for text in may_fail) else True
            chosen = list(shells.values()) if block.target == "each" and "each" not in shells else shells[block.target]
            for shell in chosen if isinstance(chosen, list) else [chosen]:
                output.append(shell.run(commands, succeeds))
        for invariant in invariants:
            until(lambda: invariant() is not False, f"{invariant.__name__} after {guide.name}", seconds, pause=0.2)
        failures = askers.failures_of(2)
    assert not failures, f"during {guide.name}: {failures[:5]}"
    return "".join(output)
