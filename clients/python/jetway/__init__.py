"""Jetway's client for asyncio. `jetway.blocking` has the same without `await`.

    async with Client() as client:
        print((await client.request("adder", [1, 2, 39])).data)
"""

from .compat import Client
from .legacy import KEYS, VERSION, frame, left  # noqa: F401  (deprecated, as the names from .messages are)
from .messages import (ACK, AFTER_LENGTH, ANNOUNCE, ATTACH, DETACH, ENVELOPE, GOODBYE, HEADER, HELLO,  # noqa: F401
                       HOLD, PING, PONG, RESUME)
from .protocol import Envelope, JetwayError, Reply

__all__ = ["Client", "Envelope", "JetwayError", "Reply"]
