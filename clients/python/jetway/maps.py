"""The caller's side of a map (docs/map.md).

A few streamed calls wait in the pool. Each one that gets a slot carries items to its worker for a short time.
"""

from __future__ import annotations

import asyncio
import contextlib
import heapq
import logging
import operator
import time
from collections import deque
from collections.abc import AsyncGenerator, Callable, Generator, Sequence
from typing import Any

from . import streams
from .engine import Engine
from .items import Encoder, ItemChannel, decode, size_of
from .map_call import WINDOW_BYTES, Call, Caller, Outcome, Task
from .map_resume import Resumer
from .map_rule import MapRule
from .messages import MAP_HEADER, JetwayError, as_sent
from .tasks import start_task

WINDOW = 4096
CALLS_MAX = 512
QUEUE_TIMEOUT = 600.0  # then a call is made again
REDIAL_PAUSE = 0.5
REVIEW_INTERVAL = 0.1
UNABLE_HOLD = 30.0  # meanwhile, the slot of a worker that doesn't know maps draws no further calls
PULL_TIME = 0.02  # a slow source must not hold the results back
FINAL_CODES = ("forbidden", "unsupported", "closed", "bad-envelope")


def checked_service(name: object) -> str:
    if not isinstance(name, str):
        raise TypeError(f"map() takes the name of a service, not {type(name).__name__}. "
                        "A worker offers a function with serve(name, function)")
    return name


class _Dispatcher(Caller):
    """Keeps as many calls in the pool as the tasks need. All its methods belong to the thread of the loop."""

    def __init__(self, engine: Engine, destination: str, headers: dict[str, str] | None, timeout: float | None,
                 rule: MapRule) -> None:
        super().__init__(engine, rule, Resumer(engine, destination, timeout), self.proceed)
        self._destination, self._headers, self._timeout = destination, headers or {}, timeout
        self._asking: set[asyncio.Task[None]] = set()
        self._joins: deque[float] = deque()
        self._held = 0  # calls at workers that don't know maps
        self._misplaced = 0  # calls whose item may need another worker
        self._is_interrupted = False
        self._error: BaseException | None = None
        self._served_at, self._has_said_waiting = time.monotonic(), False
        self._timer = engine.loop.call_later(REVIEW_INTERVAL, self._review)

    async def exchange(self, tasks: list[Task], known_left: int | None, freed_bytes: int,
                       has_more: bool) -> tuple[list[Outcome], int]:
        """Returns outcomes, and how many more tasks it wants."""
        self.known_left = known_left
        if not self.has_work:
            self._served_at = time.monotonic()
        self.result_bytes -= freed_bytes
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
        while self._joins and self._joins[0] < time.monotonic() - 1:
            self._joins.popleft()
        needed = (len(self.queue) if self.has_work else 0) + self._misplaced
        spare = 2 + min(len(self._joins), len(self.calls)) - sum(not call.sent for call in self.awaiting_turn)
        wanted = min(needed, max(spare, 0), CALLS_MAX - len(self.calls) - self._held)
        while self._error is None and len(self._asking) - len(self.calls) - self._held < wanted:
            self._asking.add(task := start_task(self.engine.loop, self._ask(wanted)))
            task.add_done_callback(self._on_ended)

    def _review(self) -> None:
        self.resumer.look_at_clock()
        self._misplaced = sum(call.is_resuming or call.is_stranded for call in self.calls)
        self.proceed()
        if not self.engine.core.closed:
            self._timer = self.engine.loop.call_later(REVIEW_INTERVAL, self._review)

    def _is_unserved_for(self, seconds: float) -> bool:
        return self.has_work and not self.calls and time.monotonic() >= self._served_at + seconds

    def close(self) -> None:
        self._timer.cancel()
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
        is_waiting = (self.has_work or self.calls) and all(call.is_resuming for call in self.calls)
        if is_waiting and not self._has_said_waiting and self.engine.core.address:
            self._has_said_waiting = True
            logging.getLogger("jetway").warning("waiting for a free worker of %s", self._destination)

    async def _ask(self, waiting: int) -> None:
        engine, loop = self.engine, self.engine.loop
        headers = {**self._headers, MAP_HEADER: str(max(0, len(self.queue) + (self.known_left or 0) - waiting))}
        deadline = time.monotonic() + min(QUEUE_TIMEOUT, QUEUE_TIMEOUT if self._timeout is None else self._timeout)
        reminder = loop.call_later(max(0.0, self._served_at + 3 - time.monotonic()), self._say_waiting)
        try:
            channel, request = await streams.begin_call(engine, self._destination, None, headers, deadline, ItemChannel)
            assert isinstance(channel, ItemChannel)
        except JetwayError as error:
            if error.code != "closed":
                await asyncio.sleep(REDIAL_PAUSE)
            limit = REDIAL_PAUSE if error.code in FINAL_CODES else self._timeout
            if error.code == "closed" or (limit is not None and self._is_unserved_for(limit)):
                raise
            return
        finally:
            reminder.cancel()
        if not channel.worker:
            await self._hold(channel)
            return
        self.calls.add(call := Call(self, channel))
        self._joins.append(time.monotonic())
        self.proceed()
        try:
            await call.run()
        finally:
            self.calls.remove(call)
            self._served_at = max(self._served_at, self.resumer.heard_at) if call.is_resuming else time.monotonic()
            if call.needs_cancel:
                engine.take_back()
                engine.core.cancel_handler(request)
                engine.proceed()
            call.close()

    async def _hold(self, channel: ItemChannel) -> None:
        """Raises `unsupported` if no other workers show up. Those that had items before may only be busy."""
        held = 0
        try:
            for _ in range(int(UNABLE_HOLD / REDIAL_PAUSE)):
                await asyncio.sleep(REDIAL_PAUSE)
                limit = UNABLE_HOLD if self.last_sent >= 0 else 2.0
                if self._is_unserved_for(limit if self._timeout is None else min(limit, self._timeout)):
                    raise JetwayError("unsupported", "a worker doesn't know maps: it needs `jetway serve`, or the "
                                                     "Python or JavaScript library")
                self._held, held = self._held + 1 - held, 1  # only after a pause does another call take its place
        finally:
            self._held -= held
            channel.end()
            channel.close()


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
        self._bytes = self._pulled = self._yielded = self._freed_bytes = 0
        self._ready: dict[int, Any] = {}
        self._tasks: list[Task] = []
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
            self._tasks.append(task := Task(self._pulled, self._encode(value)))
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

    def take_tasks(self) -> tuple[list[Task], int | None, int, bool]:
        freed, self._freed_bytes = self._freed_bytes, 0
        tasks, self._tasks = self._tasks, []
        left = 0 if self.is_exhausted else self._total - self._pulled
        return tasks, left if left >= 0 else None, freed, self.has_room

    def results(self, outcomes: list[Outcome]) -> Generator[Any, None, None]:
        for index, outcome in outcomes:
            size = size_of(outcome) if type(outcome) is list else 0
            self._bytes += size - self._sizes[index]
            self._sizes[index], self._ready[index] = size, outcome
        outcomes.clear()
        while (index := self._yielded if self._ordered else next(iter(self._ready), -1)) in self._ready:
            self._yielded += 1
            self._freed_bytes += self._sizes[index]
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
                reading = start_task(engine.loop, read(wanted))
            if not window.is_open:
                await dispatcher.finish()
                return
            tasks, left, freed, has_room = window.take_tasks()
            has_more = has_room and (reading is None or reading.done())
            outcomes, wanted = await dispatcher.exchange(tasks, left, freed, has_more)
            for result in window.results(outcomes):
                yield result
    except JetwayError as error:
        if dispatcher.last_sent >= 0:
            as_sent(error)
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
        if dispatcher.last_sent >= 0:
            as_sent(error)
        raise
    finally:
        with contextlib.suppress(RuntimeError):  # the loop is closed
            loop.call_soon_threadsafe(dispatcher.close)
