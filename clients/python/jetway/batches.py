"""The envelopes of one send_many(). They wait and are written together, so the core tracks them as one call."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any, NamedTuple

from .messages import AFTER_LENGTH, ENVELOPE, HEADER, JetwayError, head_of, not_run
from .values import new_packer, unsendable

BYTES_MAX = 1 << 20  # a HOLD can't stop a batch that is being written


class SendBatch(NamedTuple):
    fields: dict[str, Any]  # of each envelope, without `data`
    items: list[bytes]  # the packed `data` of each
    head: bytes  # what stands between a frame's header and its item

    @property
    def overhead(self) -> int:
        """By how much the `length` of a frame exceeds its item."""
        return AFTER_LENGTH + len(self.head)

    def frames(self, flags: int = 0) -> bytes:
        heads = {size: HEADER.pack(self.overhead + size, ENVELOPE, flags, 0, 0) + self.head
                 for size in set(map(len, self.items))}
        if len(heads) == 1:
            return heads.popitem()[1].join([b"", *self.items])
        return b"".join([heads[len(item)] + item for item in self.items])


def pack_batch(destination: str, items: Iterable[Any], headers: dict[str, str],
               durable: dict[str, Any] | None = None) -> SendBatch:
    """Raises TypeError if an item can't be sent, or JetwayError `too-large`. Any thread may call it."""
    if isinstance(items, (str, bytes, bytearray, memoryview, Mapping)):
        raise TypeError(f"send_many() takes a list with an item for each message, not {type(items).__name__}")
    pack = new_packer()
    fields: dict[str, Any] = {"destination": destination, **(durable or {})}
    if headers:
        fields["headers"] = dict(headers)
    head = head_of(pack, fields)
    packed: list[bytes] = []
    room, overhead = BYTES_MAX, HEADER.size + len(head)
    for value in items:
        try:
            item = pack(value)
        except ValueError as error:
            raise unsendable(error) from None
        room -= overhead + len(item)
        if room < 0:
            raise not_run(JetwayError("too-large", f"send_many() takes at most {BYTES_MAX} bytes, and only "
                                                   f"{len(packed)} of the messages fit. Send fewer at once"))
        packed.append(item)
    return SendBatch(fields, packed, head)
