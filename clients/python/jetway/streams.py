"""Streamed calls: the caller's iterator, and the handler's side."""

from __future__ import annotations

import asyncio
import concurrent.futures
import contextlib
import inspect
from collections.abc import AsyncGenerator, Awaitable, Callable, Coroutine, Generator, Iterator
from typing import Any

from .channel import Channel
from .engine import Engine
from .messages import Envelope, JetwayError, Reply, cancellation_of

FILE_READ_SIZE = 256 << 10
JOIN_TIMEOUT = 30.0  # for the handler's connection to its caller

closing: set[asyncio.Task[Any]] = set()  # the loop itself doesn't keep tasks alive


def wait_in_thread(loop: asyncio.AbstractEventLoop, work: Coroutine[Any, Any, Any]) -> Any:
    """Runs `work` on the loop, and blocks this thread until it has ended."""
    try:
        is_on_loop = asyncio.get_running_loop() is loop
    except RuntimeError:
        is_on_loop = False
    if is_on_loop:
        work.close()
        raise RuntimeError("this would block the event loop: write `async for`")
    try:
        result = asyncio.run_coroutine_threadsafe(work, loop)
    except RuntimeError:
        work.close()
        raise JetwayError("closed", "the client was closed") from None
    while not loop.is_closed() and not result.done():
        concurrent.futures.wait([result], timeout=1)
    if not result.done() or result.cancelled():
        raise JetwayError("closed", "the client was closed")
    return result.result()


class Parts:
    """What the other end sends."""

    def __init__(self, loop: asyncio.AbstractEventLoop, read: Callable[[], Coroutine[Any, Any, Any]]) -> None:
        self._loop, self._read = loop, read

    def __aiter__(self) -> Parts:
        return self

    def __anext__(self) -> Awaitable[Any]:
        return self._read()

    def __iter__(self) -> Iterator[Any]:
        while True:
            try:
                yield wait_in_thread(self._loop, self._read())
            except StopAsyncIteration:
                return


async def write_all(engine: Engine, channel: Channel, parts: Any) -> None:
    """Iterates in a thread what could block. A generator is closed at the end."""

    def in_thread(_: None) -> None:
        source = iter(lambda: parts.read(FILE_READ_SIZE) or None, None) if hasattr(parts, "read") else parts
        try:
            for part in source:
                wait_in_thread(engine.loop, channel.write(part))
        finally:
            if inspect.isgenerator(parts):
                parts.close()

    if isinstance(parts, (bytes, bytearray, memoryview, str)):
        await channel.write(parts)
    elif hasattr(parts, "__aiter__"):
        try:
            async for part in parts:
                await channel.write(part)
        finally:
            if inspect.isasyncgen(parts):
                await parts.aclose()
    else:
        await engine.in_thread(in_thread)


async def _open(engine: Engine, channel: Channel, timeout: float) -> dict[str, Any]:
    """Returns the router's HELLO."""

    async def dial() -> None:
        await engine.dial(channel)
        await channel.until(lambda: channel.router)

    try:
        await asyncio.wait_for(dial(), timeout)
    except (OSError, ValueError, asyncio.TimeoutError) as error:
        raise JetwayError("no-router", f"no connection for the streamed call: {error or 'timeout'}") from None
    assert channel.router is not None
    return channel.router


async def call(
    engine: Engine, destination: str, data: Any, parts: Any, headers: dict[str, str] | None, timeout: float
) -> AsyncGenerator[Any, None]:
    """Yields the parts of the answer. Closing it early cancels the call."""
    loop, core = engine.loop, engine.core
    deadline = loop.time() + timeout
    channel = engine.channel({"accept": destination}, "link-lost")
    request, sending = None, None

    def on_answer(answer: asyncio.Future[Any]) -> None:
        error = answer.exception()
        if isinstance(error, JetwayError) and not channel.is_joined:
            channel.close(error)

    async def send_parts() -> None:
        try:
            if parts is not None:
                await write_all(engine, channel, parts)
            channel.end()
        except Exception as error:  # the handler must not take this for the end
            channel.close(error)  # type: ignore[arg-type]

    try:
        await engine.connected(deadline)
        router = await _open(engine, channel, max(0.0, deadline - loop.time()))
        if router.get("calls") is not True:
            raise JetwayError("unsupported", "this machine's router is too old for streamed calls")
        answer = loop.create_future()
        answer.add_done_callback(on_answer)
        engine.take_back()
        request = core.request(destination, data, headers, loop.time(), deadline, answer, ticket=router["address"])
        engine.proceed()
        late = JetwayError("timeout", f"no handler of {destination} began in time")
        timer = loop.call_at(deadline + 1, channel.close, late)  # in case that the answer is no error
        try:
            await channel.until(lambda: channel.is_joined)
        finally:
            timer.cancel()
        request.waiter = None
        core.forget(request)
        sending = loop.create_task(send_parts())
        while True:
            try:
                part = await channel.read()
            except StopAsyncIteration:
                channel.end()
                return
            yield part
    finally:
        if sending is not None:
            sending.cancel()
        if request is not None:
            request.waiter = None
            if not channel.is_joined:
                core.cancel(request)
            elif not channel.heard_end:
                core.cancel_handler(request)
            engine.proceed()
        channel.close()


def call_from_thread(loop: asyncio.AbstractEventLoop, begin: Callable[[], Any]) -> Generator[Any, None, None]:
    """Iterates what begin() returns on the loop, which is a call()."""
    parts: Any = None
    reading: asyncio.Task[Any] | None = None

    async def read() -> Any:
        nonlocal parts, reading
        parts = parts or begin()
        reading = asyncio.current_task()
        return await parts.__anext__()

    def close() -> None:
        if parts is not None and reading is not None and not reading.cancel():
            closing.add(task := loop.create_task(parts.aclose()))
            task.add_done_callback(closing.discard)

    try:
        yield from Parts(loop, read)
    finally:
        with contextlib.suppress(RuntimeError):  # the loop is closed
            loop.call_soon_threadsafe(close)


async def answer(
    engine: Engine,
    envelope: Any,
    run: Callable[[Envelope], Awaitable[Any]],
    error_of: Callable[[BaseException], JetwayError],
    cancel: Callable[[], None],
) -> None:
    """Runs a handler for a streamed call. Raises JetwayError only if the caller wasn't reached."""
    channel = engine.channel({"connect": envelope._ticket}, "cancelled")
    cancellation_of(envelope).deadline = None  # it was for the beginning
    envelope._parts = Parts(engine.loop, channel.read)
    try:
        await _open(engine, channel, JOIN_TIMEOUT)
        channel.greet_caller()
        channel.on_broken = cancel
        try:
            result = await run(envelope)
            result = result.data if isinstance(result, Reply) else result
            if inspect.isgenerator(result) or inspect.isasyncgen(result):
                await write_all(engine, channel, result)
            elif result is not None:
                await channel.write(result)
            channel.end(JetwayError("cancelled", "the call was cancelled") if cancellation_of(envelope) else None)
        except Exception as error:
            channel.end(error_of(error))
        channel.on_broken = lambda: None
        with contextlib.suppress(JetwayError):
            await channel.finish()
    finally:
        channel.close()
