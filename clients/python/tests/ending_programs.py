"""Programs that end in different ways. The argument names one. Each exits with 0 if its client behaved."""

from __future__ import annotations

import asyncio
import contextlib
import signal
import sys
import threading
from collections.abc import AsyncIterator, Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from jetway import Client, Envelope, JetwayError, blocking

NAME = sys.argv[-1].replace("_", "-")
TIMEOUT = 60.0


def cancel_other_tasks() -> None:
    for task in asyncio.all_tasks() - {asyncio.current_task()}:
        task.cancel()


async def exit_in_a_handler() -> None:
    async def job(_: Envelope) -> None:
        sys.exit(0)

    async with Client(timeout=TIMEOUT) as client:
        await client.serve(NAME, job)
        await client.send(NAME)
        await client.run()
    raise AssertionError("the program went on")


async def return_from_main() -> None:
    serving = asyncio.Event()

    async def work() -> None:
        async with Client() as client:
            await client.serve(NAME, print)
            serving.set()
            await client.run()

    task = asyncio.create_task(work())
    await serving.wait()
    assert not task.done()


async def cancel_before_connecting() -> None:
    async with Client(timeout=TIMEOUT) as client:
        client.engine()
        cancel_other_tasks()
        await client.request("echo")


async def cancel_before_a_job_begins() -> None:
    errors: list[JetwayError] = []
    async with Client(timeout=TIMEOUT, on_error=errors.append) as client:
        await client.serve(NAME, print)
        idle = asyncio.all_tasks()
        await client.send(NAME)
        while asyncio.all_tasks() <= idle:
            await asyncio.sleep(0)
        cancel_other_tasks()
        await client.close(float("inf"))
    assert [error.code for error in errors] == ["failed"], errors


async def close_in_a_handler() -> None:
    async def job(_: Envelope) -> None:
        await worker.close()

    async with Client() as worker, Client(timeout=TIMEOUT) as caller:
        await worker.serve(NAME, job)
        await caller.request(NAME)


async def close_twice() -> None:
    async with Client(timeout=TIMEOUT) as client:
        await client.request("echo")
        client.begin_close(3600)
        deadline = client.engine().core._drain_ends
    assert client.engine().core._drain_ends == deadline


async def doubled_signal_with_two_clients() -> None:
    async def job(_: Envelope) -> AsyncIterator[bool]:
        yield bool(second.stopping)
        for number in (signal.SIGINT, signal.SIGINT, signal.SIGTERM):
            signal.raise_signal(number)
        await second.stopping
        yield bool(second.stopping)

    async with Client() as first, Client() as second, Client(timeout=TIMEOUT) as caller:
        running = asyncio.gather(first.run(), second.run())
        await second.serve(NAME, job)
        assert [part async for part in caller.stream(NAME)] == [False, True]
        await running
    assert signal.getsignal(signal.SIGTERM) == signal.SIG_DFL


async def job_calls_with_another_client_after_a_signal() -> None:
    async def job(_: Envelope) -> Any:
        signal.raise_signal(signal.SIGTERM)
        await calls.stopping
        return [(await calls.request("echo", number)).data for number in range(3)]

    async with Client(timeout=TIMEOUT) as calls, Client() as server, Client(timeout=TIMEOUT) as caller:
        running = asyncio.gather(calls.run(), server.run())
        await calls.serve(f"{NAME}-idle", print)
        await server.serve(NAME, job)
        assert (await caller.request(NAME)).data == [0, 1, 2]
        await running


async def hook_that_chains() -> None:
    def hook(*arguments: Any) -> None:
        before(*arguments)

    async with Client() as client:
        running = asyncio.create_task(client.run())
        await client.serve(NAME, print)
        before: Any = signal.signal(signal.SIGTERM, hook)
        signal.raise_signal(signal.SIGTERM)
        await running
    assert signal.getsignal(signal.SIGTERM) is hook


def exit_in_a_signal_handler() -> None:
    def job(_: Envelope) -> Iterator[bool]:
        signal.pthread_kill(main_thread, signal.SIGTERM)
        yield worker.stopping.wait(TIMEOUT)
        finished.set()

    main_thread, finished = threading.get_ident(), threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    with ThreadPoolExecutor(1) as pool, blocking.Client(timeout=TIMEOUT) as caller:
        with contextlib.suppress(SystemExit), blocking.Client() as worker:
            worker.serve(NAME, job)
            pool.submit(int).result()  # starts the thread
            parts = pool.submit(lambda: list(caller.stream(NAME)))
            worker.run()
        assert finished.is_set()
        assert parts.result() == [True]


def exit_in_a_callback() -> None:
    with blocking.Client(on_error=lambda _: sys.exit()) as client, contextlib.suppress(JetwayError):
        client.serve(NAME, lambda _: client.send("nobody"))
        client.request_all(f"{NAME}@*", timeout=3600)


PROGRAMS: list[Callable[[], Any]] = [
    exit_in_a_handler,
    return_from_main,
    cancel_before_connecting,
    cancel_before_a_job_begins,
    close_in_a_handler,
    close_twice,
    doubled_signal_with_two_clients,
    job_calls_with_another_client_after_a_signal,
    hook_that_chains,
    exit_in_a_signal_handler,
    exit_in_a_callback,
]

if __name__ == "__main__":
    signal.signal(signal.SIGINT, signal.default_int_handler)  # a shell's background jobs ignore it
    if coroutine := globals()[sys.argv[1]]():
        asyncio.run(coroutine)
