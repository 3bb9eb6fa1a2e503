"""Decides when a thread of the blocking client may use the socket itself."""

from __future__ import annotations

import asyncio
import select
import threading
import time
from collections.abc import Callable
from typing import Any

from .lease import Lease
from .records import Service

CHECK_INTERVAL = 0.01   # a lease that was not used for so many seconds ends
USES_MIN = 8            # after a lease with fewer uses, the next one waits for twice as many chances
BACKOFF_MAX = 64        # the most chances that a lease waits for


class Lending:
    """The engine's side of `jetway.lease`: when to lend the socket, and how to take it back.

    All methods belong to the thread of the loop. Other threads may read `for_callers`.
    """

    def __init__(self, engine: Any, new_waiter: Callable[[], Any]) -> None:
        self.for_callers: Lease | None = None
        self._engine, self._new_waiter = engine, new_waiter
        self._lease: Lease | None = None
        self._service: Service | None = None  # whose thread borrows
        self._adopted: dict[Lease, asyncio.Future[tuple[Any, Any]]] = {}  # handlers that outlive their lease
        self._backoff = self._chances_left = 1

    def is_handler_thread(self) -> bool:
        """Any thread may ask."""
        return threading.current_thread() in self._engine.workers.threads

    def offer(self, transport: asyncio.Transport) -> None:
        """Call it when the core is idle. A client with several names, or one that asks and serves, isn't lent."""
        self._chances_left -= 1
        if self._chances_left > 0:
            return
        self._chances_left = self._backoff
        services = self._engine.core.services
        if len(services) > 1 or any(one.concurrency > 1 or one.handler.on_loop or not one.attached for one in services):
            return
        if transport.get_extra_info("sslcontext") is not None or not hasattr(select, "poll"):
            return
        self._transport = transport
        lease = self._lease = Lease(self._engine.core, transport.get_extra_info("socket").fileno(), self._new_waiter())
        self._service = services[0] if services else None
        if self._service is None:
            self.for_callers = lease
        else:
            self._engine.workers.borrow(self._serve, (lease, self._service))
        transport.pause_reading()
        self._timer = self._engine.loop.call_later(CHECK_INTERVAL, self._check, 0)

    def take_back(self) -> None:
        """Call it before the core or the socket is used, and Engine.proceed() afterwards."""
        lease, self._lease, self.for_callers = self._lease, None, None
        if lease is None:
            return
        exchange = lease.end()
        self._timer.cancel()
        self._transport.resume_reading()
        self._chances_left = self._backoff = 1 if lease.uses >= USES_MIN else min(2 * self._backoff, BACKOFF_MAX)
        engine, now = self._engine, time.monotonic()
        if self._service is not None:
            engine.core.count_jobs(lease.uses)
            self._service.timed += lease.uses
            self._service.queue_time += lease.queue_time
            self._service.handler_time += lease.handler_time
        if exchange is None:
            return
        if exchange.written:
            if exchange.call is not None:
                exchange.call.waiter.call = exchange.call
                engine.core.adopt_call(exchange.call)
            engine.write_rest(memoryview(exchange.frame)[exchange.written[0]:])
        if exchange.envelope is not None and self._service is not None:
            self._adopted[lease] = engine.workers.adopt()
            engine.start(engine.core.adopt_job(self._service, exchange.envelope, exchange.began), self._adopted[lease])
        for data in exchange.received:
            engine.core.received(data, now)

    def _check(self, uses: int) -> None:
        if self._lease is not None and self._lease.uses > uses:
            self._timer = self._engine.loop.call_later(CHECK_INTERVAL, self._check, self._lease.uses)
        else:
            self._engine.proceed()

    def _serve(self, borrowed: tuple[Lease, Service]) -> None:
        """Runs in a handler's thread."""
        lease, service = borrowed
        outcome = lease.serve(service)
        self._engine.loop.call_soon_threadsafe(self._on_given_back, lease, outcome)

    def _on_given_back(self, lease: Lease, outcome: tuple[Any, Any] | None) -> None:
        if lease is self._lease:
            self._engine.proceed()
        if outcome is not None:
            self._engine.workers.finish(self._adopted.pop(lease), *outcome)
