"""Handlers that fork, in a service with each kind of client and handler."""

import os
import pathlib
import signal
import sys

from tests.fixtures import harness

HERE = pathlib.Path(__file__).resolve().parent


class Blocking(harness.TestCase):
    KIND = "blocking"

    def setUp(self):
        super().setUp()
        (self.router,) = self.world.routers(self.world.write("one.yml", "machines: {alpha: {}}\n"), ["alpha"])
        environment = {"PYTHONPATH": str(HERE.parent), "JETWAY_SOCKET": str(self.router.socket)}
        self.service = self.world.process(
            "service", sys.executable, HERE / "forking_service.py", self.KIND, env=environment
        )
        self.caller = self.router.client(timeout=30)
        harness.until(lambda: self.ask("is_running"), 30, "the service")

    def ask(self, job):
        return self.caller.request("forks", job).data

    def test_children_behave_as_in_any_program_and_the_service_goes_on(self):
        for job, expected in {
            "terminate_at_once": [-signal.SIGTERM] * 10,
            "leave_busy_pool": 3,
            "use_executor": 3,
            "handle_sigterm_in_child": 5,
            "interrupt_child": 6,
            "exit_from_child": 7,
            "return_from_child": 0,
            "use_fresh_client_in_child": 8,
            "finish_thread_in_child": 9,
        }.items():
            self.assertEqual(self.ask(job), expected, job)
        self.assertNotIn("Traceback", self.service.text())

    def test_a_child_does_not_keep_its_dead_parent_attached(self):
        self.addCleanup(os.kill, self.ask("leave_child"), signal.SIGKILL)
        self.service.kill()
        harness.until(
            lambda: all(row["name"] != "forks" for row in self.router.ask("services")["services"]),
            10,
            "the service's end",
        )


class AsyncioWithThreads(Blocking):
    KIND = "threads"


class AsyncioWithCoroutines(Blocking):
    KIND = "coroutines"
