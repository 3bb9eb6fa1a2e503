"""A pool of six workers on three machines is upgraded machine by machine, under constant load. No job may fail.

With JETWAY_LONG=1, each job takes 20 s.
"""

import collections
import os
import signal
import threading
import unittest

from tests.fixtures.harness import time_limit, until
from tests.fixtures.jobs.job_caller import ANSWERED, Caller
from tests.fixtures.meshes.relayed_mesh import PATIENCE, RelayedMesh, RelayedTestCase

JOB_SECONDS = 20 if os.environ.get("JETWAY_LONG") else 1.5
MACHINES = ("w1", "w2", "w3")
IN_FLIGHT = 8  # more than there are slots, so that jobs always wait
DEADLINE = PATIENCE + 3 * JOB_SECONDS


class Farm(RelayedTestCase):
    def setUp(self):
        super().setUp()
        self.mesh = RelayedMesh(self.world, MACHINES, services="{name: render, policy: pool}")
        self.caller = Caller(self.mesh)
        self.workers, self.jobs, self.stopping = {}, [], threading.Event()
        self.world.stack.callback(self.stopping.set)

    def start_workers(self, machine, release):
        self.workers[machine] = [self.mesh.serve(machine, "render", name=f"{machine}-serve-{release}"),
                                 self.mesh.serve_in_python(machine, "render", name=f"{machine}-python-{release}")]

    def keep_loaded(self):
        while not self.stopping.wait(0.02):
            if sum(not self.caller.outcomes[job] for job in self.jobs) < IN_FLIGHT:
                send = self.caller.hairpin if len(self.jobs) % 2 else self.caller.request
                self.jobs.append(f"{send.__name__}-{len(self.jobs)}")
                send("render", self.jobs[-1], JOB_SECONDS)

    def await_all_busy(self):
        def busy():
            return {run.worker for run in self.mesh.runs() if not self.caller.outcomes[run.job]}
        names = {worker.name for workers in self.workers.values() for worker in workers}
        until(lambda: busy() >= names, DEADLINE, "a job at each worker", every=0.05)

    def signal_workers(self, machine):
        for worker in self.workers[machine]:
            worker.signal(signal.SIGTERM)

    def replace_workers(self, machine):
        for worker in self.workers[machine]:
            self.mesh.await_end(worker, DEADLINE)
        self.start_workers(machine, "new")

    def upgrade_with_drain(self, machine):
        self.mesh.await_end(self.mesh.spawn(machine, "drain", "--all", "--timeout", "10m"), DEADLINE)
        self.mesh.restart(machine)
        self.signal_workers(machine)
        self.replace_workers(machine)
        self.succeeds(self.mesh.jetway(machine, "undrain", "all"))

    def upgrade_at_once(self, machine):
        self.signal_workers(machine)
        self.mesh.restart(machine)
        self.replace_workers(machine)

    @time_limit(180)
    def test_no_job_fails_while_every_machine_is_upgraded(self):
        for machine in MACHINES:
            self.start_workers(machine, "old")
        self.mesh.await_instances("render", 6)
        load = self.world.in_background(self.keep_loaded)
        for upgrade, machine in ((self.upgrade_with_drain, "w1"), (self.upgrade_with_drain, "w2"),
                                 (self.upgrade_at_once, "w3"), (self.mesh.restart, "caller"),
                                 (self.mesh.restart, "relay")):
            self.await_all_busy()
            upgrade(machine)
            self.mesh.await_settled()
        count = len(self.jobs)
        until(lambda: len(self.jobs) >= count + 6, DEADLINE, "jobs after the last restart")
        self.stopping.set()
        load.join()
        until(lambda: all(self.caller.outcomes[job] for job in self.jobs), DEADLINE, "an outcome for each job")
        print(f"\n  {len(self.jobs)} jobs of {JOB_SECONDS} s, {len(self.caller.messages)} failed", flush=True)
        self.assertEqual((self.caller.messages, self.caller.strays), ({}, []))
        self.assertEqual({job: seen for job, seen in self.caller.outcomes.items() if seen != [ANSWERED]}, {})
        unmarked = collections.Counter(run.job for run in self.mesh.runs() if not run.is_marked)
        self.assertEqual([job for job, count in unmarked.items() if count > 1], [])


if __name__ == "__main__":
    unittest.main()
