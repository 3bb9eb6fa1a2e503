"""Starts the jobs of each part as soon as its builds are done. The builds run one at a time, beside the tests."""

import dataclasses
from collections.abc import Callable

from jobs import Job, Outcome
from parts import Part


class Schedule:
    def __init__(self, jobs_of: Callable[[Part], list[Job]], skips_builds: bool = False) -> None:
        """`jobs_of` returns those jobs of a part that shall run."""
        self._jobs_of, self._skips_builds = jobs_of, skips_builds
        self._has_built: dict[str, bool] = {}
        self._waiting: dict[str, Part] = {}
        self.unbuilt_parts: list[str] = []

    def begin(self, parts: dict[str, Part]) -> list[Job]:
        self._waiting = dict(parts)
        return self._next_jobs()

    def after(self, outcome: Outcome) -> list[Job]:
        if outcome.job.unit != "builds":
            return []
        self._has_built[outcome.job.name] = outcome.exit_code == 0
        return self._next_jobs()

    def _next_jobs(self) -> list[Job]:
        jobs, builds = [], []
        for name, part in list(self._waiting.items()):
            missing = [] if self._skips_builds else [job for job in part.builds if not self._has_built.get(job.name)]
            if any(job.name in self._has_built for job in missing):
                self.unbuilt_parts.append(name)
            elif missing:
                builds += missing
                continue
            else:
                jobs += [dataclasses.replace(job, part=name) for job in self._jobs_of(part)]
            del self._waiting[name]
        return jobs + builds[:1]
