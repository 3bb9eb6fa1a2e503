"""Runs the program's plain functions in threads, so that they don't block the loop."""

from __future__ import annotations

import asyncio
import queue
import threading
from collections.abc import Callable
from typing import Any

from . import forks, trace


class Workers:
    """Threads for plain functions. They never keep the process from ending."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._loop = loop
        self._work: queue.SimpleQueue[Any] = queue.SimpleQueue()
        self.threads: set[threading.Thread] = set()
        self._busy = 0

    def run(self, function: Callable[[Any], Any], argument: Any) -> asyncio.Future[tuple[Any, Any]]:
        """Calls function(argument) in a thread. The future gets its result and its exception."""
        self._ensure_free_thread()
        done = self.adopt()
        self._work.put((function, argument, done, trace.current.get()))
        return done

    def borrow(self, function: Callable[[Any], Any], argument: Any) -> None:
        """The same for a function that returns soon when there is other work. So its thread counts as free."""
        self._ensure_free_thread()
        self._work.put((function, argument, None, None))

    def adopt(self) -> asyncio.Future[tuple[Any, Any]]:
        """Counts a thread as busy, until finish() is called with the result."""
        self._busy += 1
        return self._loop.create_future()

    def _ensure_free_thread(self) -> None:
        if self._busy >= len(self.threads):
            thread = forks.DaemonThread(target=self._serve, name=f"jetway-{len(self.threads) + 1}", daemon=True)
            self.threads.add(thread)
            thread.start()

    def end(self) -> None:
        """Ends the threads, each after its present work."""
        for _ in self.threads:
            self._work.put(None)

    def _serve(self) -> None:
        while True:
            work = self._work.get()
            if work is None:
                return
            function, argument, done, context = work
            trace.enter(context)
            result, problem = None, None
            try:
                with forks.ChildExits():
                    result = function(argument)
            except BaseException as error:
                problem = error
            try:
                if done is not None:
                    self._loop.call_soon_threadsafe(self.finish, done, result, problem)
            except RuntimeError:  # the loop is closed
                return
            del work, function, argument, done, result, problem  # don't keep them until the next work

    def finish(self, done: asyncio.Future[tuple[Any, Any]], result: Any, problem: Any) -> None:
        self._busy -= 1
        if not done.done():
            done.set_result((result, problem))


def in_main_thread() -> bool:
    return threading.current_thread() is threading.main_thread()
