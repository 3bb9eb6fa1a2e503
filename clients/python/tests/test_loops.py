"""What depends on the event loop and on Python's version. The parts `uvloop` and `pythons` run it in other runtimes."""

import asyncio
import contextlib
import os
import pathlib
import ssl
import time
import unittest
from unittest import mock

import test_clients
from jetway import blocking, tasks
from test_clients import TIMEOUT, on_a_loop
from tests.fixtures import harness
from tests.fixtures.certificates import jetway_certs

import jetway  # isort: skip

LARGE = os.urandom(1 << 20) * 3


class Tasks(unittest.TestCase):
    @on_a_loop
    async def test_a_cancellation_counts_even_if_the_work_ends_with_it(self):
        for turns in range(8):
            waiting = asyncio.ensure_future(tasks.with_timeout(asyncio.sleep(0), TIMEOUT))
            for _ in range(turns):
                await asyncio.sleep(0)
            is_cancelled = waiting.cancel()
            await asyncio.wait([waiting])
            self.assertEqual(waiting.cancelled(), is_cancelled, turns)

    @on_a_loop
    async def test_a_timeout_ends_the_work(self):
        before = asyncio.all_tasks()
        with self.assertRaises(asyncio.TimeoutError):
            await tasks.with_timeout(asyncio.Event().wait(), 0)
        self.assertEqual(asyncio.all_tasks(), before)

    def test_the_library_has_no_other_way(self):
        for file in pathlib.Path(jetway.__file__).parent.glob("*.py"):
            if file.name != "tasks.py":
                self.assertNotRegex(file.read_text(), r"wait_for\(|create_task\((?!live)|loop\.time\b|call_at\(", file)


class OverUnix(test_clients.TestCase):
    def setUp(self):
        super().setUp()
        self.complaints = self.world.stack.enter_context(mock.patch("asyncio.log.logger.error"))
        self.addCleanup(self.complaints.assert_not_called)

    @contextlib.asynccontextmanager
    async def serving(self, handler, **options):
        async with self.client() as worker, self.client() as caller:
            await worker.serve("work", handler, **options)
            yield caller

    @on_a_loop
    async def test_requests_streams_and_topics(self):
        async def mirror(job):
            async for part in job.parts:
                yield part

        async with self.serving(mirror) as client, client.subscribe("news") as news:
            self.assertTrue((await client.request("echo", LARGE)).data == LARGE)
            for parts in ([1, LARGE, LARGE, "end"], *([number] * 3 for number in range(10))):
                self.assertTrue([part async for part in client.stream("work", parts=parts)] == parts)
            await client.publish("news", 1)
            self.assertEqual((await news.get(TIMEOUT)).data, 1)

    @on_a_loop
    async def test_long_and_short_maps(self):
        async with self.serving(lambda job: job.data) as client:
            for items in ([LARGE, *range(500), LARGE], *([number] for number in range(10))):
                self.assertTrue([result async for result in client.map("work", items)] == items)

    @on_a_loop
    async def test_a_call_can_be_cancelled_in_any_turn_of_the_loop(self):
        async def call():
            return [part async for part in client.stream("work", 7)]

        async with self.serving(lambda job: job.data) as client:
            await client.request("echo")
            for turns in range(25):
                calling = asyncio.ensure_future(call())
                for _ in range(turns):
                    await asyncio.sleep(0)
                is_cancelled = calling.cancel()
                await asyncio.wait([calling])
                self.assertEqual(calling.cancelled(), is_cancelled, calling)
            self.assertEqual(await call(), [7])

    @on_a_loop
    async def test_a_stream_breaks_with_its_router(self):
        async def endless(_):
            while True:
                yield bytes(1000)

        async with self.serving(endless) as client:
            with self.refuses_with("link-lost"):
                async for _ in client.stream("work"):
                    if self.router.alive():
                        self.router.kill()
                    await asyncio.sleep(0)

    @on_a_loop
    async def test_a_timeout_that_has_passed_already(self):
        async with self.serving(lambda job: job.cancelled.wait(TIMEOUT)) as client:
            await client.request("echo")
            errors = await asyncio.gather(*(client.request("work", timeout=1e-6) for _ in range(2)),
                                          return_exceptions=True)
            self.assertEqual([getattr(error, "code", error) for error in errors], ["timeout"] * 2)

    def test_the_blocking_client(self):
        with self.client(blocking.Client) as worker, self.client(blocking.Client) as client:
            worker.serve("work", lambda job: job.data)
            self.assertEqual([client.request("work", number).data for number in range(100)], list(range(100)))
            self.assertTrue(list(client.stream("work", LARGE)) == list(client.map("work", [LARGE])) == [LARGE])


class OverTls(OverUnix):
    def setUp(self):
        ((host, (port,)),) = harness.free_addresses(1)
        self.address = f"tls://{host}:{port}"
        self.FILE = f"""
security: {{certificates: certs}}
machines: {{alpha: {{terminals: [{{name: tls, type: local, address: '{self.address}'}}, {{name: here, type: local}}]}}}}
"""
        harness.TestCase.setUp(self)
        jetway_certs(self.world.write("deployment.yml", self.FILE), self.world.folder / "certs")
        with mock.patch.object(harness.TestCase, "setUp"):
            super().setUp()
        self.tls = ssl.create_default_context(cafile=self.world.folder / "certs/ca.pem")

    def client(self, kind=jetway.Client):
        return kind(self.address, tls=self.tls, tls_name="alpha", timeout=TIMEOUT)


class OwnLoops(test_clients.TestCase):
    def test_a_loop_with_another_clock(self):
        class Loop(asyncio.SelectorEventLoop):
            def time(self):
                return super().time() - 1000

        async def ask():
            async with self.client() as client:
                await client.serve("work", lambda job: [bool(job.cancelled), job.deadline > time.monotonic()])
                return (await client.request("work")).data

        with contextlib.closing(Loop()) as loop:
            self.assertEqual(loop.run_until_complete(ask()), [False, True])

    @on_a_loop
    async def test_the_task_factory_of_the_program_makes_the_tasks_of_handlers(self):
        def make(loop, work, **options):
            made.append(factory(loop, work, **options))
            return made[-1]

        async def is_made(_):
            return asyncio.current_task() in made

        made, loop = [], asyncio.get_running_loop()
        factory = loop.get_task_factory() or (lambda loop, work, **options: asyncio.Task(work, loop=loop, **options))
        loop.set_task_factory(make)
        async with self.client() as client:
            await client.serve("work", is_made)
            self.assertTrue((await client.request("work")).data)
