"""Gives each small map a deadline. Bad items of an earlier map must not make it miss that."""

import asyncio

from jetway import Client


async def main():
    async with Client() as worker, Client() as client:
        async def invert(numbers):
            return [result async for result in client.map("invert", numbers, return_errors=True)]

        await worker.serve("invert", lambda envelope: 1 // envelope.data)
        await invert([0] * 5)
        print(await asyncio.wait_for(invert([1]), 1.9))


asyncio.run(main())
