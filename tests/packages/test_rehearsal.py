"""Runs each operation of the rehearsal once, and checks that its ledger notices what goes wrong."""

import contextlib
import sys
import unittest

from system import ROOT

sys.path.append(str(ROOT / "tests/rehearsal"))

from ledger import Ledger, Span  # noqa: E402
from rehearsal import rehearse  # noqa: E402


class Rehearsal(unittest.TestCase):
    def test_each_operation_once(self):
        with contextlib.ExitStack() as stack:
            self.assertEqual(rehearse(stack, seconds=0, seed=2), [])


class Accounting(unittest.TestCase):
    def troubles(self, call, *lines, error="", at=10):
        lines = [{"what": "begin"}, *lines, {"what": "end", "error": error}]
        spans = [Span("restart", 5, 15, may_fail_calls=False), Span("kill", 100, 110, may_fail_calls=True)]
        ledger = Ledger([{"call": call, "at": at, **line} for line in lines], [], spans)
        return [trouble.split(": ", 1)[1] for trouble in ledger.troubles(0) if trouble.startswith(call)]

    def test_only_a_fault_excuses_a_failure(self):
        self.assertEqual(self.troubles("http-app-1", error="reset"), ["reset"])
        self.assertEqual(self.troubles("http-app-1", error="reset", at=105), [])
        self.assertEqual(self.troubles("event-app-1", {"what": "arrival", "machine": "app", "duplicate": False}),
                         ["it has not arrived at shop"])

    def test_no_fault_excuses_a_wrong_result(self):
        run = {"what": "run", "duplicate": False}
        self.assertEqual(self.troubles("job-app-1", run, {**run, "duplicate": True}, at=105), [])
        self.assertEqual(self.troubles("job-app-1", run, run, at=105), ["it has run twice without a mark"])
        self.assertEqual(self.troubles("forbidden-second-1", run, at=105), ["a worker has run it"])
        self.assertEqual(self.troubles("sql-app-1", at=105), ["its commit has left 0 rows"])


if __name__ == "__main__":
    unittest.main()
