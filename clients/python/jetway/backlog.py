"""What waits for the handler of one service."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterator
from itertools import chain, filterfalse
from typing import Generic, Protocol, TypeVar

from .messages import Envelope


class Waiting(Protocol):
    envelope: Envelope
    size: int
    arrived: float


Job = TypeVar("Job", bound=Waiting)


class Backlog(Generic[Job]):
    """The jobs that wait for one handler: first in, first out.

    But a job whose answer would have no room is set aside, with all later ones of its source. So each sender keeps
    its order, and a slow receiver of answers delays no others.
    """

    __slots__ = ("_queue", "aside", "count", "size")

    def __init__(self) -> None:
        self.count = self.size = 0
        self.aside: dict[str, deque[Job]] = {}  # by source
        self._queue: deque[Job] = deque()

    def __len__(self) -> int:
        return self.count

    def __iter__(self) -> Iterator[Job]:
        return chain(*self.aside.values(), self._queue)

    def append(self, job: Job) -> None:
        self._queue.append(job)
        self.count += 1
        self.size += job.size

    def pop(self, must_wait: Callable[[Job], bool] | None) -> Job | None:
        if self.aside:
            ready = [jobs[0] for jobs in self.aside.values() if not (must_wait and must_wait(jobs[0]))]
            if ready:
                self.remove(job := min(ready, key=lambda one: one.arrived))
                return job
        while self._queue:
            job = self._queue.popleft()
            if must_wait is None or not (job.envelope.source in self.aside or must_wait(job)):
                self.count -= 1
                self.size -= job.size
                return job
            self.aside.setdefault(job.envelope.source, deque()).append(job)
        return None

    def pop_many(self, count: int) -> list[Job]:
        """The first jobs, while none is set aside."""
        take = self._queue.popleft
        jobs = [take() for _ in range(count)]
        self.count -= count
        self.size -= sum([job.size for job in jobs])
        return jobs

    def remove_if(self, is_wanted: Callable[[Job], bool]) -> None:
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
