"""Commands that succeed, but probably don't do what the user has meant, say so."""

import unittest

from tests.fixtures.harness import TestCase, free_addresses, run_jetway


class Slips(TestCase):
    def setUp(self):
        super().setUp()
        self.router = self.world.router(self.world.write("deployment.yml", "machines: {a: {}}\n"), "a").ready()
        ((host, (port,)),) = free_addresses(1)
        self.address = f"{host}:{port}"

    def warnings(self, *words):
        done = run_jetway(*words, "--socket", self.router.socket)
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stderr

    def test_an_address_without_a_scheme(self):
        self.assertIn("means a 9P server", self.warnings("register", "db", self.address))

    def test_a_hop_limit_that_reaches_no_neighbour(self):
        for limit in (1, 2):
            checked = run_jetway("check", self.world.write("low.yml", f"machines: {{a: {{hop_limit: {limit}}}}}\n"))
            self.assertEqual((checked.returncode, "counts its own router" in checked.stderr), (0, limit == 1))

    def test_a_split_to_a_version_that_nobody_has(self):
        self.assertEqual(self.warnings("register", "web", f"tcp://{self.address}", "--check=off", "--version=v2"), "")
        self.assertIn("has the version v1", self.warnings("split", "web", "v1=100"))
        self.assertEqual(self.warnings("split", "web", "v1=0", "v2=100"), "")


if __name__ == "__main__":
    unittest.main()
