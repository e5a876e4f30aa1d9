"""The manual stays short. Details belong in docs/reference."""
import unittest

from tests import support


def words(*paths):
    """As `wc -w` counts them."""
    return sum(len(path.read_text().split()) for path in paths)


class Length(unittest.TestCase):
    def test_the_guides_have_at_most_15000_words(self):
        guides = list(support.ROOT.glob("docs/guides/*.md"))
        self.assertTrue(guides)
        self.assertLessEqual(words(*guides), 15000, "move details to docs/reference")

    def test_the_readme_has_at_most_600_words(self):
        self.assertLessEqual(words(support.ROOT / "README.md"), 600)


if __name__ == "__main__":
    support.main()
