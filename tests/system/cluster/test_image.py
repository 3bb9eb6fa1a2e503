"""The container image: its size, its start time, its user, and that it needs no capabilities."""

import re
import time
import unittest

from tests.system.cluster.cluster import COMPOSE, TestCase
from tests.fixtures.systems.engine import until

MEGABYTE = 1_000_000
HARDENED = ["--read-only", "--cap-drop", "ALL", "--security-opt", "no-new-privileges", "--tmpfs", "/run/jetway:uid=10001"]
FILE = COMPOSE / "deployments" / "line.yml"


class Image(TestCase):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.image = cls.engine.image()

    def started(self, *arguments):
        """Starts a router from the image. Returns the container's id and the time before the start."""
        began = time.monotonic()
        container = self.engine.docker("run", "--detach", *HARDENED, "--volume", f"{FILE}:/etc/jetway/deployment.yml:ro",
                                       *arguments, self.image).stdout.strip()
        self.addCleanup(lambda: self.engine.docker("rm", "--force", container))
        return container, began

    def answers(self, container):
        return self.engine.docker("exec", container, "jetway", "status", check=False).returncode == 0

    def test_it_is_smaller_than_100_MB(self):
        size = int(self.engine.docker("image", "inspect", "--format", "{{.Size}}", self.image).stdout)
        print(f"\n  image: {size / MEGABYTE:.1f} MB", flush=True)
        self.assertLess(size, 100 * MEGABYTE)

    def test_a_router_runs_read_only_and_without_capabilities(self):
        took = []
        for number in range(3):  # the best of three, because this host may be busy
            container, began = self.started("--env", "JETWAY_MACHINE=machine-a")
            until(lambda: self.answers(container), 10, "a router that answers", every=0.01)
            took.append(time.monotonic() - began)
        status = self.engine.docker("exec", container, "cat", "/proc/1/status").stdout
        print(f"\n  image: ready after {min(took):.2f} s, `docker run` and `jetway status` included", flush=True)
        self.assertRegex(status, r"Uid:\s+10001\b")
        self.assertRegex(status, r"NoNewPrivs:\s+1")
        for name in ("CapEff", "CapPrm", "CapBnd"):
            self.assertEqual(int(re.search(rf"{name}:\s+(\w+)", status)[1], 16), 0, name)
        self.assertNotEqual(self.engine.docker("exec", container, "touch", "/etc/x", check=False).returncode, 0)

    def test_it_becomes_healthy_and_SIGTERM_ends_it_in_good_order(self):
        container, _ = self.started("--env", "JETWAY_MACHINE=machine-b", "--health-interval", "1s")
        until(lambda: "healthy" == self.engine.docker("inspect", "--format", "{{.State.Health.Status}}",
                                                      container).stdout.strip(), 20, "healthy", every=0.1)
        self.engine.docker("stop", "--time", "8", container)
        self.assertEqual(self.engine.docker("inspect", "--format", "{{.State.ExitCode}}", container).stdout.strip(), "0")
        logs = self.engine.docker("logs", container)
        self.assertIn("router ended", logs.stdout + logs.stderr)

    def test_the_machine_is_the_host_name_unless_JETWAY_MACHINE_says_else(self):
        container, _ = self.started("--hostname", "machine-c")
        until(lambda: self.answers(container), 10, "a router that answers", every=0.05)
        said = self.engine.docker("exec", container, "jetway", "status").stdout
        self.assertRegex(said, r"machine +machine-c")

    def test_nothing_but_the_binary_is_added_to_debian(self):
        changed = self.engine.docker("history", "--no-trunc", "--format", "{{.CreatedBy}}", self.image).stdout
        self.assertEqual(changed.count("COPY"), 1, changed)
        said = self.engine.docker("run", "--rm", "--entrypoint", "ldd", self.image, "/usr/bin/jetway").stdout
        self.assertNotIn("not found", said)


if __name__ == "__main__":
    unittest.main()
