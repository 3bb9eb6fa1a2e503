"""Configures asyncio as a program might. `runtime.py` has each Python process of a test import this at its start."""

import asyncio
import os

SETTINGS = os.environ["JETWAY_TEST_ASYNCIO"].split("+")
new_plain_loop = asyncio.new_event_loop
if "uvloop" in SETTINGS:
    from uvloop import new_event_loop as new_plain_loop


def new_event_loop():
    loop = new_plain_loop()
    if "eager" in SETTINGS:
        loop.set_task_factory(start_eagerly)
    if "debug" in SETTINGS:
        loop.set_debug(True)
        loop.slow_callback_duration = 3600  # tests expect a silent stderr, also on a busy machine
    return loop


def start_eagerly(loop, coroutine, **options):
    """uvloop 0.22 passes `eager_start=None`, which asyncio.eager_task_factory may not take."""
    return asyncio.Task(coroutine, loop=loop, **{**options, "eager_start": True})


asyncio.new_event_loop = asyncio.events.new_event_loop = new_event_loop
