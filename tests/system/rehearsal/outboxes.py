"""Checks what docs/durable.md promises across calls: each queue keeps its order, and little runs again."""

import collections
import itertools
from collections.abc import Iterable, Iterator
from typing import TYPE_CHECKING

from tests.system.rehearsal.predictions import POWER_LOSS, Fault

if TYPE_CHECKING:
    from tests.system.rehearsal.ledger import Call

DURABLE = {"reading", "record"}  # to the other site's server, and to any server


def _loses_power(machine: str, faults: list[Fault], after: float, before: float) -> bool:
    return any(
        fault.kind == POWER_LOSS and machine in fault.machines and after <= fault.struck and fault.began <= before
        for fault in faults
    )


def troubles(calls: Iterable["Call"], faults: list[Fault]) -> Iterator[tuple["Call", str]]:
    queues = collections.defaultdict(list)
    for call in sorted(calls, key=lambda call: call.began):
        runs = sorted(call.runs, key=lambda run: run["at"])
        if runs:
            queues[call.kind, call.caller].append((call, runs[0]["at"]))
        if len({run["call_id"] for run in runs}) > 1:
            yield call, "its runs have different call ids"
        if not all(
            _loses_power(one["machine"], faults, one["at"], again["at"]) for one, again in itertools.pairwise(runs)
        ):
            yield call, "it has run again, although its receiver has not lost power"
    for queue in queues.values():
        for (call, ran_at), (_, next_ran_at) in itertools.pairwise(queue):
            if next_ran_at < ran_at:
                yield call, "it has run after a later message"


def survivors(calls: Iterable["Call"], faults: list[Fault]) -> int:
    """Counts the messages that were confirmed before their sender lost power, and first ran afterwards."""
    return sum(
        _loses_power(call.caller, faults, call.ended, min(run["at"] for run in call.runs))
        for call in calls
        if call.ended and call.runs and not call.error
    )
