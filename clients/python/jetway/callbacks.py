"""Calls on_connect and on_error. These calls wait for each other, and keep their order."""

from __future__ import annotations

import asyncio
import copy
import logging
from collections import deque
from collections.abc import Callable, Coroutine
from typing import Any

from .connection import Failed
from .messages import JetwayError
from .tasks import outlast, start_task
from .unsettled import Failures

MOST_CALLBACKS = 1000   # that wait
LAST_CALLBACKS = 1.0    # seconds that on_error has for what is lost at the end


class Callbacks:
    """A `function` is one that the engine can `run`, or None if the program has given none."""

    def __init__(self, loop: asyncio.AbstractEventLoop, run: Callable[[Any, Any], Coroutine[Any, Any, Any]],
                 log: Callable[..., None], on_idle: Callable[[], None]) -> None:
        self._loop, self._run, self._log, self._on_idle = loop, run, log, on_idle
        self.is_telling = False         # on_error has not had all failed messages
        self._untaken: JetwayError | None = None  # the first one for which it has raised
        self._waiting: deque[list[Any]] = deque()  # a function, its argument, and how often to call it
        self._failures = Failures()     # while it has any, it is an argument in `_waiting`
        self._task: asyncio.Task[None] | None = None
        self._call: asyncio.Task[Any] | None = None  # each has a task of its own, as a handler has
        self._function: Any = None      # of that call

    def add(self, function: Any, argument: Any) -> None:
        if function is None:
            return
        last = self._waiting[-1] if self._waiting else [None, None]
        if isinstance(argument, JetwayError) and isinstance(last[1], JetwayError) and vars(last[1]) == vars(argument):
            last[2] += 1  # a whole backlog fails with the same error
        elif len(self._waiting) >= MOST_CALLBACKS:
            self._log(logging.WARNING, "callbacks", "on_error or on_connect is too slow: an event was dropped")
        else:
            self._waiting.append([function, argument, 1])
            self._start()

    def add_failed(self, function: Any, failed: Failed) -> None:
        if function is not None:
            if not self._failures:
                self._waiting.append([function, self._failures, 1])
            self._failures.add(failed.error, failed.messages)
            self.is_telling = True
            self._start()

    def end(self, on_error: Any, then: Callable[[], None]) -> None:
        """Only the calls of `on_error` get some more time."""
        task = self._task
        functions = [self._function, *(function for function, *_ in self._waiting)]
        if task is not None and on_error is not None and any(function is on_error for function in functions):
            self._loop.call_later(LAST_CALLBACKS, task.cancel)
            self._loop.call_later(LAST_CALLBACKS / 2, setattr, self._failures, "merges", True)
            task.add_done_callback(lambda _: then())
            return
        then()
        if task is not None:
            task.cancel()

    def take_untaken(self) -> JetwayError | None:
        error, self._untaken = self._untaken, None
        return error or (self._failures.take() if self._failures else None)

    def is_current(self) -> bool:
        return asyncio.current_task() is self._call

    def _start(self) -> None:
        if self._task is None or self._task.done():
            self._task = start_task(self._loop, self._call_all())

    async def _call_all(self) -> None:
        while self._waiting:
            function, argument, count = self._waiting.popleft()
            is_failure = argument is self._failures
            if count > 1:
                self._waiting.appendleft([function, copy.copy(argument), count - 1])
            elif is_failure:
                argument = self._failures.take()
                if self._failures:
                    self._waiting.append([function, self._failures, 1])
            self._function = function
            call = self._call = start_task(self._loop, self._run(function, argument))
            await outlast(call)
            error = asyncio.CancelledError() if call.cancelled() else call.exception()
            if error is not None and not isinstance(error, SystemExit):  # with exit(), the program has reacted
                name = getattr(function.function, "__name__", "a callback")
                self._log(logging.ERROR, f"callback {name}", f"{name} raised {type(error).__name__}", error)
                self._untaken = self._untaken or (argument if is_failure else None)
        self._task = None
        if self.is_telling:
            self.is_telling = False
            self._on_idle()
