"""What waits for the handler of one service."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterator
from itertools import chain, filterfalse, islice, takewhile
from operator import attrgetter
from typing import Any, Generic, Protocol, TypeVar

from .messages import Envelope

Job = TypeVar("Job", bound="Waiting")


class Waiting(Protocol):
    envelope: Envelope
    size: int
    arrived: float
    is_bare: bool
    place: Any
    later: Any
    sizes: Any

    def first(self: Job) -> Job: ...

    def skip(self, count: int) -> None: ...


class Backlog(Generic[Job]):
    """The jobs that wait for one handler: first in, first out.

    But a job whose answer would have no room is set aside, with all later ones of its source. So each sender keeps
    its order, and a slow receiver of answers delays no others. A job may stand for several messages, each of which
    is in `count`.
    """

    __slots__ = ("_queue", "aside", "count", "size")

    def __init__(self) -> None:
        self.count = self.size = 0
        self.aside: dict[str, deque[Job]] = {}  # by source
        self._queue: deque[Job] = deque()

    def __len__(self) -> int:
        return self.count

    def __iter__(self) -> Iterator[Job]:
        self._split_all()
        return chain(*self.aside.values(), self._queue)

    @property
    def first(self) -> Job:
        return next(chain(*self.aside.values(), self._queue))

    def append(self, job: Job) -> None:
        self._queue.append(job)
        self.count += 1 + len(job.later)
        self.size += job.size + sum(job.sizes) if job.later else job.size

    def pop(self, must_wait: Callable[[Job], bool] | None) -> Job | None:
        if self.aside:
            ready = [jobs[0] for jobs in self.aside.values() if not (must_wait and must_wait(jobs[0]))]
            if ready:
                self.remove(job := min(ready, key=lambda one: one.arrived))
                return job
        while self._queue:
            job = self._split_first() if self._queue[0].later else self._queue.popleft()
            if must_wait is None or not (job.envelope.source in self.aside or must_wait(job)):
                self.count -= 1
                self.size -= job.size
                return job
            self.aside.setdefault(job.envelope.source, deque()).append(job)
        return None

    def bare_envelopes(self, count: int) -> list[Envelope]:
        """Those of at most so many first messages, up to one that isn't bare."""
        envelopes: list[Envelope] = []
        for job in takewhile(attrgetter("is_bare"), islice(self._queue, count)):
            envelopes.append(job.envelope)
            if job.later:
                envelopes += job.later[:count]
                if len(envelopes) >= count:
                    break
        return envelopes[:count]

    def drop(self, count: int) -> Iterator[tuple[Any, float, int]]:
        """Removes the first messages, while none is set aside. Yields the place, arrival and count of each stretch."""
        self.count -= count
        while count:
            job = self._queue[0]
            taken = min(count, 1 + len(job.later)) if job.later else 1
            yield job.place, job.arrived, taken
            count -= taken
            self.size -= job.size + sum(job.sizes[:taken - 1]) if job.later else job.size
            if taken <= len(job.later):
                job.skip(taken)
            else:
                self._queue.popleft()

    def _split_first(self) -> Job:
        job = self._queue[0].first()
        self._queue[0].skip(1)
        return job

    def _split_all(self) -> None:
        jobs: deque[Job] = deque()
        while self._queue:
            jobs.append(self._split_first() if self._queue[0].later else self._queue.popleft())
        self._queue = jobs

    def remove_if(self, is_wanted: Callable[[Job], bool]) -> None:
        self._split_all()
        self._queue = deque(filterfalse(is_wanted, self._queue))
        self.aside = {source: kept for source, jobs in self.aside.items()
                      if (kept := deque(filterfalse(is_wanted, jobs)))}
        self.count = sum(1 for _ in self)
        self.size = sum(job.size for job in self)

    def remove(self, job: Job) -> None:
        jobs = self.aside.get(job.envelope.source)
        (jobs if jobs and job in jobs else self._queue).remove(job)
        if jobs is not None and not jobs:
            del self.aside[job.envelope.source]
        self.count -= 1
        self.size -= job.size
