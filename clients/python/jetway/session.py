"""Numbers the envelopes of a connection, and keeps them until the router confirms them.

docs/protocol.md describes this under "Client sessions".
"""

from __future__ import annotations

import os
from collections import deque
from typing import Any, Union

import msgpack

from .messages import PING, frame, unpack
from .records import Call
from .unsettled import Unsettled

PING_COUNT = 256  # a PING follows so many envelopes,
PING_SIZE = 256 << 10  # or so many bytes
KEPT_SIZE_MAX = 32 << 20
KEPT_OVERHEAD = 256  # bytes that each envelope counts in addition, so that tiny ones have a bound, too
ONE_ITEM = b"\x91"  # Only the session's PINGs are arrays. Their one item is the number of the last envelope.

# A written envelope: its call, its packed data, and the length of its frame. Of a request, only the number is kept:
# its call has the data while it is open, and afterwards holds an answer that may be large.
Written = tuple[Union[Call, int], bytes, int]


class Session:
    def __init__(self, unsettled: Unsettled) -> None:
        self._unsettled = unsettled
        self.id = os.urandom(16)
        self.greetings = 0
        self._kept: deque[Written] = deque()
        self._count = self._size = 0  # of all envelopes of this connection
        self._pinged_count = self._pinged_size = 0  # the same at the latest PING
        self._dropped_size = 0  # of those that are no longer kept

    def is_continued_by(self, hello: dict[str, Any]) -> bool:
        return hello.get("session") == self.id

    def begin_connection(self) -> None:
        self.greetings += 1
        self.clear()

    def clear(self) -> None:
        self._kept.clear()
        self._count = self._size = self._pinged_count = self._pinged_size = self._dropped_size = 0

    def keep(self, written: Written) -> None:
        call, data, length = written
        if isinstance(call, Call) and call.mark:
            self._unsettled.add(self._count, call, [data])
        self._kept.append(written)
        self._count += 1
        self._size += length

    def keep_all(self, call: Call, items: list[bytes], overhead: int) -> None:
        """A router can stop in the middle of a batch, so each envelope is kept by itself."""
        if call.mark:
            self._unsettled.add(self._count, call, items)
        self._kept.extend([(call, item, overhead + len(item)) for item in items])
        self._count += len(items)
        self._size += overhead * len(items) + sum(map(len, items))

    def forget_last(self, count: int) -> None:
        """The operating system has refused these envelopes, so they were never written."""
        for _ in range(min(count, len(self._kept))):
            self._size -= self._kept.pop()[2]
            self._count -= 1
        if count:
            self._unsettled.forget_beyond(self._count)

    @property
    def room(self) -> tuple[int, int]:
        """After how many more envelopes, or bytes, a PING is due."""
        return PING_COUNT - self._count + self._pinged_count, PING_SIZE - self._size + self._pinged_size

    @property
    def is_ping_due(self) -> bool:
        return self._count - self._pinged_count >= PING_COUNT or self._size - self._pinged_size >= PING_SIZE

    @property
    def awaits_pong(self) -> bool:
        return self._count - len(self._kept) < self._pinged_count

    def ping(self) -> bytes:
        """The frame whose PONG confirms all envelopes so far.

        Beyond the bound, the oldest envelopes are forgotten, so that writing never waits for a PONG.
        """
        self._pinged_count, self._pinged_size = self._count, self._size
        while len(self._kept) > 1 and self._size - self._dropped_size + KEPT_OVERHEAD * len(self._kept) > KEPT_SIZE_MAX:
            self._dropped_size += self._kept.popleft()[2]
        return frame(PING, msgpack.packb([self._count]))

    def confirm(self, pong: bytes) -> None:
        if pong.startswith(ONE_ITEM):
            self._drop_up_to(unpack(pong)[0])

    def beyond(self, taken: int) -> tuple[list[Written], int]:
        """Ends the numbering. Returns the envelopes after this number, and how many more of them are forgotten."""
        self._drop_up_to(taken)
        self._unsettled.forget_beyond(taken)
        rest, forgotten = list(self._kept), max(0, self._count - len(self._kept) - taken)
        self.clear()
        return rest, forgotten

    def _drop_up_to(self, number: int) -> None:
        kept = self._kept
        for _ in range(min(len(kept), len(kept) - self._count + number)):
            self._dropped_size += kept.popleft()[2]
