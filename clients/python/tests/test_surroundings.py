"""The client in programs with gevent, without Unix, and with values that msgpack refuses."""

import importlib.util
import math
import os
import sys

import test_clients
from jetway import JetwayError, blocking
from tests.fixtures.harness import run_program

GEVENT = """
from gevent import monkey; monkey.patch_all()
import asyncio, gevent
from jetway.blocking import Client
def view(number):
    with Client(timeout=30) as client:
        answer = client.request("echo", number).data
        assert asyncio._get_running_loop() is None
        return answer + sum(client.stream("parts"))
with Client() as server:
    server.serve("parts", lambda _: (part for part in (1, 2)), concurrency=4)
    print([one.get() for one in [gevent.spawn(view, number) for number in range(4)]])
"""
WITHOUT_UNIX = """
import asyncio, concurrent.futures.thread, os, random, select, signal
del os.fork, os.register_at_fork, os.geteuid, select.poll, signal.pthread_sigmask
from jetway.blocking import Client, JetwayError
with Client(timeout=30) as client:
    print(sum(client.request("echo", 1).data for _ in range(20)))
del os.environ["JETWAY_SOCKET"]
try:
    Client(timeout=0.2).request("echo")
except JetwayError as error:
    print(error.code)
"""
FILE_NAME = os.fsdecode(b"caf\xe9.jpg")


class WithoutCode(JetwayError):
    def __init__(self):
        pass


class Surroundings(test_clients.TestCase):
    def output_of(self, program):
        done = run_program([sys.executable, "-c", program], capture_output=True, text=True, timeout=50,
                           env={**os.environ, "JETWAY_SOCKET": str(self.router.socket),
                                "PYTHONPATH": os.path.dirname(os.path.dirname(blocking.__file__))})
        self.assertNotIn("Traceback", done.stderr)
        return done.stdout

    def test_several_clients_under_gevent(self):
        if importlib.util.find_spec("gevent") is None:
            self.skipTest("missing: python3-gevent")
        for before_patching in ("", "import jetway.blocking"):
            self.assertEqual(self.output_of(before_patching + GEVENT), "[3, 4, 5, 6]\n")

    def test_without_the_functions_that_windows_lacks(self):
        self.assertEqual(self.output_of(WITHOUT_UNIX), "20\nno-router\n")

    def test_every_error_reaches_the_caller(self):
        errors = [JetwayError("no-file", FILE_NAME), WithoutCode(), JetwayError("long", "x" * (17 << 20))]

        def fail(envelope):
            raise errors[envelope.data]

        with self.client(blocking.Client) as client:
            client.serve("broken", fail)
            for number, code in enumerate(["no-file", "failed", "failed"]):
                self.fails(code, client.request, "broken", number)
            with self.refuses_with("no-file") as refused:
                list(client.stream("broken", 0))
            self.assertEqual(refused.error.message, r"caf\udce9.jpg")

    def test_an_odd_request_affects_no_other(self):
        with self.client(blocking.Client) as client:
            self.assertRaises(UnicodeError, client.request, "echo", headers={"file": FILE_NAME})
            self.assertRaises(UnicodeError, client.request, FILE_NAME)
            self.assertEqual(client.request("echo", 1, timeout=math.inf).data, 1)
