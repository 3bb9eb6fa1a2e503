"""What a client has published: the messages that wait for the router, and each topic's last value. It has no I/O."""

from __future__ import annotations

import functools
import re
from collections import OrderedDict, deque
from collections.abc import Iterable, Iterator
from typing import Any

import msgpack

from . import values
from .messages import MAX_FRAME, TOPIC, JetwayError, frame, not_run

TOPIC_SIZE_MAX = 512
FRAME_RESERVE = 8192  # of the router's largest frame, which data can't use
FRAME_SIZE = 64 << 10
KEPT_SIZE_MAX = 8 << 20
VALUES_SIZE_MAX = 16 << 20
OVERHEAD = 64  # each message counts so many more bytes, so that tiny ones have a bound, too
BURST_MIN = 8  # so many messages in quick succession are written one by one, before batches begin
BATCH_SIZE = 256 << 10
BATCH_TIME = 0.002

_NAME = r"(?!client-|(?:router|echo)(?:/|\Z))([A-Za-z0-9][A-Za-z0-9._-]{0,127})"
_PART = r"[^/*\x00-\x1f\x7f\ud800-\udfff]+"
_TOPIC = re.compile(rf"{_NAME}(?:/{_PART})*")
_FILTER = re.compile(rf"{_NAME}(?:/{_PART}|/\*)*(?:/\*\*)?")

Publication = tuple[str, bytes, int]  # the topic, the packed data, and their size; empty data ends the value


@functools.lru_cache(maxsize=1024)
def checked_name(topic: str, is_filter: bool = False) -> str:
    """The service's name at the beginning of a topic or a filter. Raises `bad-topic`."""
    found = (_FILTER if is_filter else _TOPIC).fullmatch(topic)
    if found and len(topic.encode()) <= TOPIC_SIZE_MAX:
        return found[1]
    wildcards = "A part may be `*`, and the last one `**`" if is_filter else "Only filters may have `*`"
    raise not_run(JetwayError("bad-topic", f"{topic[:80]!r} must be a service's name and any number of /part, such as "
                                           f"temp/hall, in at most {TOPIC_SIZE_MAX} bytes. {wildcards}"))


def publication_of(topic: str, data: Any) -> Publication:
    packed = values.packed(data)
    return topic, packed, len(topic.encode()) + len(packed) + OVERHEAD


def end_of(topic: str) -> Publication:
    return topic, b"", len(topic.encode()) + OVERHEAD


def topic_frame(*body: Any) -> bytes:
    return frame(TOPIC, msgpack.packb(body))


class Batch:
    """Takes messages from any thread. It has no lock, because a signal handler may publish at any time.

    A program that computes can keep the client's loop from running. So publish() usually waits until its message is
    written. Only in a burst does it leave messages here, and even then it waits at each BATCH_SIZE or BATCH_TIME.
    """

    def __init__(self) -> None:
        self.messages: deque[Publication] = deque()
        self.names: set[str] = set()  # the router has accepted them
        self.data_size_max = MAX_FRAME - FRAME_RESERVE
        self.is_announced = False  # the loop has been told of `messages`
        self._room = self._burst = 0
        self._ends = 0.0

    def try_add(self, name: str, message: Publication, now: float) -> bool:
        self._room -= message[2]
        if self._room > 0 and now < self._ends and name in self.names and message[2] <= self.data_size_max:
            self.messages.append(message)
            return True
        self._burst = self._burst + 1 if now < self._ends + BATCH_TIME else 1
        return False

    def renew(self, now: float) -> None:
        """A publisher has waited for the socket."""
        self._ends = now + BATCH_TIME
        self._room = BATCH_SIZE if self._burst >= BURST_MIN else 0


class Outbox:
    def __init__(self) -> None:
        self.batch = Batch()
        self._waiting: deque[Publication] = deque()
        self._values: OrderedDict[str, Publication] = OrderedDict()
        self._waiting_size = self._values_size = 0

    def __len__(self) -> int:
        return len(self._waiting) + len(self.batch.messages)

    def trim(self) -> int:
        """Drops the oldest messages beyond the limit, and returns their number."""
        self._collect()
        before = len(self._waiting)
        while self._waiting_size > KEPT_SIZE_MAX and len(self._waiting) > 1:
            self._waiting_size -= self._waiting.popleft()[2]
        return before - len(self._waiting)

    def take(self) -> list[Publication]:
        self._collect()
        taken, self._waiting, self._waiting_size = list(self._waiting), deque(), 0
        return taken

    def put_back(self, messages: list[Publication]) -> None:
        self._waiting.extendleft(reversed(messages))
        self._waiting_size += sum(size for _, _, size in messages)

    def last_values(self, without: list[Publication]) -> list[Publication]:
        skipped = {topic for topic, _, _ in without}
        return [value for topic, value in self._values.items() if topic not in skipped and value[1]]

    def forget(self, name: str) -> None:
        self.batch.names.discard(name)
        for topic in [topic for topic in self._values if topic.partition("/")[0] == name]:
            self._values_size -= self._values.pop(topic)[2]

    def frames(self, verb: str, messages: Iterable[Publication]) -> Iterator[tuple[bytes, int]]:
        """Each frame, and the number of its messages. Skips those that are too large for this router."""
        size_max = self.batch.data_size_max
        pairs: list[str | bytes] = []
        room = frame_size = min(FRAME_SIZE, size_max)
        for topic, data, size in messages:
            if size > room and pairs:
                yield topic_frame(verb, *pairs), len(pairs) // 2
                pairs, room = [], frame_size
            if len(data) <= size_max:
                pairs += topic, data
                room -= size
        if pairs:
            yield topic_frame(verb, *pairs), len(pairs) // 2

    def _collect(self) -> None:
        self.batch.is_announced = False
        messages = [self.batch.messages.popleft() for _ in range(len(self.batch.messages))]
        self._waiting += messages
        for message in messages:
            before = self._values.pop(message[0], None)
            self._values[message[0]] = message
            self._values_size += message[2] - (before[2] if before else 0)
            self._waiting_size += message[2]
        while self._values_size > VALUES_SIZE_MAX:
            self._values_size -= self._values.popitem(last=False)[1][2]
