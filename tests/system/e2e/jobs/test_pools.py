"""Pools with breakers, splits, rules and rollouts, and what shows their state."""

import collections
import json
import os
import unittest

from tests.fixtures.harness import until
from tests.fixtures.jobs.job_caller import ANSWERED, Caller
from tests.fixtures.meshes.relayed_mesh import PATIENCE, Gate, RelayedMesh, RelayedTestCase

FAILS = "exit 1"
only_in_long_run = unittest.skipUnless(os.environ.get("JETWAY_LONG"), "only with JETWAY_LONG=1")


class Pools(RelayedTestCase):
    def start(self, settings, w1=(), w2=(), w2_then='printf %s "$job"'):
        """Starts a worker on each of two machines. `w1` and `w2` are their options."""
        self.mesh = RelayedMesh(self.world, ("w1", "w2"), services=f"{{name: render, {settings}}}")
        self.caller, self.gate = Caller(self.mesh), Gate(self.world)
        self.mesh.serve("w1", "render", *w1, name="w1")
        self.mesh.serve("w2", "render", *w2, name="w2", then=w2_then)
        self.mesh.await_instances("render", 2)

    def workers_of(self, jobs):
        return collections.Counter(run.worker for run in self.mesh.runs() if run.job in jobs)


class Breakers(Pools):
    def check_pool(self, method):
        self.start("policy: pool, breaker: {errors: 3, eject: 10m}", w2_then=FAILS)
        self.caller.request("render@w1", "blocker", self.gate)  # so the worker that fails could take every job
        self.mesh.await_begun("blocker")
        jobs = [f"job-{number}" for number in range(30)]
        for job in jobs:
            getattr(self.caller, method)("render", job)
        until(lambda: self.mesh.routers["w2"].ask("pools")["workers"][0]["state"] == "ejected", PATIENCE, "an ejection")
        self.assertRegex(self.succeeds(self.mesh.jetway("caller", "pools")), r"render +w2 .* ejected")
        self.gate.open()
        outcomes = collections.Counter(self.caller.await_outcomes(*jobs))
        self.assertIn(outcomes["failed"], range(3, 6), outcomes)
        self.assertEqual(outcomes[ANSWERED], 30 - outcomes["failed"])
        self.assertEqual(self.workers_of(jobs), {"w1": outcomes[ANSWERED], "w2": outcomes["failed"]})

    def test_a_worker_that_fails_at_once_takes_only_a_few_requests(self):
        self.check_pool("request")

    def test_a_worker_that_fails_at_once_takes_only_a_few_hairpins(self):
        self.check_pool("hairpin")

    def test_a_worker_that_fails_at_once_takes_only_a_few_streamed_calls(self):
        self.check_pool("stream")

    def test_without_a_pool_a_breaker_sees_errors_inside_streamed_calls(self):
        self.start("policy: round-robin, breaker: {errors: 3, eject: 10m}", w2_then=f"echo half; {FAILS}")
        outcomes = collections.Counter()
        for number in range(30):
            self.caller.stream("render", f"job-{number}")
            outcomes.update(self.caller.await_outcomes(f"job-{number}"))
        self.assertIn(outcomes["failed"], range(3, 6), outcomes)
        self.assertEqual(outcomes[ANSWERED], 30 - outcomes["failed"])
        self.assertEqual(self.mesh.metric("caller", "jetway_service_open_breakers"), {'service="render"': 1})


class Backlog(RelayedTestCase):
    def test_a_backlog_of_four_queues_slows_its_sender_down(self):
        mesh = RelayedMesh(self.world, services="{name: render, policy: pool}", top="limits: {queue: 2MiB}")
        caller, gate = Caller(mesh), Gate(self.world)
        mesh.serve_in_python("worker", "render")
        mesh.await_instances("render")
        jobs = [f"job-{number}" for number in range(80)]
        for job in jobs:
            caller.hairpin("render", job, gate, headers={"padding": "x" * 100_000})
        until(lambda: mesh.pool("caller", "render")["waiting"] > 20, PATIENCE, "a full queue")
        gate.open()
        self.assertEqual(set(caller.await_outcomes(*jobs)), {ANSWERED})
        self.assertEqual(mesh.begun(), jobs)


class Versions(Pools):
    def start(self, settings, **how):
        super().start(f"policy: pool, {settings}", w1=("--version", "v1"), w2=("--version", "v2"), **how)
        self.count = 0

    def run_jobs(self, method, clients=(None,) * 3, **how):
        """Runs a job for each client, and returns the workers that had them."""
        jobs = [f"job-{self.count + number}" for number in range(len(clients))]
        self.count += len(jobs)
        for job, client in zip(jobs, clients):
            getattr(self.caller, method)("render", job, client=client, **how)
        self.caller.await_outcomes(*jobs)
        return set(self.workers_of(jobs))

    def test_a_job_waits_for_its_version_while_another_is_free(self):
        self.start("split: {v1: 100, v2: 0}, rules: ['x-beta=yes:version=v2']")
        self.caller.request("render", "running", self.gate)
        self.mesh.await_begun("running")
        self.caller.request("render", "request")
        self.caller.hairpin("render", "hairpin")
        for method in ("request", "hairpin"):
            self.assertEqual(self.run_jobs(method, headers={"x-beta": "yes"}), {"w2"})
        self.assertEqual(self.mesh.pool("caller", "render")["waiting"], 2)
        self.gate.open()
        self.assertEqual(self.caller.await_outcomes("running", "request", "hairpin"), [ANSWERED] * 3)
        self.assertEqual(self.workers_of(["running", "request", "hairpin"]), {"w1": 3})

    def test_a_split_divides_the_callers_and_each_stays_with_its_version(self):
        self.start("split: {v1: 50, v2: 50}")
        seen = set()
        for client in [self.caller.new_client() for _ in range(30)]:
            workers = self.run_jobs("request", [client]) | self.run_jobs("hairpin", [client])
            self.assertEqual(len(workers), 1)
            seen |= workers
        self.assertEqual(seen, {"w1", "w2"})

    def roll_out(self, method, exit_code, **how):
        self.start("split: {v1: 100, v2: 0}", **how)
        clients = [self.caller.new_client() for _ in range(10)]
        self.assertEqual(self.run_jobs(method, clients), {"w1"})
        rollout = self.mesh.spawn("caller", "rollout", "render", "v2", "--steps", "90,100", "--every", "2s",
                                  exit_code=exit_code)
        until(lambda: self.run_jobs(method, clients) and not rollout.alive(), PATIENCE, "the rollout's end", every=0.1)
        self.assertEqual(rollout.wait(), exit_code, rollout.text())
        self.assertRegex(rollout.text(), "requests to v2 failed" if exit_code else "100 % of the callers have v2")
        self.assertGreater(self.workers_of(self.mesh.begun())["w2"], 0)
        self.assertEqual(self.run_jobs(method, clients), {"w1" if exit_code else "w2"})

    @only_in_long_run
    def test_a_rollout_moves_requests_to_a_good_version(self):
        self.roll_out("request", 0)
        self.assertEqual(self.caller.messages, {})

    def test_a_rollout_moves_hairpins_to_a_good_version(self):
        self.roll_out("hairpin", 0)
        self.assertEqual(self.caller.messages, {})

    def test_a_rollout_takes_requests_back_from_a_bad_version(self):
        self.roll_out("request", 1, w2_then=FAILS)

    @only_in_long_run
    def test_a_rollout_takes_hairpins_back_from_a_bad_version(self):
        self.roll_out("hairpin", 1, w2_then=FAILS)


class Views(Pools):
    def view(self):
        return json.loads(self.succeeds(self.mesh.jetway("relay", "pools", "render", "--json")))

    def test_the_command_and_the_metrics_show_the_queue_and_the_workers(self):
        self.start("policy: pool", w1=("--jobs", "2", "--version", "v1"))
        jobs = [f"job-{number}" for number in range(7)]
        for job in jobs:
            self.caller.request("render", job, self.gate)
        until(lambda: len(self.mesh.runs()) == 3 and self.mesh.pool("caller", "render")["waiting"] == 4, PATIENCE,
              "busy workers and a queue")

        view = self.view()
        (pool,) = view["pools"]
        self.assertEqual([pool[key] for key in ("name", "waiting", "busy", "slots")], ["render", 4, 3, 3])
        self.assertGreater(min(pool["waitingBytes"], pool["oldestWaitingMs"]), 0)
        keys = ("machineId", "version", "state", "busy", "slots")
        self.assertEqual([[row[key] for key in keys] for row in view["workers"]],
                         [["w1", "v1", "up", 2, 2], ["w2", "", "up", 1, 1]])
        text = self.succeeds(self.mesh.jetway("caller", "pools"))
        self.assertRegex(text, r"POOL +WAITING +OLDEST +BUSY +SLOTS\nrender +4 +\S+ m?s +3 +3\n")
        self.assertRegex(text, r"render +w1 +\S+ +v1 +up +2 +2 ")
        unknown = self.mesh.jetway("caller", "pools", "nothing")
        self.assertNotEqual(unknown.returncode, 0)
        self.assertIn("knows a pool `nothing`", unknown.stderr)

        pool, worker = 'service="render"', f'service="render",terminal="{view["workers"][0]["terminal"]}",state="up"'
        self.assertEqual(self.mesh.metric("caller", "jetway_pool_waiting_jobs"), {pool: 4})
        self.assertGreater(self.mesh.metric("caller", "jetway_pool_oldest_waiting_seconds")[pool], 0)
        self.assertEqual(self.mesh.metric("w1", "jetway_pool_worker_slots"), {worker: 2})
        self.assertEqual(self.mesh.metric("w1", "jetway_pool_worker_busy_slots"), {worker: 2})

        self.gate.open()
        self.caller.await_outcomes(*jobs)
        self.assertEqual([self.view()["pools"][0][key] for key in ("waiting", "busy", "slots")], [0, 0, 3])
        self.assertEqual(self.mesh.metric("caller", "jetway_pool_waiting_jobs"), {pool: 0})
        self.assertEqual(self.mesh.metric("w1", "jetway_pool_worker_busy_slots"), {worker: 0})


if __name__ == "__main__":
    unittest.main()
