"""Shared by the attack tests. Each test does harm as somebody ordinary would: another user of the machine, a
service, or a neighbour over plain TCP. Then it checks what docs/security.md promises.

    JETWAY=build/release/cli/jetway /usr/bin/python3 -m unittest discover -s tests/attacks
"""

import multiprocessing
import os
import pathlib
import sys
import unittest

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "e2e"))

from harness import SLOW  # noqa: E402

NOBODY = 65534


class Attack:
    """Runs work(*arguments) in a process of another user. The process has loaded this checkout's modules already,
    which that user may not be able to read. Use it in a `with` block, which ends the process."""

    def __init__(self, work, *arguments, uid=NOBODY):
        if os.geteuid() != 0:
            raise unittest.SkipTest("to be another user takes root")

        def run(answers):
            try:
                os.setgroups([])
                os.setgid(uid)
                os.setuid(uid)
                answers.send((True, work(*arguments)))
            except BaseException as error:  # pylint: disable=broad-except  (it is raised again in result())
                answers.send((False, f"{type(error).__name__}: {error}"))
        context = multiprocessing.get_context("fork")
        self.answers, there = context.Pipe(duplex=False)
        self.process = context.Process(target=run, args=(there,), daemon=True)
        self.process.start()
        there.close()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.join()

    def result(self, deadline=20.0):
        """Waits until work() has ended, and returns its result."""
        if not self.answers.poll(deadline * SLOW):
            raise AssertionError(f"the attack did not end in {deadline * SLOW:g} s")
        done, result = self.answers.recv()
        if not done:
            raise AssertionError(f"the attack failed: {result}")
        return result


def open_to_everybody(router):
    """Lets all users of this machine reach the router's socket."""
    for folder in (router.socket.parent, *router.socket.parent.parents):
        if folder.stat().st_uid == os.getuid() and folder != pathlib.Path("/"):
            folder.chmod(folder.stat().st_mode | 0o011)
    router.socket.chmod(0o666)
