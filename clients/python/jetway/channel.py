"""The connection of one streamed call, at either end (docs/protocol.md, "Streamed calls")."""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable
from typing import Any, cast

import msgpack

from . import values
from .messages import (AFTER_LENGTH, DATA, END, GOODBYE, HEADER, HELLO, VALUE, FrameReader, JetwayError, error_fields,
                       frame, unpack)

PART_SIZE_MAX = 8 << 20
PIECE_SIZE = 1 << 20  # longer bytes than a part can have are cut into these
BUFFER_SIZE = 1 << 20  # of parts that wait to be read: then the sender has to wait
PART_OVERHEAD = 64


class Channel(asyncio.BaseProtocol):  # uvloop would never use the get_buffer() of an asyncio.Protocol
    """Carries parts in both directions. All its methods belong to the thread of the loop.

    `error` is set when the call has broken. Parts that came before that can still be read.
    """

    def __init__(self, hello: dict[str, Any], broken_code: str) -> None:
        self.router: dict[str, Any] | None = None  # its HELLO
        self.is_joined = "connect" in hello  # the other end is there
        self.error: JetwayError | None = None
        self.goodbye = ""  # the code of the router's GOODBYE
        self.was_cut = False  # the connection has ended without one
        self.heard_end = False
        self.on_broken: Callable[[], None] = lambda: None
        self._hello = {"protocol": [1], "role": "service", **hello}
        self._broken_code = broken_code
        self.transport: asyncio.Transport | None = None
        self._outer, self._inner = FrameReader(), FrameReader()
        self._parts: deque[tuple[int, bytes]] = deque()
        self._buffered = 0
        self._is_full = self._said_end = self._discards = False
        self._changed = asyncio.Event()

    # The program's side

    async def until(self, condition: Callable[[], object]) -> None:
        """Raises the error if that comes first."""
        while not condition():
            if self.error is not None:
                raise self.error
            self._changed.clear()
            await self._changed.wait()

    async def read(self) -> Any:
        """Raises StopAsyncIteration at the end."""
        await self.until(lambda: self._parts or self.heard_end)
        if not self._parts:
            raise StopAsyncIteration
        kind, body = self._parts.popleft()
        self._buffered -= len(body) + PART_OVERHEAD
        if self._buffered < BUFFER_SIZE and self.transport is not None:
            self.transport.resume_reading()
        try:
            return body if kind == DATA else unpack(body)
        except ValueError:
            raise JetwayError("bad-data", "a part can't be unpacked") from None

    async def write(self, part: Any) -> None:
        if isinstance(part, (bytes, bytearray, memoryview)) and len(part) > 0:
            view = memoryview(part).cast("B")
            step = PIECE_SIZE if len(view) > PART_SIZE_MAX else len(view)
            for at in range(0, len(view), step):
                await self._write_part(DATA, view[at : at + step])
            return
        packed = values.packed(part)
        if len(packed) > PART_SIZE_MAX:
            raise JetwayError("failed", f"a part has {len(packed)} bytes. Only bytes can be longer than 8 MiB")
        await self._write_part(VALUE, packed)

    def greet_caller(self) -> None:
        self._write_inner(HELLO, msgpack.packb({"protocol": [1], "role": "service"}))

    def end(self, error: JetwayError | None = None) -> None:
        """No more parts follow from this end."""
        if error is not None:
            self._write_inner(GOODBYE, msgpack.packb(error_fields(error)))
        self._write(frame(END, b"\xc0"))
        self._said_end = True

    async def finish(self) -> None:
        """After end(): drops what the caller still sends, so that it gets to read our end."""
        self._discards = True
        if self.transport is not None:
            self.transport.resume_reading()
        await self.until(lambda: self.heard_end and not self._is_full)

    def close(self, error: JetwayError | None = None) -> None:
        """Unless both ends have ended, the other one sees a broken call."""
        self.error = self.error or error or JetwayError("closed", "the call was closed")
        self._changed.set()
        transport, self.transport = self.transport, None
        if transport is not None:
            (transport.close if self._said_end and not self._is_full else transport.abort)()

    async def _write_part(self, kind: int, body: bytes | memoryview) -> None:
        await self.until(lambda: not self._is_full and self.error is None)
        self._write_inner(kind, body)
        if not self._is_full:
            await asyncio.sleep(0)  # a sender that never waits must not keep the client from reading

    def _write_inner(self, kind: int, body: bytes | memoryview) -> None:
        length = AFTER_LENGTH + len(body)
        headers = HEADER.pack(length + HEADER.size, DATA, 0, 0, 0) + HEADER.pack(length, kind, 0, 0, 0)
        self._write(headers + body)

    def _write(self, data: bytes) -> None:
        if self.transport is not None and not self._said_end and not self.transport.is_closing():
            self.transport.write(data)

    # The router's side

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        transport = cast(asyncio.Transport, transport)  # uvloop's has the methods, but not the class
        if self.error is not None:
            transport.abort()
            return
        self.transport = transport
        transport.set_write_buffer_limits(high=1, low=0)
        self._write(frame(HELLO, msgpack.packb(self._hello)))

    def data_received(self, data: bytes) -> None:
        try:
            for kind, _, _, body in self._outer.read(data):
                if self.error is None:
                    self._take(kind, body)
        except (JetwayError, ValueError, AttributeError) as error:
            self._break(f"what came is not Jetway's protocol ({error})")
        if self._buffered >= BUFFER_SIZE and not self._discards and self.transport is not None:
            self.transport.pause_reading()
        self._changed.set()

    def _take(self, kind: int, body: bytes) -> None:
        if kind == HELLO:
            self.router = dict(unpack(body))
        elif kind == END:
            self.heard_end = True
        elif kind == GOODBYE:
            error = _error_in(body)
            self.goodbye = error.code
            if self.router is None:
                self.close(error)
            else:
                self._break(str(error))
        elif kind == DATA and not self._discards:
            for inner_kind, _, _, inner_body in self._inner.read(body):
                if inner_kind == HELLO:
                    self.is_joined = True
                elif inner_kind == GOODBYE:
                    self.end()
                    error = _error_in(inner_body)
                    error.begun = True
                    self.close(error)
                elif inner_kind in (DATA, VALUE):
                    self._parts.append((inner_kind, inner_body))
                    self._buffered += len(inner_body) + PART_OVERHEAD

    def _break(self, why: str) -> None:
        if self.error is None:
            self.close(JetwayError(self._broken_code, f"the stream broke: {why}"))
            if not (self.heard_end and self._said_end):
                self.on_broken()

    def eof_received(self) -> None:
        """The transport then closes itself."""

    def connection_lost(self, exc: Exception | None) -> None:
        self.was_cut = self.error is None
        self._break(str(exc or "the router closed the connection"))

    def pause_writing(self) -> None:
        self._is_full = True

    def resume_writing(self) -> None:
        self._is_full = False
        self._changed.set()


def _error_in(goodbye: bytes) -> JetwayError:
    fields = unpack(goodbye)
    return JetwayError(str(fields.get("code") or "failed"), str(fields.get("message", "")))
