"""What has come from one side, and waits until the script looks at it."""

import asyncio
import time
from collections import namedtuple

# Scripts see these frames only if they ask for them.
AUTOMATIC = ("HELLO", "PING", "PONG", "ATTACH", "DETACH", "WORK", "PROGRESS")

# `kind` is "end" for the end of the connection. `value` is the body, and `body` the body's bytes.
Frame = namedtuple("Frame", "kind flags value body", defaults=(0, None, b""))


class Inbox:
    def __init__(self):
        self.items = []
        self._changed = asyncio.Event()

    def put(self, item):
        self.items.append(item)
        self.wake()

    def wake(self):
        """Lets until() look again, because something else has changed."""
        self._changed.set()
        self._changed = asyncio.Event()

    async def until(self, condition, seconds):
        """Waits until condition() is true, for at most so long. Returns what it was at last."""
        end = time.monotonic() + seconds
        while not (result := condition()):
            try:
                await asyncio.wait_for(self._changed.wait(), end - time.monotonic())
            except asyncio.TimeoutError:
                return condition()
        return result

    def take(self, wanted):
        """Removes and returns the first item for which wanted(item) is true, or returns None."""
        for index, item in enumerate(self.items):
            if wanted(item):
                return self.items.pop(index)
        return None

    def unmentioned(self):
        """The frames that a script must not leave."""
        return [item for item in self.items if item.kind not in AUTOMATIC]


def next_of(kind, destination=None):
    """Returns a function that tells whether a frame is the one that `gets KIND` looks at.

    Automatic kinds are each on their own. All others come in order, but envelopes to different destinations have no
    order among each other.
    """
    def wanted(frame):
        if kind in AUTOMATIC or frame.kind in AUTOMATIC:
            return frame.kind == kind
        if kind == "ENVELOPE" == frame.kind and destination is not None:
            return frame.value["destination"] == destination
        return True
    return wanted
