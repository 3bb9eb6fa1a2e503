"""How a handler learns that nobody waits for its answer."""

from __future__ import annotations

import threading
import time
from typing import Any

_making_event = threading.Lock()


class Cancellation:
    """True once the caller has cancelled, or its deadline has passed. Threads can wait for it, as for an Event."""

    __slots__ = ("_event", "deadline", "is_requested")

    def __init__(self, deadline: float | None = None) -> None:
        self.deadline = deadline  # by time.monotonic()
        self.is_requested = False
        self._event: threading.Event | None = None  # made when needed, because that takes long

    def set(self) -> None:
        self.is_requested = True
        if self._event is not None:
            self._event.set()

    def is_set(self) -> bool:
        return self.is_requested or (self.deadline is not None and time.monotonic() >= self.deadline)

    __bool__ = is_set

    def wait(self, timeout: float | None = None) -> bool:
        """Blocks for at most `timeout` seconds. Returns whether the call is cancelled."""
        with _making_event:
            event = self._event = self._event or threading.Event()
        if self.deadline is not None:
            left = max(0.0, self.deadline - time.monotonic())
            timeout = left if timeout is None else min(timeout, left)
        if not self.is_requested:
            event.wait(timeout)
        return self.is_set()

    def __reduce__(self) -> tuple[Any, ...]:
        """An envelope can go to another process. Only its deadline goes along."""
        return Cancellation, (self.deadline,)
