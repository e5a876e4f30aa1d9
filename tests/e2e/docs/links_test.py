"""Every relative link and anchor in the Markdown files resolves, and every manual page that a file names exists."""
import collections
import os
import pathlib
import re
import tempfile
import unittest
import urllib.parse

from tests import support

# Folders that are not source, as paths from the root; .gitignore has the same.
GENERATED = re.compile(r"build[^/]*|packages|dev-cluster|\.git|\.cache|debian/[^/]+"
                       r"|(.*/)?(node_modules|__pycache__|\.mypy_cache)")
FENCED = re.compile(r"^ *(`{3,}|~{3,}).*?^ *\1 *$", re.M | re.S)
CODE_SPAN = re.compile(r"(`+)(?:(?!\n\n).)+?\1", re.S)
LINK = re.compile(r"\]\(<?([^\s)>]+)|^\[[^\]]+\]: +(\S+)|\b(?:href|src)=\"([^\"]+)\"", re.M)
# Not after a slash that follows a word: that is a URL, or a path in another project.
PAGE = re.compile(r"(?<!\w/)(?<![\w-])docs/[\w/.-]+\.md\b")


def source_files(root):
    for folder, folders, files in os.walk(root):
        here = pathlib.Path(folder)
        folders[:] = sorted(name for name in folders
                            if not GENERATED.fullmatch((here / name).relative_to(root).as_posix()))
        yield from (here / name for name in sorted(files) if (here / name).is_file())


def without(pattern, text):
    """Removes the matches but keeps the line numbers."""
    return pattern.sub(lambda match: "\n" * match[0].count("\n"), text)


def anchors(page):
    """The anchors of a Markdown file, as GitHub derives them from its headings."""
    text = without(FENCED, page.read_text())
    found, seen = set(re.findall(r"<a (?:id|name)=\"([^\"]+)\"", text)), collections.Counter()
    for heading in re.findall(r"^#{1,6} +(.*?) *$", text, re.M):
        slug = re.sub(r"\]\([^)]*\)|[^\w -]", "", heading.lower()).replace(" ", "-")
        found.add(f"{slug}-{seen[slug]}" if seen[slug] else slug)
        seen[slug] += 1
    return found


def describe(root, path, match, target):
    line = match.string.count("\n", 0, match.start()) + 1
    return f"{path.relative_to(root)}:{line}: {target}"


def broken_links(root):
    for page in (path for path in source_files(root) if path.suffix == ".md"):
        for match in LINK.finditer(without(CODE_SPAN, without(FENCED, page.read_text()))):
            link = match[match.lastindex]
            url = urllib.parse.urlsplit(link)
            if url.scheme or url.netloc:
                continue
            target = page.parent / urllib.parse.unquote(url.path) if url.path else page
            anchor = urllib.parse.unquote(url.fragment)
            if not target.exists() or (anchor and target.suffix == ".md" and anchor not in anchors(target)):
                yield describe(root, page, match, link)


def missing_pages(root):
    for path in source_files(root):
        for match in PAGE.finditer(path.read_text(errors="replace")):
            if not (root / match[0]).is_file():
                yield describe(root, path, match, match[0])


class Repository(unittest.TestCase):
    def assert_none(self, findings):
        if report := "\n".join(findings):
            self.fail(f"not found:\n{report}")

    def test_links_and_anchors_resolve(self):
        self.assertIn(support.ROOT / "docs" / "README.md", source_files(support.ROOT))
        self.assert_none(broken_links(support.ROOT))

    def test_named_pages_exist(self):
        self.assert_none(missing_pages(support.ROOT))


class Checker(unittest.TestCase):
    def tree(self, files):
        root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        for name, text in files.items():
            (root / name).parent.mkdir(exist_ok=True)
            (root / name).write_text(text)
        return root

    def test_reports_only_broken_links(self):
        root = self.tree({
            "a.md": "# A\n[ok](b.md#consuls-dns_config) [ok](b.md#twice-1) [ok](#a) [ok](https://example.com/x)\n"
                    "`[code](x)`\n```\n[code](x)\n```\n"
                    "[no file](c.md) ![no image](c.png)\n[no heading](b.md#comment)\n",
            "b.md": "# Consul's `dns_config`\n## Twice\n## Twice\n```sh\n# comment\n```\n",
            "build/c.md": "[not source](x)\n"})
        self.assertEqual(list(broken_links(root)), ["a.md:7: c.md", "a.md:7: c.png", "a.md:8: b.md#comment"])

    def test_reports_only_missing_pages(self):
        # Put together here, because this file is checked too.
        present, absent = (f"docs/{name}.md" for name in ("present", "absent"))
        root = self.tree({present: "", "a.cc": f"// {present}\n// https://example.com/{absent}\n// See {absent}.\n"})
        self.assertEqual(list(missing_pages(root)), [f"a.cc:3: {absent}"])


if __name__ == "__main__":
    support.main()
