"""The caller's side of a map (docs/map.md).

A few streamed calls wait in the pool. Each one that gets a slot carries items to its worker for a short time.
"""

from __future__ import annotations

import asyncio
import contextlib
import heapq
import logging
import operator
import os
import time
from collections import deque
from collections.abc import AsyncGenerator, Callable, Generator, Sequence
from dataclasses import dataclass
from typing import Any

from . import streams
from .channel import PIECE_SIZE
from .engine import Engine
from .items import ERROR, Encoder, Item, ItemChannel, decode, size_of
from .messages import MAP_HEADER, JetwayError, _error, as_begun

WINDOW = 4096
WINDOW_BYTES = 512 << 20
CALLS_MAX = 512
LOSSES_MAX = 5
QUEUE_TIMEOUT = 600.0  # then a call is made again
REDIAL_PAUSE = 0.5
RETRY_PAUSE = 2.0  # before an item may return to a machine at which it has failed
PULL_TIME = 0.02  # a slow source must not hold the results back
LEAD_TIME = 0.02  # of the work that a worker has ahead, besides two round trips
LEAD_BYTES = 4 << 20
FINAL_CODES = ("forbidden", "unsupported", "closed", "bad-envelope")
BARE_HINT = "to see why, start the worker with `tracebacks=True`, or with `jetway serve --send-stderr`"


class _Task:
    __slots__ = ("failed_at", "failures", "has_started", "index", "item", "losses", "sent_at", "size")

    def __init__(self, index: int, item: Item) -> None:
        self.index, self.item, self.size, self.losses, self.sent_at = index, item, size_of(item), 0, 0.0
        self.failures: tuple[str, ...] = ()  # their machines
        self.failed_at = 0.0
        self.has_started = False  # a command that is given up returns its item without a loss

    @property
    def attempt(self) -> int:
        return 1 + self.losses + len(self.failures)


@dataclass
class _Pace:
    """Of one worker, in seconds."""
    item_time: float
    round_trip: float


Outcome = tuple[int, Any]  # an index, and an item or a JetwayError


class _Dispatcher:
    """Gets tasks to workers. All its methods belong to the thread of the loop."""

    def __init__(self, engine: Engine, destination: str, headers: dict[str, str] | None, timeout: float | None,
                 retries: int = 0) -> None:
        self.retries = retries
        self.id, self.has_sent = os.urandom(16).hex(), False
        self.engine, self._destination, self._headers, self._timeout = engine, destination, headers or {}, timeout
        self.queue: list[tuple[int, _Task]] = []  # a heap
        self.outcomes: list[Outcome] = []
        self.paces: dict[str, _Pace] = {}
        self.calls: set[_Call] = set()
        self.known_left: int | None = None  # the items that are still in the source
        self.changed = asyncio.Event()
        self._asking: set[asyncio.Task[None]] = set()
        self._joins: deque[float] = deque()
        self._is_interrupted = False
        self._error: BaseException | None = None
        self._served_at, self._has_said_waiting = engine.loop.time(), False

    async def exchange(self, tasks: list[_Task], known_left: int | None, has_more: bool) -> tuple[list[Outcome], int]:
        """Returns outcomes, and how many more tasks it wants."""
        self.known_left = known_left
        if not self.queue:
            self._served_at = self.engine.loop.time()
        for task in tasks:
            heapq.heappush(self.queue, (task.index, task))
        self.proceed()
        await asyncio.sleep(0)
        while True:
            wanted = 4 + len(self._asking) + sum(call.depth for call in self.calls) - len(self.queue)
            if self._error is not None and not self.outcomes:
                raise self._error
            if self.outcomes or (has_more and wanted > 0) or self._is_interrupted:
                self._is_interrupted = False
                outcomes, self.outcomes = self.outcomes, []
                return outcomes, wanted
            self.changed.clear()
            await self.changed.wait()

    def interrupt(self) -> None:
        """Makes exchange() return."""
        self._is_interrupted = True
        self.changed.set()

    def proceed(self) -> None:
        """As many calls wait as have begun in the last second, so another caller's job soon has its turn."""
        for call in self.calls:
            call.wake.set()
        while self._joins and self._joins[0] < self.engine.loop.time() - 1:
            self._joins.popleft()
        wanted = min(len(self.queue), 2 + min(len(self._joins), len(self.calls)), CALLS_MAX - len(self.calls))
        while self._error is None and len(self._asking) - len(self.calls) < wanted:
            self._asking.add(task := self.engine.loop.create_task(self._ask(wanted)))
            task.add_done_callback(self._on_ended)

    def close(self) -> None:
        self._error = self._error or JetwayError("closed", "the map was closed")
        self.changed.set()
        for task in self._asking:
            task.cancel()

    async def finish(self) -> None:
        """Takes the spare calls out of the pool before the program can end."""
        self.close()
        await asyncio.gather(*self._asking, return_exceptions=True)

    def _on_ended(self, task: asyncio.Task[None]) -> None:
        self._asking.remove(task)
        error = JetwayError("closed", "the map was closed") if task.cancelled() else task.exception()
        self._error = self._error or error
        self.changed.set()
        self.proceed()

    def _say_waiting(self) -> None:
        if self.queue and not self.calls and not self._has_said_waiting and self.engine.core.address:
            self._has_said_waiting = True
            logging.getLogger("jetway").warning("waiting for a free worker of %s", self._destination)

    async def _ask(self, waiting: int) -> None:
        engine, loop = self.engine, self.engine.loop
        headers = {**self._headers, MAP_HEADER: str(max(0, len(self.queue) + (self.known_left or 0) - waiting))}
        deadline = loop.time() + min(QUEUE_TIMEOUT, QUEUE_TIMEOUT if self._timeout is None else self._timeout)
        reminder = loop.call_at(max(self._served_at + 3, loop.time()), self._say_waiting)
        try:
            channel, request = await streams.begin_call(engine, self._destination, None, headers, deadline, ItemChannel)
            assert isinstance(channel, ItemChannel)
            if not channel.worker:
                channel.close()
                raise JetwayError("unsupported", "a worker doesn't know maps: it needs Jetway 0.4.0 or later")
        except JetwayError as error:
            if error.code != "closed":
                await asyncio.sleep(REDIAL_PAUSE)
            limit = REDIAL_PAUSE if error.code in FINAL_CODES else self._timeout
            is_late = limit is not None and self.queue and not self.calls and loop.time() >= self._served_at + limit
            if is_late or error.code == "closed":
                raise
            return
        finally:
            reminder.cancel()
        self.calls.add(call := _Call(self, channel))
        self._joins.append(loop.time())
        self.proceed()
        try:
            await call.run()
        finally:
            self.calls.remove(call)
            self._served_at = loop.time()
            if call.sent and not channel.heard_end:
                engine.take_back()
                engine.core.cancel_handler(request)
                engine.proceed()
            channel.end()
            channel.close()


class _Call:
    """One streamed call that has a worker."""

    def __init__(self, owner: _Dispatcher, channel: ItemChannel) -> None:
        self._owner, self._channel, self._now = owner, channel, owner.engine.loop.time
        self._began = self._now()
        self.machine = channel.worker.partition("@")[2]
        self._host, self._takes_many = "", False
        self._sent_bytes = 0
        self.sent: deque[_Task] = deque()
        self.depth = 1  # how many items it may have without a result
        self.wake = asyncio.Event()

    async def run(self) -> None:
        owner, sending, loss = self._owner, None, None
        try:
            greeting = await self._channel.receive() or {}
            self._host, self._takes_many = str(greeting.get("host", "")), greeting.get("many") is True
            sending = owner.engine.loop.create_task(self._send())
            while (message := await self._channel.receive()) is not None:
                if message.get("started") and self.sent:
                    self.sent[0].has_started = True
                if message.get("items"):
                    self._take(message["items"], message.get("seconds"))
        except JetwayError as error:
            loss = error
            owner.paces.pop(self._channel.worker, None)
        finally:
            if sending is not None:
                sending.cancel()
        for task in self.sent:
            task.losses += loss is not None
            if task.losses < LOSSES_MAX:
                heapq.heappush(owner.queue, (task.index, task))
            else:
                why = f"it has lost its worker, or exceeded `run_timeout`, {LOSSES_MAX} times ({loss})"
                fields = {"code": "link-lost", "message": why}
                owner.outcomes.append((task.index, self._error_of(fields)))

    def _error_of(self, fields: Any) -> JetwayError:
        fields = fields if isinstance(fields, dict) else {}
        error = _error({"host": self._host, **fields, "begun": True}, self._channel.worker)
        assert error is not None
        if error.code == "failed" and "host" not in fields:
            error.message += f" ({BARE_HINT})"
        return error

    def _take(self, results: list[Item], seconds: Any) -> None:
        owner, worker = self._owner, self._channel.worker
        if len(results) > len(self.sent):
            raise JetwayError("bad-data", "it has sent more results than it had items")
        if type(seconds) in (float, int) and 0 <= seconds < 1e9:
            item_time, round_trip = seconds / len(results), max(0.0, self._now() - self.sent[0].sent_at - seconds)
            if len(owner.paces) > 8 * CALLS_MAX:
                owner.paces.clear()
            pace = owner.paces.setdefault(worker, _Pace(item_time, round_trip))
            pace.item_time = max(1e-6, (3 * pace.item_time + item_time) / 4)
            pace.round_trip = min(pace.round_trip, round_trip)
        for result in results:
            outcome = self._error_of(decode(result)) if result[0] == ERROR else result
            has_failed = type(outcome) is JetwayError and outcome.code == "failed"
            if has_failed:
                self._takes_many = False  # so the pool can tell a broken worker, and hold it back
                owner.paces.pop(worker, None)
            task = self.sent.popleft()
            self._sent_bytes -= task.size
            if has_failed and len(task.failures) < owner.retries:
                task.failures, task.failed_at = (*task.failures, self.machine), self._now()
                heapq.heappush(owner.queue, (task.index, task))
                owner.proceed()
            else:
                owner.outcomes.append((task.index, outcome))
        self.wake.set()
        owner.changed.set()

    def _leaves_to_others(self, task: _Task) -> bool:
        return self.machine in task.failures and (self._now() < task.failed_at + RETRY_PAUSE or any(
            call.machine not in task.failures for call in self._owner.calls))

    def _choose(self, pace: _Pace | None) -> list[_Task]:
        owner = self._owner
        self.depth = 1
        if pace is not None and pace.item_time < 1:
            self.depth = min(2 + int((2 * pace.round_trip + LEAD_TIME) / pace.item_time), WINDOW // 8)
        count = min(self.depth - len(self.sent), 1 + self.depth // 2)
        if owner.known_left is not None:  # at the end, each worker gets its share
            share = (owner.known_left + len(owner.queue)) // (len(owner.calls) + 1)
            count = min(count, max(share, len(self.sent) <= self.depth // 3))
        tasks: list[_Task] = []
        size, now, skipped = 0, self._now(), []
        while owner.queue and len(tasks) < count and size < PIECE_SIZE:
            task = owner.queue[0][1]
            if task.failures and self._leaves_to_others(task):
                skipped.append(heapq.heappop(owner.queue))
                continue
            # An item that was lost twice runs alone, because it may be the one that kills its worker.
            is_apart = self.sent and max(task.losses, self.sent[0].losses) > 1
            is_ahead = len(self.sent) > 1 and self._sent_bytes > LEAD_BYTES
            if is_apart or is_ahead or (tasks and task.attempt != tasks[0].attempt):
                break
            heapq.heappop(owner.queue)
            if len(task.item) > 2 and not self._takes_many:
                error = self._error_of({"code": "bad-data", "message": "a command can't take a numpy array"})
                owner.outcomes.append((task.index, error))
                owner.changed.set()
                continue
            task.sent_at = now
            tasks.append(task)
            self.sent.append(task)
            self._sent_bytes += task.size
            size += task.size
        for entry in skipped:
            heapq.heappush(owner.queue, entry)
        return tasks

    async def _send(self) -> None:
        """A new call takes three round trips to begin, so this one lasts for many."""
        has_sent, active_at = False, self._now()
        with contextlib.suppress(JetwayError):
            while True:
                pace = self._owner.paces.get(self._channel.worker)
                lifetime = 0.5 if pace is None else min(max(0.5, 80 * pace.round_trip), 10.0)
                if has_sent and (not self._takes_many or self._now() >= self._began + lifetime):
                    break
                self.wake.clear()
                if tasks := self._choose(pace):
                    self._owner.changed.set()
                    self._owner.has_sent = True
                    await self._channel.send([task.item for task in tasks], attempt=tasks[0].attempt,
                                             map=self._owner.id, indexes=[task.index for task in tasks],
                                             again=any(task.has_started for task in tasks))
                    has_sent, active_at = True, self._now()
                elif self.sent:
                    await self.wake.wait()
                    active_at = self._now()
                elif self._now() < active_at + 0.1:
                    timer = self._owner.engine.loop.call_at(active_at + 0.1, self.wake.set)
                    await self.wake.wait()
                    timer.cancel()
                else:
                    break
            self._channel.end()


class Window:
    """The items between the source and the consumer. It belongs to the consumer's thread."""

    def __init__(self, items: Any, ordered: bool, return_errors: bool, size: int) -> None:
        if size < 1:
            raise ValueError(f"window is {size}, and must be at least 1")
        self.source = items.__aiter__() if hasattr(items, "__aiter__") else iter(items)
        self._total = operator.length_hint(items, -1)
        self._encode = Encoder(copies=not isinstance(items, Sequence) and not hasattr(items, "ndim")).encode
        self._ordered, self._return_errors, self._size = ordered, return_errors, size
        self._sizes: dict[int, int] = {}  # of all that isn't yielded yet
        self._bytes = self._pulled = self._yielded = 0
        self._ready: dict[int, Any] = {}
        self._tasks: list[_Task] = []
        self.is_exhausted = False
        self.source_error: Exception | None = None

    @property
    def has_room(self) -> bool:
        return not self.is_exhausted and len(self._sizes) < self._size and self._bytes < WINDOW_BYTES

    @property
    def is_open(self) -> bool:
        if self.source_error is not None and not self._sizes:
            raise self.source_error
        return bool(self._sizes) or not self.is_exhausted

    def add(self, value: Any) -> None:
        try:
            self._tasks.append(task := _Task(self._pulled, self._encode(value)))
        except TypeError as error:
            raise TypeError(f"item {self._pulled}: {error}") from None
        self._sizes[task.index] = task.size
        self._bytes += task.size
        self._pulled += 1

    def end(self, error: Exception) -> None:
        """The source's error is raised after the results before it."""
        self.is_exhausted = True
        self.source_error = None if isinstance(error, (StopIteration, StopAsyncIteration)) else error

    def pull(self, wanted: int) -> None:
        until = time.monotonic() + PULL_TIME
        try:
            while len(self._tasks) < wanted and self.has_room and time.monotonic() < until:
                self.add(next(self.source))
        except Exception as error:
            self.end(error)

    def take_tasks(self) -> tuple[list[_Task], int | None, bool]:
        tasks, self._tasks = self._tasks, []
        left = 0 if self.is_exhausted else self._total - self._pulled
        return tasks, left if left >= 0 else None, self.has_room

    def results(self, outcomes: list[Outcome]) -> Generator[Any, None, None]:
        for index, outcome in outcomes:
            size = size_of(outcome) if type(outcome) is list else 0
            self._bytes += size - self._sizes[index]
            self._sizes[index], self._ready[index] = size, outcome
        outcomes.clear()
        while (index := self._yielded if self._ordered else next(iter(self._ready), -1)) in self._ready:
            self._yielded += 1
            self._bytes -= self._sizes.pop(index)
            result = self._ready.pop(index)
            try:
                if type(result) is not list:
                    raise result
                result = decode(result)
            except JetwayError as error:
                error.index = index
                if not self._return_errors:
                    raise
                result = error.with_traceback(None)
            yield result if self._ordered else (index, result)


async def run(engine: Engine, window: Window, *options: Any) -> AsyncGenerator[Any, None]:
    dispatcher, wanted = _Dispatcher(engine, *options), 4
    reading: asyncio.Task[None] | None = None

    async def read(count: int) -> None:
        try:
            while count > 0 and window.has_room:
                window.add(await window.source.__anext__())
                dispatcher.interrupt()
                count -= 1
        except Exception as error:
            window.end(error)
        dispatcher.interrupt()

    try:
        while True:
            if not hasattr(window.source, "__anext__"):
                window.pull(wanted)
            elif wanted > 0 and window.has_room and (reading is None or reading.done()):
                reading = engine.loop.create_task(read(wanted))
            if not window.is_open:
                await dispatcher.finish()
                return
            tasks, left, has_room = window.take_tasks()
            outcomes, wanted = await dispatcher.exchange(tasks, left, has_room and (reading is None or reading.done()))
            for result in window.results(outcomes):
                yield result
    except JetwayError as error:
        if dispatcher.has_sent:
            as_begun(error)
        raise
    finally:
        dispatcher.close()
        if reading is not None:
            reading.cancel()


def run_from_thread(loop: asyncio.AbstractEventLoop, engine: Callable[[], Engine], window: Window,
                    *options: Any) -> Generator[Any, None, None]:
    async def begin() -> _Dispatcher:
        return _Dispatcher(engine(), *options)

    dispatcher, wanted = streams.wait_in_thread(loop, begin()), 4
    try:
        while True:
            window.pull(wanted)
            if not window.is_open:
                streams.wait_in_thread(loop, dispatcher.finish())
                return
            outcomes, wanted = streams.wait_in_thread(loop, dispatcher.exchange(*window.take_tasks()))
            yield from window.results(outcomes)
    except JetwayError as error:
        if dispatcher.has_sent:
            as_begun(error)
        raise
    finally:
        with contextlib.suppress(RuntimeError):  # the loop is closed
            loop.call_soon_threadsafe(dispatcher.close)
