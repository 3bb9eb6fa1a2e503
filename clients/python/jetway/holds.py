"""What waits for a destination on HOLD (docs/protocol.md, "Flow control")."""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Callable, Iterator

from .records import Call

CALLER_STALL_TIMEOUT = 3.0


class Hold(OrderedDict[int, Call]):
    """The calls that wait for one destination, by their numbers."""

    allowance = 0  # bytes that may be sent in spite of the HOLD
    progress_at = 0.0

    def take_allowed(self, size_of: Callable[[Call], int]) -> Iterator[Call]:
        """Half of a size is enough, so that the room of one envelope always lets the next one go."""
        while self and self.allowance > 0 and 2 * self.allowance >= (size := size_of(next(iter(self.values())))):
            self.allowance -= size
            yield self.popitem(last=False)[1]

    def is_stalled_caller(self, destination: str, now: float) -> bool:
        """A library always reads its answers. So this caller is frozen, and must not stop the service."""
        return destination.startswith("client-") and now >= self.progress_at + CALLER_STALL_TIMEOUT
