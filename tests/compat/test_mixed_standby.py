"""A member of 0.3.0 in a mesh with a standby. See test_mixed_mesh.py."""

import re

from tests.compat.test_mixed_mesh import WithRelease
from tests.fixtures.harness import until
from tests.fixtures.meshes.standby_mesh import StandbyMesh


class MixedStandby(WithRelease, StandbyMesh):
    release = "faf240de"

    def test_it_works_on_and_renews_at_the_promoted_machine_once_its_file_names_that(self):
        self.init("--lifetime", "30s")
        self._mesh.programs["old"] = self.released
        self.add("second", "old")
        self.is_whole_beside_hub()
        self.fails(self.on("hub", "standby", "old"), 6, "0.4.0")
        self.appoint()
        self.serve("old", "db")
        self.await_renewal("old")
        self.stop("hub")
        self.succeeds(self.on("second", "standby", "--promote"))
        until(lambda: self.routers["old"].ask("status")["revocations"] == 2)
        self.file("old").write_text(re.sub(r'issuer: "?hub"?', "issuer: second", self.file("old").read_text()))
        self.reload("old")
        self.await_renewal("old")
        self.assertEqual(self.call("second", "db"), "hello")
