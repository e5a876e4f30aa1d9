"""The manual stays short."""
import unittest

from tests import support


def words(*paths):
    """As `wc -w` counts them."""
    return sum(len(path.read_text().split()) for path in paths)


class Length(unittest.TestCase):
    def test_the_guides_have_fewer_than_14000_words(self):
        self.assertIn(words(*support.ROOT.glob("docs/guides/*.md")), range(1, 14000))

    def test_the_reference_has_fewer_than_50000_words(self):
        self.assertIn(words(*support.ROOT.glob("docs/reference/*.md")), range(1, 50000))

    def test_the_readme_has_at_most_600_words(self):
        self.assertLessEqual(words(support.ROOT / "README.md"), 600)


if __name__ == "__main__":
    support.main()
