"""Runs each operation of the rehearsal once."""

import contextlib
import unittest

from tests.system.rehearsal.rehearsal import rehearse


class Rehearsal(unittest.TestCase):
    def test_each_operation_once(self):
        with contextlib.ExitStack() as stack:
            self.assertEqual(rehearse(stack, seconds=0, seed=2), [])


if __name__ == "__main__":
    unittest.main()
