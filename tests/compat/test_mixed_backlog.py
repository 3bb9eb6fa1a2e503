"""Backpressure with the router and the Python library of cf4f0be4, the last release without `limits.backlog`."""

import functools
import importlib
import importlib.util
import sys

from tests.fixtures import releases
from tests.fixtures.backlog.flood import FloodMesh, FloodTestCase
from tests.fixtures.backlog.stages import Python

RELEASE = "cf4f0be4"


def import_blocking_client(sources):
    """Imports the library under another name, so that it works beside today's."""
    spec = importlib.util.spec_from_file_location("released_jetway", sources / "clients/python/jetway/__init__.py")
    sys.modules[spec.name] = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(sys.modules[spec.name])
    return importlib.import_module(f"{spec.name}.blocking")


class MixedBacklog(FloodTestCase):
    @classmethod
    def setUpClass(cls):
        releases.skip_unless_wanted(RELEASE)
        cls.old_library = import_blocking_client(releases.source(RELEASE))
        cls.old_stage = staticmethod(functools.partial(Python, sources=releases.source(RELEASE)))

    def with_old_routers(self, *machines):
        return FloodMesh(self.world, dict.fromkeys(machines, releases.program(RELEASE)))

    def test_an_old_library_sends(self):
        self.flood(FloodMesh(self.world), Python, "hairpin", "none", self.old_library)

    def test_an_old_library_receives(self):
        self.flood(FloodMesh(self.world), self.old_stage, "slow", "none")

    def test_an_old_router_sends(self):
        self.flood(self.with_old_routers("sender"), Python, "calling", "none")

    def test_an_old_router_relays(self):
        self.flood(self.with_old_routers("relay"), Python, "calling", "none")

    def test_an_old_router_receives(self):
        self.flood(self.with_old_routers("receiver"), Python, "slow", "none")

    def test_an_old_router_and_an_old_library_receive(self):
        self.flood(self.with_old_routers("receiver"), self.old_stage, "slow", "none")

    def test_an_old_sender_learns_what_a_new_receiver_discards(self):
        self.flood(self.with_old_routers("sender", "relay"), Python, "slow", "close", self.old_library)

    def test_beside_an_old_router_a_library_reports_what_it_discards_at_its_close(self):
        self.flood(self.with_old_routers("receiver"), Python, "slow", "close")

    def test_beside_an_old_router_a_library_reports_what_it_has_no_room_for(self):
        """The library must read while its call is open, and this router holds no sender of a client that reads."""
        gate = self.begin(self.with_old_routers("receiver"), Python, "calling")
        self.await_progress(self.errors, "an error")
        gate.open()
        self.await_outcomes()
        self.assertEqual(self.outcomes(), self.sender.sent, self.state())
        self.assertEqual(set(self.errors()), {"overloaded"})
        self.assertEqual(self.handled(), sorted(set(self.handled())))
