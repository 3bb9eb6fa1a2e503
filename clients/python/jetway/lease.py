"""Lets one thread of the blocking client use the socket itself, which saves two thread switches for each message.

The engine lends its socket while the core has nothing under way. The borrower handles only the simplest case, and
never changes the core. When the lease ends, the engine adopts whatever is half done. So a signal handler or an
exception can interrupt the borrower anywhere.
"""

from __future__ import annotations

import operator
import os
import select
import threading
import time
from collections.abc import Callable
from functools import partial
from itertools import compress
from types import AsyncGeneratorType, GeneratorType
from typing import Any

from . import forks, trace
from .messages import (AFTER_LENGTH, CALL_KEY, ENVELOPE, HEADER, SETTLES, Envelope, Reply, UnreadableData, head_of,
                       pack_data, read_envelope, trace_of)
from .protocol import Protocol
from .records import ANSWER, REQUEST, SEND, Call, Service, answer_fields, as_message, origin_of, wants_answer
from .series import Series
from .session import Written
from .values import new_packer

POLL_TIMEOUT_MS = 2  # then a caller gives the socket back, and a handler's thread checks whether its lease has ended
BATCH_TIMEOUT = 0.01  # a lease ends if the envelopes of one read take longer: a PING or CANCEL may wait
READ_SIZE = 64 << 10

_call = getattr(operator, "call", operator.methodcaller("__call__"))


class Exchange:
    """What a borrower has begun."""

    __slots__ = ("call", "frame", "written", "received", "envelope", "began")

    def __init__(self, call: Call | None = None, frame: bytes = b"") -> None:
        self.call = call
        self.frame = frame
        self.written: list[int] = []  # how many bytes of `frame`, once it is known
        self.received: list[bytes] = []  # nobody has handled them
        self.envelope: Envelope | None = None  # its handler runs
        self.began = 0.0


class Lease:
    def __init__(self, core: Protocol, descriptor: int, waiter: Any) -> None:
        self.waiter = waiter  # for a message of which send() has written only a part
        self.uses = 0
        self.queue_time = self.handler_time = 0.0  # of the jobs among them
        self._handler_began = 0.0
        self._core = core
        self._descriptor = descriptor
        self._pack: Callable[[Any], bytes] = new_packer()
        self._poller = select.poll()
        self._poller.register(descriptor, select.POLLIN)
        self._permit = [True]  # empty once the lease has ended
        self._socket_lock = threading.Lock()
        self._borrower = threading.Lock()
        self._exchanges: list[Exchange] = []  # at most one; whoever pops it finishes it
        self._envelopes_left, self._bytes_left = core.session.room  # then the engine must send a PING
        self._begun: list[tuple[list[int], Written | Series]] = []  # for the session, with the results of its writes
        self._series: Series | None = None  # the last of these
        self._written: list[int] = []  # its results
        self._last = b"", 0.0  # the frame and the deadline of its last message

    def end(self) -> Exchange | None:
        """For the engine: gives the session what was written. The borrower doesn't touch the socket afterwards."""
        with self._socket_lock:
            self._permit.clear()
            exchange = self._claim()
        session = self._core.session
        for results, sent in self._begun:
            if not results:
                continue
            if not isinstance(sent, Series):
                session.keep(sent)
                continue
            item = sent.items[len(results) - 1]
            length = len(sent.head) + len(item)
            is_cut = results[-1] < 4 + length
            sent.give_to(session, len(results) - is_cut)
            if is_cut:
                frame, deadline = self._last
                call = sent.own_call(self._core.next_number(), item, deadline, self.waiter)
                session.keep((call, item, length))
                exchange = Exchange(call, frame)
                exchange.written = results[-1:]
        return exchange

    def send(self, destination: str, data: Any, timeout: float) -> bool | None:
        """Writes a message that has only data. Returns None if nothing was written.

        After False, have the lease ended: the engine then writes the rest, and tells `waiter`.
        """
        if self._envelopes_left <= 0 or self._bytes_left <= 0 or not self._borrower.acquire(False):
            return None
        series = self._series
        if series is None or series.destination != destination:
            series = self._series = Series(destination, self._core.next_number(), self._pack)
            self._written = []
            self._begun.append((self._written, series))
        item, written = pack_data(self._pack, data), self._written
        length = len(series.head) + len(item)
        if self._poller.poll(0):
            self._hand_over_input()
            return None
        if length > self._core.max_frame:
            return None
        frame = length.to_bytes(4, "big") + series.head + item
        self._last = frame, time.monotonic() + timeout
        self._envelopes_left -= 1
        self._bytes_left -= length
        series.items.append(item)
        self._use_socket(os.write, frame, written)
        if len(written) < len(series.items):
            return None
        if written[-1] < len(frame):
            return False
        self.uses += 1
        self._borrower.release()
        return True

    def call(self, kind: str, fields: dict[str, Any], data: Any, timeout: float, waiter: Any) -> Call | None:
        """Sends, and for a request reads the answer. Returns None if nothing was written.

        If the call is still open, have the lease ended: the engine then finishes the call for `waiter`.
        """
        if self._is_ping_due() or not self._borrower.acquire(False):
            return None
        # Only success releases `_borrower`, since the socket may be in any state otherwise.
        number = self._core.next_number()
        if kind is REQUEST:
            fields.update(id=number, timeoutMs=max(1, int(timeout * 1000)))
        if "id" in fields or "replyTo" in fields:
            fields[CALL_KEY] = self._core.key_offset + number
        packed = pack_data(self._pack, data)
        call = Call(kind, number, fields["destination"], fields, packed, time.monotonic() + timeout, waiter)
        settles = kind is SEND and as_message(call).mark
        frame = self._frame(fields, packed, SETTLES if settles else 0)
        if self._poller.poll(0):
            self._hand_over_input()
            return None
        if not frame:
            return None
        exchange = Exchange(call, frame)
        self._exchanges.append(exchange)
        asks = kind is REQUEST
        self._keep(exchange.written, (number if asks else call, b"" if asks else packed, len(frame)))
        self._use_socket(os.write, frame, exchange.written)
        if not exchange.written:
            return None
        answer = None
        if exchange.written[0] < len(frame) or (kind is not SEND and (answer := self._read_answer(exchange)) is None):
            return call
        if self._claim() is not None:
            call.open, call.result, call.error = False, answer, answer.error if answer else None
            self.uses += 1
            self._borrower.release()
        return call

    def serve(self, service: Service) -> tuple[Any, BaseException | None] | None:
        """Runs a handler for one envelope after the other. Returns what came of it, if that isn't answered."""
        source = self._core.address_of(service)
        exchange = Exchange()
        self._exchanges.append(exchange)
        while (envelope := self._next_job(exchange, service)) is not None:
            trace.enter(trace_of(envelope))
            try:
                with forks.ChildExits():
                    result = service.handler.function(envelope)
            except BaseException as error:
                return None, error
            if not self._answer(exchange, envelope, service, source, result):
                return result, None
        return None

    def _keep(self, result: list[int], envelope: Written) -> None:
        self._series = None
        self._begun.append((result, envelope))
        self._envelopes_left -= 1
        self._bytes_left -= envelope[2]

    def _hand_over_input(self) -> None:
        """The router may have said HOLD or GOODBYE. Unless the engine has read that, it would lend the socket again."""
        self._exchanges.append(exchange := Exchange())
        self._use_socket(os.read, READ_SIZE, exchange.received)

    def _is_ping_due(self) -> bool:
        return self._envelopes_left <= 0 or self._bytes_left <= 0

    def _claim(self) -> Exchange | None:
        try:
            return self._exchanges.pop()
        except IndexError:
            return None

    def _use_socket(self, function: Callable[[int, Any], Any], argument: Any, results: list[Any]) -> None:
        """Appends function(descriptor, argument) to `results`, unless the lease has ended or the socket fails.

        Python runs signal handlers only between bytecodes. These three steps have none between them.
        """
        use = partial(results.extend, map(function, (self._descriptor,), compress((argument,), self._permit)))
        steps: list[object] = []
        try:
            steps.extend(map(_call, (self._socket_lock.acquire, use, self._socket_lock.release)))
        except OSError:
            if len(steps) != 1:  # a signal handler has raised it
                raise
            self._socket_lock.release()

    def _frame(self, fields: dict[str, Any], packed: bytes, flags: int = 0) -> bytes:
        """Empty if the router wouldn't take it."""
        head = head_of(self._pack, fields)
        length = AFTER_LENGTH + len(head) + len(packed)
        if length > self._core.max_frame:
            return b""
        return b"".join((HEADER.pack(length, ENVELOPE, flags, 0, 0), head, packed))

    def _read_answer(self, exchange: Exchange) -> Envelope | None:
        if self._poller.poll(POLL_TIMEOUT_MS):
            self._use_socket(os.read, READ_SIZE, exchange.received)
        frames = _split_envelopes(exchange.received[0]) if exchange.received else []
        answer = _envelope_of(frames[0], 0.0) if len(frames) == 1 else None
        if answer is None or exchange.call is None or answer.destination != self._core.address:
            return None
        return answer if type(answer.in_reply_to) is int and answer.in_reply_to == exchange.call.number else None

    # Handlers run in threads that get no signals.

    def _next_job(self, exchange: Exchange, service: Service) -> Envelope | None:
        while self._permit and not exchange.received and not self._poller.poll(POLL_TIMEOUT_MS):
            pass  # the engine ends a lease that stays unused
        with self._socket_lock:
            if not self._permit:
                return None
            now = time.monotonic()
            if not exchange.received:
                try:
                    data = os.read(self._descriptor, READ_SIZE)
                except OSError:
                    return None
                exchange.began = now
                frames = _split_envelopes(data)
                exchange.received.extend(frames or [data])
                if not frames:
                    return None
            envelope = _envelope_of(exchange.received[0], exchange.began)
            is_stale = now - exchange.began > BATCH_TIMEOUT
            if is_stale or envelope is None or not self._core.is_plain_job(envelope, service, now):
                return None
            del exchange.received[0]
            exchange.envelope, self._handler_began = envelope, now
            return envelope

    def _answer(self, exchange: Exchange, envelope: Envelope, service: Service, source: str, result: Any) -> bool:
        if isinstance(result, (Reply, GeneratorType, AsyncGeneratorType)) or hasattr(result, "__await__"):
            return False
        frame = b""
        if wants_answer(envelope):
            fields = answer_fields(envelope)
            fields["source"] = source
            try:
                packed = self._pack(result)
                frame = self._frame(fields, packed)
            except Exception:  # the core says what is wrong
                return False
            if not frame:
                return False
        with self._socket_lock:
            if not self._permit:
                return False
            try:
                written = os.write(self._descriptor, frame) if frame else 0
            except OSError:
                return False
            exchange.envelope = None
            self.uses += 1
            self.queue_time += self._handler_began - exchange.began
            self.handler_time += time.monotonic() - self._handler_began
            if frame:
                answer = Call(ANSWER, 0, fields["destination"], fields, packed, 0.0, service)
                answer.origin = origin_of(envelope, service, exchange.began)
                self._keep([written], (answer, packed, len(frame)))
            if written < len(frame):
                exchange.frame, exchange.written = frame, [written]
            if exchange.written or self._is_ping_due():
                self._permit.clear()
        return True


def _split_envelopes(data: bytes) -> list[bytes]:
    """The frames in these bytes, if all are whole envelopes, and the router wants no report on any."""
    frames, at = [], 0
    while at + HEADER.size < len(data):
        length, kind, flags, _, pin = HEADER.unpack_from(data, at)
        if kind != ENVELOPE or flags & SETTLES or pin != 0 or length <= AFTER_LENGTH:
            return []
        frames.append(data[at:at + 4 + length])
        at += 4 + length
    return frames if at == len(data) else []


def _envelope_of(frame: bytes, now: float) -> Envelope | None:
    try:
        return read_envelope(frame[HEADER.size:], HEADER.unpack_from(frame)[2], now)
    except (UnreadableData, ValueError):
        return None
