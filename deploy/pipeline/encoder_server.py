"""Pipes the renderer's frames through ffmpeg, and the video on to the display."""

import asyncio
from collections.abc import AsyncIterator

from jetway import Client, Envelope


class Recording:
    def __init__(self, client: Client) -> None:
        self.frames: asyncio.Queue[bytes | None] = asyncio.Queue()  # None ends it
        self.saved = asyncio.create_task(self.save(client))

    async def in_order(self) -> AsyncIterator[bytes]:
        while (frame := await self.frames.get()) is not None:
            yield frame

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
        if envelope.data == "end":
            recording.frames.put_nowait(None)
            await recordings.pop(name).saved
        else:
            recording.frames.put_nowait(envelope.data)

    async with Client(timeout=30) as client:
        await client.serve("encoder-server", take)
        await client.run()


asyncio.run(main())
