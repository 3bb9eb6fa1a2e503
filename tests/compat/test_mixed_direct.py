"""Direct links to routers of cf4f0be4, which give them no second connection."""

import unittest

from tests.compat.test_mixed_mesh import WithRelease
from tests.fixtures.meshes.applied_mesh import AppliedMesh
from tests.fixtures.meshes.direct_stream import DirectStream, direct_terminals


class MixedDirect(WithRelease, AppliedMesh):
    release = "cf4f0be4"

    def assert_streams_share_the_link(self, old):
        self.init()
        self._mesh.programs[old] = self.released
        app, store = (self._mesh.join(machine, "--no-relay") for machine in ("app", "store"))
        self.await_settled()
        stream = DirectStream(self._mesh)
        for _ in range(10):
            stream.await_carried_by("direct-store")
        self.assertEqual(set(direct_terminals(app)), {"direct-store"})
        self.assertNotIn('"level":"warning"', app.text() + store.text())

    def test_an_old_leader(self):
        self.assert_streams_share_the_link("app")

    def test_an_old_follower(self):
        self.assert_streams_share_the_link("store")


if __name__ == "__main__":
    unittest.main()
