"""Calls to a protected service while one of its instances leaves."""

import signal
import unittest

from tests.fixtures.jobs.job_caller import ANSWERED, Caller
from tests.fixtures.meshes.relayed_mesh import RelayedMesh, RelayedTestCase


class ProtectedFailover(RelayedTestCase):
    def test_calls_that_are_on_their_way_to_a_leaving_instance_reach_another(self):
        rules = "access: {db: {call: [caller]}, stream: {call: [caller]}}"
        mesh = RelayedMesh(self.world, ("w1", "w2"), top=f"{rules}\ndirect_links: false")
        caller = Caller(mesh)
        leaving = mesh.serve_in_python("w1", "db", "stream", name="w1")
        mesh.serve_in_python("w2", "db", "stream", name="w2")
        mesh.await_instances("db", 2)
        mesh.await_instances("stream", 2)
        for machine in ("w1", "w2"):
            caller.request(f"db@{machine}", f"tunnel-{machine}")
        caller.await_outcomes("tunnel-w1", "tunnel-w2")

        # The paused relay keeps the calls from w1, and the news of its instance from the caller.
        mesh.routers["relay"].signal(signal.SIGSTOP)
        jobs = []
        for method in ("request", "hairpin", "stream") * 4:
            jobs.append(f"{method}-{len(jobs)}")
            getattr(caller, method)("stream" if method == "stream" else "db", jobs[-1])
        caller.request("echo", "last")
        caller.await_outcomes("last")  # so the caller's router has sent the earlier calls
        leaving.signal(signal.SIGTERM)
        mesh.await_end(leaving)
        mesh.routers["relay"].signal(signal.SIGCONT)

        self.assertEqual(set(caller.await_outcomes(*jobs)), {ANSWERED}, caller.messages)
        self.assertEqual(sorted((run.job, run.worker) for run in mesh.runs() if run.job in jobs),
                         sorted((job, "w2") for job in jobs))
        self.assertGreater(mesh.routers["caller"].ask("status")["counters"]["returned"], 0)


if __name__ == "__main__":
    unittest.main()
