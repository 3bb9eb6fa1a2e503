"""What the client has given up, until the router is told (docs/protocol.md, "Discards")."""

from __future__ import annotations

from collections.abc import Iterator

import msgpack

from .messages import DISCARD, frame

KINDS_MAX = 4096


class Discards(dict[tuple[str, str, str, str, bool], tuple[str, int]]):
    """Counts the discards that are alike."""

    is_due = False  # otherwise they can wait for the next PROGRESS

    def add(self, service: str, source: str, code: str, message: str, notifies: bool, answer_to: str = "",
            can_wait: bool = False) -> None:
        """`source` has sent the envelope to `service`. With `answer_to`, only its answer is lost."""
        self.is_due = self.is_due or not can_wait
        kind = (service, source, answer_to, code, notifies)
        if len(self) >= KINDS_MAX and kind not in self:
            kind, message = (service, "", "", "link-lost", False), "too many senders to tell"
        self[kind] = message, self.get(kind, ("", 0))[1] + 1

    def frames(self) -> Iterator[bytes]:
        for (service, source, answer_to, code, notifies), (message, count) in self.items():
            yield frame(DISCARD, msgpack.packb({"service": service, "source": source, "answerTo": answer_to,
                                                "code": code, "message": message, "notify": notifies, "count": count}))
