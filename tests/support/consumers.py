"""The configurations that docs/guides/load-balancers.md gives to balancers and monitoring."""
import re

import lib


def recipe(heading, changes):
    """The first one below `## heading`, with each text of `changes` in place of its key, all of which it has."""
    text = (lib.ROOT / "docs" / "guides/load-balancers.md").read_text()
    part = re.search(rf"^## {re.escape(heading)}\n(.*?)(?:^## |\Z)", text, re.MULTILINE | re.DOTALL)[1]
    found = re.search(r"^```\w*\n(.*?)^```$", part, re.MULTILINE | re.DOTALL)[1]
    for old, new in changes.items():
        assert old in found, f"{old} is not in the recipe for {heading}"
        found = found.replace(old, new)
    return found
