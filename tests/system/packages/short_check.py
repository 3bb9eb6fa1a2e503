"""A short check of the Debian package and the static file, for CI. The parts `packages` and `static` are thorough."""

import shutil
import unittest

from tests.fixtures.systems.system import System, jetway_packages, libraries_of, router_package, until
from tests.system.packages import static_file

BARE = "chroot /bare /jetway"


class ShortCheck(unittest.TestCase):
    def test_the_static_file_works_for_the_packaged_router_through_a_restart(self):
        package = router_package(jetway_packages())
        system = System("systemd", *libraries_of(package), name="hub")
        self.addCleanup(system.close)
        system.run("dpkg", "--install", *system.copy(package))
        self.assertIn("The router runs", system.shell("jetway init --address 127.0.0.1:9001"))

        system.shell("jetway send render early --durable && systemctl restart jetway")
        self.assertRegex(system.shell("jetway outbox"), r"render +1 ")

        # This root has no libraries.
        system.shell("mkdir /bare; cd /bare; mkdir tmp dev proc; mount -R /dev dev; mount -R /proc proc")
        shutil.copy(static_file.release_file(), system.root / "bare/jetway")
        self.assertEqual(system.shell(f"{BARE} --version").split()[1], package.name.split("_")[1])
        token = system.shell("jetway invite 'gpu-*' --ephemeral").split()[-1]
        system.shell(f"systemd-run --setenv JETWAY_JOIN_TOKEN={token} {BARE} agent -- /jetway serve render --echo")

        for command in ("jetway policy render pool", "systemctl restart jetway"):
            until(lambda: system.succeeds("jetway services | grep '^render .* up '"), 60, "the worker", every=0.2)
            system.shell(command)
            self.assertEqual(system.shell("jetway request render frame --timeout 60s"), "frame")
        system.shell("jetway outbox wait --for 60s")
        token = system.shell("jetway invite 'shop-*' --ephemeral").split()[-1]
        system.shell(f"JETWAY_JOIN_TOKEN={token} {BARE} agent -- /jetway send render late --durable")
        system.run("dpkg", "--purge", "jetway")
        self.assertFalse(system.succeeds("systemctl is-active jetway"))
