"""The items of a map and their results, as they travel (docs/protocol.md, "Maps")."""

from __future__ import annotations

import asyncio
import contextlib
import mmap
import socket
import sys
import time
from collections import deque
from collections.abc import Callable
from importlib import import_module
from typing import Any, ClassVar
from weakref import WeakValueDictionary

import msgpack

from .channel import BUFFER_SIZE, PART_SIZE_MAX, PIECE_SIZE, Channel
from .messages import AFTER_LENGTH, DATA, HEADER, HELLO, VALUE, JetwayError, unpack
from .values import plain_value, unsendable

BYTES, PACKED, ERROR = range(3)  # the forms of an item
ARRAY_TYPE = 78  # of msgpack's extensions
ITEM_SIZE_MAX = 2 << 30
ARRAYS_MAX = 100_000
INLINE_SIZE_MAX = 16 << 10
DIRECT_SIZE_MIN = 128 << 10  # for shorter frames, a read for each costs more than a copy
HUGE_PAGE = 2 << 20
REUSE_BYTES = 512 << 20
REUSE_TIME = 5.0
ACK_INTERVAL = 0.03
SLOW_ITEM = 2.0
BFLOAT16 = "<V2"  # as ml_dtypes describes it. Two raw bytes are "|V2"
# A subclass travels as its base class, as it does in a request.
PLAIN_TYPES: tuple[tuple[Any, Any], ...] = (
    (dict, dict), ((list, tuple), list), (str, str.__str__), (int, int), (float, float), ((bytes, bytearray), bytes))

Item = list[Any]  # its form, and then its parts


def size_of(item: Item) -> int:
    return len(item[1]) if len(item) == 2 else sum(map(len, item[1:]))


def straggler_time(last_item_time: float, transfer_time: float) -> float:
    """After an item that took so long, a worker gives the next ones back. So its caller can send them elsewhere."""
    return max(SLOW_ITEM, 2 * last_item_time, 4 * transfer_time)


class SilentPeerError(Exception):
    """Ends a wait on a channel, which stays usable."""


class Encoder:
    """With `copies`, an item stays as it is when its source reuses a buffer."""

    def __init__(self, copies: bool) -> None:
        self._copies = copies
        self._buffers: list[Any] = []
        self._pack = msgpack.Packer(datetime=True, strict_types=True, default=self._convert).pack

    def encode(self, value: Any) -> Item:
        try:
            item = [BYTES, value] if type(value) is bytes else [PACKED, self._pack(value), *self._buffers]
        except ValueError as error:
            if not _has_oversized_part(value):  # msgpack refuses a part of 4 GiB
                raise unsendable(error) from None
            item = []
        finally:
            self._buffers.clear()
        if not item or size_of(item) > ITEM_SIZE_MAX or len(item) > ARRAYS_MAX:
            raise JetwayError("too-large", f"a value may have 2 GiB, in at most {ARRAYS_MAX} arrays")
        return item

    def _convert(self, value: Any) -> Any:
        numpy = sys.modules.get("numpy")
        if numpy is not None and isinstance(value, (numpy.ndarray, numpy.generic)):
            array = numpy.asarray(value)
            if array.dtype.hasobject or hasattr(value, "mask"):
                raise TypeError("an array of Python objects or with a mask can't be sent")
            is_shared = array.nbytes > INLINE_SIZE_MAX and array.flags.c_contiguous and not self._copies
            self._buffers.append(array.reshape(-1).view("u1").data if is_shared else array.tobytes())
            dtype = array.dtype.descr if array.dtype.names else array.dtype.str
            shape = array.shape if isinstance(value, numpy.ndarray) else None
            return msgpack.ExtType(ARRAY_TYPE, msgpack.packb([dtype, shape, len(self._buffers)]))
        for kind, convert in PLAIN_TYPES:
            if isinstance(value, kind) and type(value) is not int:
                return convert(value)
        plain = plain_value(value)
        return list(plain) if isinstance(plain, tuple) else plain


def _has_oversized_part(value: Any) -> bool:
    """Whether a text or a buffer in the value is too large for an item. The value may contain itself."""
    left, seen = [value], set()
    while left:
        part = left.pop()
        if isinstance(part, (str, bytes, bytearray, memoryview)):
            size = part.nbytes if isinstance(part, memoryview) else len(part)
            if size > ITEM_SIZE_MAX:
                return True
        elif isinstance(part, (dict, list, tuple)) and id(part) not in seen:
            seen.add(id(part))
            left += [*part, *part.values()] if isinstance(part, dict) else part
    return False


def decode(item: Item) -> Any:
    """Raises JetwayError `bad-data`."""
    def read_array(code: int, data: bytes) -> Any:
        if code != ARRAY_TYPE:
            return msgpack.ExtType(code, data)
        numpy = sys.modules.get("numpy") or import_module("numpy")
        dtype, shape, number = unpack(data)
        buffer = item[1 + number]
        dtype = dtype if type(dtype) is str else numpy.lib.format.descr_to_dtype(dtype)
        if type(dtype) is str and dtype == BFLOAT16:
            with contextlib.suppress(ImportError):
                dtype = import_module("ml_dtypes").bfloat16
        array = numpy.frombuffer(bytearray(buffer) if type(buffer) is bytes else buffer, dtype)  # it refuses objects
        return array[0] if shape is None else array.reshape(shape)

    try:
        if item[0] == BYTES:
            return bytes(item[1])
        return unpack(item[1]) if len(item) == 2 else unpack(item[1], read_array)
    except ImportError:
        raise JetwayError("failed", "the value has an array, and numpy is not installed") from None
    except (ValueError, TypeError, LookupError, SyntaxError) as error:
        raise JetwayError("bad-data", f"the value can't be unpacked: {type(error).__name__}") from None


class _Pages:
    """Large buffers. Fresh pages cost as much as the cipher, so it uses those again that nothing refers to."""

    # Only its timer keeps an instance alive, so the memory returns to the system when the maps are over.
    _of_loop: ClassVar[WeakValueDictionary[int, _Pages]] = WeakValueDictionary()

    def __init__(self) -> None:
        self._recent: list[mmap.mmap] = []
        self._timer: asyncio.TimerHandle | None = None

    @classmethod
    def allocate(cls, size: int) -> memoryview:
        if size < HUGE_PAGE or not hasattr(mmap, "MADV_HUGEPAGE"):
            return memoryview(bytearray(size))
        loop = asyncio.get_running_loop()
        pages = cls._of_loop.setdefault(id(loop), cls())
        if pages._timer is not None:
            pages._timer.cancel()
        pages._timer = loop.call_later(REUSE_TIME, lambda: pages._recent.clear())  # noqa: PLW0108
        return memoryview(pages._take(-(-size // HUGE_PAGE) * HUGE_PAGE))[:size]

    def _take(self, size: int) -> mmap.mmap:
        for buffer in self._recent:
            with contextlib.suppress(BufferError):  # a view still refers to it
                buffer.resize(size)
                break
        else:
            self._recent.append(buffer := mmap.mmap(-1, size, mmap.MAP_PRIVATE))
            with contextlib.suppress(OSError):
                buffer.madvise(mmap.MADV_HUGEPAGE)
        while sum(map(len, self._recent)) > REUSE_BYTES:
            del self._recent[0]
        return buffer


class _Frames:
    """Cuts a stream into frames. It passes the bodies of DATA on in pieces, without a copy."""

    def __init__(self, on_data: Any, on_frame: Any) -> None:
        self._on_data, self._on_frame = on_data, on_frame
        self._partial = bytearray()
        self._kind = 0  # while a header is read
        self._left = HEADER.size
        self._size = 0  # of the current body

    @property
    def long_data_left(self) -> int:
        """How many bytes of a long DATA frame come next."""
        return self._left if self._kind == DATA and self._size >= DIRECT_SIZE_MIN else 0

    def feed(self, data: memoryview) -> None:
        while data:
            piece, data = data[: self._left], data[self._left :]
            self._left -= len(piece)
            if self._kind == DATA:
                self._on_data(piece)
            else:
                self._partial += piece
            if self._left == 0:
                self._advance()

    def _advance(self) -> None:
        kind, body = self._kind, bytes(self._partial)
        self._partial.clear()
        self._kind, self._left = 0, HEADER.size
        if kind == 0:
            length, self._kind, _, _, pin = HEADER.unpack(body)
            self._left = self._size = length - AFTER_LENGTH
            if pin or not self._kind or not 0 < self._left <= 2 * PART_SIZE_MAX:
                raise ValueError("a malformed frame")
        elif kind != DATA:
            self._on_frame(kind, body)


class ItemChannel(Channel, asyncio.BufferedProtocol):
    """Carries messages with items. Their large parts are read into their final place, or copied there once."""

    def __init__(self, hello: dict[str, Any], broken_code: str) -> None:
        super().__init__(hello, broken_code)
        self.worker = ""  # its address; empty if it doesn't know maps
        self._inner_frames = _Frames(self._fill, self._take_inner)
        self._frames = _Frames(self._inner_frames.feed, self._take)
        self._in_place = 0  # so many bytes at the start of the current read need no copy
        self._read_buffer = memoryview(bytearray(32 << 10))
        self._messages: deque[tuple[dict[str, Any], int]] = deque()
        self._next: tuple[dict[str, Any], int] = {}, 0  # while its parts arrive
        self._unfilled: deque[memoryview] = deque()
        self._unsent: deque[tuple[int, Any]] = deque()  # inner frames
        self._is_worker = "connect" in hello
        self._wants_acks = self._is_silent = False
        self.data_queued = self._data_received = self._data_acked = 0  # bytes
        self.filled_at = self.moved_at = self._acked_at = self._next_began = 0.0  # by time.monotonic()
        self.transfer_time = 0.0  # of the last message that has come

    @property
    def is_receiving(self) -> bool:
        return bool(self._unfilled) and self._buffered < BUFFER_SIZE

    @property
    def unread_items(self) -> int:
        return sum(len(message.get("items", ())) for message, _ in self._messages)

    def partial_item(self) -> memoryview:
        """What has come of a command's result."""
        return memoryview(self._next[0]["items"][0][1][: -len(self._unfilled[0])] if self._unfilled else b"")

    async def until(self, condition: Callable[[], object]) -> None:
        self._is_silent = False
        await super().until(lambda: condition() or self._is_silent)
        if self._is_silent and not condition():
            raise SilentPeerError

    def stop_waiting(self) -> None:
        """Ends the current wait with SilentPeerError. The handler may then use the arrays of its results again."""
        self._unsent = deque((kind, bytes(body)) for kind, body in self._unsent)
        self._is_silent = True
        self._changed.set()

    async def receive(self) -> dict[str, Any] | None:
        """Returns None at the end."""
        await self.until(lambda: self._messages or self.heard_end or self._discards)
        if not self._messages:
            return None
        message, size = self._messages.popleft()
        if self._buffered >= BUFFER_SIZE:
            self._next_began = time.monotonic()  # the pause was not the line's
        self._buffered -= size
        if self._buffered < BUFFER_SIZE and self.transport is not None:
            self.transport.resume_reading()
        return message

    def greet(self, address: str, is_failing: bool) -> None:
        self._write_inner(HELLO, msgpack.packb({"protocol": [1], "role": "service", "address": address}))
        self.tell(worker=address, host=socket.gethostname(), idle=True, many=True, acks=True, failing=is_failing)

    def tell(self, **fields: Any) -> None:
        self._write_inner(VALUE, msgpack.packb(fields))

    async def send(self, items: list[Item], **fields: Any) -> None:
        following: list[Any] = []
        room = PIECE_SIZE

        def place(part: Any) -> Any:
            nonlocal room
            if len(part) <= min(room, INLINE_SIZE_MAX):
                room -= len(part)
                return part
            following.append(part)
            return len(part)

        heads = [[item[0], *map(place, item[1:])] for item in items]
        self._unsent.append((VALUE, msgpack.packb({**fields, "items": heads})))
        for part in following:
            self._queue_data(part, 0)
        await self.flush()

    def resume(self, part: bytes, received: int) -> None:
        """Queues what a command still lacks of its item."""
        if len(part) > INLINE_SIZE_MAX:
            self._queue_data(part, received)

    def _queue_data(self, part: Any, offset: int) -> None:
        view = memoryview(part)
        self.data_queued += len(view)
        self._unsent.extend((DATA, view[at : at + PIECE_SIZE]) for at in range(offset, len(view), PIECE_SIZE))

    async def flush(self) -> None:
        while self._unsent:
            await self.until(lambda: not self._is_full and self.error is None)
            kind, body = self._unsent.popleft()
            if self._is_worker and type(body) is memoryview and type(body.obj) is not bytes:
                body = bytes(body)  # stop_waiting() can't copy what the transport holds
            await self._write_part(kind, body)
            self.moved_at = time.monotonic()
        self._acknowledge()
        await self.until(lambda: not self._is_full)  # the transport may still refer to the parts

    def _acknowledge(self) -> None:
        """No message may stand between the parts of another."""
        if self._wants_acks and self._data_acked < self._data_received and not self._unsent:
            self._data_acked, self._acked_at = self._data_received, time.monotonic()
            self.tell(received=self._data_received)

    def _write_inner(self, kind: int, body: bytes | memoryview) -> None:
        if len(body) < PIECE_SIZE // 4:
            super()._write_inner(kind, body)
            return
        length = AFTER_LENGTH + len(body)
        self._write(HEADER.pack(length + HEADER.size, DATA, 0, 0, 0) + HEADER.pack(length, kind, 0, 0, 0))
        self._write(body)

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        with contextlib.suppress(OSError, AttributeError):
            transport.get_extra_info("socket").setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, PIECE_SIZE)
        super().connection_made(transport)

    def get_buffer(self, sizehint: int) -> memoryview:
        self._in_place = 0
        if self._unfilled and not self._discards:
            self._in_place = min(self._frames.long_data_left, self._inner_frames.long_data_left)
        # The next header comes along, which saves a read. Later data overwrites it.
        return self._unfilled[0][: self._in_place + HEADER.size] if self._in_place else self._read_buffer

    def buffer_updated(self, nbytes: int) -> None:
        self.moved_at = time.monotonic()
        try:
            if self._in_place:
                data = self._unfilled[0][:nbytes]
                rest = memoryview(bytes(data[self._in_place :]))
                self._frames.feed(data[: self._in_place])
                self._in_place = 0
                self._frames.feed(rest)
            else:
                self._frames.feed(self._read_buffer[:nbytes])
        except (ValueError, TypeError, AttributeError, LookupError, OSError) as error:
            self._break(f"what came is not Jetway's protocol ({error})")
        if nbytes == len(self._read_buffer) < PIECE_SIZE // 2:
            self._read_buffer = memoryview(bytearray(4 * nbytes))
        if self._buffered >= BUFFER_SIZE and not self._discards and self.transport is not None:
            self.transport.pause_reading()
        if self._messages or not self._unfilled or self.heard_end:
            self._changed.set()

    def _take_inner(self, kind: int, body: bytes) -> None:
        if kind == HELLO:
            self.worker, self.is_joined = str(unpack(body).get("address", "")), True
        elif kind == VALUE and not self._discards:
            message, size = dict(unpack(body)), len(body)
            if "items" not in message:
                self._messages.append((message, size))
                self._buffered += size
                return
            if self._unfilled:
                raise ValueError("a message before the end of the last one")
            following = [(item, index) for item in message["items"] for index in range(1, max(2, len(item)))
                         if type(item[index]) is not bytes]
            if any(item[index] <= 0 for item, index in following):
                raise ValueError("a part without a size")
            size += sum(item[index] for item, index in following)
            if size > ITEM_SIZE_MAX + 2 * PART_SIZE_MAX:
                self._refuse(message, size - len(body))
                return
            for item, index in following:
                item[index] = _Pages.allocate(item[index])
                self._unfilled.append(item[index])
            self._next, self._next_began = (message, size), self.moved_at
            self._wants_acks |= message.get("acks") is True
            self._fill(memoryview(b""))

    def _refuse(self, message: dict[str, Any], size: int) -> None:
        """Errors take the place of its items, and it is the last message. A broken call would look like a loss."""
        error = msgpack.packb({"code": "too-large", "message": f"a value has {size} bytes, and may have 2 GiB"})
        self._messages.append(({**message, "items": [[ERROR, error] for _ in message["items"]]}, 0))
        self._discards = True

    def _fill(self, data: memoryview) -> None:
        if self._discards:
            return
        self._data_received += len(data)
        self.filled_at = self.moved_at
        while data:
            place = self._unfilled.popleft()
            count = min(len(place), len(data))
            if not self._in_place:
                place[:count] = data[:count]
            data = data[count:]
            if count < len(place):
                self._unfilled.appendleft(place[count:])
        if not self._unfilled or self.moved_at >= self._acked_at + ACK_INTERVAL:
            self._acknowledge()
        if not self._unfilled:
            self.transfer_time = self.moved_at - self._next_began
            self._messages.append(self._next)
            self._buffered += self._next[1]
            self._next = {}, 0
