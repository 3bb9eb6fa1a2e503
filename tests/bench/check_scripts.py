"""Each benchmark finds its fixtures and can start. Nothing is measured."""

import os
import unittest

from tests.fixtures.harness import ROOT, run_program


class Scripts(unittest.TestCase):
    def test_each_one_prints_its_help(self):
        scripts = [file for file in (ROOT / "tests/bench").iterdir() if file.is_file() and os.access(file, os.X_OK)]
        self.assertTrue(scripts)
        for script in scripts:
            with self.subTest(script.name):
                done = run_program([script, "--help"], cwd="/", capture_output=True, text=True, timeout=50)
                self.assertEqual((done.returncode, done.stderr), (0, ""))
