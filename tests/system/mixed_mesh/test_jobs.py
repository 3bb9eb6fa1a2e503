"""The faults of job_faults.py with the clients and the routers of earlier releases."""

import pathlib
import shutil
import subprocess
import tempfile
import time
import unittest

from tests.fixtures import releases
from tests.fixtures.harness import time_limit, until
from tests.fixtures.jobs.job_faults import (
    LONG, Fault, FaultTestCase, GivingUp, LongOutage, Outage, Reboot, RouterKill, WorkerKill,
)
from tests.fixtures.meshes.pool_mesh import JOB_PROGRAMS, PATIENCE, PythonClients

RELEASE = "ef14ef45"  # its routers owned no jobs


class OlderPython(PythonClients):
    def __init__(self):
        super().__init__(releases.source(RELEASE))


class OlderJavaScript(OlderPython):
    def __init__(self, folder):
        super().__init__()
        shutil.copytree(releases.source(RELEASE) / "clients/js", folder, dirs_exist_ok=True,
                        ignore=shutil.ignore_patterns("node_modules", "dist"))
        subprocess.run("npm ci --silent --prefer-offline --no-audit --no-fund && npm run --silent build", shell=True,
                       cwd=folder, check=True)
        self._module = pathlib.Path(folder) / "dist/index.js"

    def worker_commands(self, name, journal, slots, pools):
        return [["node", JOB_PROGRAMS / "job_worker.mjs", self._module, name, journal, slots, *pools]]


class OlderServe(OlderPython):
    shows_marks = False

    def worker_commands(self, name, journal, slots, pools):
        command = ('read -r job gate; [ "$job" ] || exit; '  # its worker was killed before it wrote the job
                   f'echo "$job {name} False" >>{journal}; flock --shared "$gate" printf %s "$job"')
        return [[releases.program(RELEASE), "serve", pool, "--exec", command, "--jobs", slots, "--limit", "1h",
                 "--shutdown-timeout", "100ms"] for pool in pools]


class KillBesideSuccessor(WorkerKill):
    """The pools always have a worker, because an older router ignores `wait`."""

    def happen(self):
        self.await_crossing_jobs()
        self.start_successor()
        until(lambda: len(self.mesh.runs()) == len(self.jobs), PATIENCE, "jobs at the successor", every=0.1)
        self.mesh.await_services("caller", self.mesh.pools, at="worker-2")
        self.began = time.monotonic()
        for worker in self.workers:
            worker.kill()
        self.await_losses()
        self.go_on()


class NoFault(Fault):
    def happen(self):
        self.go_on()


def older(machine, release=RELEASE):
    return {machine: releases.program(release)}


@time_limit(900)
class LastRelease(FaultTestCase):
    release = "9d716e69"

    @classmethod
    def setUpClass(cls):
        releases.skip_unless_wanted(cls.release)

    def test_jobs_survive_their_worker_with_its_router_in_each_role(self):
        clients = PythonClients(releases.source(self.release))
        self.cross([WorkerKill(clients=clients, programs=older(machine, self.release))
                    for machine in ("hub", "caller", "worker", "receiver")])


class WithCf4f0be4(LastRelease):
    release = "cf4f0be4"


class WithFaf240de(LastRelease):
    release = "faf240de"


@time_limit(900)
class Released(FaultTestCase):
    @classmethod
    def setUpClass(cls):
        releases.skip_unless_wanted(RELEASE)

    def older_clients(self):
        return OlderPython(), OlderJavaScript(self.enterContext(tempfile.TemporaryDirectory())), OlderServe()

    def test_a_job_runs_again_when_an_older_worker_dies_or_gives_it_up(self):
        self.cross([loss(clients=clients) for clients in self.older_clients() for loss in (GivingUp, WorkerKill)])

    @unittest.skipUnless(LONG, "only with JETWAY_LONG=1")
    def test_the_jobs_of_older_clients_survive_outages(self):
        self.cross([fault for clients in self.older_clients()
                    for fault in (LongOutage(clients=clients), Outage("worker", clients=clients),
                                  Reboot("hub", clients=clients), RouterKill("worker", clients=clients))])

    def test_pools_work_with_an_older_router_in_each_role(self):
        self.cross([fault for machine in ("hub", "caller", "worker", "receiver")
                    for fault in (NoFault(machine, programs=older(machine)),
                                  KillBesideSuccessor(programs=older(machine)))])

    def test_jobs_survive_the_crash_of_an_older_hub(self):
        self.cross([RouterKill("hub", programs=older("hub"))])


if __name__ == "__main__":
    unittest.main()
