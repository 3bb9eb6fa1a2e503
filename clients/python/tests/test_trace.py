"""Trace context in tasks, threads and leases. clients/conformance tests the rest."""

import asyncio
import queue
import sys
import threading
import unittest

from tests.fixtures.harness import World
from jetway import Client, Reply, blocking

TIMEOUT = 30
A = {"traceparent": "a", "tracestate": "k=v"}
B = {"traceparent": "b"}


class Mesh:
    """The service `spy` answers with the headers that it got."""

    def setUp(self):
        world = World()
        self.addCleanup(world.close)
        (router,) = world.routers(world.write("one.yml", "machines: {a: {}}"), ["a"])
        self.socket = str(router.socket)
        self.blocking().serve("spy", lambda envelope: envelope.headers)

    def blocking(self, **options):
        client = blocking.Client(self.socket, timeout=TIMEOUT, **options)
        self.addCleanup(client.close)
        return client


class Asyncio(Mesh, unittest.IsolatedAsyncioTestCase):
    def client(self, **options):
        client = Client(self.socket, timeout=TIMEOUT, **options)
        self.addAsyncCleanup(client.close)
        return client

    async def test_concurrent_handlers_and_their_tasks_keep_their_own_context(self):
        service, other, caller = self.client(), self.client(), self.client()
        begun, all_begun = [], asyncio.Event()

        async def handler(envelope):
            begun.append(envelope)
            if len(begun) == 3:
                all_begun.set()
            await all_begun.wait()
            return (await asyncio.create_task(other.request("spy"))).data

        await service.serve("front", handler, concurrency=3)
        answers = await asyncio.gather(*(caller.request("front", headers=headers) for headers in (A, {}, B)))
        self.assertEqual([answer.data for answer in answers], [A, {}, B])

    async def test_a_generator_passes_it_on(self):
        service, caller = self.client(), self.client()

        async def handler(_):
            yield (await service.request("spy")).data

        await service.serve("front", handler)
        for headers in (A, {}):
            self.assertEqual([part async for part in caller.stream("front", headers=headers)], [headers])

    async def test_a_client_that_a_handler_starts_does_not_keep_it(self):
        in_callback = asyncio.get_running_loop().create_future()

        async def on_connect(_):
            in_callback.set_result((await inner.request("spy")).data)

        async def ask(_):
            return (await inner.request("spy")).data

        async def handler(envelope):
            await inner.serve("inner", ask)
            return await ask(envelope)

        service, caller, inner = self.client(), self.client(), self.client(on_connect=on_connect)
        await service.serve("front", handler)
        self.assertEqual((await caller.request("front", headers=A)).data, A)
        self.assertEqual(await asyncio.wait_for(in_callback, TIMEOUT), {})
        self.assertEqual((await caller.request("inner")).data, {})


class Blocking(Mesh, unittest.TestCase):
    def test_borrowed_sockets_carry_it_and_keep_none(self):
        service, other, caller = self.blocking(), self.blocking(), self.blocking()
        borrowed = []  # the contexts that came while both sockets were lent

        def handler(envelope):
            is_borrowed = sys._getframe(1).f_globals["__name__"] == "jetway.lease"
            if is_borrowed and other._lending and other._lending.for_callers:
                borrowed.append(envelope.headers)
            return other.request("spy").data

        service.serve("front", handler)
        for _ in range(10_000):
            for headers in (A, {}, B):
                answer = caller.request("front", headers=headers)
                self.assertEqual((answer.data, answer.headers), (headers, headers))
            if all(borrowed.count(headers) >= 5 for headers in (A, {}, B)):
                return
        self.fail("no socket was lent")

    def test_threads_that_share_a_client_keep_their_own_context(self):
        service, caller = self.blocking(), self.blocking()
        all_begun, seen = threading.Barrier(3), queue.SimpleQueue()

        def handler(envelope):
            all_begun.wait(TIMEOUT)
            seen.put((envelope.data, service.request("spy").data))

        service.serve("front", handler, concurrency=3)
        for number, headers in enumerate((A, {}, B)):
            caller.send("front", number, headers=headers)
        self.assertEqual(dict(seen.get(timeout=TIMEOUT) for _ in range(3)), {0: A, 1: {}, 2: B})

    def test_a_generator_passes_it_on(self):
        service, caller = self.blocking(), self.blocking()

        def handler(_):
            yield service.request("spy").data
            yield from service.stream("spy")

        service.serve("front", handler)
        self.assertEqual(list(caller.stream("front", headers=A)), [A, A])
        self.assertEqual(list(caller.stream("front")), [{}, {}])

    def test_the_programs_headers_stay_its_own(self):
        service, own = self.blocking(), {"frame": "7"}

        def handler(envelope):
            envelope.headers.clear()
            return Reply(service.request("spy", headers=own).data, own)

        service.serve("front", handler)
        answer = self.blocking().request("front", headers=A)
        self.assertEqual((answer.data, answer.headers), ({**A, "frame": "7"}, {**A, "frame": "7"}))
        self.assertEqual(own, {"frame": "7"})


if __name__ == "__main__":
    unittest.main()
