"""Opens a TCP connection as the `jetway` command does: to the first address of a name that accepts it."""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import socket
from typing import Any

from . import forks
from .tasks import start_task

HEAD_START = 0.25  # seconds, after which the next address is tried, too


async def connect(host: str, port: int) -> socket.socket:
    loop, waiting = asyncio.get_running_loop(), await _addresses_of(host, port)
    attempts: set[asyncio.Task[socket.socket]] = set()
    failure: BaseException = OSError(f"{host} has no address")
    try:
        while waiting or attempts:
            if waiting:
                attempts.add(start_task(loop, _attempt(waiting.pop(0))))
            done, _ = await asyncio.wait(attempts, timeout=HEAD_START if waiting else None,
                                         return_when=asyncio.FIRST_COMPLETED)
            for attempt in done:
                attempts.remove(attempt)
                if (error := attempt.exception()) is None:
                    return attempt.result()
                failure = error
        raise failure
    finally:
        for attempt in attempts:
            if not attempt.cancel() and not attempt.cancelled() and attempt.exception() is None:
                attempt.result().close()


async def _attempt(address: Any) -> socket.socket:
    family, kind, protocol, _, place = address
    connection = socket.socket(family, kind, protocol)
    try:
        connection.setblocking(False)
        await asyncio.get_running_loop().sock_connect(connection, place)
    except BaseException:
        connection.close()
        raise
    return connection


async def _addresses_of(host: str, port: int) -> list[Any]:
    """The two families take turns. The loop's own executor would refuse work once the main thread has returned."""
    with contextlib.suppress(socket.gaierror):
        return socket.getaddrinfo(host, port, type=socket.SOCK_STREAM, flags=socket.AI_NUMERICHOST)
    loop = asyncio.get_running_loop()
    result: asyncio.Future[Any] = loop.create_future()

    def look_up() -> None:
        outcome: Any
        try:
            outcome = socket.getaddrinfo(host, port, type=socket.SOCK_STREAM)
        except (OSError, ValueError) as error:
            outcome = error
        with contextlib.suppress(RuntimeError):  # the loop is closed
            loop.call_soon_threadsafe(lambda: None if result.done() else result.set_result(outcome))

    try:
        forks.DaemonThread(target=look_up, name="jetway-lookup", daemon=True).start()
    except RuntimeError:  # some releases of Python start no thread then, either
        look_up()
    found = await result
    if isinstance(found, Exception):
        raise found
    families = [[one for one in found if (one[0] == found[0][0]) == is_first] for is_first in (True, False)]
    return [one for pair in itertools.zip_longest(*families) for one in pair if one is not None]
