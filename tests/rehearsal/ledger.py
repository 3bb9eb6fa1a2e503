"""Accounts for every call of a rehearsal, from the journals of programs.py."""

import collections
import dataclasses
import math
from collections.abc import Iterable, Iterator

from tests.rehearsal.layout import CALLERS, SERVERS, SLOTS
from tests.rehearsal.predictions import TRANSIT_SECONDS, Failure, Fault, predicts

# What CONTRIBUTING.md calls each kind. A request to a server with slots is a connection of its own.
KINDS = {"request": "request", "protected": "request", "forbidden": "request", "job": "job", "stream": "streamed call",
         "hairpin": "message", "event": "message", "http": "HTTP", "sql": "TCP", "training": "job with reruns",
         "batch": "job with reruns", "map": "map", "completion": "TCP", "staged": "message", "topic": "message"}
HAIRPINS, RUN_BY_AGENTS = {"hairpin", "staged", "batch"}, {"training", "batch", "map", "completion"}
BROADCASTS = {"event", "topic"}
BACKLOG_SECONDS_MAX = 12  # both callers' bursts wait at one slow stage
OUTCOME_SECONDS_MAX = 300
BROKEN_SHARE_MAX = 0.2  # If it were not held back, one broken worker of three would get more than a third.
BUFFERED_SHARE_MAX = 0.1  # An outage also makes events arrive together.


@dataclasses.dataclass
class Call:
    name: str
    began: float = 0
    ended: float | None = None
    error: str = ""
    code: str = ""
    was_buffered: bool = False
    is_out_of_order: bool = False
    runs: list = dataclasses.field(default_factory=list)
    arrivals: list = dataclasses.field(default_factory=list)

    @property
    def kind(self) -> str:
        return self.name.split("-")[0]

    @property
    def caller(self) -> str:
        return self.name.split("-")[1]

    @property
    def is_repeated(self) -> bool:
        inputs = [run.get("input") for run in self.runs if not run.get("broken")]
        return len(inputs) > len(set(inputs))

    def wrong(self) -> str:
        """What no fault excuses."""
        unmarked = [arrival["machine"] for arrival in self.arrivals if not arrival["duplicate"]]
        if "wrong answer" in self.error:
            return self.error
        if self.kind == "forbidden" and self.runs:
            return "a worker has run it"
        if any(run.get("busy", 0) > SLOTS for run in self.runs):
            return "its server had no free slot"
        if any(run.get("loading") for run in self.runs):
            return "its server was still loading"
        # The policy retries a GET, and a map has a run for each input.
        if self.kind not in ("http", "map") and sum(not run["duplicate"] for run in self.runs) > 1:
            return "it has run twice without a mark"
        if self.is_out_of_order:
            return "it has come after a later message"
        if self.kind in BROADCASTS and len(unmarked) > len(set(unmarked)):
            return "it has arrived twice without a mark"
        if self.kind == "batch" and len(unmarked) > 1:
            return "it has two outcomes"
        if self.kind not in ("forbidden", *BROADCASTS) and not self.runs and not any(self.failures()):
            return "no worker has run it"
        return ""

    def failures(self) -> Iterator[tuple[str, Failure]]:
        def failure(error: str, ended: float, receiver: str | None = None) -> Failure:
            instances = ["rented"] if self.kind in RUN_BY_AGENTS else [receiver] if self.kind in BROADCASTS else SERVERS
            return Failure(KINDS[self.kind], error, self.began, ended, self.caller, set(instances),
                           {run["machine"] for run in self.runs}, receiver)
        if self.ended is None:
            yield "it has never ended", failure("loss", self.began + OUTCOME_SECONDS_MAX)
        elif self.kind == "completion" and self.code == "504":
            # A lost server's requests fail (docs/jobs.md). Before the answer's head, a status replaces the reset.
            yield self.error, failure("reset", self.ended)
        elif self.error:
            yield self.error, failure(self.code, self.ended)
        elif self.kind in BROADCASTS | HAIRPINS:
            last = max([self.ended, *(run["at"] + run.get("seconds", 0) for run in self.runs)]) + TRANSIT_SECONDS
            if self.kind == "batch" and not self.runs:  # it has waited in its pool
                last += OUTCOME_SECONDS_MAX
            elif self.kind == "staged" and not self.runs:
                last += BACKLOG_SECONDS_MAX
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
            if "-" not in line["call"]:  # a refusal, or a call that an operation checks itself
                continue
            call = self._calls.setdefault(line["call"], Call(line["call"]))
            if line["what"] == "begin":
                call.began = line["at"]
            elif line["what"] == "end":
                call.ended, call.error, call.code = line["at"], line.get("error", ""), line.get("code", "")
            elif line["what"] == "buffered":
                call.was_buffered = True
            elif line["what"] == "disorder":
                call.is_out_of_order = True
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

    def kinds_without_success(self, since: float = 0, until: float = math.inf) -> list[str]:
        return sorted(set(KINDS) - {call.kind for call in self._calls.values()
                                    if since <= (call.ended or 0) <= until and not any(call.failures())})

    def farm_figures(self) -> Iterator[tuple[str, bool]]:
        """Yields what only many calls together show, and whether it is right."""
        runs = [run["broken"] for call in self._calls.values() if call.kind == "map" for run in call.runs]
        # A new worker needs some jobs to show that it is broken, so a very short run counts as one of 100.
        yield (f"the broken worker had {sum(runs)} of {len(runs)} runs of maps",
               sum(runs) <= BROKEN_SHARE_MAX * max(100, len(runs)))
        calls = [call for call in self._calls.values() if call.kind == "completion"]
        buffered = sum(call.was_buffered for call in calls)
        yield f"{buffered} of {len(calls)} streamed answers came at once", buffered <= BUFFERED_SHARE_MAX * len(calls)
        full = sum(run["busy"] == SLOTS for call in calls for run in call.runs)
        yield f"{full} requests took their server's last slot", full > 0

    def table(self) -> list[list]:
        calls = collections.Counter(call.kind for call in self._calls.values())
        repeated = collections.Counter(call.kind for call in self._calls.values() if call.is_repeated)
        failed = collections.defaultdict(collections.Counter)
        for call in self._calls.values():
            failed[call.kind].update({f"{failure.error} ({self._cause(failure) or 'NOT PREDICTED'})"
                                      for _, failure in call.failures()})
        return [["kind", "calls", "repeated", "failed"],
                *([kind, calls[kind], repeated[kind], ", ".join(f"{n} {how}" for how, n in failed[kind].most_common())]
                  for kind in sorted(calls))]
