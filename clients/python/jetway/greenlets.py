"""Lets each blocking client have its own event loop under gevent.

There, a thread is a greenlet. But asyncio knows one running loop for each real thread, so all other greenlets would
take a client's loop for their own.
"""

from __future__ import annotations

import asyncio
import sys
import weakref
from typing import Any


class _LoopSwitcher:
    """A trace function of greenlet. It swaps the running loop whenever a client's greenlet is entered or left."""

    def __init__(self, earlier: Any) -> None:
        self.hidden_loops: weakref.WeakKeyDictionary[Any, Any] = weakref.WeakKeyDictionary()
        self._earlier = earlier

    def swap(self, greenlet: Any) -> None:
        hidden, self.hidden_loops[greenlet] = self.hidden_loops.get(greenlet), asyncio._get_running_loop()
        asyncio._set_running_loop(hidden)

    def __call__(self, event: str, origin_and_target: tuple[Any, Any]) -> None:
        for greenlet in origin_and_target:
            if greenlet in self.hidden_loops:
                self.swap(greenlet)
        if self._earlier is not None:
            self._earlier(event, origin_and_target)


def isolate_event_loop() -> bool:
    """Call it in a new thread, before its loop runs. Returns whether that thread is a greenlet."""
    module = sys.modules.get("greenlet")
    if module is None or module.getcurrent().parent is None:
        return False
    if not isinstance(module.gettrace(), _LoopSwitcher):
        module.settrace(_LoopSwitcher(module.gettrace()))
    module.gettrace().swap(module.getcurrent())
    return True
