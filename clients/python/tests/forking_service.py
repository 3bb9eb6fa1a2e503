"""The service of test_forks.py. A request names one of the functions here."""

import asyncio
import concurrent.futures
import gc
import multiprocessing
import os
import signal
import sys
import threading

import jetway
import jetway.blocking

FORK = multiprocessing.get_context("fork")
unused_in_parent = jetway.blocking.Client(timeout=30)


def exit_code(work, terminate=False):
    child = FORK.Process(target=work)
    child.start()
    if terminate:
        child.terminate()
    child.join(10)
    child.kill()
    return child.exitcode


def wait_for(child):
    return os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])


def is_running():
    return signal.getsignal(signal.SIGTERM) != signal.SIG_DFL


def terminate_at_once():
    return [exit_code(signal.pause, terminate=True) for _ in range(10)]


def leave_busy_pool():
    with FORK.Pool(2) as pool:
        pool.apply_async(signal.pause)
        return pool.apply(abs, [-3])


def use_executor():
    with concurrent.futures.ProcessPoolExecutor(1, FORK) as executor:
        return executor.submit(abs, -3).result()


def handle_sigterm_in_child():
    def work():
        gc.collect()
        signal.signal(signal.SIGTERM, lambda *_: sys.exit(5))
        signal.raise_signal(signal.SIGTERM)

    return exit_code(work)


def interrupt_child():
    def work():
        try:
            signal.raise_signal(signal.SIGINT)
        except KeyboardInterrupt:
            sys.exit(6)

    return exit_code(work)


def exit_from_child():
    return wait_for(os.fork() or sys.exit(7))


def return_from_child():
    child = os.fork()
    return wait_for(child) if child else "the child has answered"


def use_fresh_client_in_child():
    return exit_code(lambda: sys.exit(unused_in_parent.request("echo", 8).data))


def finish_thread_in_child():
    def outlive_main_thread():
        threading.main_thread().join()
        os._exit(1 if threading.current_thread().daemon else 9)

    return exit_code(lambda: threading.Thread(target=outlive_main_thread).start())


def leave_child():
    return os.fork() or signal.pause()


def handle(envelope):
    return globals()[envelope.data]()


async def handle_on_loop(envelope):
    return handle(envelope)


async def serve(handler):
    async with jetway.Client() as client:
        await client.serve("forks", handler)
        await client.run()


if __name__ == "__main__":
    signal.signal(signal.SIGINT, signal.default_int_handler)  # a shell's background jobs ignore it
    if sys.argv[1] == "blocking":
        with jetway.blocking.Client() as client:
            client.serve("forks", handle)
            client.run()
    else:
        asyncio.run(serve(handle if sys.argv[1] == "threads" else handle_on_loop))
