"""The mock router's side of "Client sessions" and "Work in progress" in docs/protocol.md."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from wire import SETTLES, pack

SESSION_SIZE = 16
MOST_JOBS = 4096

# The types of the fields in WORK: those that must be there, and those that may.
Fields = tuple[dict[str, Any], dict[str, Any]]
WORK: Fields = ({"services": list, "finished": int}, {"asked": bool, "jobs": list})
SERVICE: Fields = ({"name": str, "count": int, "oldestMs": int}, {})
JOB: Fields = (
    {"service": str, "source": str, "id": (int, str, bytes), "ageMs": int},
    {"replyTo": str, "timeoutMs": int},
)


class Intake:
    """What the router has taken from one connection."""

    def __init__(self) -> None:
        self.envelopes: list[dict[str, Any]] = []  # as the client wrote them
        self.earlier = 0  # so many envelopes have come over the earlier connections of the session
        self._messages: set[int] = set()  # the session's numbers of the envelopes with the flag SETTLES
        self.is_open = True  # a router that stops takes nothing more
        self.owes_work = False  # WORK must come before any ATTACH or ENVELOPE
        self._has_work = False

    def take(self, envelope: dict[str, Any], flags: int) -> None:
        self.envelopes.append(envelope)
        if flags & SETTLES:
            self._messages.add(self.earlier + len(self.envelopes))

    def numbered(self) -> Iterator[tuple[int | None, dict[str, Any]]]:
        """Each envelope, with its number in the session if the router settles it."""
        for number, envelope in enumerate(self.envelopes, self.earlier + 1):
            yield number if number in self._messages else None, envelope

    def fault_in(self, kind: str, body: Any, has_session: bool) -> str | None:
        """Says what the protocol forbids about this frame."""
        if kind in ("ATTACH", "ENVELOPE") and self.owes_work:
            return f"sent {kind} on a new connection before WORK"
        if kind != "WORK":
            return None
        if not has_session:
            return "sent WORK without a `session`"
        if not _is_work(body):
            return f"sent a malformed WORK: {body}"
        if "jobs" in body and self._has_work:
            return "sent `jobs` in a WORK that isn't the first of its connection"
        self.owes_work, self._has_work = False, True
        return None


def is_session(value: Any) -> bool:
    return isinstance(value, bytes) and len(value) == SESSION_SIZE


def in_order(work: dict[str, Any]) -> dict[str, Any]:
    """The WORK with its services sorted by name and its jobs by id, because the protocol allows any order."""
    jobs = {"jobs": sorted(work["jobs"], key=lambda job: str(job["id"]))} if "jobs" in work else {}
    return {**work, "services": sorted(work["services"], key=lambda service: str(service["name"])), **jobs}


def returned(number: int | None, envelope: dict[str, Any]) -> dict[str, Any]:
    """The body of the RETURN that hands this envelope back."""
    others = dict(envelope)
    body = {"destination": others.pop("destination")}
    if number is not None:
        body["number"] = number
    if "id" in others and "timeoutMs" in others:
        body["id"] = others.pop("id")
        del others["timeoutMs"]
    return {**body, "count": len(others), "entries": b"".join(pack(key) + pack(item) for key, item in others.items())}


def _is_work(body: Any) -> bool:
    return (
        _has(body, WORK)
        and all(_has(service, SERVICE) and service["count"] > 0 for service in body["services"])
        and all(_has(job, JOB) for job in body.get("jobs", ()))
        and len(body.get("jobs", ())) <= MOST_JOBS
    )


def _has(value: Any, fields: Fields) -> bool:
    required, optional = fields
    return (
        isinstance(value, dict)
        and all(key in value for key in required)
        and all(isinstance(value[key], kind) for key, kind in {**required, **optional}.items() if key in value)
        and not any(isinstance(item, int) and item < 0 for item in value.values())
    )
