"""Events when one listener can't keep up: a stalled one loses its copies, and a slow one slows the sender down."""

import time
import unittest

from tests.fixtures.harness import until
from tests.fixtures.jobs.job_caller import Caller
from tests.fixtures.meshes.relayed_mesh import PATIENCE, RelayedMesh, RelayedTestCase, wait_until_time

EVENTS = 300
PADDING = "x" * (64 << 10)  # all events together are more than the router's queue and the socket hold
STALL_TIMEOUT = 3           # seconds


class Listeners(RelayedTestCase):
    def setUp(self):
        super().setUp()
        self.mesh = RelayedMesh(self.world)
        self.caller = Caller(self.mesh)

    def listen(self, machine):
        return self.mesh.routers[machine].client("news", timeout=2 * PATIENCE)

    def read(self, listener, pace=lambda: None):
        """Returns a list that gets the number of each event."""
        numbers = []

        def read():
            while len(numbers) < EVENTS:
                numbers.append(int(listener.receive().data.split()[0]))
                pace()
        self.world.in_background(read)
        return numbers

    def publish(self, to):
        self.mesh.await_instances("news", 2)
        for number in range(EVENTS):
            self.caller.send(to, number, PADDING)

    def await_all(self, numbers):
        until(lambda: len(numbers) == EVENTS, PATIENCE, "all events")
        self.assertEqual(numbers, list(range(EVENTS)))

    def missed(self):
        return self.mesh.metric("worker", "jetway_missed_events_total")[""]

    def check_stalled_listener(self, to, other_machine):
        stalled, numbers = self.listen("worker"), self.read(self.listen(other_machine))
        self.publish(to)
        self.await_all(numbers)
        until(lambda: 0 < self.missed() == len(self.caller.strays), PATIENCE, "an error for each lost copy", every=0.1)
        self.assertEqual({error.code for error in self.caller.strays}, {"overloaded"})
        self.assertIn(stalled.address, self.caller.strays[0].message)
        self.assertRegex(self.mesh.jetway("caller", "doctor").stdout,
                         r"worker.*listener \S+ of news makes no progress, and has lost \d+ events")
        kept = self.read(stalled)
        until(lambda: len(kept) + len(self.caller.strays) == EVENTS, PATIENCE, "each event or its error")

    def test_a_stalled_listener_does_not_hold_up_another_machine(self):
        self.check_stalled_listener("news@*", "relay")

    def test_a_stalled_listener_does_not_hold_up_another_instance(self):
        self.check_stalled_listener("news@**", "worker")

    def test_a_slow_listener_loses_nothing(self):
        slow_until = time.monotonic() + 2 * STALL_TIMEOUT
        slow = self.read(self.listen("worker"), lambda: wait_until_time(min(time.monotonic() + 0.1, slow_until)))
        quick = self.read(self.listen("worker"))
        self.publish("news@**")
        until(lambda: any(row.get("heldMs") for row in self.mesh.routers["worker"].ask("terminals")["terminals"]),
              PATIENCE, "a sender that must wait")
        self.await_all(slow)
        self.await_all(quick)
        self.assertEqual((self.caller.strays, self.caller.messages, self.missed()), ([], {}, 0))


if __name__ == "__main__":
    unittest.main()
