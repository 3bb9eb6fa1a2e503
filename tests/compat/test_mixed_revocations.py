"""Revocations that expire, with a router of 0.2.0 in the mesh. It runs as test_mixed_mesh.py does."""

import unittest
import unittest.mock

from tests.compat.test_mixed_mesh import WithRelease
from tests.e2e.membership.test_revocation_expiry import RevokingMesh
from tests.fixtures import harness
from tests.fixtures.harness import time_limit, until
from tests.fixtures.meshes.access_mesh import logged


class WithEf14ef45(WithRelease, RevokingMesh):
    release = "ef14ef45"

    def as_released(self):
        return unittest.mock.patch.object(harness, "BINARY", self.released)

    @time_limit(120)
    def test_it_obeys_and_relays_them_and_brings_no_expired_one_back(self):
        self.init("--lifetime", "100d")
        self.succeeds(self.join("old", self.invite("old")))
        with self.as_released():
            old = self.start("old")
        self.add("stolen", "late")
        self.stop("late")
        self.assertIsNotNone(self.days_revoked("stolen"))
        self.await_settled(without=["stolen"])
        self.set_lifetime("5s")
        self.join_and_revoke("job")
        until(lambda: (self.count("hub"), self.count("old")) == (1, 3), 60, "a horizon, which 0.2.0 counts too")
        self.assert_nobody_lacks_any()

        self.stop("hub", "stolen")
        address = self.file("old").read_text().split("listen: ")[1].split()[0]
        self.file("late").write_text(self.file("late").read_text().replace("seeds: [", f"seeds: [{address}, "))
        late = self.start("late")
        until(lambda: late.ask("status")["revocationHorizonUnixMs"] and self.count("late") == 1, 30, "the records")

        hub = self.start("hub")
        self.await_settled(30)
        self.revoke("last", "--force")
        until(lambda: old.ask("status")["revocations"] == 4 and logged(hub, "machine revoked"))
        self.assertEqual(len(logged(hub, "machine revoked")), 1)
        self.assertEqual(self.count("hub"), 2)


if __name__ == "__main__":
    unittest.main()
