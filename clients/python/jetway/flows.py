"""Tells the router how far the handlers have got with its messages (docs/protocol.md, "Flows")."""

from __future__ import annotations

from typing import Any, NamedTuple

from .messages import new_tuple
from .unsettled import FAILED, RELEASED

REPORT_INTERVAL = 0.01  # seconds
AHEAD_TIME = 0.02       # a crash fails the messages of so many seconds
AHEAD_MAX = 4096
IDLE_AHEAD_MAX = 32
READ_REPORTS_MAX = 64   # SETTLED frames, after which the router hears that they have come
FATES_KEPT = 64
IDLE_FLOW_TIME = 120.0
FLOWS_MAX = 8192
ALL = (1 << 32) - 1     # messages of a flow
SHARED, HAIRPINS, MESSAGES = 1, 2, 4


class Flow:
    __slots__ = ("begun", "fates", "is_recalled", "marks", "name", "received", "reported", "running", "unfinished",
                 "used_at")

    def __init__(self, name: str) -> None:
        self.name = name
        self.received = self.begun = self.unfinished = self.marks = 0
        self.running: dict[int, None] = {}
        self.fates: list[list[Any]] = []
        self.reported = 0               # how many of the fates this connection has had
        self.used_at = 0.0
        self.is_recalled = False        # so its further messages are released already


class Place(NamedTuple):
    flow: Flow
    number: int

    def after(self, count: int) -> Place:
        return new_tuple(Place, (self.flow, self.number + count))


class Flows:
    """No handler may begin a message while `holds` is true, because a crash would then release a begun message."""

    def __init__(self) -> None:
        self.is_connected = False
        self.is_due = False             # report() should be written now
        self.holds = False
        self.has_news = False           # a report is due at `reported_at` plus REPORT_INTERVAL
        self.reported_at = 0.0
        self._by_name: dict[str, Flow] = {}
        self._changed: dict[Flow, None] = {}
        self._next: Place | None = None
        self._ahead = 1
        self._begun = 0                 # since the last report
        self._is_whole = False
        self._read = self._read_reported = 0
        self._swept_at = 0.0

    def begin_connection(self, is_first: bool) -> None:
        self.is_connected = True
        self.is_due = self.holds = self._is_whole = not is_first
        self._ahead, self._begun, self._read, self._read_reported, self._next = 1, 0, 0, 0, None

    def end_connection(self) -> None:
        self.is_connected = self.is_due = self.holds = False

    def start(self, name: str, number: int, is_shared: bool, *_: Any) -> None:
        """The next messages of the connection have this flow, from this number on."""
        flow = self._by_name.get(name) or self._by_name.setdefault(name, Flow(name))
        flow.marks |= SHARED if is_shared or number != flow.received + 1 else 0
        self._next = new_tuple(Place, (flow, number))

    def arrive(self, now: float, count: int = 1) -> Place | None:
        """Returns the place of the first of these messages."""
        place = self._next
        if place is not None:
            flow, number = place
            flow.received, flow.used_at = number + count - 1, now
            flow.unfinished += count
            self._next = new_tuple(Place, (flow, number + count))
        return place

    def begin(self, place: Place, is_out_of_turn: bool) -> None:
        flow, number = place
        flow.begun, flow.running[number], self._changed[flow] = number, None, None
        self._begun += 1
        if self.is_connected and (self._begun > self._ahead or is_out_of_turn):
            self.is_due = self.holds = True

    @property
    def room(self) -> int:
        """How many more messages may begin before the router must hear of them."""
        return 0 if self.holds else self._ahead - self._begun if self.is_connected else AHEAD_MAX

    def pass_through(self, first: Place, count: int) -> None:
        """The same as begin() and finish() for so many messages, within `room`."""
        flow, number = first
        flow.begun, self._changed[flow], self.has_news = number + count - 1, None, True
        flow.unfinished -= count
        self._begun += count
        if number == 1:
            self.is_due = self.is_connected

    def finish(self, place: Place, kind: int = 0, error: dict[str, Any] | None = None) -> None:
        flow, number = place
        flow.running.pop(number, None)
        flow.unfinished -= 1
        self._changed[flow], self.has_news = None, True
        if number == 1:  # the sender of a single message waits for it
            self.is_due = self.is_connected
        if not kind:
            return
        last = flow.fates[-1] if len(flow.fates) > flow.reported else [0, 0, 0, None]
        if last[2:] == [kind, error] and (last[0] + last[1] == number or (kind == RELEASED and last[0] < number)):
            last[1] = number + 1 - last[0]  # a program releases only at its end, and then all that follows
        else:
            flow.fates.append([number, 1, kind, error])

    def recall(self, name: str, number: int, *_: Any) -> Place | None:
        """Releases a flow's messages from this number on. Returns the first that must leave its backlog."""
        if (flow := self._by_name.get(name)) is None:
            return None
        self._changed[flow], self.is_due = None, True
        number = max(number, flow.begun + 1)
        if number > flow.received:
            return None
        flow.fates.append([number, ALL, RELEASED, None])
        flow.is_recalled = True
        return Place(flow, number)

    def lose_answer(self, name: str, number: int, why: str) -> bool:
        """Fails a hairpin that has finished. Returns false if its flow is forgotten."""
        if (flow := self._by_name.get(name)) is not None:
            flow.fates.append([number, 1, FAILED, {"code": "link-lost", "message": why, "begun": True}])
            self._changed[flow], self.has_news, self.is_due = None, True, self.is_connected
        return flow is not None

    def on_settled(self) -> None:
        self._read += 1
        self.is_due = self.is_due or self._read - self._read_reported >= READ_REPORTS_MAX

    def report(self, now: float) -> dict[str, Any]:
        """The body of PROGRESS. written() must follow."""
        flows = list(self._by_name.values() if self._is_whole else self._changed)
        body: dict[str, Any] = {"flows": [
            [flow.name, flow.received, flow.begun, list(flow.running),
             flow.fates if self._is_whole else flow.fates[flow.reported:], flow.marks] for flow in flows]}
        for flow in flows:
            flow.fates, flow.used_at = flow.fates[-FATES_KEPT:], now
            flow.reported = len(flow.fates)
        if flows:
            by_pace = int(self._begun * min(4.0, AHEAD_TIME / max(now - self.reported_at, 1e-6)))
            self._ahead = max(1, min(by_pace, AHEAD_MAX if any(one.unfinished for one in flows) else IDLE_AHEAD_MAX))
            self._begun, self.reported_at, self.holds = 0, now, True
        body.update(ahead=self._ahead, read=self._read, whole=self._is_whole)
        self._read_reported = self._read
        self._changed.clear()
        self.is_due = self.has_news = self._is_whole = False
        self._forget_idle(now)
        return body

    def written(self) -> None:
        self.holds = self.holds and self.is_due

    def _forget_idle(self, now: float) -> None:
        is_crowded = len(self._by_name) > FLOWS_MAX
        if now - self._swept_at >= (1.0 if is_crowded else IDLE_FLOW_TIME):
            self._swept_at, since = now, now - (1.0 if is_crowded else IDLE_FLOW_TIME)
            latest = self._next.flow if self._next else None
            self._by_name = {name: flow for name, flow in self._by_name.items()
                             if flow.unfinished or flow.used_at > since or flow is latest}
