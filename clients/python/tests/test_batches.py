"""send_many(): in the core, and with a real router."""

import itertools
import queue
import subprocess
import sys
import unittest

import jetway
from jetway import blocking
from jetway.batches import pack_batch
from test_clients import ROOT, TIMEOUT, TestCase, on_a_loop
from test_sessions import SessionPlay

TRACE = {"traceparent": "a"}


class BatchPlay(SessionPlay):
    def batch(self, name, count):
        self.calls[name] = self.core.send_many(pack_batch("sink", range(1, int(count) + 1), TRACE), self.now + 5)

    def allow(self, size):
        self.frame("HOLD", {"destination": "sink", "allow": int(size)})

    def data_after(self, *lines):
        self.bodies.clear()
        self.lines(*lines)
        return [envelope["data"] for envelope in self.sent("ENVELOPE")]


class InTheCore(unittest.TestCase):
    def test_it_ends_when_the_operating_system_has_all(self):
        play = BatchPlay()
        self.assertEqual(play.lines("up", "stall", "batch a 2"), ["ENVELOPE to sink"] * 2)
        self.assertEqual(play.line("flow"), ["a is None"])

    def test_an_allowance_pays_for_each_envelope_and_its_source(self):
        play = BatchPlay()
        play.lines("up", "hold sink", "batch a 100", "send b sink")
        size = len(play.calls["a"].data) + 100 * len("\xa6source\xaaclient-1@m")
        self.assertEqual(play.data_after(f"allow {size // 2 - 1}"), [])
        self.assertEqual(play.data_after("allow 1", f"allow {size // 2}"), list(range(1, 101)))
        self.assertEqual(play.data_after("allow 100"), [0])

    def test_its_error_says_whether_some_may_have_arrived(self):
        play = BatchPlay()
        self.assertEqual(play.lines("up", "hold sink", "batch a 3", "after 5", "resume sink"), ["a fails overloaded"])
        self.assertIn("b fails link-lost", play.lines("stall", "batch b 3", "lost"))
        self.assertEqual([call.error.may_have_run for call in play.calls.values()], [False, True])
        self.assertEqual(play.data_after("continues 1"), [])

    def test_one_item_beyond_the_routers_limit_stops_all(self):
        play = BatchPlay()
        play.lines("connect", "batch a 128")  # only the last item has two bytes
        play.greet("client-1@m", limits={"maxFrame": play.calls["a"].batch.overhead + 1})
        self.assertEqual(play.line("after 0"), ["connected as client-1@m", "a fails too-large"])

    def test_the_next_router_gets_what_the_last_one_has_not_taken(self):
        for taken in range(5):
            for steps in (["batch b 3"], ["batch b 3", f"ack {taken}"], ["stall", "batch b 3", f"ack {taken}"]):
                with self.subTest(taken=taken, steps=steps):
                    play = BatchPlay()
                    self.assertIn("b is None", play.lines("up", "send a sink", *steps, "lost"))
                    self.assertEqual(play.data_after(f"continues {taken}"), [0, 1, 2, 3][taken:])
                    self.assertTrue(all(one["headers"] == TRACE for one in play.sent("ENVELOPE") if one["data"]))

    def test_a_batch_that_the_operating_system_has_refused_is_sent_once(self):
        play = BatchPlay()
        play.lines("up", "send a sink", "stall", "batch b 3", "unsent")
        self.assertEqual(play.data_after("continues 0"), [0, 1, 2, 3])


class WithARouter(TestCase):
    def setUp(self):
        super().setUp()
        self.got = queue.SimpleQueue()
        self.sink, self.sender = (self.world.stack.enter_context(self.client(blocking.Client)) for _ in range(2))
        self.sink.serve("sink", lambda envelope: self.got.put((envelope.data, envelope.headers)))

    def expect(self, items, **headers):
        self.assertEqual([self.got.get(timeout=TIMEOUT) for _ in items], [(item, headers) for item in items])

    def test_items_keep_their_order_among_other_calls(self):
        items = [None, "é", bytes(300_000), *range(300)]
        self.sender.send("sink", "first")
        self.sender.send_many("sink", iter(items))
        self.sender.send_many("sink", [])
        self.sender.send("sink", "last")
        self.expect(["first", *items, "last"])

    def test_a_refused_batch_sends_nothing(self):
        for items in ([1, object()], "text", b"bytes", {"a": 1}, 7):
            self.assertRaises(TypeError, self.sender.send_many, "sink", items)
        self.assertRaises(TypeError, self.sender.send_many, "sink", [1], headers={"a": 1})
        self.fails("too-large", self.sender.send_many, "sink", itertools.repeat(bytes(1000)))
        self.sender.send("sink", "last")
        self.expect(["last"])

    @on_a_loop
    async def test_each_item_has_the_headers_and_the_trace_context(self):
        async with self.client() as client:
            async def forward(envelope):
                await client.send_many("sink", envelope.data, headers={"own": "b"})

            await client.serve("asyncio", forward)
            self.sender.serve("blocking", lambda job: self.sender.send_many("sink", job.data, headers={"own": "b"}))
            for name in ("asyncio", "blocking"):
                await client.request(name, [1, 2], headers=TRACE)
                self.expect([1, 2], own="b", **TRACE)

    def test_a_program_may_exit_at_once(self):
        program = ("import os, sys, jetway.blocking\n"
                   f"jetway.blocking.Client(sys.argv[1], timeout={TIMEOUT}).send_many('sink', [bytes(2000)] * 500)\n"
                   "os._exit(0)")
        subprocess.check_call([sys.executable, "-Bc", program, self.router.socket], cwd=ROOT / "clients/python")
        self.expect([bytes(2000)] * 500)

    @on_a_loop
    async def test_a_subclass_may_have_its_own(self):
        class Own:
            def send_many(self, items):
                return [self.send("sink", item) for item in items]

        with self.client(type("Blocking", (Own, blocking.Client), {})) as client:
            client.send_many([1])
        self.expect([1])
        async with self.client(type("Asyncio", (Own, jetway.Client), {})) as client:
            await client.send_many([2])[0]
        self.expect([2])
