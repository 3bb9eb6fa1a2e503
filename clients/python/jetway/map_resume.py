"""Finds the way back to a command's item after an outage of its stream (docs/protocol.md, "Maps")."""

from __future__ import annotations

import asyncio
import time
from math import inf
from typing import Any

from . import streams
from .engine import Engine
from .items import ItemChannel
from .map_rule import machine_of
from .messages import MAP_HEADER, JetwayError
from .tasks import start_task

RESUME_HEADER = "jetway:resume"
RESUME_PAUSE = 0.5
CALL_TIMEOUT = 6.0
SLEEP_MIN = 5.0  # such a gap between two looks at the clock means that this process has slept

Resumed = tuple[ItemChannel, dict[str, Any]]  # the new stream, and the worker's answer


def is_outage(channel: ItemChannel) -> bool:
    return channel.was_cut or channel.goodbye in ("shutdown", "timeout", "no-route", "unknown-stream")


class Resumer:
    """While no worker is heard, this machine may be the one that is offline, and giving up would gain nothing."""

    def __init__(self, engine: Engine, service: str, timeout: float | None) -> None:
        self._engine, self._service, self._now = engine, service, time.monotonic
        self._timeout = inf if timeout is None else timeout
        self.heard_at = self._woken_at = -inf
        self._wall_clock = time.time()

    def look_at_clock(self) -> None:
        before, self._wall_clock = self._wall_clock, time.time()
        if self._wall_clock > before + SLEEP_MIN:
            self._woken_at = self._now()

    async def resume(self, broken: ItemChannel, key: str, offset: int) -> Resumed | None:
        """Returns None if the item is lost."""
        since, until = self._now(), inf
        trying = start_task(self._engine.loop, self._keep_trying(broken.worker, key, offset))
        try:
            while not (await asyncio.wait([trying], timeout=0.1))[0]:
                self.look_at_clock()
                now = self._now()
                if self._woken_at > since:
                    since, until = now, inf
                if until == inf and self.heard_at > since:
                    # A worker that was silent while others were heard has had its time already.
                    is_dead = broken.goodbye in ("timeout", "no-route") and self._woken_at + 60 < now < since + 3
                    until = now + (1 if is_dead else 15)
                if now >= (since + self._timeout if until == inf else until):
                    return None
            return trying.result()
        finally:
            trying.cancel()

    async def _keep_trying(self, worker: str, key: str, offset: int) -> Resumed | None:
        machine, destination, headers = machine_of(worker), worker, {RESUME_HEADER: "1"}
        while True:
            try:
                resumed = await self._try(destination, headers, key, offset)
                if resumed or destination == worker:  # through the pool, another worker may have answered
                    return resumed
            except JetwayError as error:
                is_gone = error.code in ("no-route", "no-instance") and machine_of(error.at) == machine
                if is_gone or self._engine.core.closed:
                    return None
                if error.code == "forbidden":
                    destination, headers = f"{self._service.partition('@')[0]}@{machine}", {MAP_HEADER: "0"}
            await asyncio.sleep(RESUME_PAUSE)

    async def _try(self, destination: str, headers: dict[str, str], key: str, offset: int) -> Resumed | None:
        channel, _ = await streams.begin_call(self._engine, destination, None, headers, self._now() + CALL_TIMEOUT,
                                              ItemChannel, service=self._service)
        assert isinstance(channel, ItemChannel)
        timer = self._engine.loop.call_later(CALL_TIMEOUT, channel.close)
        resumed = None
        try:
            if "key" in (await channel.receive() or {}):
                channel.tell(resume=key, offset=offset)
                while not resumed and (message := await channel.receive()) is not None:
                    resumed = (channel, message) if message.get("resumed") else None
            return resumed
        finally:
            timer.cancel()
            if not resumed:
                channel.end()
                channel.close()
