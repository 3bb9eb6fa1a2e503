"""Deprecated: the first client, `with Client(path, services=[...])`. New programs use `jetway.blocking`.

It runs `jetway.protocol` on the caller's thread, so it reads only while a call waits. It never connects again.
"""

from __future__ import annotations

import contextlib
import itertools
import os
import socket
import ssl
import time
from collections import deque
from collections.abc import Iterable
from typing import Any, Callable, NoReturn, TypeVar, Union

from . import trace
from .messages import AFTER_LENGTH, ATTACH, DETACH, ENVELOPE, HEADER, Envelope, JetwayError, as_sent, unpack
from .protocol import Core, HangUp

VERSION = 1
KEYS = {  # of an envelope: on the wire, and in Python
    "source": "source",
    "destination": "destination",
    "replyTo": "reply_to",
    "id": "id",
    "inReplyTo": "in_reply_to",
    "headers": "headers",
    "error": "error",
    "data": "data",
}
CLOSE_TIMEOUT = 1.0

Where = Union[str, "os.PathLike[str]", tuple[str, int]]
T = TypeVar("T")


def frame(kind: int, body: bytes, flags: int = 0, hops: int = 0, pin: bytes = b"") -> bytes:
    """The bytes of one frame."""
    return HEADER.pack(AFTER_LENGTH + len(pin) + len(body), kind, flags, hops, len(pin)) + pin + body


def left(deadline: float) -> float:
    """The seconds until the deadline. Never 0, which makes a socket non-blocking."""
    return max(deadline - time.monotonic(), 0.000001)


class _Connection(Core):
    """A core on a blocking socket. It keeps envelopes in `inbox`, and calls no handlers."""

    def __init__(self, stream: socket.socket, token: str) -> None:
        super().__init__(token, has_session=False)
        self.stream = stream
        self.inbox: deque[Envelope] = deque()
        self.abandoned: set[int] = set()  # ids of requests that timed out
        self.malformed = 0
        self._last_pong = b""
        self._dismissal: JetwayError | None = None

    @property
    def held(self) -> set[str]:
        return set(self._calls.held)

    def write(self, kind: int, value: Any, deadline: float) -> None:
        body = self.pack(value)
        if AFTER_LENGTH + len(body) > self.max_frame:
            raise JetwayError("too-large", f"{AFTER_LENGTH + len(body)} bytes; the router takes {self.max_frame}")
        self.control.append(frame(kind, body))
        self._flush(deadline)

    def ping(self, deadline: float) -> None:
        value = self.queue_ping()
        self.wait(lambda: self._last_pong == value, deadline, "no PONG")

    def wait(self, ready: Callable[[], T | None], deadline: float, missing: str) -> T:
        """Reads until ready() returns something true, and returns that."""
        while not (result := ready()):
            while self.events:
                if isinstance(event := self.events.pop(), HangUp):
                    self._break(self._dismissal or JetwayError("bad-frame", event.reason))
            self._flush(deadline)
            try:
                self.stream.settimeout(left(deadline))
                data = self.stream.recv(1 << 18)
            except socket.timeout:
                raise JetwayError("timeout", missing) from None
            except OSError as error:
                self._break(JetwayError("closed", str(error)))
            if not data:
                self._break(JetwayError("closed", "the router closed the connection"))
            self.received(data, time.monotonic())
        return result

    def _flush(self, deadline: float) -> None:
        if not (data := self.take(time.monotonic())):
            return
        try:
            self.stream.settimeout(left(deadline))
            self.stream.sendall(data)
        except ConnectionError as error:  # the router may have said why
            self.wait(lambda: None, deadline, str(error))
        except OSError as error:
            self._break(JetwayError("timeout" if isinstance(error, socket.timeout) else "closed", str(error)))

    def _break(self, error: JetwayError) -> NoReturn:
        self.stream.close()
        raise as_sent(error) if self.address else error

    def _pong(self, value: bytes) -> None:
        self._last_pong = value

    def _dismissed(self, goodbye: Any) -> None:
        self._dismissal = JetwayError(goodbye["code"], goodbye.get("message", ""))
        super()._dismissed(goodbye)

    def _envelope(self, body: bytes, flags: int, now: float) -> None:
        try:
            fields = unpack(body)
        except ValueError:
            self.malformed += 1
            return
        if fields.get("inReplyTo") not in self.abandoned:
            self.inbox.append(Envelope(**{name: fields.get(key) for key, name in KEYS.items()}))


def _dial(where: Where, timeout: float) -> socket.socket:
    if isinstance(where, tuple):
        return socket.create_connection(where, timeout)
    with contextlib.ExitStack() as on_failure:
        stream = on_failure.enter_context(socket.socket(socket.AF_UNIX))
        stream.settimeout(timeout)
        stream.connect(os.fspath(where))
        on_failure.pop_all()
    return stream


class LegacyClient:
    """One connection to the router at `where`: the path of a Unix socket, or (host, port).

    In its envelopes, missing fields are None, and `error` is a dict.
    """

    def __init__(
        self,
        where: Where,
        services: Iterable[Any] = (),
        token: str | None = None,
        timeout: float = 5.0,
        tls: ssl.SSLContext | None = None,
        tls_name: str | None = None,
    ) -> None:
        self.timeout = timeout
        self._ids = itertools.count(1)
        with contextlib.ExitStack() as on_failure:
            stream = on_failure.enter_context(_dial(where, timeout))
            if tls is not None:
                name = tls_name or (where[0] if isinstance(where, tuple) else None)
                stream = on_failure.enter_context(tls.wrap_socket(stream, server_hostname=name))
            self._connection = _Connection(stream, token or "")
            self._connection.connected(time.monotonic(), list(services))
            self._connection.wait(lambda: self.address, self._deadline(), "nothing came from the router")
            on_failure.pop_all()

    @property
    def address(self) -> str:
        return self._connection.address

    @property
    def held(self) -> set[str]:
        """The destinations that the router has put on HOLD. send() doesn't look at them."""
        return self._connection.held

    @property
    def malformed(self) -> int:
        """How many envelopes were dropped because they can't be unpacked."""
        return self._connection.malformed

    @property
    def max_frame(self) -> int:
        return self._connection.max_frame

    def send(
        self,
        destination: str,
        data: Any = None,
        reply_to: str | None = None,
        id: Any = None,
        headers: dict[str, str] | None = None,
        source: str | None = None,
        in_reply_to: Any = None,
        error: dict[str, str] | None = None,
    ) -> None:
        """Sends one envelope. A refusal comes to receive()."""
        fields = zip(KEYS, (source, destination, reply_to, id, in_reply_to, trace.outgoing(headers), error, data))
        self._connection.write(ENVELOPE, {key: value for key, value in fields if value is not None}, self._deadline())

    def request(
        self,
        destination: str,
        data: Any = None,
        timeout: float | None = None,
        headers: dict[str, str] | None = None,
        source: str | None = None,
    ) -> Envelope:
        """Asks, and returns the answer. Raises JetwayError if there is none."""
        deadline, number, connection = self._deadline(timeout), next(self._ids), self._connection

        def answer() -> Envelope | None:
            return next((envelope for envelope in connection.inbox if envelope.in_reply_to == number), None)

        self.send(destination, data, self.address, number, headers, source)
        try:
            found = connection.wait(answer, deadline, f"no answer from {destination}")
        except JetwayError:
            connection.abandoned.add(number)
            raise
        connection.inbox.remove(found)
        if error := _error_of(found):
            raise error
        return found

    def receive(self, timeout: float | None = None) -> Envelope:
        """The next envelope that no request() waits for."""
        connection = self._connection
        return connection.wait(lambda: connection.inbox, self._deadline(timeout), "no envelope came").popleft()

    def reply(
        self, envelope: Envelope, data: Any = None, source: str | None = None, error: dict[str, str] | None = None
    ) -> None:
        destination, context = envelope.reply_to or envelope.source, trace.in_headers(envelope.headers)
        trace.within(context, self.send, destination, data, source=source, in_reply_to=envelope.id, error=error)

    def serve(self, handler: Callable[[Envelope], Any]) -> NoReturn:
        """Answers with what the handler returns, unless that is None. Raises JetwayError when the connection ends."""
        while True:
            try:
                envelope = self.receive(timeout=3600)
            except JetwayError as error:
                if error.code != "timeout":
                    raise
                continue
            if envelope.error is None and envelope.in_reply_to is None:
                if (answer := trace.within(trace.in_headers(envelope.headers), handler, envelope)) is not None:
                    self.reply(envelope, answer)

    def attach(self, *services: Any, timeout: float | None = None) -> None:
        """Adds services. Raises JetwayError `forbidden` if the router refuses one."""
        inbox = self._connection.inbox
        before = len(inbox)
        self._change(ATTACH, services, self._deadline(timeout))
        for envelope in list(inbox)[before:]:
            if (error := _error_of(envelope)) and error.code == "forbidden":
                inbox.remove(envelope)
                raise error

    def detach(self, *names: str, timeout: float | None = None) -> None:
        self._change(DETACH, names, self._deadline(timeout))

    def ping(self, timeout: float | None = None) -> float:
        """The seconds to the router and back."""
        began = time.monotonic()
        self._connection.ping(self._deadline(timeout))
        return time.monotonic() - began

    def close(self) -> None:
        """Says GOODBYE, and waits until the router has read everything."""
        self._connection.close(time.monotonic(), CLOSE_TIMEOUT)
        with self._connection.stream, contextlib.suppress(JetwayError):
            self._connection.wait(lambda: None, self._deadline(CLOSE_TIMEOUT), "the router didn't close")

    def __enter__(self) -> LegacyClient:  # noqa: PYI034  (typing.Self needs Python 3.11)
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _change(self, kind: int, services: Iterable[Any], deadline: float) -> None:
        self._connection.write(kind, {"services": list(services)}, deadline)
        self._connection.ping(deadline)  # a refusal comes before the PONG

    def _deadline(self, timeout: float | None = None) -> float:
        return time.monotonic() + (self.timeout if timeout is None else timeout)


def _error_of(envelope: Envelope) -> JetwayError | None:
    fields: Any = envelope.error
    return None if fields is None else JetwayError(fields.get("code", "error"), fields.get("message", ""))
