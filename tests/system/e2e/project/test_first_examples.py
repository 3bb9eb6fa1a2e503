"""Pastes the README and the first tutorial into Bash, and compares what they print.

tests/system/cluster/test_compose.py pastes the README's cluster,
and tests/system/packages its examples for installed machines.
"""

import os
import subprocess
import types
import unittest

from tests.fixtures import pages
from tests.fixtures.harness import BINARY, ROOT, TestCase, await_settled, until, within

TUTORIAL = "docs/tutorial-mesh.md"
# The shell has no privileges. In its own network the pages' ports are free, and its jobs end with it.
SHELL = [
    *("unshare", "--map-user=1000", "--map-group=1000", "--keep-caps", "--net", "--pid", "--kill-child"),
    *("--mount-proc", "sh", "-c", "ip link set lo up && exec setpriv --inh-caps=-all --ambient-caps=-all bash"),
]


class FirstExamples(TestCase):
    def setUp(self):
        probe = subprocess.run(SHELL, input="", capture_output=True, text=True, check=False)
        if probe.returncode != 0:
            self.skipTest(f"needs user namespaces: {probe.stderr.strip()}")
        super().setUp()
        self.folder = self.world.folder
        (self.folder / "jetway").symlink_to(BINARY)
        self.screen = self.folder / "screen"
        paths = {"PATH": f"{self.folder}:{os.environ['PATH']}", "PYTHONPATH": str(ROOT / "clients/python")}
        with self.screen.open("ab") as screen:
            self.shell = subprocess.Popen(
                SHELL, stdin=subprocess.PIPE, stdout=screen, stderr=screen, cwd=self.folder, env=os.environ | paths
            )
        self.addCleanup(self.shell.communicate)
        self.addCleanup(self.shell.kill)

    def paste(self, command):
        """Clears the screen, and returns the command's exit code."""
        self.screen.write_text("")
        status = self.world.write("status", "")
        self.shell.stdin.write(f"{command}\necho $? >status\n".encode())
        self.shell.stdin.flush()
        return int(until(status.read_text, 20, f"the end of `{command}`"))

    def printed(self):
        return self.screen.read_text(encoding="utf-8").strip()

    def check_step(self, command, shown):
        def prints_it():
            if (printed := self.printed()) == shown.strip():
                return True
            if "routes" in command:  # a query may be repeated while the routes change
                self.paste(command)
            raise ValueError(printed)

        self.assertEqual(self.paste(command), 0, f"{command}\n{self.printed()}")
        until(prints_it, 20, f"the page's output of `{command}`")

    def follow(self, page, steps, machines):
        self.world.write("deployment.yml", pages.block_with(page, "machines:"))
        routers = [types.SimpleNamespace(machine=name, socket=self.folder / f"{name}.sock") for name in machines]
        *examples, (_, stop, _) = steps
        for _, command, shown in examples:
            self.check_step(command, shown)
            if command.endswith("adder.py &"):
                until(lambda: self.paste("jetway explain adder") == 0, 20, "the service")
            if "jetway check" not in command:  # gossip is faster than a reader
                await_settled(routers, fully_linked="jetway run" in command or "jetway up" in command)
        self.assertEqual(self.paste(stop), 0)
        self.shell.stdin.write(b"wait; exit\n")
        self.shell.stdin.flush()
        within(30, self.shell.wait)

    def test_the_readme(self):
        steps = [step for step in pages.steps("README.md") if not step[0] and "docker" not in step[1]]
        self.assertGreaterEqual(len(steps), 11)
        self.world.write("adder.py", pages.block_with("README.md", "import Client"))
        self.follow("README.md", steps, "abc")

    def test_the_tutorial(self):
        *mesh, call_adder, stop = pages.steps(TUTORIAL)
        self.assertGreaterEqual(len(mesh), 15)
        adder = ("", pages.block_with(TUTORIAL, "adder.py"), "42")
        self.follow(TUTORIAL, [*mesh, adder, call_adder, stop], ["machine-a", "machine-b", "machine-c"])


if __name__ == "__main__":
    unittest.main()
