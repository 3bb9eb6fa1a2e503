"""Links ask the kernel for BBR: docs/networks.md."""

import re
import unittest
from pathlib import Path

from tests.fixtures import harness
from tests.fixtures.meshes.sites import SiteMesh, why_no_sites

AVAILABLE = Path("/proc/sys/net/ipv4/tcp_available_congestion_control")


@unittest.skipIf(why_no_sites(), why_no_sites())
@unittest.skipUnless(AVAILABLE.exists() and "bbr" in AVAILABLE.read_text().split(), "the kernel has no BBR")
class Bbr(harness.TestCase):
    def test_both_connections_get_it_unless_the_file_or_the_kernel_refuses(self):
        mesh = SiteMesh(self.world)
        for machine, settings, lock, expected in (("usual", "", [], "bbr"), ("off", "bbr: false\n", [], "reno"),
                                                  ("refused", "", ["lock"], "reno")):
            with self.subTest(machine):
                hub = mesh.network.addresses["hub"]
                mesh.network.public(machine)
                mesh.network.run(machine, "ip", "route", "add", hub, "dev", "wan", "congctl", *lock, "reno")
                router = mesh.join(machine, "--no-relay", settings=settings)
                mesh.await_settled()
                self.assertEqual(router.client().request("echo@hub", 1).data, 1)
                self.await_algorithm(mesh, machine, expected)

    def await_algorithm(self, mesh, machine, expected):
        def algorithms():
            sockets = mesh.network.run(machine, "ss", "-Htni", "state", "established", "dst", mesh.hub_address)
            return re.findall(r"\s(bbr|reno)\s", sockets)
        harness.until(lambda: algorithms() == [expected] * 2, 30, f"two connections with {expected}", every=0.1)
