"""Ephemeral members come and go, and leave nothing behind. tests/bench/churn is the long form."""

import unittest

from tests.fixtures.harness import SANITIZED, time_limit
from tests.fixtures.meshes.fleet_mesh import FleetMesh


class Churn(FleetMesh):
    @time_limit(300)
    def test_churn_fails_no_call_and_leaves_nothing(self):
        self.churn(*((20, 5) if SANITIZED else (100, 50)))
        self.has_forgotten_all()
        self.assertIn('jetway_pool_waiting_jobs{service="render"} 0', self.get("/metrics"))
        self.stop("hub", "app")
        for machine in ("hub", "app"):
            for file in self.certs(machine).parent.rglob("*"):
                self.assertNotRegex(file.name.encode() + (file.read_bytes() if file.is_file() else b""), rb"gpu-\w")


if __name__ == "__main__":
    unittest.main()
