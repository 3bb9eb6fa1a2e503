"""Keeps a child of fork() from acting for its parent's clients, also if the program runs no hooks, as uWSGI."""

from __future__ import annotations

import asyncio
import contextlib
import mmap
import os
import signal
import sys
import threading
import traceback
import weakref
from types import TracebackType
from typing import Any, NamedTuple


class _Takeover(NamedTuple):
    """A signal that run() handles."""

    before: Any
    ours: Any


_takeovers: dict[int, _Takeover] = {}
_forking = threading.local()  # `mask`: the thread's signal mask before the fork
_generation = 0  # one more in each child
_inherited: list[object] = []
_noticing = threading.RLock()
clients: weakref.WeakSet[Any] = weakref.WeakSet()  # all that live. Each hears of a fork by forked()


class _ProcessMark:
    def __getitem__(self, _: int) -> bool:
        return self._process == os.getpid()

    def __setitem__(self, *_: int) -> None:
        self._process = os.getpid()


def _new_mark() -> Any:
    """Linux wipes such a page in a child, so asking it takes no system call."""
    wipe_on_fork = 18
    if sys.platform == "linux":
        with contextlib.suppress(OSError):
            page = mmap.mmap(-1, 1, mmap.MAP_PRIVATE)
            page.madvise(wipe_on_fork)
            return page
    return _ProcessMark()


mark = _new_mark()  # mark[0] is false in a child that has not called notice()
mark[0] = 1


def notice() -> None:
    """Call it before a client is used."""
    if not mark[0]:
        with _noticing:
            if not mark[0]:
                _in_child()


def restore_in_children(number: int, before: Any) -> None:
    """The client has just replaced the handler `before` of this signal. Children get the default again."""
    _takeovers[number] = _Takeover(before, signal.getsignal(number))


def forget_signal(number: int) -> None:
    _takeovers.pop(number, None)


def keep_alive(inherited: object) -> None:
    """Keeps the garbage collector from cleaning up what the parent still uses."""
    _inherited.append(inherited)


def release_socket(descriptor: int) -> None:
    """Lets go of the parent's connection. The number stays taken, because a socket object still owns it."""
    with open(os.devnull, "rb") as null:
        os.dup2(null.fileno(), descriptor, inheritable=False)


class DaemonThread(threading.Thread):
    """A daemon, except as the main thread of a child. The child's threads would inherit that, and be cut off."""

    @property
    def daemon(self) -> bool:  # type: ignore[override]
        return self is not threading.main_thread()


def generation() -> int:
    """It grows in a forked child."""
    return _generation


class ChildExits:
    """A child that is forked inside this `with` block exits at its end. The client's own code is for the parent."""

    def __enter__(self) -> int:
        self._generation = _generation
        return _generation

    def __exit__(self, kind: object, error: BaseException | None, trace: TracebackType | None) -> None:
        if self._generation == _generation or isinstance(error, (GeneratorExit, asyncio.CancelledError)):
            return
        code = 0
        if isinstance(error, SystemExit) and (error.code is None or isinstance(error.code, int)):
            code = error.code or 0
        elif error is not None:
            traceback.print_exception(type(error), error, trace)
            code = 1
        with contextlib.suppress(OSError, ValueError, AttributeError):  # it may be closed, or None
            sys.stdout.flush()
        os._exit(code)


def _block_signals() -> None:
    """A signal that comes right after fork() must wait until the child has its own handlers."""
    _forking.mask = signal.pthread_sigmask(signal.SIG_BLOCK, list(_takeovers))


def _unblock_signals() -> None:
    mask = vars(_forking).pop("mask", None)  # programs that embed Python may call only the child's hook
    if mask is not None:
        signal.pthread_sigmask(signal.SIG_SETMASK, mask)


def _in_child() -> None:
    global _generation
    _generation += 1
    for client in list(clients):
        client.forked()
    mark[0] = 1
    for number, takeover in _takeovers.items() if threading.current_thread() is threading.main_thread() else ():
        signal.set_wakeup_fd(-1)  # the parent's loop would take the child's signals for its own
        if signal.getsignal(number) == takeover.ours:
            # Not `before` itself: the handler of asyncio.run() cancels a task that doesn't run here.
            signal.signal(number, signal.default_int_handler if callable(takeover.before) else signal.SIG_DFL)
    _takeovers.clear()
    _unblock_signals()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(before=_block_signals, after_in_parent=_unblock_signals, after_in_child=_in_child)
