"""`client.map` in Python: docs/map.md."""

import asyncio
import itertools
import os
import signal
import sys
import threading
import unittest
from unittest import mock

import numpy as np

from tests.fixtures.harness import BINARY, ROOT, until
from tests.fixtures.meshes.map_mesh import MapMesh

import jetway.blocking  # isort: skip

FRAGILE_WORKER = """
import os
from jetway.blocking import Client
with Client() as client:
    client.serve("work", lambda job: os._exit(0))
    client.run()
"""
CHECKED_MAP = """
from jetway.blocking import Client
with Client() as client:
    results = client.map("work", range(2), max_losses=1)
    assert [set(result[::1000]) for result in results] == [{number} for number in range(2)]
"""
long = unittest.skipUnless(os.environ.get("JETWAY_LONG"), "only with JETWAY_LONG=1")


class Maps(MapMesh):
    def client(self, machine="hub"):
        return self.world.stack.enter_context(jetway.blocking.Client(str(self.routers[machine].socket), timeout=30))

    def work(self, handler=lambda job: job.data, **options):
        self.client("rented").serve("work", handler, **options)

    def test_values_and_arrays_return_as_they_were(self):
        self.work(concurrency=2)
        values = [None, b"", "é" * 10_000_000, bytes(20_000_000), {"a": [1.5, True]}]
        self.assertTrue(list(self.client().map("work", values)) == values)
        arrays = [np.arange(12, dtype=">i2").reshape(3, 4).T, np.float64(2), np.array(3), np.zeros((0, 2)),
                  np.ones(2, [("x", "f4", (2,)), ("y", "U3")]), np.arange(9000).astype("M8[s]"),
                  *(np.full(500_000 + number, number) for number in range(12))]
        results = list(self.client().map("work", [{"array": one} for one in arrays]))
        for sent, got in zip(arrays, (result["array"] for result in results), strict=True):
            self.assertEqual((type(got), got.dtype, got.shape), (type(sent), sent.dtype, sent.shape))
            self.assertTrue(np.array_equal(got, sent))
        with self.assertRaisesRegex(TypeError, "objects"):
            list(self.client().map("work", [np.array([object()])]))

    def test_a_file_above_the_limit_of_a_worker_is_too_large(self):
        self.work()
        large = self.world.write("large", "")
        os.truncate(large, 3 << 30)
        done = self.at("hub", "map", "work", large, "--out", self.world.folder / "out")
        self.fails(done, 1, "may have 2 GiB")
        self.assertNotIn("lost", done.stderr)

    def test_an_endless_source_is_read_lazily_and_another_call_passes(self):
        self.work()
        source, client = itertools.count(), self.client()
        results = client.map("work", source, window=50)
        self.assertEqual(list(itertools.islice(results, 2000)), list(range(2000)))
        self.assertEqual(client.request("work", "urgent").data, "urgent")
        results.close()
        self.assertLessEqual(next(source), 2050)
        until(lambda: self.waiting() == 0)

    def test_doctor_does_not_warn_of_the_cancelled_spare_calls(self):
        self.work()
        client = self.client()

        def cancels_a_spare_call():
            self.assertEqual(list(client.map("work", range(5))), list(range(5)))
            return "has cancelled it" in str(self.routers["hub"].ask("refusals"))
        until(cancels_a_spare_call, 30)
        self.assertIn("nothing is wrong", self.succeeds(self.at("hub", "doctor")))

    def test_a_failure_raises_or_is_returned(self):
        self.work(lambda job: 6 // job.data, tracebacks=True)
        first, error, last = self.client().map("work", [1, 0, 2], return_errors=True)
        self.assertEqual((first, error.index, last), (6, 1, 3))
        self.assertRegex(error.__notes__[0], r"(?s)@rented.*6 // job.data.*ZeroDivisionError")
        self.fails(self.at("hub", "map", "work", stdin="text"), 1, "unsupported operand")
        self.client().serve("bare", lambda job: {}[job.data])
        with self.assertRaisesRegex(jetway.JetwayError, "tracebacks=True") as raised:
            list(self.client().map("bare", ["secret"]))
        self.assertNotIn("secret", str(raised.exception))

    def test_a_retry_avoids_the_broken_machine_and_ends_at_its_limit(self):
        attempts, has_failed = [], threading.Event()

        def fail(job):
            attempts.append(job.attempt)
            has_failed.set()
            raise OSError("no GPU")
        self.work(fail)
        with self.assertRaises(jetway.JetwayError):
            list(self.client().map("work", [1], retries=1))
        self.assertEqual(attempts, [1, 2])
        has_failed.clear()
        self.client().serve("work", lambda job: has_failed.wait(30) and job.data)
        self.assertEqual(list(self.client().map("work", range(50), retries=1)), list(range(50)))
        self.assertEqual(set(attempts[2:]), {1})

    def test_with_avoid_failing_a_broken_worker_costs_only_five_items(self):
        failures, has_joined, is_failing = itertools.count(1), threading.Event(), threading.Event()

        def fail(job):
            has_joined.wait(30)
            if next(failures) > 5:
                is_failing.set()
            raise OSError("no GPU")

        def succeed(job):
            has_joined.set()
            return is_failing.wait(30)
        self.work(fail)
        self.client().serve("work", succeed)
        results = list(self.client().map("work", range(20), return_errors=True, avoid_failing=True))
        self.assertEqual(results.count(True), 15)

    def test_a_request_with_an_array_names_map(self):
        with self.assertRaisesRegex(TypeError, "client.map"):
            self.client().request("work", np.zeros(2))

    def test_results_can_come_as_they_finish(self):
        gate = threading.Event()
        self.work(lambda job: job.data or gate.wait(30), concurrency=2)
        results = self.client().map("work", [0, 7], ordered=False)
        self.assertEqual(next(results), (1, 7))
        gate.set()
        self.assertEqual(list(results), [(0, True)])

    def test_the_items_of_a_lost_worker_run_again_at_a_command(self):
        fragile = self.start_worker("rented", sys.executable, "-Bc", FRAGILE_WORKER)
        fragile.wanted, results, client = True, [], self.client()
        self.world.in_background(lambda: results.extend(client.map("work", [bytes(20_000_000), "text"])))
        fragile.wait(30)
        self.start_worker("hub", BINARY, "serve", "work", "--exec", "wc -c")
        until(lambda: results == [b"20000000\n", b"4\n"], 30)
        self.assertEqual(next(client.map("work", [np.ones(1)], return_errors=True)).code, "bad-data")

    def test_asyncio_on_both_sides_and_a_timeout(self):
        async def numbers():
            for number in range(100):
                yield number

        async def double(job):
            return 2 * job.data

        async def run():
            async with jetway.Client(str(self.routers["hub"].socket)) as client:
                with self.assertRaises(jetway.JetwayError):
                    await client.map("work", [1], timeout=0.1).__anext__()
                await client.serve("work", double)
                return [result async for result in client.map("work", numbers())]

        self.assertEqual(asyncio.run(run()), list(range(0, 200, 2)))

    def test_max_losses_ends_an_item_and_a_function_is_refused(self):
        self.start_worker("rented", sys.executable, "-Bc", FRAGILE_WORKER).wanted = True
        self.assertEqual(next(self.client().map("work", [1], max_losses=1, return_errors=True)).code, "link-lost")
        with self.assertRaisesRegex(TypeError, "name of a service"):
            self.client().map(abs, [1])

    def test_a_command_is_not_repeated_after_a_restart_of_either_router(self):
        runs, gate = self.world.folder / "runs", self.world.folder / "gate"
        self.start_worker("rented", BINARY, "serve", "work", "--exec",
                          f"echo >>{runs}; until rm {gate} 2>/dev/null; do sleep 0.1; done; cat")
        items, results, client = [os.urandom(500_000), b"small"], [], self.client()
        self.world.in_background(lambda: results.extend(client.map("work", items)))
        for count, machine in enumerate(("rented", "hub"), 1):
            until(lambda count=count: runs.exists() and len(runs.read_text()) == count, 60)
            self.routers[machine].end()
            gate.touch()
            self.start(machine)
            until(lambda count=count: len(results) == count, 60)
        self.assertEqual((results == items, len(runs.read_text())), (True, 2))

    @mock.patch("jetway.map_worker.SILENCE_TIMEOUT", 1)
    def test_a_suspended_caller_holds_no_slot_and_loses_no_result(self):
        reused, has_begun, is_stopped = np.zeros(16_000_000, "u1"), threading.Event(), threading.Event()

        def fill(job):
            has_begun.set()
            is_stopped.wait(30)
            reused[:] = job.data
            return reused if job.data < 2 else "other"
        self.work(fill)
        caller = self.world.process("caller", sys.executable, "-Bc", CHECKED_MAP, env={
            "JETWAY_SOCKET": str(self.routers["hub"].socket), "PYTHONPATH": str(ROOT / "clients/python")})
        caller.wanted = True
        self.assertTrue(has_begun.wait(30))
        caller.signal(signal.SIGSTOP)
        is_stopped.set()
        other = self.client().request("work", 9).data
        caller.signal(signal.SIGCONT)
        self.assertEqual((other, caller.wait(60)), ("other", 0))

    @long
    def test_run_timeout_applies_to_each_item(self):
        self.succeeds(self.at("hub", "policy", "work", "pool", "wait=1h", "run_timeout=3s"))
        self.work(lambda job: job.cancelled.wait(job.data))
        with mock.patch("jetway.map_call.Call._lifetime", return_value=60):
            *short, endless = self.client().map("work", [0.5] * 10 + [60], max_losses=1, return_errors=True)
        self.assertEqual((short, endless.code), ([False] * 10, "link-lost"))

    @long
    def test_an_idle_slot_takes_the_item_that_waits_behind_a_straggler(self):
        runs = []

        def run(job):
            runs.append(job.data)
            if job.data == 2:
                until(lambda: len(set(runs)) == 8, 30)
            return job.cancelled.wait(1.1)
        self.work(run, concurrency=2)
        with mock.patch("jetway.map_call.Call._lifetime", return_value=60):
            self.assertEqual(list(self.client().map("work", range(8))), [False] * 8)
        self.assertEqual(sorted(runs), list(range(8)))
