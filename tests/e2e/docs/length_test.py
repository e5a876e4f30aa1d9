"""The README stays short."""
import unittest

from tests import support


def words(*paths):
    """As `wc -w` counts them."""
    return sum(len(path.read_text().split()) for path in paths)


class Length(unittest.TestCase):
    def test_the_readme_has_at_most_600_words(self):
        self.assertLessEqual(words(support.ROOT / "README.md"), 600)


if __name__ == "__main__":
    support.main()
