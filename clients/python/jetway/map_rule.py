"""Decides whether an item of a map runs again, and where (docs/map.md, "When an input runs again"). It does no I/O.

C++ and JavaScript have the same class. All three must pass the cases in clients/conformance/map_rule.json.
"""

from __future__ import annotations

from dataclasses import dataclass
from math import inf
from typing import Literal

LOSSES_MAX = 5
LOSSES_UNTIL_APART = 2  # an item that was lost so often may be the one that kills its workers
FAILURES_IN_ROW_MAX = 5  # then a worker is failing
RETRY_PAUSE = 2.0
LOSS_PAUSE = 0.5  # the other calls of a dead worker break within this time
WORKER_MEMORY = 60.0  # a worker without a call may only be busy with another caller's jobs
WORKERS_MAX = 4096

# `unfit`: the worker lacks something, such as disk space. `rejected`: the handler has raised a code of its own.
Ending = Literal["done", "returned", "lost", "unfit", "failed", "rejected"]
Verdict = Literal["done", "again", "failed"]


def machine_of(worker: str) -> str:
    return worker[worker.find("@") + 1 :]


class History:
    """What has happened to one item."""

    __slots__ = ("attempt", "excused_at", "failed_at", "losses", "retry_at", "runs_apart")

    def __init__(self) -> None:
        self.attempt, self.losses, self.retry_at = 1, 0, 0.0
        self.failed_at: tuple[str, ...] = ()  # machines
        self.excused_at: tuple[str, ...] = ()  # workers, which were at fault themselves
        self.runs_apart = False

    def is_new_to(self, worker: str) -> bool:
        return machine_of(worker) not in self.failed_at and worker not in self.excused_at


@dataclass
class _Worker:
    calls: int = 0
    failures_in_row: int = 0
    is_lost: bool = False
    expected_until: float = 0.0


class MapRule:
    """A worker needs a call, from on_joined() to on_left(), for the other methods. on_ended() follows on_placed()."""

    def __init__(self, retries: int = 0, losses_max: int = LOSSES_MAX, retries_rejected: bool = False,
                 avoids_failing: bool = True) -> None:
        if losses_max < 1:
            raise ValueError(f"max_losses is {losses_max}, and must be at least 1")
        self._retries, self._losses_max, self._retries_rejected = retries, losses_max, retries_rejected
        self._failures_max = FAILURES_IN_ROW_MAX if avoids_failing else inf
        self._workers: dict[str, _Worker] = {}
        self._taken_until: dict[str, float] = {}  # until then, a machine takes no item that must run apart
        self._first_joined_at = inf

    def on_joined(self, worker: str, is_failing: bool, now: float) -> None:
        if len(self._workers) >= WORKERS_MAX:
            self._workers = {address: known for address, known in self._workers.items() if known.calls}
            self._taken_until = {machine: until for machine, until in self._taken_until.items() if until > now}
        self._first_joined_at = min(self._first_joined_at, now)
        known = self._workers.setdefault(worker, _Worker())
        known.calls += 1
        known.is_lost = False
        if is_failing:
            known.failures_in_row = FAILURES_IN_ROW_MAX

    def on_left(self, worker: str, now: float) -> None:
        self._workers[worker].calls -= 1
        self._workers[worker].expected_until = now + WORKER_MEMORY

    def may_run(self, item: History, worker: str, now: float) -> bool:
        if item.runs_apart and now < self._taken_until.get(machine_of(worker), now):
            return False
        if item.is_new_to(worker):  # at the start, the sound workers get time to show up
            is_failing = self._workers[worker].failures_in_row >= self._failures_max
            return not is_failing or now >= self._first_joined_at + RETRY_PAUSE
        return (now >= item.retry_at
                and not any(known.calls and known.failures_in_row < self._failures_max and item.is_new_to(address)
                            for address, known in self._workers.items())
                and not (item.excused_at and self._has_sound_worker(item, now)))

    def on_placed(self, item: History, worker: str) -> None:
        if item.runs_apart:
            self._taken_until[machine_of(worker)] = inf

    def on_ended(self, item: History, worker: str, ending: Ending, now: float) -> Verdict:
        if item.runs_apart:
            self._taken_until.pop(machine_of(worker), None)
        if ending == "done":
            self._workers[worker].failures_in_row = 0
            return "done"
        if ending == "returned":
            return "again"
        if ending != "lost":
            return self._on_failed(item, worker, ending, now)
        self._workers[worker].is_lost = True
        machine = machine_of(worker)
        self._taken_until[machine] = max(self._taken_until.get(machine, now), now + LOSS_PAUSE)
        item.attempt += 1
        item.losses += 1
        item.runs_apart = item.losses >= LOSSES_UNTIL_APART
        return "again" if item.losses < self._losses_max else "failed"

    def _has_sound_worker(self, item: History, now: float) -> bool:
        return any(known.failures_in_row < self._failures_max and not known.is_lost
                   and (known.calls or now < known.expected_until) and item.is_new_to(address)
                   for address, known in self._workers.items())

    def _on_failed(self, item: History, worker: str, ending: Ending, now: float) -> Verdict:
        known = self._workers[worker]
        is_workers_fault = ending == "unfit" or (
            ending == "failed" and known.failures_in_row >= self._failures_max and self._has_sound_worker(item, now))
        known.failures_in_row = 0 if ending == "rejected" else known.failures_in_row + 1
        item.attempt += ending != "unfit"
        item.retry_at = now + RETRY_PAUSE
        if is_workers_fault and worker not in item.excused_at:
            item.excused_at += (worker,)
            return "again"
        item.failed_at += (machine_of(worker),)
        may_retry = len(item.failed_at) <= self._retries and (ending != "rejected" or self._retries_rejected)
        return "again" if may_retry else "failed"
