"""The mock router's side of "TOPIC" in docs/protocol.md."""

from __future__ import annotations

from collections import Counter
from typing import Any

from wire import pack, unpack


class Topics:
    """The topics of one connection. It hides what a library may choose: ids, batches, and steps of credit."""

    def __init__(self) -> None:
        self.ids: dict[str, int] = {}  # by filter
        self.credit: Counter[int] = Counter()
        self.subscribed: set[int] = set()
        self.syncs: list[int] = []  # they have no answer yet
        self.taken = 0  # the number of the latest published message
        self._latest: set[int] = set()
        self._is_repeated = False

    def take(self, body: list[Any]) -> list[list[Any]]:
        """Returns what the script sees of a frame. Raises ValueError if the protocol forbids the frame."""
        verb, *fields = body
        if verb in ("publish", "restore"):
            topics, values = fields[::2], fields[1::2]
            if len(topics) != len(values) or not all(isinstance(data, bytes) for data in values):
                raise ValueError(f"a `{verb}` without a bin for each topic")
            if verb == "publish":
                self.taken += len(topics)
            if self._is_repeated:  # a router has them already, or doesn't know the session
                return []
            return [[verb, topic, unpack(data)] for topic, data in zip(topics, values)]  # type: ignore[no-untyped-call]
        if verb == "from":
            self.taken, self._is_repeated = fields[0] - 1, fields[1]
            return []
        number = fields[0]
        if type(number) is not int or not 0 < number < 1 << 32:
            raise ValueError(f"a `{verb}` with the id {number!r}")
        if verb == "subscribe":
            self.ids[fields[1]] = number
            self.subscribed.add(number)
            if fields[2].get("latest"):
                self._latest.add(number)
            return [[verb, *fields[1:]]]
        if verb == "credit":
            if number not in self.ids.values():
                raise ValueError("`credit` before its `subscribe`")
            self.credit[number] += fields[1]
        elif verb == "unsubscribe":
            self.subscribed.discard(number)
        elif verb == "sync":
            self.syncs.append(number)
        else:
            return [body]
        return []

    def body_of(self, said: list[Any]) -> list[Any]:
        """The frame that a script means."""
        if said[0] not in ("messages", "ended", "warning"):
            return said
        body = [said[0], self.ids[said[1]], *said[2:]]
        if said[0] == "messages":
            body[5] = [[topic, missed, None if data is None else pack(data)] for topic, missed, data in body[5]]
            self.credit[body[1]] -= len(body[5]) if body[1] in self._latest else len(pack(body))
        return body

    def credit_of(self, filter: str) -> int | str:
        number = self.ids.get(filter, 0)
        return self.credit[number] if number in self.subscribed else "unsubscribed"
