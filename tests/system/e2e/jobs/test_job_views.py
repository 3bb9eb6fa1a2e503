"""Users can see jobs, their attempts and their metrics, and also pools without a worker."""

import json
import signal
import unittest

from tests.fixtures.harness import until
from tests.fixtures.jobs.job_caller import ANSWERED, Caller
from tests.fixtures.meshes.relayed_mesh import PATIENCE, Gate, RelayedMesh, RelayedTestCase

POOL = 'service="render"'


class JobViews(RelayedTestCase):
    def start(self, policy=None, **how):
        self.mesh = RelayedMesh(self.world, **how)
        self.caller, self.gate = Caller(self.mesh), Gate(self.world)
        if policy:
            self.jetway("policy", "render", *policy.split())
        until(lambda: all(router.ask("pools")["pools"] for router in self.mesh.routers.values()), PATIENCE, "the pool")

    def jetway(self, *words, at="caller"):
        return self.succeeds(self.mesh.jetway(at, *words))

    def await_jobs(self, keys, *rows):
        def listed():
            jobs = json.loads(self.jetway("pools", "--jobs", "--json", at="relay"))["jobs"]
            return [tuple(job[key] for key in keys.split()) for job in jobs]
        until(lambda: listed() == list(rows), PATIENCE, f"the jobs {rows}", every=0.05)

    def test_a_pool_without_a_worker_is_set_shown_and_changed(self):
        self.start("pool reruns=2", has_wait=False)
        self.assertIn("refused: no-instance", self.mesh.jetway("caller", "explain", "render").stdout)
        self.assertRegex(self.jetway("policy", "render", "wait=10m", at="relay"), "pool wait=10m reruns=2 +relay")
        until(lambda: "wait=10m" in self.jetway("policy"), PATIENCE, "the policy")
        self.assertIn("waits for a worker", self.jetway("explain", "render"))
        self.assertRegex(self.jetway("pools", "--jobs"), "render +0 +- +0 +0\n\nno jobs\n")
        for name in ("waiting_jobs", "reruns_total", "lost_jobs_total", "kept_answers", "kept_bytes"):
            self.assertEqual(self.mesh.metric("caller", f"jetway_pool_{name}"), {POOL: 0})
        self.assertRegex(self.jetway("policy", "render", "nearest"), "render +nearest +caller")
        self.assertIn("no service has", self.jetway("pools"))
        self.assertIn("needs the policy `pool`", self.mesh.jetway("caller", "policy", "sink", "lost_after=2m").stderr)
        self.assertIn("no-route", self.mesh.jetway("caller", "policy", "other", "random").stderr)

    def test_a_command_changes_an_option_of_an_empty_pool_of_the_shared_file(self):
        self.mesh = RelayedMesh(self.world)
        shared = self.world.write("mesh.yml",
                                  'services: [{name: render, policy: pool, reruns: 1}, {name: "*", wait: 0s}]')
        self.jetway("apply", shared, "--file", self.mesh.file("relay"), at="relay")
        self.assertIn("no-instance: the pool has no worker", self.mesh.jetway("caller", "explain", "render").stdout)
        self.assertRegex(self.jetway("policy"), "render +pool reruns=1 +relay")
        self.assertRegex(self.jetway("policy", "render", "wait=1m"), "pool wait=1m reruns=1 +caller")

    def test_a_pool_outlasts_the_machine_whose_file_has_it(self):
        self.start(services="{name: render, policy: pool, reruns: 1}")
        self.mesh.routers["worker"].kill()
        until(lambda: "render" not in self.jetway("services"), PATIENCE, "the service's end", every=0.1)
        self.assertIn("render", self.jetway("pools"))
        self.assertRegex(self.jetway("policy", "render"), "pool reruns=1 +worker")
        self.assertIn("pool wait=1m reruns=1", self.jetway("policy", "render", "wait=1m"))

    def test_a_job_that_serve_gives_up_runs_again_with_the_next_attempt(self):
        self.start("pool wait=10m reruns=1")
        self.caller.hairpin("render", "try-2", self.gate)
        keys = "id receiver state workerMachineId attempt"
        self.await_jobs(keys, ("try-2", "sink", "waiting", "", 1))
        first = self.mesh.serve("worker", "render", "--shutdown-timeout", "10ms", name="first")
        self.mesh.await_begun("try-2")
        first.wanted, first.expected = True, (1,)
        first.signal(signal.SIGTERM)
        self.await_jobs(keys, ("try-2", "sink", "waiting", "", 2))
        self.mesh.serve("worker", "render", then="printf try-$JETWAY_ATTEMPT")
        self.await_jobs(keys, ("try-2", "sink", "running", "worker", 2))
        self.assertRegex(self.jetway("pools", "--jobs"), r"render +\S+@caller +try-2 +sink +running +client-\d+@worker")
        self.caller.request("render", "try-1")
        self.gate.open()
        self.assertEqual(self.caller.await_outcomes("try-2", "try-1"), [ANSWERED] * 2)
        self.await_jobs(keys)
        self.assertEqual(self.mesh.metric("caller", "jetway_pool_reruns_total"), {POOL: 1})
        self.assertIn("gave it up at shutdown", str(self.mesh.routers["caller"].ask("events", after=0)))

    def test_a_job_is_listed_while_its_worker_is_unreachable_and_then_counts_as_lost(self):
        self.start("pool wait=10m lost_after=10m")
        worker = self.mesh.serve_in_python("worker", "render")
        self.caller.request("render", "job", self.gate)
        self.mesh.await_begun("job")
        self.mesh.routers["worker"].kill()
        self.await_jobs("state receiver", ("worker unreachable", ""))
        worker.kill()
        self.mesh.start("worker")
        self.assertEqual(self.caller.await_outcomes("job"), ["link-lost"])
        self.assertEqual(self.mesh.metric("caller", "jetway_pool_lost_jobs_total"), {POOL: 1})

    def test_a_kept_answer_is_listed_once_with_and_without_its_owner(self):
        self.start("pool wait=10m lost_after=10m", workers=("worker", "screen"))
        self.mesh.serve("worker", "render")
        self.mesh.routers["caller"].client().send("render", f"job {self.gate}", reply_to="sink@screen", id=7)
        self.mesh.await_begun("job")
        self.mesh.routers["screen"].kill()
        self.gate.open()
        self.await_jobs("id state machineId", (7, "answer kept", "caller"))
        self.assertEqual(self.mesh.metric("worker", "jetway_pool_kept_answers"), {POOL: 1})
        self.assertGreater(self.mesh.metric("worker", "jetway_pool_kept_bytes")[POOL], 0)
        self.mesh.routers["caller"].kill()
        self.await_jobs("id state machineId", (7, "answer kept", "worker"))

    def test_a_long_list_says_how_many_jobs_it_leaves_out(self):
        self.start("pool wait=10m")
        client = self.mesh.routers["caller"].client()
        for number in range(1_005):
            client.send("render", "job", reply_to="sink", id=f"\x1b[2J{number}")
        until(lambda: self.mesh.pool("caller", "render")["waiting"] == 1_005, PATIENCE, "all jobs")
        text = self.jetway("pools", "render", "--jobs", at="relay")
        self.assertEqual(text.count(" waiting "), 1_000)
        self.assertIn("\nand 5 more jobs\n", text)
        self.assertNotIn("\x1b", text)


if __name__ == "__main__":
    unittest.main()
