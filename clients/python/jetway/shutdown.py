"""How close() and signals end a client, and how a program waits for that."""

from __future__ import annotations

import asyncio
import sys
import threading
import time
from collections.abc import Callable, Generator
from typing import Any

from .engine import Engine
from .signals import DEBOUNCE_TIME, Listener, stop_signals


class _DefaultTimeout(float):
    """Tells close() from close(8.0)."""


CLOSE_TIMEOUT: float = _DefaultTimeout(8.0)
_in_run: list[Engine] = []  # those of the clients for asyncio


def is_failure(error: BaseException | None) -> bool:
    return error is not None and not (isinstance(error, SystemExit) and not error.code)


class Latch:
    """Becomes true once. Threads call wait(), and coroutines await it.

    Unlike with Event.wait() and Thread.join(), a signal handler may interrupt a wait, and then wait or raise.
    """

    def __init__(self) -> None:
        self._is_set = False
        self._wakers: dict[object, Callable[[], object]] = {}

    def set(self) -> None:
        if not self._is_set:
            self._is_set = True
            for wake in self._wakers.copy().values():
                wake()

    def is_set(self) -> bool:
        return self._is_set

    __bool__ = is_set

    def wait(self, timeout: float | None = None) -> bool:
        """Blocks for at most `timeout` seconds. Returns whether it is set."""
        lock = threading.Lock()
        lock.acquire()
        self._wakers[lock] = lock.release
        try:
            return self._is_set or lock.acquire(timeout=-1 if timeout is None else max(0.0, timeout))
        finally:
            del self._wakers[lock]

    def __await__(self) -> Generator[Any, None, None]:
        loop, event = asyncio.get_running_loop(), asyncio.Event()
        self._wakers[event] = lambda: loop.is_closed() or loop.call_soon_threadsafe(event.set)
        try:
            if not self._is_set:
                yield from event.wait().__await__()
        finally:
            del self._wakers[event]


class Shutdown:
    """Tells a client's core of close() and of signals. Its methods belong to the thread of the loop."""

    def __init__(self, signal_timeout: float) -> None:
        self.has_begun = Latch()
        self._signal_timeout = signal_timeout
        self._signals = 0
        self._was_closed = False
        self._is_logged = False
        self.has_run = False
        self.unwinds: bool | None = None  # `with` knows whether an exception has ended its block
        self._outer_error = id(sys.exc_info()[1])  # the program may make the client in an `except` block

    def is_sender(self) -> bool:
        """Whether a close() on this thread waits for the outcomes of messages, and raises a failure."""
        error = sys.exc_info()[1]
        unwinds = is_failure(error) and id(error) != self._outer_error if self.unwinds is None else self.unwinds
        return not (self.has_run or unwinds)

    def close(self, engine: Engine | None, timeout: float, is_sender: bool = False) -> None:
        """The default timeout, which `with` uses, leaves that of an earlier close() in force."""
        if engine is not None and is_sender and not self._was_closed:
            engine.take_back()
            engine.core.await_outcomes(time.monotonic(), None if timeout is CLOSE_TIMEOUT else timeout)
        elif engine is not None and timeout is not CLOSE_TIMEOUT:
            engine.core.limit_outcomes(time.monotonic() + timeout)
        if not (self._was_closed and timeout is CLOSE_TIMEOUT):
            self._was_closed = True
            self._begin(engine, timeout)

    def on_signal(self, engine: Engine | None) -> None:
        self._signals += 1
        if self._signals == 1:
            if engine is not None:  # the handlers of another client may make their calls with this one
                loop, has_own_need = engine.loop, engine.core.is_needed
                engine.core.is_needed = lambda: has_own_need() or (not self._was_closed and any(
                    other.loop is loop and other.core.may_run_handlers for other in _in_run))
            self._begin(engine, self._signal_timeout)
            if self._signal_timeout <= DEBOUNCE_TIME:
                self.log_jobs(engine)
        elif engine is not None:
            engine.take_back()
            engine.core.hurry(time.monotonic())
            engine.proceed()

    def log_jobs(self, engine: Engine | None) -> None:
        """The log offers a second signal, so call this when one would count."""
        if engine is not None and self._signals and not self._is_logged:
            self._is_logged = True
            engine.take_back()
            engine.core.shut_down(time.monotonic(), self._signal_timeout)
            engine.proceed()

    def _begin(self, engine: Engine | None, timeout: float) -> None:
        self.has_begun.set()
        if engine is not None:
            engine.take_back()
            engine.core.close(time.monotonic(), timeout)
            engine.proceed()


async def run_on_loop(engine: Engine, stop: Callable[[], None], shutdown: Shutdown) -> None:
    """Waits until the engine has ended, and calls stop() at each signal."""
    soon = engine.loop.call_soon_threadsafe
    with stop_signals.listening(Listener(lambda: soon(stop), lambda: soon(shutdown.log_jobs, engine))):
        _in_run.append(engine)
        try:
            while not engine.ended.done():
                await asyncio.wait([engine.ended], timeout=stop_signals.poll() or DEBOUNCE_TIME)
                if shutdown.has_begun and not engine.core.closed:  # the other clients may be done now
                    engine.take_back()
                    engine.core.tick(time.monotonic())
                    engine.proceed()
        finally:
            _in_run.remove(engine)
        await asyncio.sleep(stop_signals.poll())


def run_on_thread(ended: Latch, listener: Listener) -> None:
    """The same for the blocking client."""
    with stop_signals.listening(listener):
        while not ended.wait(stop_signals.poll() or DEBOUNCE_TIME):
            pass
        time.sleep(stop_signals.poll())
