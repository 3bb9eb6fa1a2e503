"""A service that is far behind its sender loses nothing silently: sent = handled + reported.

The tests cross receivers, handlers and events. By default, each pair of them occurs in some test, where the two ways
to forward count as one handler. JETWAY_LONG=1 runs all combinations. tests/fixtures/backlog/ has the receivers and the
accounting.
"""

import itertools
import os

from tests.fixtures.backlog.flood import FloodMesh, FloodTestCase
from tests.fixtures.backlog.stages import HANDLERS, STAGES, ClosingServe
from tests.fixtures.harness import until

EVENTS = ("none", "restart", "close", "sigterm")


def combinations():
    if os.environ.get("JETWAY_LONG"):
        yield from itertools.product(STAGES, HANDLERS, EVENTS)
        return
    for row, receiver in enumerate(STAGES):
        # Each language has two receivers. One forwards as a hairpin, and the other with send().
        forwarding = "hairpin" if receiver in ("blocking", "node", "cpp") else "forwarding"
        for column, handler in enumerate(("slow", "calling", forwarding, "failing")):
            yield receiver, handler, EVENTS[(row + column) % len(EVENTS)]


class Backlog(FloodTestCase):
    def check(self, receiver, handler, event):
        stage = ClosingServe if (receiver, event) == ("serve", "close") else STAGES[receiver]
        self.flood(FloodMesh(self.world), stage, handler, event)
        begun, failed = len(self.stage.numbers("begun")), len(self.stage.numbers("failed"))
        if handler == "failing":
            until(lambda: self.stage.logged_failures() == failed, what=f"{failed} failures in the log", every=0.05)
        if event == "restart":  # the new router counts from its own start
            self.await_ledger(discarded=0, pending=0)
        elif event != "close":
            self.await_ledger(handled=begun, failed=failed, discarded=0, pending=0)
        else:
            self.await_ledger(failed=failed, pending=0)
            row = self.mesh.ledger_row()
            self.assertGreater(row["discarded"], 0)
            if handler != "hairpin":  # one handler was abandoned, and the rest of the backlog had not begun
                self.assertEqual(row["handled"], begun - 1)
                self.assertLessEqual(row["discarded"], self.errors()["no-instance"] + 1)
            refusals = self.mesh.routers["receiver"].ask("refusals")["refusals"]
            self.assertIn("link-lost", {refusal["code"] for refusal in refusals})

    def await_ledger(self, **expected):
        def agrees():
            row = self.mesh.ledger_row()
            if {key: row.get(key) for key in expected} != expected:
                raise ValueError(row)
            return True
        until(agrees, what=f"a ledger with {expected}", every=0.05)


for combination in combinations():
    setattr(Backlog, "_".join(("test", *combination)), lambda self, words=combination: self.check(*words))
