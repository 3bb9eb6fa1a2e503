"""The faults of job_faults.py with the library and the routers of the last release."""

from tests.fixtures import releases
from tests.fixtures.harness import time_limit
from tests.fixtures.jobs.job_faults import FaultTestCase, WorkerKill
from tests.fixtures.meshes.pool_mesh import PythonClients


@time_limit(900)
class LastRelease(FaultTestCase):
    def test_jobs_survive_their_worker_with_its_router_in_each_role(self):
        clients = PythonClients(releases.source(releases.LAST))
        self.cross([WorkerKill(clients=clients, programs={machine: releases.program(releases.LAST)})
                    for machine in ("hub", "caller", "worker", "receiver")])
