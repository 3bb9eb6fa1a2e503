"""What `drain` waits for and says, `undrain`, and how `jetway serve` ends while it has jobs."""

import signal
import time
import unittest

from tests.fixtures.harness import until
from tests.fixtures.jobs.job_caller import ANSWERED, Caller
from tests.fixtures.meshes.relayed_mesh import PATIENCE, Gate, RelayedMesh, RelayedTestCase


class Stopping(RelayedTestCase):
    def setUp(self):
        super().setUp()
        self.mesh = RelayedMesh(self.world)
        self.caller, self.gate = Caller(self.mesh), Gate(self.world)

    def serve(self, *options):
        worker = self.mesh.serve("worker", "render", *options)
        self.mesh.await_instances("render")
        return worker

    def await_text(self, process, text):
        until(lambda: text in process.text(), PATIENCE, f"{text!r} from {process.name}")


class Drain(Stopping):
    def drain(self, *words, at="worker"):
        return self.mesh.jetway(at, "drain", *words, "--quiet", "100ms")

    def test_it_shows_the_jobs_and_waits_for_them(self):
        self.serve()
        self.caller.request("render", "running", self.gate)
        self.mesh.await_begun("running")
        self.caller.send("render", "waiting", self.gate)
        self.caller.request("echo@worker", "behind-it")
        until(lambda: self.caller.outcomes["behind-it"], PATIENCE, "the echo")
        drain = self.mesh.spawn("worker", "drain", "render", "--quiet", "100ms", "--timeout", "5m")
        self.await_text(drain, "draining render (1 instance, 2 jobs, the oldest for ")
        late = self.drain("render", "--timeout", "1s")
        self.assertEqual(late.returncode, 5)
        self.assertRegex(late.stderr, r"not drained in time: render \(1 instance, 2 jobs, the oldest for [^)]+\); "
                                      "it goes on draining until `undrain`")
        self.assertTrue(drain.alive())
        self.gate.open()
        self.mesh.await_end(drain)
        self.assertIn("render is drained at worker", drain.text())
        self.assertEqual(self.mesh.begun(), ["running", "waiting"])
        self.assertEqual(self.caller.await_outcomes("running"), [ANSWERED])

    def test_it_shows_the_open_streams_and_waits_for_them(self):
        self.serve()
        self.caller.stream("render", "streamed", self.gate)
        self.mesh.await_begun("streamed")
        late = self.drain("--all", "--timeout", "1s")
        self.assertEqual(late.returncode, 5)
        self.assertRegex(late.stderr, r"not drained in time: render \(.*1 open stream")
        self.assertIn("warning: programs at caller have 1 open stream to other services, which a stop would break",
                      self.drain("--all", at="caller").stderr)
        self.gate.open()
        self.assertIn("you can stop it without losing messages", self.succeeds(self.drain("--all")))
        self.assertEqual(self.caller.await_outcomes("streamed"), [ANSWERED])

    def test_it_warns_only_at_the_only_relay(self):
        done = self.drain("--all", at="relay")
        self.assertNotIn("you can stop it", self.succeeds(done))
        self.assertRegex(done.stderr, "warning: relay is the only relay between (caller and worker|worker and caller)")
        self.succeeds(self.mesh.jetway("relay", "undrain", "all"))
        self.mesh.await_settled()
        done = self.drain("--all")
        self.assertIn("you can stop it", self.succeeds(done))
        self.assertNotIn("warning", done.stderr)

    def test_undrain_attaches_drained_workers_again(self):
        self.serve()
        self.mesh.serve_in_python("worker", "render")
        for what in ("render", "all"):
            self.mesh.await_instances("render", 2)
            self.succeeds(self.drain(what))
            self.mesh.await_instances("render", 0)
            self.assertIn("is in use again", self.succeeds(self.mesh.jetway("worker", "undrain", what)))
            self.mesh.await_instances("render", 2)
            self.caller.send("render@**", what)
            until(lambda what=what: self.mesh.begun().count(what) == 2, PATIENCE, "a job at each worker")


class Serve(Stopping):
    def stop_with_jobs(self, *options):
        worker = self.serve(*options)
        self.caller.request("render", "running", self.gate)
        self.caller.hairpin("render", "waiting", self.gate)
        self.caller.request("echo@worker", "behind-it")
        self.mesh.await_begun("running")
        until(lambda: self.caller.outcomes["behind-it"], PATIENCE, "the echo")
        self.signalled = time.monotonic()
        worker.signal(signal.SIGTERM)
        return worker

    def assert_gives_up(self, worker):
        worker.expected = (1,)
        self.assertEqual(worker.wait(PATIENCE), 1)
        self.assertEqual(self.caller.await_outcomes("running", "waiting"), ["failed", "no-instance"])
        self.assertEqual(worker.text().count("gave up a job of `render`"), 2)
        self.assertEqual(self.mesh.begun(), ["running"])

    def test_it_finishes_its_jobs_after_the_first_signal(self):
        worker = self.stop_with_jobs()
        self.await_text(worker, "stopping: waiting for 2 jobs of `render`")
        self.mesh.await_instances("render", 0)
        self.gate.open()
        self.mesh.await_end(worker)
        self.assertEqual(self.caller.await_outcomes("running", "waiting"), [ANSWERED, ANSWERED])

    def test_a_ctrl_c_that_a_parent_forwards_counts_once(self):
        worker = self.serve()
        self.caller.request("render", "running", self.gate)
        self.mesh.await_begun("running")
        for number in (signal.SIGINT, signal.SIGTERM):
            worker.signal(number)
        self.await_text(worker, "stopping: waiting for 1 job of `render`")
        self.gate.open()
        self.mesh.await_end(worker)
        self.assertEqual(self.caller.await_outcomes("running"), [ANSWERED])

    def test_a_second_signal_gives_them_up(self):
        worker = self.stop_with_jobs()
        self.await_text(worker, "A second signal gives them up")
        worker.signal(signal.SIGTERM)
        self.assert_gives_up(worker)

    def test_the_shutdown_timeout_gives_them_up(self):
        self.assert_gives_up(self.stop_with_jobs("--shutdown-timeout", "1s"))
        self.assertGreaterEqual(time.monotonic() - self.signalled, 1)


if __name__ == "__main__":
    unittest.main()
