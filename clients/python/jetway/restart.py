"""What waits for the next connection while the router restarts (docs/protocol.md, "Client sessions")."""

from __future__ import annotations

from collections import OrderedDict, deque
from typing import Any

import msgpack

from .messages import NIL
from .records import Call

RESTART_WAITS = 6.0  # seconds that requests in flight wait for the next router
REDIAL_PAUSE = 0.1
CANCELS_MAX = 4096


class Restart:
    def __init__(self) -> None:
        self.is_under_way = False  # from the router's ACK until the next HELLO, or until the wait for that is over
        self.returned: OrderedDict[int, Call] = OrderedDict()
        self.untaken: OrderedDict[int, Call] = OrderedDict()
        self.cancels: deque[bytes] = deque(maxlen=CANCELS_MAX)  # frames
        self._lowest_rank = 0

    def end(self) -> tuple[list[Call], list[bytes]]:
        """Hands over the calls to write again, ranked before all others, and the CANCEL frames."""
        calls, cancels = [*self.returned.values(), *self.untaken.values()], list(self.cancels)
        self._lowest_rank -= len(calls)
        for rank, call in enumerate(calls, self._lowest_rank):
            call.rank = rank
        self.is_under_way = False
        self.returned.clear()
        self.untaken.clear()
        self.cancels.clear()
        return calls, cancels


def envelope_in(returned: dict[str, Any]) -> tuple[dict[str, Any], bytes]:
    """The fields of the envelope in a RETURN, and its data, which stays packed. Raises ValueError."""
    entries = returned["entries"]
    fields, data = {"destination": returned["destination"]}, NIL
    unpacker = msgpack.Unpacker(strict_map_key=False, max_buffer_size=len(entries))
    unpacker.feed(entries)
    try:
        for _ in range(returned["count"]):
            key = unpacker.unpack()
            if key == "data":
                begin = unpacker.tell()
                unpacker.skip()
                data = entries[begin : unpacker.tell()]
            else:
                fields[key] = unpacker.unpack()
    except msgpack.UnpackException:
        raise ValueError("a RETURN has fewer entries than it says") from None
    return fields, data
