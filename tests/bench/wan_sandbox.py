"""Runs tests/bench/wan in namespaces of its own, so that the kernel cleans up after it, even after SIGKILL."""

import ctypes
import os
import pathlib
import signal
import sys

CLONE_NEWNS, CLONE_NEWPID, CLONE_NEWNET = 0x20000, 0x20000000, 0x40000000
MS_REC, MS_PRIVATE = 0x4000, 0x40000
PR_SET_PDEATHSIG = 1
STOP_SIGNALS = {signal.SIGINT, signal.SIGTERM, signal.SIGHUP}

libc = ctypes.CDLL(None, use_errno=True)


def check(result, what):
    if result != 0:
        sys.exit(f"tests/bench/wan: can't {what}: {os.strerror(ctypes.get_errno())}. "
                 "Run it as root. A container must be privileged.")


def mount(kind, target, flags=0, options=None):
    check(libc.mount(kind, target.encode(), kind, ctypes.c_ulong(flags), options), f"mount {target}")


def enter():
    """Forks, and returns a scratch folder in the child. The parent only waits, and exits as the child does.

    The child is the init of a PID namespace: when it ends, the kernel kills all that it has started.
    It has no network, and an empty /run that only it can see.
    """
    check(libc.unshare(CLONE_NEWPID | CLONE_NEWNS | CLONE_NEWNET), "make namespaces")
    signal.pthread_sigmask(signal.SIG_BLOCK, STOP_SIGNALS)
    child = os.fork()
    if child:
        sys.exit(supervise(child))
    libc.prctl(PR_SET_PDEATHSIG, ctypes.c_ulong(signal.SIGKILL))
    os.setsid()  # Ctrl-C reaches only the parent
    signal.pthread_sigmask(signal.SIG_UNBLOCK, STOP_SIGNALS)
    mount(None, "/", MS_REC | MS_PRIVATE)
    mount(b"proc", "/proc")
    mount(b"tmpfs", "/run", options=b"mode=755")
    return pathlib.Path("/run")


def supervise(child):
    """Waits for the child, and kills it at a signal. Returns the exit code."""
    for number in STOP_SIGNALS:
        signal.signal(number, lambda *_: os.kill(child, signal.SIGKILL))
    signal.pthread_sigmask(signal.SIG_UNBLOCK, STOP_SIGNALS)
    code = os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
    return code if code >= 0 else 130
