"""The mock router's side of "Streamed calls" in docs/protocol.md."""

from __future__ import annotations

import asyncio
import contextlib
from typing import Any

from values import Packed
from wire import frame, read_frame

ENDS = ("accept", "connect")  # the key in the HELLO of a caller's connection, and of a handler's


class _End:
    """One of the two connections of a streamed call."""

    def __init__(self, writer: asyncio.StreamWriter) -> None:
        self.writer = writer
        self.other: _End | None = None
        self.has_ended = False  # it has sent END

    def dismiss(self, code: str) -> None:
        if code != "silently" and not self.writer.is_closing():
            self.writer.write(frame("GOODBYE", {"code": code, "message": "the script says so"}))
        self.writer.close()


class StreamedCalls:
    """Gives tickets to callers, joins handlers to them, and carries their frames."""

    def __init__(self, machine: str) -> None:
        self.rebuffs: dict[str, list[str]] = {end: [] for end in ENDS}  # codes for the next connections
        self._machine = machine
        self._tickets = 0
        self._waiting: dict[str, _End] = {}  # callers without a handler, by their tickets
        self._ends: list[_End] = []

    def interrupt(self, code: str) -> None:
        """Ends the connections of the callers that no handler has joined."""
        for caller in self._waiting.values():
            caller.dismiss(code)
        self._waiting.clear()

    def close(self) -> None:
        for end in self._ends:
            end.writer.transport.abort()

    async def serve(
        self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, hello: dict[str, Any], answer: dict[str, Any]
    ) -> None:
        """Serves a connection whose `hello` has come. `answer` is the router's HELLO without an address."""
        end = _End(writer)
        self._ends.append(end)
        self._tickets += 1
        address = f"client-call-{self._tickets}@{self._machine}"
        if rebuffs := self.rebuffs["accept" if "accept" in hello else "connect"]:
            end.dismiss(rebuffs.pop(0))
            return
        if "accept" in hello:
            self._waiting[address] = end
        elif caller := self._waiting.pop(hello["connect"], None):
            end.other, caller.other = caller, end
        else:
            end.dismiss("no-route")
            return
        writer.write(frame("HELLO", {**answer, "address": address}))
        with contextlib.suppress(asyncio.IncompleteReadError, OSError):
            await self._carry(reader, end)
        self._waiting.pop(address, None)
        writer.close()
        if end.other and not (end.has_ended and end.other.has_ended):
            end.other.dismiss("ECONNRESET")

    async def _carry(self, reader: asyncio.StreamReader, end: _End) -> None:
        while True:
            kind, _, body = await read_frame(reader)
            if kind == "GOODBYE":
                return
            end.has_ended = end.has_ended or kind == "END"
            if end.other and kind in ("DATA", "END") and not end.other.writer.is_closing():
                end.other.writer.write(frame(kind, Packed(body)))
                await end.other.writer.drain()
