"""An instance on another machine's loopback is reached through the mesh."""

import unittest

from tests.fixtures.ninep.instance9p import BIG
from tests.fixtures.ninep.raw9p import Refused
from tests.fixtures.ninep.routers import Row, until


class Tunnel(Row):
    def test_files_two_hops_away_are_read_and_written_until_the_instance_dies(self):
        far = self.instance("far", namespace=self.at("c"))
        self.tell("c", f"register web {far.registered}")
        client = self.client("a")
        self.usable(client, "web", 1)
        self.assertEqual(client.read("/web/who"), b"far")
        self.assertEqual(client.read("/web/big"), BIG)
        client.write("/web/store", b"kept")
        self.assertEqual(far.stored, [b"kept"])
        far.kill()

        def refused():
            try:
                client.read("/web/who")
            except Refused:
                return True
        until(refused, 20, "an error")


if __name__ == "__main__":
    unittest.main()
