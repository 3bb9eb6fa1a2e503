"""Consecutive messages share their bookkeeping, in the sender and in the receiver. No program may notice that."""

import asyncio
import contextvars
import unittest

import msgpack
import test_clients
from jetway import JetwayError, blocking
from jetway.messages import BACKLOG, ENVELOPE, FLOW, POSSIBLE_DUPLICATE, RECALL, SETTLES, frame
from test_clients import on_a_loop
from test_protocol import NAMES, check_tables
from test_sessions import SessionPlay

mark = contextvars.ContextVar("mark", default=None)

DEADLINES = {
    "each request fails at its own deadline, whatever came before it": """
        up                          ->
        request a adder 5           -> ENVELOPE to adder
        request b adder 9           -> ENVELOPE to adder
        request c adder 2           -> ENVELOPE to adder
        hold printer                ->
        request d printer 7         ->
        answer a 1                  -> a is 1
        after 2                     -> c fails timeout
        after 4.9                   ->
        request e adder 1           -> ENVELOPE to adder
        after 0.1                   -> d fails overloaded
        after 0.9                   -> e fails timeout
        after 1                     ->
        after 0.1                   -> b fails timeout
        """,
}


def message(data, destination="sink", source="client-9@m", flags=SETTLES):
    """Data of the type bytearray is packed already."""
    head = msgpack.packb({"source": source, "destination": destination, "data": None})[:-1]
    return frame(ENVELOPE, head + (data if type(data) is bytearray else msgpack.packb(data)), flags)


class ReceiverPlay(SessionPlay):
    def __init__(self, name="sink"):
        super().__init__()
        self.serving(name)
        self.read(frame(FLOW, msgpack.packb(["f", 1, False])))

    def read(self, *pieces):
        for piece in pieces:
            self.core.received(piece, self.now)
        self.settle()

    def written(self, kind, body):
        self.bodies.append((kind, body))
        return super().written(kind, body) if kind == "PING" else kind

    def work_off(self, followers=0):
        """Returns the envelopes that the handler gets, with so many followers in each run."""
        got = []
        while self.jobs:
            job = self.jobs.pop()
            run = self.core.followers_of(job, followers)
            got += [job.envelope, *run]
            last = self.core.advance(job, len(run), self.now) if run else job
            assert last.envelope is got[-1]
            self.core.finish(last, self.now)
            self.settle()
        self.line("after 1")
        return got


class InTheCore(unittest.TestCase):
    def setUp(self):
        NAMES[BACKLOG] = "BACKLOG"
        self.addCleanup(NAMES.pop, BACKLOG)

    def test_deadlines(self):
        check_tables(self, DEADLINES, SessionPlay)

    def test_one_read_has_the_same_effects_as_a_read_for_each_frame(self):
        odd_ones = [message(bytearray(b"\xc1")), message(bytearray(b"\x01\x02")), message(bytearray()),
                    message(list(range(2000))), message(1, source="client-8@m"), message(1, flags=0),
                    message(1, flags=SETTLES | POSSIBLE_DUPLICATE), message({"data": None}), message(bytes(70_000))]
        for name in ("sink", "data"):
            usual = [message("x" * size, name) for size in range(30)]
            for number, odd in enumerate(odd_ones):
                with self.subTest(name=name, odd=number):
                    frames, results = [*usual, odd, *usual], []
                    whole = b"".join(frames)
                    for pieces in (frames, [whole], [whole[at:at + 333] for at in range(0, len(whole), 333)]):
                        play = ReceiverPlay(name)
                        play.read(*pieces, frame(BACKLOG, b"\xc0"))
                        results.append((play.work_off(followers=7), play.bodies[-1], play.sent("BACKLOG")))
                    self.assertGreaterEqual(len(results[0][0]), 60)
                    self.assertEqual(results[1:], results[:1] * 2)

    def test_a_recall_divides_the_messages_of_one_read(self):
        play = ReceiverPlay()
        play.read(b"".join(map(message, range(1, 21))), frame(RECALL, msgpack.packb(["f", 12])))
        self.assertEqual([envelope.data for envelope in play.work_off(followers=3)], list(range(1, 12)))
        self.assertEqual(play.sent("PROGRESS")[-1]["flows"][0][:4], ["f", 20, 11, []])
        self.assertTrue(play.core.is_idle)

    def test_failures_are_counted_with_the_next_report(self):
        play = ReceiverPlay()
        play.read(b"".join(map(message, range(50))))
        while play.jobs:
            play.line("finish sink 0" if play.jobs[0].envelope.data == 0 else "fail sink odd")
        play.line("after 0.01")
        counts = [discard["count"] for discard in play.sent("DISCARD")]
        self.assertEqual(sum(counts), 49)
        self.assertLess(len(counts), 10)


class WithARouter(test_clients.TestCase):
    @staticmethod
    def refuse_some(seen):
        def handler(envelope):
            seen.append(envelope.data)
            if envelope.data % 700 == 699:
                raise JetwayError("odd", "this one")
        return handler

    @on_a_loop
    async def test_a_flush_names_the_message_that_has_failed_in_a_loop(self):
        seen = []
        async with self.client() as service, self.client() as sender:
            await service.serve("work", self.refuse_some(seen))
            for first in (0, 700):
                for number in range(first, first + 700):
                    await sender.send("work", number)
                with self.assertRaises(JetwayError) as raised:
                    await sender.flush(handled=True)
                self.assertEqual(raised.exception.envelopes[0].data, first + 699)
        self.assertEqual(seen, list(range(1400)))

    def test_the_same_in_the_blocking_client_with_two_destinations(self):
        seen = {"left": [], "right": []}
        with self.client(blocking.Client) as service, self.client(blocking.Client) as sender:
            for name, numbers in seen.items():
                service.serve(name, self.refuse_some(numbers))
            for number in range(1000):
                sender.send("left" if number % 10 < 7 else "right", number)
            with self.assertRaises(JetwayError) as raised:
                sender.flush(handled=True)
        self.assertEqual((raised.exception.destination, raised.exception.envelopes[0].data), ("right", 699))
        self.assertEqual(seen, {"left": [one for one in range(1000) if one % 10 < 7],
                                "right": [one for one in range(1000) if one % 10 >= 7]})

    def test_a_borrower_that_has_written_a_part_waits_for_the_rest(self):
        seen, large = [], bytes(4 << 20)
        with self.client(blocking.Client) as service, self.client(blocking.Client) as sender:
            service.serve("work", lambda envelope: seen.append(envelope.data))
            sent = []

            def send_until_a_series_has_begun():
                while not (sender._lending and (lease := sender._lending.for_callers) and lease.uses > 2):
                    sender.send("work", len(sent))
                    sent.append(len(sent))
                return lease
            waiter = None
            while waiter is None or waiter.call is None:
                waiter = send_until_a_series_has_begun().waiter
                sender.send("work", large)
                sent.append(large)
            self.assertFalse(waiter.call.open)
            send_until_a_series_has_begun()
            sender.flush(handled=True)
        self.assertTrue(seen == sent)

    @on_a_loop
    async def test_two_names_with_backlogs_let_a_woken_task_run_first(self):
        queue, is_sent, seen = asyncio.Queue(2), asyncio.Event(), {"left": [], "right": []}

        async def handler(envelope):
            await is_sent.wait()
            self.assertIsNone(mark.get())
            mark.set(envelope.data)
            seen[envelope.destination.partition("@")[0]].append(envelope.data)
            if envelope.data % 5 == 0:
                queue.put_nowait(None)

        async def consume():
            for _ in range(400):
                await queue.get()
        async with self.client() as service, self.client() as sender:
            for name in seen:
                await service.serve(name, handler)
                await sender.send_many(name, range(1000))
            await sender.request("echo")
            is_sent.set()
            await asyncio.gather(consume(), sender.flush(handled=True))
        self.assertEqual(seen, dict.fromkeys(seen, list(range(1000))))
