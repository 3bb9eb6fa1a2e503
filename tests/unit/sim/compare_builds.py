"""A seed gives the same run with clang as with g++. The part `sanitizers` has both programs.

The compilers evaluate a call's arguments in opposite orders. So two arguments must not both draw a random number.
"""

import unittest

from tests.fixtures.harness import BINARY, ROOT, run_program


class Builds(unittest.TestCase):
    def test_the_runs_are_the_same(self):
        for seed in range(1, 13):
            words = ["sim", "--seed", str(seed), "--most", "3"]
            ours, optimized = (run_program([program, *words], capture_output=True, text=True, timeout=200, check=True)
                               for program in (BINARY, ROOT / "build/release/cli/jetway"))
            self.assertEqual(ours.stdout, optimized.stdout)
