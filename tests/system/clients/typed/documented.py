"""The calls that the documentation describes in sentences and tables. test_types.py gives this file to mypy.

Each `type: ignore` marks a mistake that mypy must find.
"""

import asyncio
import contextlib
import contextvars
import datetime
import time
from collections.abc import AsyncIterator, Iterator

import jetway
from jetway import Envelope, JetwayError, Reply, blocking

RELEASE: str = jetway.__version__


def in_thread(envelope: Envelope) -> Iterator[bytes]:
    if envelope.error is not None:
        raise JetwayError(envelope.error.code, envelope.error.message + envelope.error.at + envelope.error.destination)
    if envelope.deadline is not None and not envelope.cancelled:
        envelope.cancelled.wait(envelope.deadline - time.monotonic())
    yield from envelope.parts


async def on_loop(envelope: Envelope) -> AsyncIterator[bytes]:
    async for part in envelope.parts:
        yield part


def with_threads(client: blocking.Client) -> None:
    client.serve("copy", in_thread, concurrency=10, weight=2, version="v2", capabilities=["gpu"], timeout=3)
    client.serve("frame", lambda envelope: blocking.Reply(envelope.source, envelope.headers))
    call = client.stream("copy", parts=b"bytes", headers={"user": "ada"}, timeout=1)
    print(next(call))
    call.close()
    with contextlib.closing(client.stream("copy", parts=[1, 2])) as parts:
        print(list(parts))
    print([answer.error or answer.data for answer in client.request_all("adder@*", [1], timeout=1)])
    client.send("adder", datetime.datetime.now(datetime.timezone.utc), reply_to="printer", id=7)
    contextvars.copy_context().run(client.request, "adder", [1])
    client.request("adder", timeout="1s")  # type: ignore[arg-type]
    client.close(timeout=1)


async def with_asyncio(client: jetway.Client) -> None:
    await client.serve("copy", on_loop, interrupt=True)
    await client.serve("frame", lambda envelope: Reply(envelope.data, {"frame": "1"}))
    call = client.stream("copy", parts=on_loop(Envelope(source="a", destination="b")))
    async for part in call:
        print(part)
    await call.aclose()
    call.close()  # type: ignore[attr-defined]
    asyncio.create_task(client.request("adder", [1])).cancel()
    print([answer.source for answer in await client.request_all("adder@*")])
    await client.send("adder", [1], reply_to="printer")
    await client.run()
    await client.close()


class Subclass(jetway.Client):
    greeting = "hello"


async def constructors() -> None:
    async with Subclass("tcp://10.0.0.1:7001", token="secret", on_error=lambda error: print(error.code)) as client:
        print(client.greeting, client.address)
    with jetway.Client():  # type: ignore[attr-defined]
        pass
