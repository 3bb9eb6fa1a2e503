"""The machines that a request to many has asked, until they answer (docs/protocol.md, "Calls to many")."""

from __future__ import annotations

from collections import Counter

from .messages import Envelope, JetwayError


class Roll:
    def __init__(self, asked: list[str], absent: list[list[str]]) -> None:
        self._silent = Counter(asked)
        self._absent = absent  # each with the reason

    def note(self, answer: Envelope) -> bool:
        """Returns True if no other answer is missing."""
        error = answer.error
        address = error.destination if error and answer.source.startswith("router@") else answer.source
        machine = address.partition("@")[2]
        self._silent[machine] -= 1
        if self._silent[machine] <= 0:
            del self._silent[machine]
        return not self._silent

    def errors(self, destination: str) -> list[Envelope]:
        """An error takes the place of each answer that is missing."""
        def missing(machine: str, code: str, message: str) -> Envelope:
            error = JetwayError(code, message)
            error.destination = f"{destination.partition('@')[0]}@{machine}"
            return Envelope(source=error.destination, error=error)
        return [*(missing(machine, "no-route", why) for machine, why, *_ in self._absent),
                *(missing(machine, "timeout", f"no answer from {machine} in time")
                  for machine in self._silent.elements())]
