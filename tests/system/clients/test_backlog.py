"""A service that is far behind its sender loses nothing silently: sent = handled + reported.

The tests cross receivers, handlers and events. By default, each pair of them occurs in some test, where the two ways
to forward count as one handler. JETWAY_LONG=1 runs all combinations. tests/fixtures/backlog/ has the receivers and the
accounting.
"""

import itertools
import os

from jetway import blocking

from tests.fixtures.backlog.flood import BatchSender, FloodMesh, FloodTestCase
from tests.fixtures.backlog.stages import HANDLERS, STAGES, ClosingServe
from tests.fixtures.harness import until
from tests.fixtures.meshes.relayed_mesh import PATIENCE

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


def combinations_with_batches():
    """A batch can't have hairpins."""
    if os.environ.get("JETWAY_LONG"):
        return itertools.product(["cpp"], [one for one in HANDLERS if one != "hairpin"], EVENTS, ["send_many"])
    return ("cpp", "failing", "restart", "send_many"), ("cpp", "slow", "close", "send_many")


class Backlog(FloodTestCase):
    def test_a_batch_of_tiny_messages_can_wait_in_the_routers(self):
        mesh, got = FloodMesh(self.world), []
        stage = self.world.stack.enter_context(blocking.Client(str(mesh.socket("receiver"))))
        stage.serve("stage", lambda message: got.append(message.data))
        sender, items = BatchSender(mesh, blocking, False), list(range(25_000))
        until(lambda: mesh.knows("sender", "stage"), PATIENCE, "the stage")
        self.assertFalse(mesh.routers["receiver"].end())
        self.world.in_background(sender.client.request, "batches", items)
        until(lambda: mesh.holds_senders("sender"), PATIENCE, "a held sender")
        mesh.start("receiver")
        until(lambda: len(got) == len(items) or sender.all_errors(), PATIENCE, "all messages", every=0.05)
        self.assertEqual(set(sender.all_errors()), set())
        self.assertTrue(got == items)

    def check(self, receiver, handler, event, call="send"):
        if call == "send_many":
            self.sender_class = BatchSender
        stage = ClosingServe if (receiver, event) == ("serve", "close") else STAGES[receiver]
        self.flood(FloodMesh(self.world), stage, handler, event)
        begun, failed = len(self.stage.numbers("begun")), len(self.stage.numbers("failed"))
        if handler == "failing":
            until(lambda: self.stage.logged_failures() == failed, what=f"{failed} failures in the log", every=0.05)
            until(lambda: self.sender.all_errors().count("failed") == failed, what=f"{failed} errors at the sender")
        if event == "sigterm":  # the ledger lists a service that has gone only if it has a loss or a refusal
            refused = self.mesh.jetway("receiver", "request", "stage@receiver", "1")
            self.assertRegex(refused.stderr, "no-(route|instance)")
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


for combination in (*combinations(), *combinations_with_batches()):
    setattr(Backlog, "_".join(("test", *combination)), lambda self, words=combination: self.check(*words))
