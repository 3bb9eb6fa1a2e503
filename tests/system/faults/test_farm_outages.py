"""A farm behind NAT answers each of its protected jobs once, while its workers and its hub lose power.

With JETWAY_LONG=1, it also runs at full size.
"""

import collections
import itertools
import os
import pathlib
import re
import time
import unittest

from tests.fixtures.harness import TestCase, time_limit, until
from tests.fixtures.meshes.pool_mesh import ANSWERED, HAIRPINS, PATIENCE, REQUESTS, PoolMesh, PythonClients
from tests.fixtures.meshes.relayed_mesh import wait_until_time
from tests.fixtures.meshes.sites import why_no_sites

SLOTS = 8
# In each round, the oldest worker's machine loses power and another starts. Times are in seconds.
Size = collections.namedtuple("Size", "jobs job_time workers round_time rounds_max rounds_without_hub lost_after")
SMALL = Size(jobs=120, job_time=1, workers=2, round_time=2, rounds_max=3, rounds_without_hub={1}, lost_after=3)
FULL = Size(jobs=2000, job_time=2, workers=4, round_time=10, rounds_max=60,
            rounds_without_hub={*range(3, 9), *range(13, 19)}, lost_after=20)


@unittest.skipIf(why_no_sites(), why_no_sites())
class Farm(TestCase):
    in_joined_mode = False  # the mesh is a joined one already

    def set_up(self, size):
        options = {"wait": "30m", "lost_after": f"{size.lost_after}s", "reruns": 10}
        self.mesh = PoolMesh(self.world, {"render": options}, ["render"], PythonClients())
        self.names = (f"worker-{number}" for number in itertools.count())
        self.enrolled, self.working, self.peak_kib = [], [], collections.Counter()

    def enroll(self, count):
        """Keeps so many machines ready to start, because none can join while the hub is off."""
        while len(self.enrolled) < count:
            self.enrolled.append(next(self.names))
            self.mesh.enroll_behind_nat(self.enrolled[-1])

    def start_machine(self):
        self.enroll(1)
        self.working.append(self.enrolled.pop(0))
        self.mesh.start(self.working[-1])
        self.mesh.start_workers(self.working[-1], SLOTS)

    def note_memory(self):
        for machine, router in self.mesh.routers.items():
            status = pathlib.Path(f"/proc/{router.pid}/status").read_text()
            self.peak_kib |= {machine.partition("-")[0]: int(re.search(r"VmHWM:\s*(\d+)", status)[1])}

    def play_round(self, size, number):
        self.note_memory()
        outage = list(itertools.takewhile(size.rounds_without_hub.__contains__, itertools.count(number)))
        if outage and "hub" in self.mesh.routers:
            self.enroll(len(outage))
            self.mesh.power_off("hub")
        elif not outage and "hub" not in self.mesh.routers:
            self.mesh.power_on("hub")
        self.mesh.power_off(self.working.pop(0))
        self.start_machine()

    def work_through(self, size):
        self.set_up(size)
        mesh, jobs = self.mesh, [f"job-{number}" for number in range(size.jobs)]
        for job, kind in zip(jobs, itertools.cycle((*REQUESTS, *HAIRPINS))):
            mesh.send(kind, "render", job, size.job_time)
        until(lambda: mesh.pool_sum("caller", "waiting") == size.jobs, PATIENCE, "jobs without a worker", every=0.1)
        for _ in range(size.workers):
            self.start_machine()
        until(mesh.runs, PATIENCE, "the first run", every=0.1)

        def is_done():
            return sum(map(len, mesh.outcomes().values())) >= size.jobs
        began, rounds = time.monotonic(), 0
        while rounds < size.rounds_max and not (is_done() and rounds > max(size.rounds_without_hub) + 1):
            self.play_round(size, rounds)
            rounds += 1
            wait_until_time(began + rounds * size.round_time)
        until(is_done, 2 * PATIENCE, "an outcome for each job", every=0.2)
        mesh.await_idle(mesh.routers)
        self.note_memory()

        outcomes, runs = mesh.outcomes(), mesh.runs()
        seconds = max(own[0].time for own in outcomes.values()) - began
        memory = ", ".join(f"{role} {kib / 1024:.1f} MiB" for role, kib in self.peak_kib.items())
        print(f"\n  {size.jobs} jobs in {seconds:.0f} s, {rounds} machines lost, {mesh.logged_count('job rerun')} "
              f"reruns, {sum(map(len, runs.values()))} runs\n  the routers' peak memory: {memory}", flush=True)
        self.assertEqual({job: own for job, own in outcomes.items() if [one.result for one in own] != [ANSWERED]}, {})
        self.assertEqual(set(outcomes), set(jobs))
        self.assertEqual([own for own in runs.values() if sum(not run.is_marked for run in own) > 1], [])

    @time_limit(400)
    def test_a_small_farm_answers_each_job_once(self):
        self.work_through(SMALL)

    @unittest.skipUnless(os.environ.get("JETWAY_LONG"), "only with JETWAY_LONG=1")
    @time_limit(1000)
    def test_a_farm_answers_each_of_2000_jobs_once(self):
        self.work_through(FULL)


if __name__ == "__main__":
    unittest.main()
