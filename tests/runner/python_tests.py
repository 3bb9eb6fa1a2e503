"""python_tests.py SECONDS FOLDER PATTERN: runs Python tests, each with a time limit, and counts them.

A test that is long by design raises its limit with harness.time_limit(). If the output is a file, it keeps only
what failing tests have printed.
"""

import contextlib
import faulthandler
import os
import signal
import sys
import unittest
from traceback import extract_stack

from cpu_wait import job_clock

CLEANUP_SECONDS = 15


class Timeout(BaseException):
    """Not an Exception, so that retry loops don't swallow it."""


class Result(unittest.TestResult):
    def __init__(self):
        super().__init__()
        self.passed = 0
        self.errors = self.failures  # one list keeps the order, so a cause comes before a failed cleanup

    def addSuccess(self, test):
        self.passed += 1

    def addUnexpectedSuccess(self, test):
        self.failures.append((test, "it was expected to fail"))

    def problems(self):
        return self.failures


def start_watchdog(name, seconds, result):
    deadline = job_clock() + seconds

    def expire(_, frame):
        if (left := deadline - job_clock()) > 0:
            signal.setitimer(signal.ITIMER_REAL, max(left, 1))
            return
        faulthandler.dump_traceback()
        print(f"TIMEOUT after {seconds:g} s: {name}. Later tests of this job don't run.", flush=True)
        result.stop()
        signal.signal(signal.SIGALRM, signal.SIG_DFL)  # ends the process if the cleanup hangs too
        signal.alarm(CLEANUP_SECONDS)
        lines = [f"{at.name}:{at.lineno}" for at in extract_stack(frame) if "/test_" in at.filename]
        raise Timeout(f"{name} waits in {', '.join(lines)}")

    signal.signal(signal.SIGALRM, expire)
    signal.setitimer(signal.ITIMER_REAL, seconds)


def cases_of(suite):
    for test in suite:
        yield from cases_of(test) if isinstance(test, unittest.TestSuite) else [test]


def declared_limit(test):
    method = getattr(test, test.id().rpartition(".")[2], None)
    return getattr(method, "time_limit", getattr(test, "time_limit", 0))


class WatchedSuite(unittest.TestSuite):
    """Wraps each step of unittest's loop, so that a test's limit and output include its setUpClass()."""

    def __init__(self, tests, limit, result):
        super().__init__(cases_of(tests))
        self.limit, self.result, self.current = limit, result, None

    def __iter__(self):
        for test in super().__iter__():
            if self.result.shouldStop:
                return
            self.current = test
            start_watchdog(test.id(), max(self.limit, declared_limit(test)), self.result)
            problems = len(self.result.problems())
            offset = sys.stdout.tell() if sys.stdout.seekable() else None
            print(f"=== {test.id()}", flush=True)
            yield test
            if offset is not None and len(self.result.problems()) == problems and not self.result.shouldStop:
                sys.stdout.seek(offset)
                with contextlib.suppress(OSError):  # /dev/null
                    sys.stdout.truncate()


def main(limit, folder, pattern):
    sys.path[:1] = [os.path.abspath(folder), os.getcwd(), os.path.abspath("clients/python")]
    sys.stdout.reconfigure(line_buffering=True)
    result = Result()
    start_watchdog(f"importing {pattern}", max(float(limit), 60), result)
    suite = WatchedSuite(unittest.defaultTestLoader.discover(folder, pattern), float(limit), result)
    try:
        suite.run(result)
    except (KeyboardInterrupt, Timeout):
        suite.current.doCleanups()
        suite.current.doClassCleanups()
        raise
    signal.alarm(0)  # Python removes the handler before it exits, and the alarm would then kill it
    for test, traceback in result.problems():
        print(f"FAILED {test.id()}\n{traceback}")
    for test, reason in result.skipped:
        print(f"skipped: {test.id()}: {reason}")
    failed = {getattr(test, "test_case", test).id() for test, _ in result.problems()}  # subtests count once
    print(f"{result.passed} passed, {len(failed)} failed")
    return int(bool(failed) or result.shouldStop)


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
