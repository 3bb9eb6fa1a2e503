"""The worker's side of a map: runs an ordinary handler for each item of one streamed call."""

from __future__ import annotations

import asyncio
import contextlib
import inspect
import time
from collections import deque
from collections.abc import Callable, Iterator
from typing import Any

import msgpack

from . import streams
from .channel import PIECE_SIZE
from .engine import Engine
from .items import ERROR, Encoder, Item, ItemChannel, SilentPeerError, decode, size_of, straggler_time
from .map_rule import FAILURES_IN_ROW_MAX
from .messages import MAP_HEADER, Envelope, ItemKey, JetwayError, Reply, cancellation_of, error_fields
from .protocol import Job
from .tasks import start_task

FLUSH_INTERVAL = 0.02  # results don't wait longer for those after them
WORK_TIME_MAX = 15.0  # then a call gives its backlog back, and idle workers and other callers get their turn
RENEW_INTERVAL = 0.4
RENEW_INTERVAL_MIN = 0.05
SILENCE_TIMEOUT = 15.0  # then a call loses its slot
SUSPENDED_PAUSE = 5.0  # so long, the other calls of its caller are refused
PARKED_TIMEOUT = 3600.0


class _Memory:
    """Of one service, between calls."""

    def __init__(self) -> None:
        self.failures_in_row = 0
        self.last_item_time: dict[str, float] = {}  # only of the latest map
        self.suspended_callers: set[str] = set()
        self._parked: dict[ItemChannel, asyncio.Task[None]] = {}

    def park(self, channel: ItemChannel, count_max: int) -> None:
        """Ends a call without a slot, so that its caller still gets the results when it wakes up."""
        async def end() -> None:
            timer = asyncio.get_running_loop().call_later(PARKED_TIMEOUT, channel.close)
            try:
                with contextlib.suppress(JetwayError):
                    await channel.flush()
                    channel.end()
                    await channel.finish()
            finally:
                timer.cancel()
                channel.close()
                del self._parked[channel]

        self._parked[channel] = start_task(asyncio.get_running_loop(), end())
        for oldest in list(self._parked)[:-count_max]:
            oldest.close()


async def answer(engine: Engine, job: Job, run: Any, error_of: Callable[[BaseException], JetwayError],
                 cancel: Callable[[], None]) -> None:
    """Answers any streamed call. Raises the JetwayError that its request must be answered with."""
    if MAP_HEADER not in job.envelope.headers:
        await streams.answer(engine, job.envelope, run, error_of, cancel)
        return
    envelope: Any = job.envelope
    memory = job.service.maps = job.service.maps or _Memory()
    if envelope.source in memory.suspended_callers:
        raise JetwayError("cancelled", "an earlier call of this map has brought no item")
    cancellation_of(envelope).deadline = None  # it was for the beginning
    deadline = time.monotonic() + streams.JOIN_TIMEOUT
    channel = await streams.open_channel(engine, {"connect": envelope._ticket}, "cancelled", deadline, ItemChannel)
    assert isinstance(channel, ItemChannel)
    envelope._parts = ()
    items, is_parked = _Items(engine, job, channel, error_of), False
    try:
        channel.greet(engine.core.address or "restarting", memory.failures_in_row >= FAILURES_IN_ROW_MAX)
        channel.on_broken = cancel
        await items.serve()
        channel.end()
        channel.on_broken = lambda: None
        with contextlib.suppress(JetwayError, asyncio.CancelledError):
            await channel.finish()
    except SilentPeerError:
        is_parked = True
        memory.park(channel, 4 * job.service.concurrency)
        if not channel.filled_at:
            memory.suspended_callers.add(envelope.source)
            engine.loop.call_later(SUSPENDED_PAUSE, memory.suspended_callers.discard, envelope.source)
    finally:
        items.timer.cancel()
        channel.on_broken = lambda: None
        if not is_parked:
            channel.close()
    if items.failure is not None:
        raise items.failure


class _Items:
    def __init__(self, engine: Engine, job: Job, channel: ItemChannel,
                 error_of: Callable[[BaseException], JetwayError]) -> None:
        self._engine, self._job, self._channel, self._error_of = engine, job, channel, error_of
        self._memory: _Memory = job.service.maps
        self._is_working = False
        self._renewed_at, self._worked_at = job.arrived, time.monotonic()
        self.timer = engine.loop.call_later(RENEW_INTERVAL, self._watch)
        self._headers = {name: value for name, value in job.envelope.headers.items() if name != MAP_HEADER}
        self._cancelled = cancellation_of(job.envelope)
        self._encode = Encoder(copies=False).encode
        self._waiting: deque[Item] = deque()
        self._attempt = 1
        self._map, self._is_duplicate = "", False
        self._indexes: Iterator[int] = iter(())
        # The router judges its worker by this: one success is enough.
        self.failure: JetwayError | None = JetwayError("cancelled", "no item has come")

    def _renew(self) -> None:
        if time.monotonic() >= self._renewed_at + RENEW_INTERVAL_MIN:
            self._renewed_at = time.monotonic()
            self._engine.core.renew(self._job)
            self._engine.proceed()

    def _watch(self) -> None:
        self.timer = self._engine.loop.call_later(RENEW_INTERVAL, self._watch)
        if not self._is_working:
            self._renew()
            if time.monotonic() >= max(self._worked_at, self._channel.moved_at) + SILENCE_TIMEOUT:
                self._channel.stop_waiting()

    async def serve(self) -> None:
        channel, work_time = self._channel, 0.0
        while True:
            if not self._waiting:
                message = await channel.receive()
                if message is None:
                    break
                if not message.get("items"):
                    continue
                self._waiting.extend(message.pop("items"))
                self._attempt = message.get("attempt", 1)
                self._is_duplicate = self._attempt > 1 or message.get("again") is True
                self._map, self._indexes = str(message.get("map", "")), iter(message.get("indexes", ()))
            began = time.monotonic()
            if self._engine.core.is_draining or self._cancelled:
                break
            self._renew()
            self._is_working, last_item_time = True, self._memory.last_item_time.get(self._map, 0.0)
            on_loop = self._job.service.handler.on_loop
            outcomes = self._run_some(None) if on_loop else await self._engine.in_thread(self._run_some)
            results = [one if type(one) is list else await self._settle(one) for one in outcomes]
            self._is_working, self._worked_at = False, time.monotonic()
            self._renew()
            seconds = self._worked_at - began
            self._memory.last_item_time = {self._map: seconds}
            work_time += seconds
            await channel.send(results, seconds=seconds)
            del outcomes, results  # they may be large
            if self._gives_back(seconds, last_item_time, work_time):
                break

    def _gives_back(self, seconds: float, last_item_time: float, work_time: float) -> bool:
        """A single item was sent ahead on purpose. With more, the caller has expected short ones."""
        channel = self._channel
        waiting = len(self._waiting) + channel.unread_items
        if channel.is_receiving or not waiting:
            return False
        if waiting == 1:
            return seconds >= straggler_time(last_item_time, channel.transfer_time)
        return seconds >= straggler_time(0, channel.transfer_time) or (
            work_time >= WORK_TIME_MAX and seconds > 4 * channel.transfer_time)

    def _run_some(self, _: None) -> list[Any]:
        """Returns items. The last outcome may be an exception or an awaitable instead."""
        asked, handle = self._job.envelope, self._job.service.handler.function
        outcomes: list[Any] = []
        until, size = time.monotonic() + FLUSH_INTERVAL, 0
        while self._waiting:
            key = ItemKey(self._map, next(self._indexes, None))
            try:
                if self._waiting[0][0] == ERROR:  # the channel has refused it
                    raise JetwayError(**decode(self._waiting.popleft()))
                envelope: Any = Envelope(asked.source, asked.destination, "", asked.id, None, dict(self._headers),
                                         decode(self._waiting.popleft()), None, self._is_duplicate)
                envelope._cancelled, envelope._attempt, envelope._call = self._cancelled, self._attempt, key
                result = handle(envelope)
                if hasattr(type(result), "__await__"):
                    return [*outcomes, result]
                item = self._item_of(result)
            except Exception as error:
                return [*outcomes, error]
            outcomes.append(item)
            size += size_of(item)
            if size >= PIECE_SIZE or time.monotonic() >= until:
                break
            item[2:] = map(bytes, item[2:])  # the handler may use its array again
        return outcomes

    def _item_of(self, result: Any) -> Item:
        if inspect.isgenerator(result) or inspect.isasyncgen(result):
            raise JetwayError("unsupported", f"{self._job.service.name} answers in parts: use a streamed call")
        item = self._encode(result.data if type(result) is Reply else result)
        self.failure, self._memory.failures_in_row = None, 0
        return item

    async def _settle(self, outcome: Any) -> Item:
        try:
            if not isinstance(outcome, Exception):
                return self._item_of(await outcome)
        except Exception as error:
            outcome = error
        failure = self._error_of(outcome)
        self.failure = self.failure and failure
        if not self._cancelled:
            self._memory.failures_in_row = self._memory.failures_in_row + 1 if failure.code == "failed" else 0
        return [ERROR, msgpack.packb(error_fields(failure))]
