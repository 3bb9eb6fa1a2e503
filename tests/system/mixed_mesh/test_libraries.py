"""The libraries of the last release pass their own conformance scripts with today's router."""

import subprocess
import sys
import unittest

from tests.fixtures import releases
from tests.fixtures.harness import BINARY, time_limit


@time_limit(900)
class LastRelease(unittest.TestCase):
    def run_there(self, *command):
        done = subprocess.run(command, cwd=releases.source(releases.LAST), stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, text=True, check=False)
        self.assertEqual(done.returncode, 0, done.stdout)

    def conforms(self, *driver):
        self.run_there(sys.executable, "clients/conformance/run", "--real", BINARY, *driver)

    def test_python(self):
        self.conforms("clients/python/conformance.py")

    def test_javascript(self):
        self.run_there("sh", "-ec", "cd clients/js; npm ci --prefer-offline --no-audit --no-fund; npm run build")
        self.conforms("--without", "compute", "node", "clients/js/conformance.js")

    def test_cpp(self):
        driver = releases.build(releases.LAST) / "conformance"
        if not driver.exists():
            self.run_there("c++", "-std=c++17", "-pthread", "-Iclients/cpp/include", "clients/cpp/conformance.cpp",
                           "-o", driver)
        self.conforms(driver)
