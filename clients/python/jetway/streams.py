"""Streamed calls: the caller's iterator, and the handler's side."""

from __future__ import annotations

import asyncio
import concurrent.futures
import contextlib
import inspect
import time
from collections.abc import AsyncGenerator, Awaitable, Callable, Coroutine, Generator, Iterator
from typing import Any

from .channel import Channel
from .engine import Engine
from .messages import MAP_HEADER, Envelope, JetwayError, Reply, as_sent, cancellation_of, not_run
from .records import Call
from .restart import REDIAL_PAUSE
from .tasks import start_task, with_timeout

FILE_READ_SIZE = 256 << 10
JOIN_TIMEOUT = 30.0  # for the handler's connection to its caller
STOPPING = ("shutdown", "restarting")  # codes of a GOODBYE in place of the HELLO: the router will be back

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


def mark_if_closed(error: BaseException) -> None:
    """For a call that may have left: without `begun`, this code would say that it has not."""
    if isinstance(error, JetwayError) and error.code == "closed" and error.may_have_run:
        as_sent(error)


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


async def open_channel(
    engine: Engine, hello: dict[str, Any], broken_code: str, deadline: float, kind: type[Channel] = Channel
) -> Channel:
    """Returns a channel that has the router's HELLO. While the router restarts, it dials again."""

    async def dial(channel: Channel) -> None:
        await engine.dial(channel)
        await channel.until(lambda: channel.router)

    while True:
        if engine.core.closed:
            raise not_run(JetwayError("closed", "the client was closed"))
        channel = engine.channel(hello, broken_code, kind)
        try:
            await with_timeout(dial(channel), max(0.0, deadline - time.monotonic()))
            return channel
        except BaseException as error:
            channel.close()
            if isinstance(error, JetwayError):
                not_run(error)
            is_turned_away = isinstance(error, JetwayError) and (channel.was_cut or channel.goodbye in STOPPING)
            if not (is_turned_away or isinstance(error, (OSError, ValueError, asyncio.TimeoutError))):
                raise
            may_return = is_turned_away or isinstance(error, (ConnectionError, FileNotFoundError))
            if not may_return or time.monotonic() + REDIAL_PAUSE >= deadline:
                why = str(error) or "timeout"
                raise not_run(JetwayError("no-router", f"no connection for the streamed call: {why}")) from None
        await asyncio.sleep(REDIAL_PAUSE)


async def _join(
    engine: Engine, channel: Channel, destination: str, data: Any, headers: dict[str, str] | None, deadline: float
) -> Call:
    """Sends the request with the channel's ticket, and returns it when a handler has joined. Else it cancels it."""
    loop, core = engine.loop, engine.core

    def on_answer(answer: asyncio.Future[Any]) -> None:
        error = answer.exception()
        # With `cancelled`, another handler has got a copy of the request, and is joining. But that is also how
        # a worker refuses a map that was suspended, and a map can simply call again.
        if isinstance(error, JetwayError) and not channel.is_joined and (
                error.code != "cancelled" or error.begun or MAP_HEADER in (headers or ())):
            channel.close(error)

    if channel.error is not None:
        raise not_run(channel.error)
    assert channel.router is not None
    answer = loop.create_future()
    answer.add_done_callback(on_answer)
    engine.take_back()
    request = core.request(destination, data, headers, time.monotonic(), deadline, answer,
                           ticket=channel.router["address"])
    engine.proceed()
    late = JetwayError("timeout", f"no handler of {destination} began in time")
    timer = loop.call_later(deadline + 1 - time.monotonic(), channel.close, late)  # in case that the answer is no error
    try:
        await channel.until(lambda: channel.is_joined)
    except BaseException as error:
        core.cancel(request)
        mark_if_closed(error)
        raise
    else:
        core.forget(request)
    finally:
        timer.cancel()
        request.waiter = None
        engine.proceed()
    return request


async def begin_call(
    engine: Engine, destination: str, data: Any, headers: dict[str, str] | None, deadline: float,
    kind: type[Channel] = Channel, *, service: str = "",
) -> tuple[Channel, Call]:
    """Returns when a handler has joined. If the router restarts before that, it begins again with a new ticket."""
    hello = {"accept": service or destination, "session": engine.core.session.id}
    while True:
        await engine.connected(deadline)
        channel = await open_channel(engine, hello, "link-lost", deadline, kind)
        try:
            return channel, await _join(engine, channel, destination, data, headers, deadline)
        except BaseException as error:
            channel.close()
            if not (isinstance(error, JetwayError) and channel.goodbye == "restarting"):
                raise
        await asyncio.sleep(REDIAL_PAUSE)


async def call(
    engine: Engine, destination: str, data: Any, parts: Any, headers: dict[str, str] | None, timeout: float
) -> AsyncGenerator[Any, None]:
    """Yields the parts of the answer. Closing it early cancels the call."""
    channel, request = await begin_call(engine, destination, data, headers, time.monotonic() + timeout)

    async def send_parts() -> None:
        try:
            if parts is not None:
                await write_all(engine, channel, parts)
            channel.end()
        except Exception as error:  # the handler must not take this for the end
            channel.close(error)  # type: ignore[arg-type]

    sending = start_task(engine.loop, send_parts())
    try:
        while True:
            try:
                part = await channel.read()
            except StopAsyncIteration:
                channel.end()
                return
            yield part
    except JetwayError as error:
        as_sent(error)
        raise
    finally:
        sending.cancel()
        if not channel.heard_end:
            engine.core.cancel_handler(request)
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
            closing.add(task := start_task(loop, parts.aclose()))
            task.add_done_callback(closing.discard)

    try:
        yield from Parts(loop, read)
    except JetwayError as error:
        (not_run if parts is None else mark_if_closed)(error)
        raise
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
    """Runs a handler for a streamed call. Raises the JetwayError that the request must be answered with."""
    cancellation_of(envelope).deadline = None  # it was for the beginning
    deadline = time.monotonic() + JOIN_TIMEOUT
    channel = await open_channel(engine, {"connect": envelope._ticket}, "cancelled", deadline)
    envelope._parts = Parts(engine.loop, channel.read)
    try:
        channel.greet_caller()
        channel.on_broken = cancel
        try:
            result = await run(envelope)
            result = result.data if isinstance(result, Reply) else result
            if inspect.isgenerator(result) or inspect.isasyncgen(result):
                await write_all(engine, channel, result)
            elif result is not None:
                await channel.write(result)
            failure = JetwayError("cancelled", "the call was cancelled") if cancellation_of(envelope) else None
        except Exception as error:
            failure = error_of(error)
        channel.end(failure)
        channel.on_broken = lambda: None
        try:
            await channel.finish()
        except (JetwayError, asyncio.CancelledError):
            pass  # A caller may cancel when it reads the error. That must not hide the error from breakers.
        if failure is not None:
            raise failure
    finally:
        channel.close()
