"""The frames of published messages that a client has written, until the router confirms them. It has no I/O.

They are written again after a reconnect, and the router takes each message once by its number.
"""

from __future__ import annotations

from collections import deque

from .publications import KEPT_SIZE_MAX, OVERHEAD, topic_frame


class UnconfirmedTopics:
    def __init__(self) -> None:
        self._kept: deque[tuple[int, int, bytes]] = deque()  # the first number, the count, and the frame
        self._size = 0
        self._next = self._unwritten = 1
        self._is_announced = False

    def begin_connection(self, max_frame: int) -> list[bytes]:
        self._is_announced = False
        return [part for first, _, frame in self._kept if len(frame) <= max_frame
                for part in (topic_frame("from", first, True), frame)]

    def announce(self) -> list[bytes]:
        """What goes before a frame of messages or restored values."""
        is_due, self._is_announced = not self._is_announced, True
        return [topic_frame("from", self._next, False)] if is_due else []

    def keep(self, frame: bytes, count: int) -> None:
        self._kept.append((self._next, count, frame))
        self._size += len(frame) + OVERHEAD
        self._next += count
        while self._size > KEPT_SIZE_MAX and len(self._kept) > 1:
            self._size -= len(self._kept.popleft()[2]) + OVERHEAD

    def skip(self, count: int) -> None:
        """The gap in the numbers tells the router that messages were dropped."""
        self._next += count
        self._is_announced = self._is_announced and not count

    def confirm(self, number: int) -> None:
        while self._kept and self._kept[0][0] + self._kept[0][1] <= number + 1:
            self._size -= len(self._kept.popleft()[2]) + OVERHEAD

    def begin_write(self) -> None:
        self._unwritten = self._next

    def take_back(self) -> None:
        """The messages since begin_write() wait again, and will get the same numbers."""
        self._next = self._unwritten
        while self._kept and self._kept[-1][0] >= self._next:
            self._size -= len(self._kept.pop()[2]) + OVERHEAD
