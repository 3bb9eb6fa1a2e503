"""W3C trace context: what a handler passes on to its answer and to its nested messages."""

from __future__ import annotations

from collections.abc import Callable
from contextvars import ContextVar
from typing import Any, Optional, TypeVar

Trace = Optional[dict[str, str]]  # `traceparent`, and perhaps `tracestate`. Never changed
T = TypeVar("T")

current: ContextVar[Trace] = ContextVar("jetway.trace", default=None)


def in_headers(headers: Any) -> Trace:
    if not isinstance(headers, dict) or not isinstance(headers.get("traceparent"), str):
        return None
    return {name: headers[name] for name in ("traceparent", "tracestate") if isinstance(headers.get(name), str)}


def merged(headers: dict[str, str] | None, trace: Trace) -> dict[str, str] | None:
    """The program's own headers win, in any letter case."""
    if trace is None:
        return headers
    if not headers:
        return trace
    own = {str(name).lower() for name in headers}
    if "traceparent" in own:
        return headers
    return {**headers, **{name: value for name, value in trace.items() if name not in own}}


def outgoing(headers: dict[str, str] | None) -> dict[str, str] | None:
    """The headers of a message that the program sends now. Call it on the program's thread."""
    trace = current.get()
    return headers if trace is None else merged(headers, trace)


def enter(trace: Trace) -> None:
    """Sets the context of a task or thread that belongs to the client."""
    if current.get() is not trace:
        current.set(trace)


def within(trace: Trace, function: Callable[..., T], *positional: Any, **named: Any) -> T:
    token = current.set(trace)
    try:
        return function(*positional, **named)
    finally:
        current.reset(token)
