"""Programs that get signals while a handler works, at a real router."""

import signal
import unittest
from concurrent.futures import ThreadPoolExecutor

import ending_programs
import test_clients
from tests.fixtures.harness import until
from jetway import JetwayError, blocking

HANDLERS = """
import asyncio, threading, jetway, jetway.blocking
def stuck(envelope):
    print("begun", flush=True)
    threading.Event().wait()
def stuck_in_parts(envelope):
    yield 1
    stuck(envelope)
"""
BLOCKING = """
with jetway.blocking.Client(shutdown_timeout={limit}) as client:
    client.serve("slow", {handler})
    print("ready", flush=True)
    client.run()
"""
ASYNCIO = """
async def main():
    async with jetway.Client(shutdown_timeout={limit}) as client:
        await client.serve("slow", {handler})
        print("ready", flush=True)
        await client.run()
asyncio.run(main())
"""


class GivingUp(test_clients.TestCase):
    start = test_clients.Programs.start

    def errors_of(self, handler, limit, call):
        """Yields the caller's error for each kind of client, after its program has given the job up and exited."""
        for text in (BLOCKING, ASYNCIO):
            program = self.start("slow", "-c", HANDLERS + text.format(handler=handler, limit=limit))

            def wait_for(words, program=program):
                until(lambda: words in program.text(), 20, words)

            with ThreadPoolExecutor(1) as pool, self.client(blocking.Client) as caller:
                wait_for("ready")
                result = pool.submit(call, caller)
                wait_for("begun")
                program.signal(signal.SIGTERM)
                wait_for("stopping: waiting for 1 job of `slow`")
                if limit is None:
                    program.signal(signal.SIGTERM)
                self.assertEqual(program.wait(), 0, program.text())
                self.assertIn("gave up a job of `slow` from client-", program.text())
                self.assertNotIn("Traceback", program.text())
                error = result.exception(test_clients.TIMEOUT)
            self.assertIsInstance(error, JetwayError)
            yield error.code

    def test_a_second_signal_ends_the_process_although_a_handler_blocks(self):
        self.assertEqual(set(self.errors_of("stuck", None, lambda caller: caller.request("slow"))), {"failed"})

    def test_shutdown_timeout_breaks_a_streamed_call(self):
        codes = self.errors_of("stuck_in_parts", 0.1, lambda caller: list(caller.stream("slow")))
        self.assertEqual(set(codes), {"link-lost"})

    def test_a_negative_shutdown_timeout_is_refused(self):
        with self.assertRaisesRegex(ValueError, "shutdown_timeout is -1"):
            blocking.Client(shutdown_timeout=-1)


class Endings(test_clients.TestCase):
    start = test_clients.Programs.start

    def test_each_way_to_end_a_program(self):
        names = [program.__name__ for program in ending_programs.PROGRAMS]
        for program in [self.start(name, ending_programs.__file__, name) for name in names]:
            with self.subTest(program.name):
                program.wanted = True
                self.assertEqual(program.wait(60), 0, program.text())
                self.assertNotIn("Task was destroyed", program.text())


if __name__ == "__main__":
    unittest.main()
