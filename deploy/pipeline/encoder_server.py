"""Puts the renderer's frames in order, pipes them through ffmpeg, and the video on to the display.

After a link has failed, frames can come twice, or out of order. Their header `frame` settles both.
"""

import asyncio
from collections.abc import AsyncIterator

from jetway import Client, Envelope, JetwayError

FRAME_TIMEOUT = 30.0


class Recording:
    def __init__(self, client: Client) -> None:
        self.frames: dict[int, bytes] = {}
        self.next_frame = 0
        self.length: int | None = None
        self.changed = asyncio.Event()
        self.saved = asyncio.create_task(self.save(client))

    async def in_order(self) -> AsyncIterator[bytes]:
        while self.next_frame != self.length:
            if self.next_frame in self.frames:
                self.next_frame += 1
                yield self.frames.pop(self.next_frame - 1)
                continue
            self.changed.clear()
            try:
                await asyncio.wait_for(self.changed.wait(), FRAME_TIMEOUT)
            except asyncio.TimeoutError:
                raise JetwayError("frame-lost", f"frame {self.next_frame} has not come") from None

    async def save(self, client: Client) -> None:
        video = client.stream("ffmpeg", parts=self.in_order())
        async for _ in client.stream("display-server", parts=video):
            pass


async def main() -> None:
    recordings: dict[str, Recording] = {}

    async def take(envelope: Envelope) -> None:
        if envelope.error:
            raise envelope.error
        name = envelope.headers["recording"]
        recording = recordings[name] = recordings.get(name) or Recording(client)
        recording.changed.set()
        if "frames" in envelope.headers:
            recording.length = int(envelope.headers["frames"])
            await recording.saved
        elif (number := int(envelope.headers["frame"])) >= recording.next_frame:
            recording.frames[number] = envelope.data

    async with Client(timeout=30) as client:
        await client.serve("encoder-server", take, concurrency=2)  # frames come while the last request waits
        await client.run()


asyncio.run(main())
