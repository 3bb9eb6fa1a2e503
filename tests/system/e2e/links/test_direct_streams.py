"""The second connection of a direct link: docs/protocol.md, "The second connection"."""

import unittest

from tests.fixtures.harness import until
from tests.fixtures.meshes.applied_mesh import RULE, AppliedMesh
from tests.fixtures.meshes.direct_stream import DirectStream, direct_terminals

SECOND = "direct-store-streams"


class DirectStreams(AppliedMesh):
    def add_ends(self, *limits_of_app):
        for machine, limits in ("app", limits_of_app), ("store", ()):
            self.succeeds(self.join(machine, self.invite(machine, *limits), "--no-relay"))
            self.start(machine)
        self.await_settled()

    def stream(self):
        stream = DirectStream(self._mesh)
        stream.await_carried_by(SECOND)
        return stream

    def test_it_carries_protected_streams_and_returns_after_a_restart(self):
        self.init()
        self.add_ends()
        self.succeeds(self.apply(RULE))
        self.has_serial(1)
        self.stream()
        terminals = direct_terminals(self.routers["app"])
        (link,) = self.routers["app"].ask("neighbours")["direct"]
        self.assertTrue(link["secondConnection"])
        self.assertGreaterEqual(link["bytesOut"], terminals["direct-store"]["bytesOut"] + terminals[SECOND]["bytesOut"])
        self.stop("app")
        until(lambda: not direct_terminals(self.routers["store"]))
        self.start("app")
        self.await_settled()
        self.stream()

    def test_a_confined_member_has_it_until_it_is_revoked(self):
        self.init()
        self.add_ends("--call", "db")
        self.stream()
        self.succeeds(self.at("store", "register", "vault", f"tcp://{self.hub_address}"))
        self.assertEqual(self.at("app", "connect", "vault", stdin="x").returncode, 6)
        self.succeeds(self.at("hub", "revoke", "app", "--file", self.file("hub")))
        until(lambda: not direct_terminals(self.routers["store"]))

    def test_a_stream_on_it_outlives_renewals(self):
        def certificates():
            return [(self.certs(machine) / f"{machine}.pem").read_bytes() for machine in ("app", "store")]
        self.init("--lifetime", "9s")
        self.add_ends()
        stream, old = self.stream(), set(certificates())
        stream.echo_until(lambda: old.isdisjoint(certificates()), "new certificates")
        stream.await_carried_by(SECOND)


if __name__ == "__main__":
    unittest.main()
