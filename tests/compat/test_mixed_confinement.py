"""A confined member beside routers of 0.3.0, which don't know its limits. See test_mixed_mesh.py."""

import unittest.mock

from tests.compat.test_mixed_mesh import WithRelease
from tests.fixtures import harness
from tests.fixtures.harness import until
from tests.fixtures.meshes.rented_mesh import LIMITS, RentedMesh


class MixedConfinement(WithRelease, RentedMesh):
    release = "faf240de"

    def run_with_old(self, machine):
        self.init()
        self.rent()
        self._mesh.enroll("store")
        self._mesh.programs[machine] = self.released
        self.stop("hub")
        self.start("hub")
        self.start("store")
        self.with_database()
        return self.start("rented")

    def test_as_its_own_router(self):
        rented = self.run_with_old("rented")
        until(lambda: rented.ask("lookup", service="db")["instances"], 20)
        self.does_no_harm()
        token = self.invite("other", *LIMITS)
        with unittest.mock.patch.object(harness, "BINARY", self.released):
            self.fails(self.join("other", token), 6, "need Jetway 0.4.0")

    def test_as_its_hub(self):
        rented = self.run_with_old("hub")
        until(lambda: "critical extension" in self.routers["hub"].text(), 20)
        self.does_no_harm()
        self.assertEqual(self.reached_by(rented), {"rented"})

    def test_as_the_router_of_the_database(self):
        rented = self.run_with_old("store")
        until(lambda: rented.ask("lookup", service="db")["instances"], 20)
        self.does_no_harm()
        self.assertIn("Upgrade store.", self.at_issuer("invite", "other", *LIMITS).stderr)
        self.serve("rented", "render")
        self.fails(self.at("store", "request", "render", "x"), 6, "need Jetway 0.4.0")
        self.assertEqual(self.call("hub", "render"), "hello")
