"""SIGTERM and SIGINT, for all clients that are in run() on the main thread.

One Ctrl-C can arrive twice: from the terminal, and from a parent such as npm or timeout(1). Some parents forward it as
SIGTERM. Such duplicates don't count, and run() outlasts them, so that they can't kill the program while it cleans up.
"""

from __future__ import annotations

import contextlib
import os
import signal
import time
from collections.abc import Callable, Iterator
from types import FrameType
from typing import Any, NamedTuple

from . import forks
from .workers import in_main_thread

DEBOUNCE_TIME = 0.25


class Listener(NamedTuple):
    on_signal: Callable[[], object]  # runs in a signal handler
    on_debounced: Callable[[], object]  # from now on, another signal counts


def is_default(handler: Any) -> bool:
    """Whether this signal handler is Python's own, or the one that asyncio.run() sets for SIGINT."""
    function = getattr(handler, "func", handler)
    return (
        handler in (signal.SIG_DFL, signal.default_int_handler)
        or type(getattr(function, "__self__", None)).__module__ == "asyncio.runners"
    )


class StopSignals:
    """Handles the signals that the program neither handles nor ignores, as long as there are listeners."""

    def __init__(self) -> None:
        self._replaced: dict[int, Any] = {}
        self.reset()

    def reset(self) -> None:
        self._listeners: list[Listener] = []
        self._count = 0
        self._duplicates: set[int] = set()
        self._debounce_end = 0.0

    @contextlib.contextmanager
    def listening(self, listener: Listener) -> Iterator[None]:
        if in_main_thread():
            self._listeners.append(listener)
            self._install()
        try:
            yield
        finally:
            if listener in self._listeners:
                self._listeners.remove(listener)
                if not self._listeners and in_main_thread():
                    self._uninstall()

    def poll(self) -> float:
        """Returns for how many seconds a duplicate may still come. Listeners call it at least every DEBOUNCE_TIME.

        The signal handler can't go by the clock: it runs late if a job holds the interpreter's lock.
        """
        if not self._duplicates or not in_main_thread():
            return 0.0
        left = max(0.0, self._debounce_end - time.monotonic())
        if not left:
            self._duplicates = set()
            for listener in self._listeners:
                listener.on_debounced()
        return left

    def _install(self) -> None:
        for number in (signal.SIGTERM, signal.SIGINT):
            if is_default(signal.getsignal(number)):
                self._replaced[number] = signal.signal(number, self._handle)
                forks.restore_in_children(number, self._replaced[number])

    def _uninstall(self) -> None:
        for number, handler in self._replaced.items():
            if signal.getsignal(number) == self._handle:  # one that the program has set meanwhile stays
                signal.signal(number, handler)
            forks.forget_signal(number)
        self.reset()

    def _handle(self, number: int, frame: FrameType | None) -> None:
        if not self._listeners:  # another library has kept this handler
            if callable(self._replaced[number]):
                raise KeyboardInterrupt
            signal.signal(number, signal.SIG_DFL)
            signal.raise_signal(number)
        elif number not in self._duplicates:
            self._duplicates = {number} if self._count else {number, signal.SIGTERM}
            self._count += 1
            self._debounce_end = time.monotonic() + DEBOUNCE_TIME
            for listener in self._listeners:
                with contextlib.suppress(RuntimeError):  # its loop is closed
                    listener.on_signal()


stop_signals = StopSignals()
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=stop_signals.reset)
