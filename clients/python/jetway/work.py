"""Describes the jobs in progress: to the router in WORK, and to the log during a shutdown."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import islice
from typing import Any

from .records import Call, Job, Origin, Service, origin_of, wants_answer

LISTED_MAX = 4096  # jobs in one WORK
LOGGED_MAX = 100  # jobs that are given up get a line each


class Progress:
    """A snapshot of the jobs in progress. `waiting` has the calls that are still to be written."""

    def __init__(self, services: Iterable[Service], waiting: Iterable[Call], now: float) -> None:
        self._now = now
        self._jobs = [job for service in services for job in (*service.running, *service.waiting)]
        self._answers = [call.origin for call in waiting if call.origin is not None]

    @property
    def unwritten_answers(self) -> int:
        return len(self._answers)

    def services(self) -> list[dict[str, Any]]:
        """`services` of WORK."""
        arrivals: dict[str, list[float]] = {}
        for job in self._jobs:
            arrivals.setdefault(job.service.name, []).append(job.arrived)
        for name, arrived, *_ in self._answers:
            arrivals.setdefault(name, []).append(arrived)
        return [
            {"name": name, "count": len(times), "oldestMs": _milliseconds(self._now - min(times))}
            for name, times in arrivals.items()
        ]

    def jobs(self) -> list[dict[str, Any]]:
        """`jobs` of WORK."""
        return [self._describe(origin) for origin in islice(self._origins(), LISTED_MAX)]

    def waiting_warnings(self) -> Iterator[str]:
        for service in self.services():
            count, name, seconds = service["count"], service["name"], service["oldestMs"] / 1000
            jobs, them = ("1 job", "it") if count == 1 else (f"{count} jobs", "them")
            yield (
                f"stopping: waiting for {jobs} of `{name}`, the oldest for {seconds:.0f} s. "
                f"A second signal gives {them} up"
            )

    def giving_up_warnings(self) -> Iterator[str]:
        for job in self._jobs[:LOGGED_MAX]:
            number = "" if job.envelope.id is None else f" (id {job.envelope.id!r})"
            yield (
                f"gave up a job of `{job.service.name}` from {job.envelope.source}{number} "
                f"after {self._now - job.arrived:.0f} s"
            )
        if (more := len(self._jobs) - LOGGED_MAX) > 0:
            yield f"gave up {more} more {'job' if more == 1 else 'jobs'}"

    def _origins(self) -> Iterator[Origin]:
        """Jobs that wait in the inbox come last, because they matter least if the list is cut."""

        def is_waiting(job: Job) -> bool:
            return job not in job.service.running

        yield from self._answers
        for job in sorted(self._jobs, key=is_waiting):
            if wants_answer(job.envelope):
                yield origin_of(job.envelope, job.service, job.arrived)

    def _describe(self, origin: Origin) -> dict[str, Any]:
        name, arrived, deadline, source, reply_to, number = origin
        job = {"service": name, "source": source, "id": 0 if number is None else number}
        if reply_to:
            job["replyTo"] = reply_to
        if deadline is not None:
            job["timeoutMs"] = max(1, _milliseconds(deadline - self._now))
        return {**job, "ageMs": _milliseconds(self._now - arrived)}


def _milliseconds(seconds: float) -> int:
    return max(0, int(seconds * 1000))
