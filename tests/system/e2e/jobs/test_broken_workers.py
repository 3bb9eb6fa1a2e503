"""Broken workers and pipelines, with real programs: docs/jobs.md."""

import unittest

from tests.fixtures.harness import until
from tests.fixtures.jobs.job_caller import Caller
from tests.fixtures.meshes.relayed_mesh import PATIENCE, RelayedMesh, RelayedTestCase

from jetway.blocking import Client, JetwayError


class BrokenWorkers(RelayedTestCase):
    def start(self):
        self.mesh = RelayedMesh(self.world, services="{name: render, policy: pool}")
        self.caller = Caller(self.mesh)

    def test_pools_and_doctor_name_a_worker_that_fails_every_job(self):
        self.start()
        self.mesh.serve("worker", "render", "--jobs", "1", name="good")
        self.mesh.serve("worker", "render", "--jobs", "1", name="bad", then="exit 1")
        self.mesh.await_instances("render", 2)

        def is_named():
            job = f"job{len(self.caller.outcomes)}"
            self.caller.request("render", job)
            self.caller.await_outcomes(job)
            return "gets only trial jobs" in self.mesh.jetway("caller", "pools").stdout
        until(is_named, PATIENCE, "the broken worker", every=0.02)
        self.assertRegex(self.mesh.jetway("caller", "doctor").stdout, r"client-\d+@worker of render has failed")

    def test_an_error_of_a_later_stage_says_that_the_first_one_has_begun(self):
        self.start()
        stage, caller = (self.world.stack.enter_context(Client(str(self.mesh.socket(machine))))
                         for machine in ("worker", "caller"))
        stage.serve("render", lambda job: stage.request("missing", job.data).data)
        self.mesh.await_instances("render")
        for service, has_begun in (("render", True), ("missing", False)):
            with self.assertRaises(JetwayError) as raised:
                caller.request(service, timeout=PATIENCE)
            self.assertEqual((raised.exception.code, raised.exception.begun), ("no-route", has_begun))


if __name__ == "__main__":
    unittest.main()
