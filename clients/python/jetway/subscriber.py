"""The state of one subscription: its messages, its credit, and what the next router must know. It has no I/O."""

from __future__ import annotations

from collections import OrderedDict, deque
from dataclasses import dataclass
from typing import Any

from .filters import check_filter
from .messages import JetwayError, unpack
from .publications import topic_frame
from .records import Call

WINDOW = 256 << 10
CREDIT_STEP = WINDOW // 4
SHOWN_SIZE_MAX = 1 << 20
STRING_OVERHEAD = 3


@dataclass
class Message:
    """One message of a topic."""

    topic: str
    data: Any
    source: str         # the machine that has published it
    missed: int | None  # how many messages of this topic and source were skipped before it; None if that is unknown
    gone: bool          # only with `latest`: the value has ended, and `data` is None


class Subscriber:
    """Any thread may pop from `ready`, and read `error` and `dropped`. The rest belongs to the core."""

    def __init__(self, filter: str, latest: bool, direct: bool, ahead: int) -> None:
        check_filter(filter)
        if not isinstance(ahead, int) or not 0 <= ahead < 1 << 31:
            raise ValueError(f"ahead is {ahead!r}, and must be a number of messages, from 0")
        self.filter = filter
        self.id = self.dropped = 0
        self.began = 0.0
        self.was_sent = False
        self.error: JetwayError | None = None  # why it has ended
        self.ready: deque[Message] = deque()
        self.readers: OrderedDict[int, Call] = OrderedDict()  # they wait until `ready` has a message
        self.waits: list[Call] = []  # they wait for a router without a deadline, and end with the subscription
        self.is_awaited = False  # a call of the program raises `error`, so on_error needn't get it
        self.has_callback = False
        self._latest, self._direct = bool(latest), bool(direct)
        self._window, self._step = (1 + ahead, 1) if latest else (WINDOW, CREDIT_STEP)
        self._arrived: deque[tuple[list[Message], int]] = deque()  # each with the credit that it has cost
        self._credit = self._arrived_cost = 0
        self._positions: dict[str, bytes] = {}
        self._shown: dict[str, set[str]] = {}
        self._shown_size = 0

    def subscribe_frame(self, now: float, size_max: int) -> bytes:
        options: dict[str, Any] = {"latest": self._latest, "direct": self._direct, "rounds": True}
        if now > self.began:
            options.update(ageMs=int((now - self.began) * 1000), after=self._positions)
        self.was_sent, self._credit = True, 0
        shown = {source: sorted(topics) for source, topics in self._shown.items() if topics}
        whole = topic_frame("subscribe", self.id, self.filter, {**options, "shown": shown or None})
        return whole if len(whole) <= size_max else topic_frame("subscribe", self.id, self.filter, options)

    def take_credit(self) -> int:
        """How much credit the router should get now."""
        amount = self._window - self._credit - self._arrived_cost
        if amount < self._step or (self._latest and (self.ready or not self.readers)):
            return 0
        self._credit += amount
        return amount

    def receive(self, size: int, source: str, position: bytes | None, dropped: int, entries: list[Any]) -> list[str]:
        """Takes a frame `messages`. Returns the topics of the values that can't be unpacked."""
        self.dropped += dropped
        self._credit -= len(entries) if self._latest else size
        if position is not None:
            self._positions[source] = position
        messages, unreadable = [], []
        for topic, missed, data in entries:
            try:
                messages.append(Message(topic, None if data is None else unpack(data), source, missed, data is None))
            except ValueError:
                unreadable.append(topic)
        if self._latest:
            for message in messages:
                self._note_shown(message)
                self._arrived.append(([message], 1))
            self._arrived_cost += len(messages)
        elif messages:
            self._arrived.append((messages, size))
            self._arrived_cost += size
        return unreadable

    def fill_ready(self) -> bool:
        """Hands the program its next few messages. Returns whether it has any."""
        room = 0 if self.ready else self._step
        while room > 0 and self._arrived:
            messages, cost = self._arrived.popleft()
            self.ready += messages
            self._arrived_cost -= cost
            room -= cost
        return room < self._step

    def clear(self) -> None:
        self._arrived.clear()
        self.ready.clear()

    def _note_shown(self, message: Message) -> None:
        if message.source not in self._shown:
            self._shown[message.source] = set()
            self._shown_size += len(message.source) + 4 * STRING_OVERHEAD
        topics, size = self._shown[message.source], len(message.topic.encode()) + STRING_OVERHEAD
        if message.gone and message.topic in topics:
            topics.remove(message.topic)
            self._shown_size -= size
        elif not message.gone and message.topic not in topics and self._shown_size + size <= SHOWN_SIZE_MAX:
            topics.add(message.topic)
            self._shown_size += size
