"""Lets one task or thread handle several waiting messages, which saves a turn of the loop or two thread switches each.

A run takes messages that the core would start next anyway, and doesn't touch the core. Before the engine uses the core
again, it ends the run, and tells the core how far that has come.
"""

from __future__ import annotations

import asyncio
import contextvars
import inspect
import sys
import time
import types
import weakref
from collections import deque
from collections.abc import Awaitable, Callable, Coroutine, Generator
from itertools import repeat
from typing import Any

from . import forks
from .messages import Envelope
from .records import Job

RUN_TIME = 0.002  # seconds, after which other names and the connection get their turn
FOLLOWERS_MAX = 512
GENERATORS = (types.GeneratorType, types.AsyncGeneratorType)

_references_to: Callable[[object], int] = getattr(sys, "getrefcount", id)
_weak_references_to = weakref.getweakrefcount


class Run:
    """Any thread may end it while another one works."""

    def __init__(self, first: Job, followers: list[Envelope]) -> None:
        self.job = first  # the last one of which the core knows that it has begun
        self._count = len(followers)
        self.followers = deque(followers)  # each job is popped once, also without Python's global lock

    def end(self) -> int:
        """Returns how many followers have begun. No other one will."""
        rest: list[Envelope] = []
        try:
            rest.extend(map(deque.pop, repeat(self.followers, len(self.followers))))
        except IndexError:  # the other thread has taken some
            pass
        return self._count - len(rest)

    def in_thread(self, envelope: Any) -> Any:
        """Returns or raises what has come of the last job."""
        function, followers, clock = self.job.service.handler.function, self.followers, time.monotonic
        until, generation = clock() + RUN_TIME, forks.generation()
        while True:
            result = function(envelope)
            if result is not None and (isinstance(result, GENERATORS) or inspect.isawaitable(result)):
                return result
            if clock() >= until or forks.generation() != generation:
                return result
            try:
                envelope = followers.popleft()
            except IndexError:
                return result


class SharedTask:
    """The task of several handlers, one after the other. Each of them runs in a copy of its context.

    A handler can't tell: once it has waited, has woken another task, or has let anybody know of this one, no other
    handler follows it.
    """

    def __init__(self, task: asyncio.Task[Any], own_count: int) -> None:
        """`own_count` callbacks of the loop only begin other handlers. They can wait for RUN_TIME."""
        self._own_count = own_count
        self.until = time.monotonic() + RUN_TIME
        self._task: Any = task
        self._ready = self._task.get_loop()._ready  # the callbacks of the loop's next turn
        self._count = 0  # of references to it

    @staticmethod
    def is_possible(loop: asyncio.AbstractEventLoop) -> bool:
        return hasattr(sys, "getrefcount") and hasattr(loop, "_ready") and loop.get_task_factory() is None

    async def handle(self, function: Callable[[Any], Any], envelope: Envelope, followers: Any) -> Any:
        """The same as Run.in_thread() for an `async def`. A handler that waits for something is the last one."""
        with forks.ChildExits() as generation:
            while True:
                context, work = contextvars.copy_context(), function(envelope)
                if type(work) is not types.CoroutineType:
                    work = _awaiting(work)
                try:
                    awaited = context.run(work.send, None)
                except StopIteration as stop:
                    result = stop.value
                else:
                    self.until = 0.0
                    return await _resume(context, work, awaited)  # type: ignore[misc]  # as in call_in_own_context()
                if not followers or (result is not None and isinstance(result, GENERATORS)):
                    return result
                if time.monotonic() >= self.until or self.must_end() or forks.generation() != generation:
                    return result
                envelope = followers.popleft()

    def must_end(self) -> bool:
        """Whether anything else waits for its turn, or has got hold of the task or changed it since the first call."""
        task = self._task
        count = _references_to(task) + _weak_references_to(task)
        if count == self._count:
            return bool(len(self._ready) > self._own_count or task._must_cancel or task._callbacks)
        self._count = self._count or count
        return count != self._count or len(self._ready) > self._own_count


async def call_in_own_context(function: Callable[[Any], Awaitable[Any]], argument: Any,
                              on_wait: Callable[[], None]) -> None:
    """Runs an `async def` in this task, with a copy of its context. Calls `on_wait` if it has to wait."""
    context, work = contextvars.copy_context(), function(argument)
    coroutine = work if isinstance(work, types.CoroutineType) else _awaiting(work)
    with forks.ChildExits():
        try:
            awaited = context.run(coroutine.send, None)
        except StopIteration:
            return
        on_wait()
        await _resume(context, coroutine, awaited)  # type: ignore[misc]  # mypy overlooks @types.coroutine here


async def _awaiting(work: Awaitable[Any]) -> Any:
    return await work


@types.coroutine
def _resume(context: contextvars.Context, work: Coroutine[Any, Any, Any], awaited: Any) -> Generator[Any, Any, Any]:
    """Runs the further steps of a coroutine in its own context."""
    while True:
        step: Callable[[Any], Any]
        try:
            step, argument = work.send, (yield awaited)
        except GeneratorExit:
            work.close()
            raise
        except BaseException as error:
            step, argument = work.throw, error
        try:
            awaited = context.run(step, argument)
        except StopIteration as stop:
            return stop.value
        finally:
            argument = None
