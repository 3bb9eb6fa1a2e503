"""Both clients against a real router.

    scripts/test clients/python/tests
"""

import asyncio
import datetime
import functools
import logging
import os
import pathlib
import signal
import sys
import threading
import time
from unittest import mock

from tests.fixtures import harness
from tests.fixtures.harness import SLOW, until

import jetway
from jetway import JetwayError, blocking

ROOT = pathlib.Path(__file__).resolve().parents[3]
TIMEOUT = 20 * SLOW
logging.getLogger("jetway").setLevel(logging.CRITICAL)  # most tests are about something that goes wrong


def on_a_loop(test):
    """Runs a test that is a coroutine function."""
    @functools.wraps(test)
    def run(self):
        asyncio.run(asyncio.wait_for(test(self), 3 * TIMEOUT))
    return run


class TestCase(harness.TestCase):
    FILE = "machines: {alpha: {services: [configured]}}\n"

    def setUp(self):
        super().setUp()
        self.file = self.world.write("deployment.yml", self.FILE)
        self.router, = self.world.routers(self.file, ["alpha"])

    def restart(self):
        self.router.kill()
        self.router, = self.world.routers(self.file, ["alpha"])

    def client(self, kind=jetway.Client, **options):
        return kind(f"unix://{self.router.socket}", **{"timeout": TIMEOUT, **options})

    def health(self, service):
        return {row["health"] for row in self.router.ask("services")["services"] if row["name"] == service}

    def fails(self, code, function, *arguments, **named):
        with self.refuses_with(code):
            function(*arguments, **named)

    def refuses_with(self, code):
        test = self

        class Refused:
            def __enter__(self):
                return self

            def __exit__(self, kind, error, trace):
                test.assertIsInstance(error, JetwayError)
                test.assertEqual(error.code, code, error)
                self.error = error
                return True
        return Refused()


class Asyncio(TestCase):
    @on_a_loop
    async def test_a_service_and_a_request(self):
        async with self.client() as service, self.client() as asker:
            self.assertEqual(service.address, "")
            await service.serve("adder", lambda envelope: sum(envelope.data))
            self.assertRegex(service.address, r"^client-.+@alpha$")
            answer = await asker.request("adder", [1, 2, 39], headers={"a": "b"})
            self.assertEqual((answer.data, answer.source, answer.destination), (42, "adder@alpha", asker.address))
        self.assertEqual(service.address, "")

    @on_a_loop
    async def test_a_task_that_only_sends_lets_the_loop_turn(self):
        """Otherwise, the client would never read a HOLD."""
        self.router.client("sink")
        async with self.client() as client:
            await client.request("echo")
            turned = []
            asyncio.get_running_loop().call_soon(turned.append, True)
            for _ in range(100):
                await client.send("sink")
            self.assertTrue(turned)

    @on_a_loop
    async def test_many_requests_at_once(self):
        async with self.client() as client:
            async def double(envelope):
                return 2 * envelope.data
            await client.serve("double", double, concurrency=50)
            answers = await asyncio.gather(*(client.request("double", number) for number in range(1000)))
            self.assertEqual([answer.data for answer in answers], [2 * number for number in range(1000)])

    @on_a_loop
    async def test_errors(self):
        async def cancelled(_):
            raise asyncio.CancelledError

        async with self.client() as client:
            await client.serve("typed", lambda envelope: envelope.data.nothing)
            await client.serve("cancelled", cancelled)
            await client.serve("empty", lambda _: next(iter(())))
            await client.serve("unpackable", lambda _: object())
            await client.serve("exits", lambda _: sys.exit(3))
            for destination, code, message, at in (
                    ("nobody", "no-route", None, "alpha"), ("configured", "no-instance", None, "alpha"),
                    ("typed", "failed", "AttributeError", "typed@alpha"),
                    ("cancelled", "failed", "CancelledError", "cancelled@alpha"),
                    ("empty", "failed", "RuntimeError", "empty@alpha"),
                    ("unpackable", "failed", "TypeError: the handler's answer can't be encoded", "unpackable@alpha"),
                    ("exits", "failed", "SystemExit", "exits@alpha")):
                with self.subTest(destination), self.refuses_with(code) as refused:
                    await client.request(destination, 1)
                self.assertEqual(refused.error.at, at)
                if message:
                    self.assertEqual(refused.error.message, message)
            with self.refuses_with("forbidden"):
                await client.serve("echo", print)
            with self.assertRaises(TypeError):
                await client.request("typed", object())
            with self.assertRaisesRegex(TypeError, "headers must be strings"):
                await client.request("echo", 1, headers={"frame": 1})
            with self.refuses_with("too-large"):
                await client.request("echo", bytes(17 << 20))
            self.assertEqual((await client.request("echo", "still here")).data, "still here")

    @on_a_loop
    async def test_a_broken_connection_fails_requests_at_once_and_all_comes_back(self):
        connected, errors = asyncio.Queue(), []

        async def on_connect(address):
            await connected.put(address)

        async with self.client(on_connect=on_connect, on_error=errors.append) as client:
            waiting = asyncio.Event()

            async def never(_):
                waiting.set()
                await asyncio.Event().wait()
            await client.serve("never", never)
            await client.serve("adder", lambda envelope: sum(envelope.data))
            await connected.get()
            request = asyncio.create_task(client.request("never", timeout=1000))
            await waiting.wait()
            self.router.kill()
            with self.refuses_with("link-lost"):
                await request
            with self.refuses_with("no-router"):
                await client.request("adder", [1], timeout=0.05)
            later = asyncio.create_task(client.request("adder", [1, 2]))
            await asyncio.to_thread(self.restart)
            await connected.get()
            self.assertEqual((await later).data, 3)
            self.assertEqual(errors, [])
            await client.close(timeout=0)

    @on_a_loop
    async def test_a_service_can_start_before_its_router(self):
        self.router.kill()
        async with self.client() as client:
            serving = asyncio.create_task(client.serve("early", lambda envelope: envelope.data))
            with self.refuses_with("no-router"):
                await client.request("early", timeout=0.1)
            await asyncio.to_thread(self.restart)
            await serving
            self.assertEqual((await client.request("early", 1)).data, 1)

    @on_a_loop
    async def test_a_cancelled_request_leaves_the_client_in_order(self):
        async with self.client() as client:
            for _ in range(50):
                task = asyncio.create_task(client.request("echo", "dropped"))
                await asyncio.sleep(0)
                task.cancel()
                self.assertEqual((await client.request("echo", "kept")).data, "kept")

    @on_a_loop
    async def test_refusals_of_what_was_sent_reach_on_error(self):
        errors = asyncio.Queue()
        async with self.client(on_error=errors.put) as client:
            await client.send("nobody", 1)
            error = await errors.get()
            self.assertEqual((error.code, error.destination), ("no-route", "nobody"))

    @on_a_loop
    async def test_request_all(self):
        async with self.client() as one, self.client() as asker:
            await one.serve("one", lambda envelope: envelope.data)
            answers = await asker.request_all("one@*", 5, timeout=0.5 * SLOW)
            self.assertEqual([answer.data for answer in answers], [5])
            with self.refuses_with("no-route"):
                await asker.request_all("nobody@*")

    @on_a_loop
    async def test_closing_answers_what_has_come(self):
        asker, service, begun = self.client(), self.client(), asyncio.Event()

        async def slow(envelope):
            begun.set()
            await asyncio.sleep(0.01)
            return envelope.data
        await service.serve("slow", slow)
        requests = [asyncio.create_task(asker.request("slow", number)) for number in range(50)]
        await begun.wait()
        await service.close(timeout=TIMEOUT)
        done = [request.result().data if not request.exception() else request.exception().code
                for request in (await asyncio.wait(requests))[0]]
        self.assertLessEqual(set(done), {*range(50), "no-route"})
        self.assertIn(0, done)
        with self.refuses_with("closed"):
            await service.request("echo")
        await asker.close()

    def test_a_later_loop_gets_its_own_connection(self):
        client = self.client()

        async def ask():
            return (await client.request("echo", 1)).data
        self.assertEqual([asyncio.run(ask()) for _ in range(3)], [1] * 3)

    @on_a_loop
    async def test_data_that_is_large_arrives_whole(self):
        async with self.client() as client:
            await client.serve("same", lambda envelope: envelope.data)
            blobs = [os.urandom(1 << 20) * 4 for _ in range(8)]
            answers = await asyncio.gather(*(client.request("same", blob) for blob in blobs))
            self.assertEqual([answer.data for answer in answers], blobs)


class Blocking(TestCase):
    def client(self, kind=blocking.Client, **options):
        return super().client(kind, **options)

    def test_threads_share_a_client_and_lose_no_answer(self):
        counts = []
        with self.client() as client:
            client.serve("double", lambda envelope: 2 * envelope.data, concurrency=4)

            def ask(thread):
                counts.append(sum(client.request("double", number).data == 2 * number
                                  for number in range(thread, thread + 500)))
            threads = [threading.Thread(target=ask, args=[1000 * number]) for number in range(4)]
            for thread in threads:
                thread.start()
            for thread in threads:
                thread.join()
        self.assertEqual(counts, [500] * 4)

    def test_a_service_that_computes_for_long_stays_up(self):
        """A router forgives 6 s of silence."""
        def compute(envelope):
            end = time.monotonic() + envelope.data
            while time.monotonic() < end:
                pass
            return "done"

        with self.client() as service, self.client() as asker:
            service.serve("slow", compute)
            health = set()
            answers = []
            asking = threading.Thread(target=lambda: answers.append(asker.request("slow", 12, timeout=6 * TIMEOUT).data))
            asking.start()
            while asking.is_alive():
                health |= self.health("slow")
                asking.join(0.2)
            self.assertEqual((answers, health), (["done"], {"up"}))

    def test_handlers_can_ask_others_and_themselves(self):
        with self.client() as client:
            client.serve("factorial", lambda envelope: envelope.data and envelope.data * client.request(
                "factorial", envelope.data - 1).data or 1, concurrency=10)
            self.assertEqual(client.request("factorial", 5).data, 120)

    def test_all_comes_back_after_a_restart(self):
        with self.client() as client:
            client.serve("adder", lambda envelope: sum(envelope.data))
            self.restart()
            self.assertEqual(self.asked_until_there(client), 3)

    def asked_until_there(self, client):
        def ask():
            try:
                return client.request("adder", [1, 2]).data
            except JetwayError as error:
                self.assertIn(error.code, ("link-lost", "no-route"))
                return None
        return until(ask, 20, "an answer after the restart")

    def test_after_close_it_says_so(self):
        client = self.client()
        client.request("echo")
        client.close()
        client.close()
        self.fails("closed", client.request, "echo")
        unused = self.client()
        unused.close()
        self.fails("closed", unused.request, "echo")

    def test_a_new_thread_is_not_taken_for_that_of_a_closed_client(self):
        client = self.client(blocking.Client)
        client.request("echo")
        client.close()
        # The system may give the number of an ended thread to the next one.
        with mock.patch.object(type(client._thread), "ident", threading.get_ident()):
            self.fails("closed", client.request, "echo")

    def test_an_async_handler_can_close_the_blocking_client(self):
        service = self.client(blocking.Client)

        async def quit_now(envelope):
            service.close()
            return "bye"
        with service, self.client(blocking.Client) as caller:
            service.serve("quit", quit_now)
            self.assertEqual(caller.request("quit").data, "bye")

    def test_close_ends_the_calls_of_other_threads(self):
        client, ended = self.client(), []
        begun = threading.Event()
        client.serve("never", lambda _: begun.set() or threading.Event().wait())

        def ask():
            try:
                client.request("never", timeout=1000)
            except JetwayError as error:
                ended.append(error.code)
        thread = threading.Thread(target=ask)
        thread.start()
        begun.wait()
        client.close(timeout=0.1)
        thread.join(TIMEOUT)
        self.assertEqual(len(ended), 1)

    def test_a_datetime_is_sent_as_a_timestamp_if_it_has_a_time_zone(self):
        moment = datetime.datetime(2023, 11, 14, 22, 13, 20, tzinfo=datetime.timezone.utc)
        with self.client() as client:
            self.assertEqual(client.request("echo", moment).data.to_datetime(), moment)
            self.assertEqual(client.request("echo", moment.replace(tzinfo=None)).data, "2023-11-14T22:13:20")

    def test_a_forked_child_gets_its_own_connection(self):
        with self.client() as client:
            client.request("echo")
            parents = client.address
            child = os.fork()
            if child == 0:
                try:
                    os._exit(client.request("echo", 7).data if client.address != parents else 1)
                finally:
                    os._exit(2)
            self.assertEqual(os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]), 7)
            self.assertEqual(client.request("echo", "parent").data, "parent")

    def test_an_async_handler_cannot_wait_for_the_blocking_client(self):
        with self.client() as client:
            async def wrong(_):
                client.request("echo")
            client.serve("wrong", wrong)
            with self.refuses_with("failed") as refused:
                client.request("wrong")
            self.assertEqual(refused.error.message, "RuntimeError")


class Programs(TestCase):
    """Programs of their own: examples, and how they end."""

    def start(self, name, *arguments):
        return self.world.process(name, sys.executable, *arguments, env={
            "JETWAY_SOCKET": str(self.router.socket), "PYTHONPATH": str(ROOT / "clients" / "python")})

    def example(self, name, *arguments):
        return self.start(name, ROOT / "clients" / "python" / "examples" / f"{name}.py", *arguments)

    def test_the_worker_pool(self):
        workers = [self.example("worker_pool") for _ in range(2)]
        for worker in workers:
            until(lambda worker=worker: "ready" in worker.text(), 20, "a worker")
        asker = self.example("worker_pool", "ask")
        self.assertEqual(asker.wait(60), 0)
        asker.wanted = True
        self.assertEqual(asker.text().count("primes@alpha"), 20)
        for worker in workers:
            self.assertIn(f"worker {worker.pid} ", asker.text())

    def test_the_service_that_asks_others(self):
        example = self.example("asks_others")
        until(lambda: "ready" in example.text(), 20, "the service")
        with self.client(blocking.Client) as client:
            self.assertEqual(client.request("invoice", ["apple", "pear"]).data, {"total": 5})
            self.fails("not-sold", client.request, "invoice", ["plum"])

    def test_the_hairpin(self):
        hairpin = self.example("hairpin")
        until(lambda: "3: failed: AttributeError" in hairpin.text(), 20, "the third answer")
        self.assertIn("1 from shout@alpha: GOOD MORNING", hairpin.text())
        hairpin.signal(signal.SIGINT)
        self.assertEqual(hairpin.wait(), 0, hairpin.text())

    def test_sigterm_lets_handlers_finish(self):
        for text in ("""
import time
from jetway.blocking import Client
def slow(envelope):
    print("begun", flush=True)
    time.sleep(1)
    return "finished"
with Client() as client:
    client.serve("slow", slow)
    print("ready", flush=True)
    client.run()
print("after")""", """
import asyncio
from jetway import Client
async def slow(envelope):
    print("begun", flush=True)
    await asyncio.sleep(1)
    return "finished"
async def main():
    async with Client() as client:
        await client.serve("slow", slow)
        print("ready", flush=True)
        await client.run()
asyncio.run(main())
print("after")"""):
            for number in (signal.SIGTERM, signal.SIGINT):
                with self.subTest(number=number, text=text[:40]), self.client(blocking.Client) as asker:
                    program = self.start("slow", "-c", text)
                    until(lambda program=program: "ready" in program.text(), 20, "the service")
                    answers = []
                    asking = threading.Thread(target=lambda: answers.append(asker.request("slow").data))
                    asking.start()
                    until(lambda program=program: "begun" in program.text(), 20, "the handler")
                    program.signal(number)
                    self.assertEqual(program.wait(), 0, program.text())
                    asking.join(TIMEOUT)
                    self.assertEqual(answers, ["finished"])
                    self.assertIn("after", program.text())
                    self.assertNotIn("Traceback", program.text())

    def test_a_program_ends_although_it_never_closes_its_client(self):
        program = self.start("careless", "-c", "from jetway.blocking import Client\n"
                                               "client = Client()\nclient.serve('x', print)\nprint('end')")
        program.wanted = True
        self.assertEqual(program.wait(), 0, program.text())
        self.assertEqual(program.text(), "end\n")


if __name__ == "__main__":
    import unittest
    unittest.main()
