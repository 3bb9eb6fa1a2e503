"""Lets coroutines and threads wait for `jetway.topics`: subscriptions, and the flush at the program's end."""

from __future__ import annotations

import asyncio
import atexit
import contextlib
import math
import sys
import time
from collections.abc import Callable, Generator
from typing import Any

from . import forks, trace
from .engine import Engine
from .log import logger
from .messages import JetwayError
from .records import FLUSH, SUBSCRIBE, Call
from .subscriber import Message, Subscriber
from .tasks import outlast, start_task

Begin = Callable[[Engine, Any], Call]
Callback = Callable[[Message], Any]


def syncing(kind: str, timeout: float) -> Begin:
    return lambda engine, waiter: engine.core.topics.sync(kind, time.monotonic() + timeout, waiter)


def new_subscriber(filter: str, callback: Callback | None, latest: bool, direct: bool, ahead: int) -> Subscriber:
    if callback is not None and not callable(callback):
        raise TypeError(f"the callback of {filter} must be a function, not {type(callback).__name__}")
    subscriber = Subscriber(filter, latest, direct, ahead)
    subscriber.has_callback = callback is not None
    return subscriber


def _confirming(subscriber: Subscriber, timeout: float) -> Begin:
    def begin(engine: Engine, waiter: Any) -> Call:
        if timeout == math.inf and subscriber.error is not None:
            raise subscriber.error
        call = syncing(SUBSCRIBE, timeout)(engine, waiter)
        if timeout == math.inf:
            subscriber.waits = [one for one in subscriber.waits if one.open] + [call]
        return call
    return begin


@contextlib.contextmanager
def _awaiting(subscriber: Subscriber) -> Generator[None, None, None]:
    """Surrounds the wait for the router's confirmation, and raises the refusal."""
    subscriber.is_awaited = True
    yield
    if subscriber.error is not None:
        raise subscriber.error
    subscriber.is_awaited = False


def _reading(subscriber: Subscriber, timeout: float | None) -> Begin:
    deadline = math.inf if timeout is None else time.monotonic() + timeout
    return lambda engine, waiter: engine.core.topics.read(subscriber, deadline, waiter)


async def call_on_loop(engine: Engine, begin: Begin) -> None:
    if engine.is_inherited:
        raise JetwayError("closed", "this belongs to the parent process, or to an event loop that has ended")
    waiter = engine.loop.create_future()
    call = begin(engine, waiter)
    engine.proceed()
    try:
        await waiter
    finally:
        engine.core.topics.cancel(call)


def start_delivery(engine: Engine, subscriber: Subscriber, callback: Callback) -> None:
    task = start_task(engine.loop, _deliver(engine, subscriber, callback))
    engine.deliveries.add(task)
    task.add_done_callback(engine.end_delivery)


async def _deliver(engine: Engine, subscriber: Subscriber, callback: Callback) -> None:
    """A callback that has waited may have changed its task, so the next one gets a new task."""
    trace.enter(None)  # a handler may have subscribed
    try:
        while True:
            task = start_task(engine.loop, _deliver_some(engine, subscriber, callback))
            await outlast(task)
            if task.cancelled():
                engine.log_callback(subscriber.filter, asyncio.CancelledError())
            elif isinstance(error := task.exception(), JetwayError):
                raise error
    except JetwayError as error:
        if error.code != "closed" and not subscriber.is_awaited:
            engine.report(error)


async def _deliver_some(engine: Engine, subscriber: Subscriber, callback: Callback) -> None:
    """Asks for the next message only when the callback has finished, so that `latest` gets the newest one."""
    call = engine.caller_of(subscriber.filter, callback)
    while True:
        try:
            message = subscriber.ready.popleft()
        except IndexError:
            message = None
        if message is None:
            await call_on_loop(engine, _reading(subscriber, None))
        elif not await call(message):
            return


def log_failed_flush(error: JetwayError) -> None:
    if error.code != "closed":
        logger.warning("the program ends, and published messages may be lost: %s", error)


async def flush_when_cancelled(engine: Engine, timeout: float) -> None:
    """When a program ends, asyncio.run() cancels all tasks, and waits for them."""
    try:
        await asyncio.shield(engine.ended)
    except asyncio.CancelledError:
        try:
            if engine.core.topics.needs_flush:
                await call_on_loop(engine, syncing(FLUSH, timeout))
        except JetwayError as error:
            log_failed_flush(error)
        raise


def call_at_exit(function: Callable[[], None]) -> None:
    if "multiprocessing.util" in sys.modules and sys.modules["multiprocessing"].parent_process():  # skips atexit
        sys.modules["multiprocessing.util"].Finalize(None, function, exitpriority=0)
    else:
        atexit.register(function)


class Subscription:
    """The messages of `jetway.Client.subscribe`. Use it with `async for`, and with `async with` to close it.

    Awaiting it, or entering the block, waits until the router has the subscription, and raises a refusal.
    """

    def __init__(self, subscriber: Subscriber, engine: Engine, timeout: float, client: object) -> None:
        self._subscriber, self._engine, self._timeout = subscriber, engine, timeout
        self._client = client  # which would close if it were dropped

    @property
    def dropped(self) -> int:
        """How many messages the routers' queues have dropped, over all topics."""
        return self._subscriber.dropped

    async def get(self, timeout: float | None = None) -> Message:
        """The next message. Raises JetwayError: `timeout`, `closed`, or the router's refusal."""
        ready = self._subscriber.ready
        if not ready:
            begin = _reading(self._subscriber, timeout)
            while not ready:
                await call_on_loop(self._engine, begin)
        return ready.popleft()

    async def close(self) -> None:
        """Ends the subscription and its iteration."""
        self._engine.unsubscribe(self._subscriber)

    def __await__(self) -> Generator[Any, None, Subscription]:
        return self.__aenter__().__await__()

    async def __aenter__(self) -> Subscription:
        try:
            with _awaiting(self._subscriber):
                await call_on_loop(self._engine, _confirming(self._subscriber, self._timeout))
        except BaseException:
            await self.close()
            raise
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    def __aiter__(self) -> Subscription:
        return self

    async def __anext__(self) -> Message:
        try:
            return await self.get()
        except JetwayError as error:
            if error.code != "closed":
                raise
        raise StopAsyncIteration

    def __del__(self) -> None:
        if not self._subscriber.has_callback:
            _unsubscribe_soon(self._engine, self._subscriber)


class BlockingSubscription:
    """The messages of `jetway.blocking.Client.subscribe`. Use it with `for`, and with `with` to close it."""

    def __init__(self, subscriber: Subscriber, call: Callable[[Begin], Any], timeout: float) -> None:
        self._subscriber, self._call = subscriber, call
        self._engine: Engine | None = None

        def begin(engine: Engine, waiter: Any) -> Call:
            self._engine = engine
            engine.core.topics.subscribe(subscriber, time.monotonic())
            return _confirming(subscriber, timeout)(engine, waiter)
        try:
            with _awaiting(subscriber):
                call(begin)
        except BaseException:
            self.close()
            raise

    @property
    def dropped(self) -> int:
        """How many messages the routers' queues have dropped, over all topics."""
        return self._subscriber.dropped

    def get(self, timeout: float | None = None) -> Message:
        """The next message. Raises JetwayError: `timeout`, `closed`, or the router's refusal."""
        begin = None
        while True:
            try:
                return self._subscriber.ready.popleft()
            except IndexError:
                begin = begin or _reading(self._subscriber, timeout)
            forks.notice()
            if self._engine is not None and self._engine.is_inherited:
                raise JetwayError("closed", "this subscription belongs to the parent process")
            self._call(begin)

    def close(self) -> None:
        """Ends the subscription and its iteration. Any thread and any signal handler may call it."""
        self._subscriber.ready.clear()
        if self._engine is not None:
            _unsubscribe_soon(self._engine, self._subscriber)

    def __enter__(self) -> BlockingSubscription:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def __iter__(self) -> BlockingSubscription:
        return self

    def __next__(self) -> Message:
        try:
            return self.get()
        except JetwayError as error:
            if error.code != "closed":
                raise
        raise StopIteration

    def __del__(self) -> None:
        if not self._subscriber.has_callback:
            self.close()


def _unsubscribe_soon(engine: Engine, subscriber: Subscriber) -> None:
    if not engine.is_inherited:
        with contextlib.suppress(RuntimeError):  # the loop is closed
            engine.loop.call_soon_threadsafe(engine.unsubscribe, subscriber)
