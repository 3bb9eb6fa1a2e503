"""With a backlog, one task or thread handles several messages. No handler may notice that."""

import asyncio
import contextvars
import threading

import test_clients
from jetway import JetwayError, blocking
from test_clients import TIMEOUT, on_a_loop

COUNT = 3000
mark = contextvars.ContextVar("mark", default=None)


class Backlog(test_clients.TestCase):
    async def work_off(self, handler):
        """The handler gets the numbers below COUNT, which have all been sent before it gets the first one."""
        is_sent = asyncio.Event()

        async def gated(envelope):
            if envelope.data != "gate":
                return await handler(envelope.data)
            mark.set("gate")
            return await is_sent.wait()
        async with self.client() as service, self.client() as sender:
            await service.serve("work", gated)
            await sender.send("work", "gate")
            await sender.request("echo")
            await sender.send_many("work", range(COUNT))
            await sender.request("echo")
            is_sent.set()
            await sender.flush(handled=True)

    @on_a_loop
    async def test_each_handler_has_its_own_context_also_after_a_wait(self):
        seen = []

        async def handler(number):
            before = mark.get()
            mark.set(number)
            if number % 500 == 499:
                await asyncio.sleep(0)
            seen.append((before, mark.get()))
        await self.work_off(handler)
        self.assertEqual(seen, [(None, number) for number in range(COUNT)])

    @on_a_loop
    async def test_cancelling_the_task_of_an_earlier_handler_hits_no_later_one(self):
        kept, finished = [], []

        async def handler(number):
            if number % 100 == 50:
                kept.append(asyncio.current_task())
            elif number % 100 == 51:
                self.assertIsNot(kept[-1], asyncio.current_task())
                kept[-1].cancel()
                await asyncio.sleep(0)
            elif number % 100 == 70:
                asyncio.current_task().cancel()
            elif number % 100 == 71:
                await asyncio.sleep(0)
            finished.append(number)
        await self.work_off(handler)
        self.assertEqual(finished, list(range(COUNT)))

    @on_a_loop
    async def test_a_task_that_a_handler_wakes_runs_before_the_next_handler(self):
        queue, seen = asyncio.Queue(2), []

        async def handler(number):
            queue.put_nowait(number)

        async def consume():
            while len(seen) < COUNT:
                seen.append(await queue.get())
        await asyncio.gather(consume(), self.work_off(handler))
        self.assertEqual(seen, list(range(COUNT)))

    @on_a_loop
    async def test_an_exception_fails_only_its_own_message(self):
        seen = []

        async def handler(number):
            seen.append(number)
            if number == 1234:
                raise JetwayError("odd", "this one")
        with self.assertRaises(JetwayError) as raised:
            await self.work_off(handler)
        self.assertEqual((raised.exception.code, raised.exception.envelopes[0].data), ("odd", 1234))
        self.assertEqual(seen, list(range(COUNT)))

    def test_a_thread_that_is_stuck_delays_no_other_name_and_no_report(self):
        is_sent, may_go_on, seen = threading.Event(), threading.Event(), []

        def handler(envelope):
            self.assertTrue({0: is_sent, COUNT: may_go_on}.get(envelope.data, is_sent).wait(TIMEOUT))
            seen.append(envelope.data)
        with (self.client(blocking.Client) as service, self.client(blocking.Client) as first,
              self.client(blocking.Client) as second):
            service.serve("work", handler)
            service.serve("other", lambda _: "free")
            first.send_many("work", range(COUNT))
            first.request("other")
            second.send_many("work", [COUNT, COUNT + 1])
            second.request("other")
            is_sent.set()
            first.flush(handled=True)
            self.assertEqual(first.request("other").data, "free")
            may_go_on.set()
            second.flush(handled=True)
        self.assertEqual(seen, list(range(COUNT + 2)))

    @on_a_loop
    async def test_long_and_short_messages_keep_their_order_and_their_types(self):
        items, seen = [bytes([n]) * size for n, size in enumerate([1, 3_000_000, 2, 65_537, 65_536, 3] * 3)], []

        async def handler(envelope):
            seen.append(envelope.data)
        async with self.client() as service, self.client() as sender:
            await service.serve("work", handler)
            for item in items:
                await sender.send("work", item)
            await sender.flush(handled=True)
        self.assertTrue(seen == items and {type(item) for item in seen} == {bytes})
