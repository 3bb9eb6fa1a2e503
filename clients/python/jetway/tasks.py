"""Starts tasks and waits for them in one way, whatever the Python's version and the program's task factory."""

from __future__ import annotations

import asyncio
from collections.abc import Coroutine
from typing import Any, TypeVar

T = TypeVar("T")


def start_task(loop: asyncio.AbstractEventLoop, work: Coroutine[Any, Any, T]) -> asyncio.Task[T]:
    """`work` begins in a later turn of the loop. An eager task factory would run it in the middle of its caller."""
    if loop.get_task_factory() is None:
        return loop.create_task(work)
    is_eager = True

    async def run() -> T:
        if is_eager:
            await asyncio.sleep(0)
        return await work

    task = loop.create_task(run())
    is_eager = False
    task.add_done_callback(lambda _: work.close())  # it may be cancelled before it has begun
    return task


async def outlast(task: asyncio.Task[T]) -> None:
    """Waits for the task's end, whatever that is. So a CancelledError from here means that the caller is cancelled."""
    task.add_done_callback(lambda _: task.cancelled() or task.exception())  # asyncio shall not log it
    try:
        await asyncio.wait([task])
    except asyncio.CancelledError:
        task.cancel()
        raise


async def with_timeout(work: Coroutine[Any, Any, T], seconds: float) -> T:
    """Like asyncio.wait_for(). Before Python 3.12, that one swallows a cancellation that comes as `work` ends."""
    task = start_task(asyncio.get_running_loop(), work)
    try:
        await asyncio.wait([task], timeout=seconds)
    finally:
        if is_cut_short := task.cancel():
            await asyncio.gather(task, return_exceptions=True)
    if is_cut_short and task.cancelled():
        raise asyncio.TimeoutError
    return task.result()
