"""Messages that send() writes at once, one by one. The session gets them together, before the core is used again."""

from __future__ import annotations

import math
from collections.abc import Callable
from typing import Any

from .messages import ENVELOPE, SETTLES, head_of
from .records import SEND, Call, as_message
from .session import Session


class Series:
    """Consecutive messages to one destination that have only data. They share a call."""

    __slots__ = ("_call", "destination", "head", "items")

    def __init__(self, destination: str, number: int, pack: Callable[[Any], bytes]) -> None:
        self._call = as_message(Call(SEND, number, destination, {"destination": destination}, b"", math.inf))
        self.destination = destination
        self.head = bytes((ENVELOPE, SETTLES, 0, 0)) + head_of(pack, self._call.fields)  # between `length` and an item
        self.items: list[bytes] = []  # the packed data of those that were written

    def give_to(self, session: Session, count: int) -> None:
        if count == 1:
            session.keep((self._call, self.items[0], len(self.head) + len(self.items[0])))
        elif count:
            session.keep_all(self._call, self.items[:count], len(self.head))

    def own_call(self, number: int, item: bytes, deadline: float, waiter: Any) -> Call:
        """For a message of which the operating system has taken only a part. It can fail by itself."""
        return as_message(Call(SEND, number, self.destination, self._call.fields, item, deadline, waiter))
