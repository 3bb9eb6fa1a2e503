"""Accounts for every call of a rehearsal, from the journals of programs.py."""

import collections
import dataclasses
import math
from collections.abc import Iterable, Iterator

from tests.rehearsal.layout import CALLERS, SERVERS
from tests.rehearsal.predictions import TRANSIT_SECONDS, Failure, Fault, predicts

# What docs/reliability.md calls each kind.
KINDS = {"request": "request", "protected": "request", "forbidden": "request", "job": "job", "stream": "streamed call",
         "hairpin": "message", "event": "message", "http": "HTTP", "sql": "TCP", "training": "job with reruns",
         "batch": "job with reruns"}
HAIRPINS, RUN_BY_AGENTS = {"hairpin", "batch"}, {"training", "batch"}
OUTCOME_SECONDS_MAX = 300


@dataclasses.dataclass
class Call:
    name: str
    began: float = 0
    ended: float | None = None
    error: str = ""
    code: str = ""
    runs: list = dataclasses.field(default_factory=list)
    arrivals: list = dataclasses.field(default_factory=list)

    @property
    def kind(self) -> str:
        return self.name.split("-")[0]

    @property
    def caller(self) -> str:
        return self.name.split("-")[1]

    def wrong(self) -> str:
        """What no fault excuses."""
        unmarked = [arrival["machine"] for arrival in self.arrivals if not arrival["duplicate"]]
        if "wrong answer" in self.error:
            return self.error
        if self.kind == "forbidden" and self.runs:
            return "a worker has run it"
        if self.kind != "http" and sum(not run["duplicate"] for run in self.runs) > 1:  # the policy retries a GET
            return "it has run twice without a mark"
        if self.kind == "event" and len(unmarked) > len(set(unmarked)):
            return "it has arrived twice without a mark"
        if self.kind == "batch" and len(unmarked) > 1:
            return "it has two outcomes"
        if self.kind not in ("forbidden", "event") and not self.runs and not any(self.failures()):
            return "no worker has run it"
        return ""

    def failures(self) -> Iterator[tuple[str, Failure]]:
        def failure(error: str, ended: float, receiver: str | None = None) -> Failure:
            instances = ["rented"] if self.kind in RUN_BY_AGENTS else [receiver] if self.kind == "event" else SERVERS
            return Failure(KINDS[self.kind], error, self.began, ended, self.caller, set(instances),
                           {run["machine"] for run in self.runs}, receiver)
        if self.ended is None:
            yield "it has never ended", failure("loss", self.began + OUTCOME_SECONDS_MAX)
        elif self.error:
            yield self.error, failure(self.code, self.ended)
        elif self.kind == "event" or self.kind in HAIRPINS:
            last = max([self.ended, *(run["at"] + run.get("seconds", 0) for run in self.runs)]) + TRANSIT_SECONDS
            if self.kind == "batch" and not self.runs:  # it has waited in its pool
                last += OUTCOME_SECONDS_MAX
            receivers = set(CALLERS) - ({self.caller} if self.kind in HAIRPINS else set())
            for arrival in self.arrivals:
                if "code" in arrival:
                    yield arrival["error"], failure(arrival["code"], arrival["at"], arrival["machine"])
            for name in sorted(receivers - {arrival["machine"] for arrival in self.arrivals}):
                yield f"it has not arrived at {name}", failure("loss", last, name)

    def may_still_succeed(self, now: float) -> bool:
        is_slow = self.ended is None or self.kind == "batch"
        return not self.error and now < self.began + (OUTCOME_SECONDS_MAX if is_slow else 30)


class Ledger:
    def __init__(self, faults: list[Fault]) -> None:
        self._faults = faults
        self._calls: dict[str, Call] = {}

    def add(self, lines: Iterable[dict]) -> None:
        for line in lines:
            if "-" not in line["call"]:  # a refusal, or a call of the guest
                continue
            call = self._calls.setdefault(line["call"], Call(line["call"]))
            if line["what"] == "begin":
                call.began = line["at"]
            elif line["what"] == "end":
                call.ended, call.error, call.code = line["at"], line.get("error", ""), line.get("code", "")
            else:
                (call.runs if line["what"] == "run" else call.arrivals).append(line)

    def _cause(self, failure: Failure) -> str | None:
        return next((fault.kind for fault in self._faults if predicts(fault, failure)), None)

    def troubles(self, now: float = math.inf) -> Iterator[tuple[Call, str]]:
        """With `now`, it leaves out the calls that may still succeed."""
        for call in sorted(self._calls.values(), key=lambda call: call.began):
            if now < math.inf and (not call.began or call.may_still_succeed(now)):
                continue
            if why := call.wrong() or "; ".join(why for why, failure in call.failures() if not self._cause(failure)):
                yield call, why

    def lost_commits(self, stored_rows: list[str]) -> Iterator[tuple[Call, str]]:
        rows = collections.Counter(stored_rows)
        for call in self._calls.values():
            if call.kind == "sql" and rows[call.name] != 1 and not any(call.failures()):
                yield call, f"its commit has left {rows[call.name]} rows"

    def kinds_without_success(self) -> list[str]:
        return sorted(set(KINDS) - {call.kind for call in self._calls.values() if not any(call.failures())})

    def table(self) -> list[list]:
        calls = collections.Counter(call.kind for call in self._calls.values())
        repeated = collections.Counter(call.kind for call in self._calls.values() if len(call.runs) > 1)
        failed = collections.defaultdict(collections.Counter)
        for call in self._calls.values():
            failed[call.kind].update({f"{failure.error} ({self._cause(failure) or 'NOT PREDICTED'})"
                                      for _, failure in call.failures()})
        return [["kind", "calls", "repeated", "failed"],
                *([kind, calls[kind], repeated[kind], ", ".join(f"{n} {how}" for how, n in failed[kind].most_common())]
                  for kind in sorted(calls))]
