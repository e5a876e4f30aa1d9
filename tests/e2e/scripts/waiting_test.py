"""Which errors of a condition `until` takes for "not yet"."""
import unittest
import unittest.mock

from tests import support
from tests.support import until


class Until(unittest.TestCase):
    def test_a_programming_error_ends_the_wait(self):
        for error in AttributeError, NameError, TypeError, ValueError:
            with self.assertRaises(error):
                until(unittest.mock.Mock(side_effect=[error, True]), "a result")

    def test_a_missing_server_or_entry_does_not(self):
        self.assertEqual(until(unittest.mock.Mock(side_effect=[ConnectionRefusedError, AssertionError, IndexError, 7]), "a result"), 7)


if __name__ == "__main__":
    support.main()
