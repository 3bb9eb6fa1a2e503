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
from .items import ERROR, Encoder, Item, ItemChannel, decode, size_of
from .messages import MAP_HEADER, Envelope, ItemKey, JetwayError, Reply, cancellation_of, error_fields
from .protocol import Job

FLUSH_INTERVAL = 0.02  # results don't wait longer for those after them
# After an item that took so long, the worker gives the others back. Idle workers and other callers then get their turn.
SLOW_ITEM = 2.0
CALL_TIME_MAX = 15.0


async def answer(engine: Engine, job: Job, run: Any, error_of: Callable[[BaseException], JetwayError],
                 cancel: Callable[[], None]) -> None:
    """Answers any streamed call. Raises the JetwayError that its request must be answered with."""
    if MAP_HEADER not in job.envelope.headers:
        await streams.answer(engine, job.envelope, run, error_of, cancel)
        return
    envelope: Any = job.envelope
    cancellation_of(envelope).deadline = None  # it was for the beginning
    deadline = engine.loop.time() + streams.JOIN_TIMEOUT
    channel = await streams.open_channel(engine, {"connect": envelope._ticket}, "cancelled", deadline, ItemChannel)
    assert isinstance(channel, ItemChannel)
    envelope._parts = ()
    try:
        channel.greet(engine.core.address or "restarting")
        channel.on_broken = cancel
        failure = await _Items(engine, job, error_of).serve(channel)
        channel.end()
        channel.on_broken = lambda: None
        with contextlib.suppress(JetwayError, asyncio.CancelledError):
            await channel.finish()
        if failure is not None:
            raise failure
    finally:
        channel.close()


class _Items:
    def __init__(self, engine: Engine, job: Job, error_of: Callable[[BaseException], JetwayError]) -> None:
        self._engine, self._job, self._error_of = engine, job, error_of
        self._headers = {name: value for name, value in job.envelope.headers.items() if name != MAP_HEADER}
        self._cancelled = cancellation_of(job.envelope)
        self._encode = Encoder(copies=False).encode
        self._waiting: deque[Item] = deque()
        self._attempt = 1
        self._map, self._is_duplicate = "", False
        self._indexes: Iterator[int] = iter(())
        # The router judges its worker by this: one success is enough.
        self._failure: JetwayError | None = JetwayError("cancelled", "no item has come")

    async def serve(self, channel: ItemChannel) -> JetwayError | None:
        ends_at = time.monotonic() + CALL_TIME_MAX
        while True:
            if not self._waiting:
                message = await channel.receive()
                if message is None:
                    break
                self._waiting.extend(message["items"])
                self._attempt = message.get("attempt", 1)
                self._is_duplicate = self._attempt > 1 or message.get("again") is True
                self._map, self._indexes = message.get("map", ""), iter(message.get("indexes", ()))
            began = time.monotonic()
            if self._engine.core.is_draining or self._cancelled:
                break
            on_loop = self._job.service.handler.on_loop
            outcomes = self._run_some(None) if on_loop else await self._engine.in_thread(self._run_some)
            results = [one if type(one) is list else await self._settle(one) for one in outcomes]
            ended = time.monotonic()
            await channel.send(results, seconds=ended - began)
            if ended - began >= SLOW_ITEM or ended >= ends_at:
                break
        return self._failure

    def _run_some(self, _: None) -> list[Any]:
        """Returns items. The last outcome may be an exception or an awaitable instead."""
        asked, handle = self._job.envelope, self._job.service.handler.function
        outcomes: list[Any] = []
        until, size = time.monotonic() + FLUSH_INTERVAL, 0
        while self._waiting:
            key = ItemKey(self._map, next(self._indexes, None))
            try:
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
        self._failure = None
        return item

    async def _settle(self, outcome: Any) -> Item:
        try:
            if not isinstance(outcome, Exception):
                return self._item_of(await outcome)
        except Exception as error:
            outcome = error
        failure = self._error_of(outcome)
        self._failure = self._failure and failure
        return [ERROR, msgpack.packb(error_fields(failure))]
