"""Uses both Python clients. It ends with an exception if one has changed."""

import asyncio
import inspect
import os

from jetway import Client, Envelope, JetwayError, blocking

PATH = os.environ["JETWAY_SOCKET"]


async def main(client):
    answers = asyncio.Queue()
    async with client:
        await client.serve("adder", lambda envelope: sum(envelope.data), concurrency=2, version="v1")
        await client.serve("printer", answers.put)
        assert (await client.request("adder", [1, 2, 39], headers={"user": "ada"})).data == 42
        await client.send("adder", [1, 2], reply_to="printer", id=7)
        got = await answers.get()
        assert (got.source, got.reply_to, got.in_reply_to, got.headers, got.data) == ("adder@a", "", 7, {}, 3)
        (error,) = await asyncio.gather(client.request_all("nobody@*"), return_exceptions=True)
        assert isinstance(error, JetwayError) and error.code == "no-route"


asyncio.run(main(Client(router=f"unix://{PATH}", timeout=30)))

# A client and its calls can be made before the loop runs.
loop, early = asyncio.new_event_loop(), Client(PATH, timeout=30)
assert early.address == "" and inspect.iscoroutinefunction(early.request)
assert loop.run_until_complete(early.request("echo", 1)).data == 1
loop.run_until_complete(early.close())

with blocking.Client(timeout=30) as client:
    client.serve("upper", lambda envelope: envelope.data.upper())
    assert client.request("upper", "hi").data == "HI"

assert Envelope("from", "to").destination == "to"
print("done")
