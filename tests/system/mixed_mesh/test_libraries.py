"""The libraries of the last release pass their own conformance scripts with today's router."""

import subprocess
import sys
import unittest

from tests.fixtures import releases
from tests.fixtures.harness import BINARY, time_limit
from tests.system.mixed_mesh.libraries import driver


@time_limit(900)
class LastRelease(unittest.TestCase):
    def conforms(self, language, *options):
        command = [sys.executable, "clients/conformance/run", "--real", BINARY, *options, *driver(language)]
        done = subprocess.run(command, cwd=releases.source(releases.LAST), stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, text=True, check=False)
        self.assertEqual(done.returncode, 0, done.stdout)

    def test_python(self):
        self.conforms("python")

    def test_javascript(self):
        self.conforms("javascript", "--without", "compute")

    def test_cpp(self):
        self.conforms("cpp")
