"""`jetway up` is killed."""

import contextlib
import os
import pathlib
import signal
import unittest

from tests.fixtures.harness import BINARY, TestCase, on_loopback, until

DEPLOYMENT = on_loopback((pathlib.Path(__file__).parents[3] / "deploy" / "line.yml").read_text())


def processes():
    """The processes of this host, as {pid: pid of the parent}. Those that have ended aren't in it."""
    found = {}
    for stat in pathlib.Path("/proc").glob("[0-9]*/stat"):
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            state, parent = stat.read_text().rpartition(")")[2].split()[:2]
            if state != "Z":
                found[int(stat.parent.name)] = int(parent)
    return found


class Up(TestCase):
    def test_its_routers_end_with_it(self):
        file = self.world.write("deployment.yml", DEPLOYMENT)
        up = self.world.process("up", BINARY, "up", file, "--sockets", self.world.folder)
        until(lambda: "all 3 routers answer" in up.text(), 20, "three routers")
        routers = {pid for pid, parent in processes().items()
                   if parent == up.pid and b"\0run\0" in pathlib.Path(f"/proc/{pid}/cmdline").read_bytes()}
        self.assertEqual(len(routers), 3)
        self.addCleanup(self.kill, routers)
        up.kill()
        until(lambda: not routers & processes().keys(), 20, "the end of the routers")

    @staticmethod
    def kill(routers):
        for pid in routers & processes().keys():
            os.kill(pid, signal.SIGKILL)


if __name__ == "__main__":
    unittest.main()
