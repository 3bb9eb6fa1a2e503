"""Accounts for every call of a rehearsal, from the journals of programs.py."""

import collections
import dataclasses
import enum
import math
import re
from collections.abc import Iterable, Iterator

from tests.system.rehearsal import outboxes
from tests.system.rehearsal.layout import CALLERS, SERVERS, SLOTS
from tests.system.rehearsal.outboxes import DURABLE
from tests.system.rehearsal.predictions import POWER_LOSS, TRANSIT_SECONDS, Failure, Fault, predicts

# What README.md calls each kind. A request to a server with slots is a connection of its own.
KINDS = {"request": "request", "protected": "request", "forbidden": "request", "job": "job", "stream": "streamed call",
         "message": "message", "hairpin": "message", "staged": "message", "event": "event", "topic": "event",
         "http": "HTTP", "sql": "TCP", "training": "job with reruns", "batch": "job with reruns", "map": "map",
         "completion": "TCP", **dict.fromkeys(DURABLE, "durable message")}
HAIRPINS, RUN_BY_AGENTS = {"hairpin", "staged", "batch"}, {"training", "batch", "map", "completion"}
BROADCASTS = {"event", "topic"}
MESSAGES = {"message", *HAIRPINS}  # each is handled, or reported to its sender
REPORT_SECONDS_MAX = 60  # A slow stage's backlog, a pause and the 20 s for an unreachable machine can add up.
OUTCOME_SECONDS_MAX = 300
BROKEN_SHARE_MAX = 0.2  # If it were not held back, one broken worker of three would get more than a third.
BUFFERED_SHARE_MAX = 0.1  # An outage also makes events arrive together.


class Fate(enum.Enum):
    """What has become of a message or hairpin. One that is both handled and reported counts as handled."""

    HANDLED = "handled"
    REPORTED = "reported"
    DEAD_SENDER = "lost with a dead sender"
    BEFORE_UPGRADE = "lost before the upgrade"
    SILENT = "lost silently"


@dataclasses.dataclass
class Call:
    name: str
    began: float = 0
    ended: float | None = None
    error: str = ""
    code: str = ""
    is_said_not_run: bool = False
    was_buffered: bool = False
    is_out_of_order: bool = False
    runs: list = dataclasses.field(default_factory=list)
    arrivals: list = dataclasses.field(default_factory=list)
    reports: list = dataclasses.field(default_factory=list)  # to its sender's on_error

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

    @property
    def answers(self) -> list[dict]:
        return [arrival for arrival in self.arrivals if "code" not in arrival]

    @property
    def is_handled(self) -> bool:
        """A hairpin is handled only when its receiver has the answer."""
        return bool(self.answers if self.kind in HAIRPINS else self.runs)

    @property
    def is_reported(self) -> bool:
        """A pool gives the error of a hairpin only to its receiver."""
        return bool(self.error or self.reports or (self.kind == "batch" and self.arrivals))

    @property
    def report_due(self) -> float:
        """A sender that still lives then must have been told."""
        return self.began + (OUTCOME_SECONDS_MAX if self.kind == "batch" else REPORT_SECONDS_MAX)

    def wrong(self) -> str:
        """What no fault excuses."""
        unmarked = [arrival["machine"] for arrival in self.arrivals if not arrival["duplicate"]]
        if "wrong answer" in self.error:
            return self.error
        if self.kind == "forbidden" and self.runs:
            return "a worker has run it"
        if self.is_said_not_run and self.runs:
            return "it has run, but its error says that it has not"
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
        if self.kind in HAIRPINS and sum(not answer["duplicate"] for answer in self.answers) > max(1, len(self.runs)):
            return "the answer of one run has arrived twice without a mark"
        is_answered = self.is_handled if self.kind in MESSAGES else not any(self.failures())
        if self.kind not in ("forbidden", *BROADCASTS) and not self.runs and is_answered:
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
        elif self.kind in BROADCASTS:
            for name in sorted(set(CALLERS) - {arrival["machine"] for arrival in self.arrivals}):
                yield f"it has not arrived at {name}", failure("loss", self.ended + TRANSIT_SECONDS, name)
        receiver = next(name for name in CALLERS if name != self.caller) if self.kind in HAIRPINS else None
        for line in (*self.reports, *self.arrivals):
            if "code" in line:
                missed = self._missed_listener(line["error"]) if self.kind == "event" else receiver
                yield line["error"], failure(line["code"], line["at"], missed)

    def _missed_listener(self, error: str) -> str | None:
        """An event's error names it, unless the sender's own router has failed."""
        return next((name for name in CALLERS if name != self.caller and re.search(rf"\b{name}\b", error)), None)

    def may_still_succeed(self, now: float) -> bool:
        if self.ended is not None and self.kind in MESSAGES:
            return not self.is_reported and now < self.report_due
        is_patient = self.ended is None or self.kind in DURABLE
        return not self.error and now < self.began + (OUTCOME_SECONDS_MAX if is_patient else 30)


class Ledger:
    def __init__(self, faults: list[Fault], upgraded_at: float = 0) -> None:
        self.upgraded_at = upgraded_at  # from then on, all routers and libraries are today's
        self._faults = faults
        self._calls: dict[str, Call] = {}

    def add(self, lines: Iterable[dict]) -> None:
        for line in lines:
            if "-" not in line["call"]:  # a refusal, or a call that an operation checks itself
                continue
            call = self._calls.setdefault(line["call"], Call(line["call"]))
            call.is_said_not_run |= not line.get("may_have_run", True)
            if line["what"] == "begin":
                call.began = line["at"]
            elif line["what"] == "end":
                call.ended, call.error, call.code = line["at"], line.get("error", ""), line.get("code", "")
            elif line["what"] == "buffered":
                call.was_buffered = True
            elif line["what"] == "disorder":
                call.is_out_of_order = True
            else:
                {"run": call.runs, "arrival": call.arrivals, "report": call.reports}[line["what"]].append(line)

    def _cause(self, failure: Failure) -> str | None:
        return next((fault.kind for fault in self._faults if predicts(fault, failure)), None)

    def _fate(self, call: Call) -> Fate:
        """Only a power loss kills a sender. One that is stopped first waits for its messages."""
        if call.is_handled:
            return Fate.HANDLED
        if call.is_reported:
            return Fate.REPORTED
        if call.began < self.upgraded_at:
            return Fate.BEFORE_UPGRADE
        if any(fault.kind == POWER_LOSS and call.caller in fault.machines and
               call.began <= fault.struck and fault.began <= call.report_due for fault in self._faults):
            return Fate.DEAD_SENDER
        return Fate.SILENT

    def _vanished(self, call: Call) -> str:
        """The upgrade comes before all faults, so it may lose nothing either."""
        fate = self._fate(call) if call.kind in MESSAGES else None
        return f"it was {fate.value}" if fate in (Fate.BEFORE_UPGRADE, Fate.SILENT) else ""

    def troubles(self, now: float = math.inf) -> Iterator[tuple[Call, str]]:
        """With `now`, it leaves out the calls that may still succeed."""
        for call in sorted(self._calls.values(), key=lambda call: call.began):
            if now < math.inf and (not call.began or call.may_still_succeed(now)):
                continue
            unpredicted = (why for why, failure in call.failures() if not self._cause(failure))
            if why := call.wrong() or self._vanished(call) or "; ".join(unpredicted):
                yield call, why

    def lost_commits(self, stored_rows: list[str]) -> Iterator[tuple[Call, str]]:
        rows = collections.Counter(stored_rows)
        for call in self._calls.values():
            if call.kind == "sql" and rows[call.name] != 1 and not any(call.failures()):
                yield call, f"its commit has left {rows[call.name]} rows"

    def durable_troubles(self) -> Iterator[tuple[Call, str]]:
        """`troubles` has those that were confirmed, and have never run."""
        return outboxes.troubles(self._messages(DURABLE), self._faults)

    def durable_figure(self) -> str:
        calls = self._messages(DURABLE)
        return (f"{outboxes.survivors(calls, self._faults)} of {len(calls)} durable messages "
                "have outlasted a power loss of their sender")

    def kinds_without_success(self, since: float = 0, until: float = math.inf) -> list[str]:
        return sorted(set(KINDS) - {call.kind for call in self._calls.values()
                                    if since <= (call.ended or 0) <= until and not any(call.failures())
                                    and (call.kind not in MESSAGES or call.is_handled)})

    def _messages(self, kinds: set[str] = MESSAGES) -> list[Call]:
        return [call for call in self._calls.values() if call.kind in kinds]

    def kinds_not_sent(self) -> list[str]:
        """The kinds of messages and hairpins of which none was sent after the upgrade."""
        return sorted(MESSAGES - {call.kind for call in self._messages() if call.began >= self.upgraded_at})

    def fate_table(self) -> list[list]:
        def row(name: str, calls: list[Call]) -> list:
            fates = collections.Counter(map(self._fate, calls))
            return [name, len(calls), sum(call.began >= self.upgraded_at for call in calls),
                    *(fates[fate] for fate in Fate), sum(call.is_repeated for call in calls)]
        return [["kind", "sent", "after the upgrade", *(fate.value for fate in Fate), "repeated"],
                *(row(kind, self._messages({kind})) for kind in sorted(MESSAGES)), row("all", self._messages())]

    def fate_lines(self) -> Iterator[str]:
        """Says for each message and hairpin where it was handled, with which flag, and what its sender was told."""
        def places(lines: list[dict]) -> list[str]:
            return [line["machine"] + (" again" if line["duplicate"] else "") for line in lines]
        for call in self._messages():
            errors = [code for code in (call.code, *(report["code"] for report in call.reports)) if code]
            yield (f"{call.name} at {call.began:.2f}: {self._fate(call).value}; runs {places(call.runs)}, "
                   f"answers {places(call.answers)}, errors {errors}")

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
