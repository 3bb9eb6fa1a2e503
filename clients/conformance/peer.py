"""Another client, at the made-up router or at a real one. It does what the script says."""

import asyncio
import contextlib

from inbox import Frame, Inbox
from values import short
from wire import frame, read_frame, unpack


class Peer:
    def __init__(self, note):
        self.inbox = Inbox()
        self.address = None
        self._note, self._writer, self._reading = note, None, None

    async def connect(self, path, **features):
        reader, self._writer = await asyncio.open_unix_connection(path)
        self.send("HELLO", {"protocol": [1], "role": "service", "services": [], **features})
        _, _, body = await read_frame(reader)
        self.address = unpack(body)["address"]
        self._reading = asyncio.ensure_future(self._read(reader))

    def send(self, kind, value):
        self._writer.write(frame(kind, value))

    def close(self):
        if self._reading:
            self._reading.cancel()
            self._writer.close()

    async def _read(self, reader):
        with contextlib.suppress(asyncio.IncompleteReadError, OSError):
            while True:
                kind, flags, body = await read_frame(reader)
                value = unpack(body)
                if kind == "PING":
                    self.send("PONG", value)
                self._note(f"peer ◄ {kind} {short(value)}")
                self.inbox.put(Frame(kind, flags, value, body))
