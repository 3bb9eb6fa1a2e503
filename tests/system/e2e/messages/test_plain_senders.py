"""Senders that take no allowances, like a small client of one's own: docs/protocol.md, "Flow control"."""

import threading

from tests.fixtures.harness import TestCase, until
from tests.fixtures.mesh import Mesh

from jetway.blocking import Client


class PlainSenders(TestCase):
    def test_a_slow_service_holds_them_no_longer_than_the_hold_timeout(self):
        mesh = Mesh(self.world)
        mesh.init()
        mesh.add_settings("hub", "limits: {hold_timeout: 2s}\n")
        hub, desk = mesh.start("hub"), mesh.join("desk")
        for name, router in ("near", hub), ("far", desk):
            turns = threading.Semaphore(0)
            service = Client(str(hub.socket))
            self.addCleanup(service.close, 0)
            self.addCleanup(turns.release, 100_000)
            service.serve(name, lambda envelope, turns=turns: turns.acquire() and None)
            mesh.await_settled()
            sender = router.client()
            while not sender.held:
                sender.send(name, bytes(4_000))
                sender.request("echo@hub", None)

            # The queue would be short only after more than 250 turns.
            def is_resumed(turns=turns, sender=sender):
                turns.release()
                sender.ping()
                return not sender.held
            until(is_resumed, 15, f"RESUME for {name}", every=0.3)
