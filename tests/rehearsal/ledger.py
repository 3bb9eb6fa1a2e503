"""Accounts for every call of a rehearsal, from the journals of programs.py."""

import collections
import dataclasses

LISTENERS = {"app", "shop"}
RUN_BY_WORKERS = {"request", "protected", "job", "stream", "hairpin"}
ONE_WAY_SECONDS = 20  # A one-way message that was sent so long before a fault may still be on its way.


@dataclasses.dataclass
class Call:
    name: str
    began: float = 0
    ended: float | None = None
    error: str = ""
    runs: list = dataclasses.field(default_factory=list)
    arrivals: list = dataclasses.field(default_factory=list)
    rows: int = 0

    @property
    def kind(self):
        return self.name.split("-")[0]

    def wrong(self):
        """What no fault excuses."""
        if self.ended is None:
            return "it has never ended"
        if "wrong answer" in self.error and self.kind != "forbidden":
            return self.error
        if self.kind == "forbidden" and self.runs:
            return "a worker has run it"
        if sum(not run["duplicate"] for run in self.runs) > 1:
            return "it has run twice without a mark"
        if self.kind == "event" and len(self._unmarked_arrivals()) > len(set(self._unmarked_arrivals())):
            return "it has arrived twice without a mark"
        if self.kind == "sql" and self.rows != 1 and not self.error:
            return f"its commit has left {self.rows} rows"
        return ""

    def _unmarked_arrivals(self):
        return [arrival["machine"] for arrival in self.arrivals if not arrival["duplicate"]]

    def failure(self):
        if self.error:
            return self.error
        if self.kind in RUN_BY_WORKERS and not self.runs:
            return "no worker has run it"
        if self.kind == "hairpin" and not self.arrivals:
            return "its answer has not arrived"
        if self.kind == "event" and (missed := LISTENERS - {arrival["machine"] for arrival in self.arrivals}):
            return f"it has not arrived at {', '.join(sorted(missed))}"
        return ""

    def overlaps(self, span):
        ended = self.ended + (ONE_WAY_SECONDS if self.kind in ("hairpin", "event") else 0)
        return self.began <= span.ended and span.began <= ended


@dataclasses.dataclass
class Span:
    """An operation, until the mesh was whole again."""

    name: str
    began: float
    ended: float
    may_fail_calls: bool


class Ledger:
    def __init__(self, lines, stored_rows, spans):
        self._spans, self._calls = spans, {}
        for line in lines:
            if "-" not in line["call"]:  # a refusal, or a call of the guest
                continue
            call = self._calls.setdefault(line["call"], Call(line["call"]))
            if line["what"] == "begin":
                call.began = line["at"]
            elif line["what"] == "end":
                call.ended, call.error = line["at"], line.get("error", "")
            else:
                (call.runs if line["what"] == "run" else call.arrivals).append(line)
        for name in stored_rows:
            self._calls.setdefault(name, Call(name)).rows += 1

    def _is_excused(self, call):
        return any(span.may_fail_calls and call.overlaps(span) for span in self._spans)

    def troubles(self, began):
        for call in sorted(self._calls.values(), key=lambda call: call.began):
            if why := call.wrong() or ("" if self._is_excused(call) else call.failure()):
                before = [span.name for span in self._spans if span.began <= (call.ended or call.began)]
                yield f"{call.name} at {call.began - began:.1f} s, after `{(before or ['the start'])[-1]}`: {why}"
        good = {call.kind for call in self._calls.values() if not call.failure()}
        for kind in sorted({"forbidden", "event", "http", "sql", *RUN_BY_WORKERS} - good):
            yield f"no call of the kind {kind} has succeeded"

    def table(self):
        counts = collections.defaultdict(collections.Counter)
        for call in self._calls.values():
            is_excused = call.ended is not None and self._is_excused(call)
            counts[call.kind].update(["calls", *(["repeated"] if len(call.runs) > 1 else []),
                                      *(["failed in a fault" if is_excused else "failed"] if call.failure() else [])])
        columns = ["calls", "repeated", "failed in a fault", "failed"]
        return [["kind", *columns], *([kind, *(counts[kind][key] for key in columns)] for kind in sorted(counts))]
