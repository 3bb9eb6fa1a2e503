"""Adds attributes to envelopes, and stores them. It ends with an exception if that has changed."""

import asyncio
import copy
import pickle

from jetway import Client


def annotate(envelope):
    envelope.deadline, envelope.parts, envelope.cancelled = "friday", envelope.data.split(), False
    for stored in copy.deepcopy(envelope), *(pickle.loads(pickle.dumps(envelope, protocol)) for protocol in range(5)):
        assert (stored, stored.deadline, stored.parts, stored.cancelled) == (envelope, "friday", ["a", "b"], False)
    return envelope.parts


async def main():
    async with Client(timeout=30) as client:
        await client.serve("annotate", annotate)
        assert (await client.request("annotate", "a b")).data == ["a", "b"]


asyncio.run(main())
print("done")
