"""The blocking client in tight loops, where its callers and its handler's thread use the socket themselves."""

import os
import signal
import sys
import threading
import unittest
from unittest import mock

from tests.fixtures.harness import World, until
from jetway import Reply, blocking
from jetway.blocking import JetwayError


class Leases(unittest.TestCase):
    def setUp(self):
        world = World()
        self.addCleanup(world.close)
        (router,) = world.routers(world.write("one.yml", "machines: {a: {}}"), ["a"])
        self.service, self.caller = (blocking.Client(str(router.socket), timeout=30) for _ in range(2))
        self.addCleanup(self.service.close)
        self.addCleanup(self.caller.close)
        self.borrowed = []  # for each envelope: whether the handler's thread has read it itself
        self.threads = set()

    def serve(self, handler):
        def noting(envelope):
            self.borrowed.append(sys._getframe(1).f_globals["__name__"] == "jetway.lease")
            self.threads.add(threading.get_ident())
            return None if envelope.data == "warm" else handler(envelope)
        self.service.serve("s", noting)

    def warm_up(self):
        """Asks until both ends have borrowed their sockets for a while."""
        for _ in range(100_000):
            self.caller.request("s", "warm")
            lease = self.caller._lending.for_callers
            if lease is not None and lease.uses > 10 and all(self.borrowed[-10:]):
                return
        self.fail("no socket was lent")

    def test_an_id_fits_32_bits_and_the_call_id_has_more(self):
        self.serve(lambda envelope: [envelope.id, envelope.call_id])
        answers = [self.caller.request("s").data]
        self.warm_up()
        answers.append(self.caller.request("s").data)
        offset = self.caller._client._engine.core.key_offset
        for number, call_id in answers:
            self.assertLess(number, 1 << 32)
            self.assertEqual(call_id, f"{self.caller.address}-{offset + number}")

    def test_results_of_all_kinds_come_through(self):
        def handler(envelope):
            kind = envelope.data
            if kind == "raise":
                raise JetwayError("no-stock", "none left")
            results = {"reply": Reply(1, {"a": "b"}), "unpackable": object(), "huge": bytes(17 << 20)}
            return self.service.request("echo", 2).data if kind == "nested" else results.get(kind, kind)
        self.serve(handler)
        large = os.urandom(3 << 20)
        for data, expected in (("reply", 1), ("nested", 2), (large, large), (None, None)):
            self.warm_up()
            self.assertEqual(self.caller.request("s", data).data, expected)
        for data, code in (("raise", "no-stock"), ("unpackable", "failed"), ("huge", "failed"),
                           (bytes(17 << 20), "too-large")):
            self.warm_up()
            with self.assertRaises(JetwayError) as raised:
                self.caller.request("s", data)
            self.assertEqual(raised.exception.code, code)
        self.assertEqual(len(self.threads), 1)

    def test_a_large_answer_to_a_small_request(self):
        self.serve(lambda envelope: bytes(envelope.data))
        self.warm_up()
        self.assertEqual(self.caller.request("s", 8 << 20).data, bytes(8 << 20))

    def test_messages_and_requests_of_several_threads_keep_their_order(self):
        seen = {0: [], 1: [], 2: []}
        self.serve(lambda envelope: seen[envelope.data[0]].append(envelope.data[1]))
        self.warm_up()

        def talk(who):
            for number in range(1500):
                (self.caller.request if number % 3 == 2 else self.caller.send)("s", [who, number])
        others = [threading.Thread(target=talk, args=(who,)) for who in (1, 2)]
        talk(0)
        for thread in others:
            thread.start()
        for thread in others:
            thread.join()
        self.assertEqual(seen, dict.fromkeys(seen, list(range(1500))))

    def test_a_slow_handler_gets_a_timeout_and_an_interrupt_cancels(self):
        outcomes = []
        ended = threading.Semaphore(0)

        def handler(envelope):
            if envelope.data == "slow":
                return ended.acquire(timeout=30)
            signal.pthread_kill(threading.main_thread().ident, signal.SIGINT)
            outcomes.append(envelope.cancelled.wait(20))
            ended.release()
        self.addCleanup(signal.signal, signal.SIGINT, signal.signal(signal.SIGINT, signal.default_int_handler))
        self.serve(handler)
        self.warm_up()
        with self.assertRaises(KeyboardInterrupt):
            self.caller.request("s", "interrupt")
        self.assertTrue(ended.acquire(timeout=30))
        self.assertEqual(outcomes, [True])
        self.warm_up()
        with self.assertRaises(JetwayError) as raised:
            self.caller.request("s", "slow", timeout=0.2)
        ended.release()
        self.assertEqual(raised.exception.code, "timeout")

    def test_a_signal_handler_can_ask_at_any_line_of_a_request(self):
        self.serve(lambda envelope: envelope.data)
        answers = []

        def trace(frame, event, _):
            if frame.f_globals["__name__"] not in ("jetway.lease", "jetway.blocking"):
                return None
            if event == "line":
                answers.append(self.caller.request("s", "inner").data)
            return trace
        self.warm_up()
        sys.settrace(trace)
        try:
            self.assertEqual(self.caller.request("s", "outer").data, "outer")
        finally:
            sys.settrace(None)
        self.assertEqual(set(answers), {"inner"})

    @mock.patch("jetway.services.LONG_WAIT", 3600)  # so that no timer helps
    def test_a_handler_can_close_its_client_which_ends_after_the_answer(self):
        def handler(_):
            self.service.close(3600)
            until(lambda: self.service._client._engine.core._draining, 30, "the drain")
            self.service.request("echo")  # the PONG for its DETACH comes before this answer
            return "bye"
        self.serve(handler)
        self.assertEqual(self.caller.request("s", "close").data, "bye")
        until(lambda: not self.service.address, 20, "its end")

    def test_an_exception_at_any_line_loses_and_doubles_nothing_else(self):
        seen = []
        self.serve(lambda envelope: seen.append(envelope.data) or envelope.data)

        def interrupt_after(lines):
            def trace(frame, event, _):
                nonlocal lines
                if frame.f_globals["__name__"] != "jetway.lease":
                    return None
                lines -= event == "line"
                if lines == 0:
                    raise KeyboardInterrupt
                return trace
            return trace
        interrupted = 0
        for line in range(1, 80):
            self.warm_up()
            sys.settrace(interrupt_after(line))
            try:
                self.assertEqual(self.caller.request("s", line).data, line)
            except KeyboardInterrupt:
                interrupted += 1
            finally:
                sys.settrace(None)
            self.assertEqual(self.caller.request("s", -line).data, -line)
        self.assertGreater(interrupted, 20)
        self.assertEqual(len(seen), len(set(seen)))

    def test_close_waits_for_a_handler_that_has_borrowed_the_socket(self):
        closing = threading.Thread(target=self.service.close)

        def handler(_):
            closing.start()
            with self.assertRaises(JetwayError):
                while True:
                    self.caller.request("s@a", "warm", timeout=0.05)
            return "done"
        self.serve(handler)
        self.warm_up()
        self.assertEqual(self.caller.request("s", "last").data, "done")
        closing.join()
