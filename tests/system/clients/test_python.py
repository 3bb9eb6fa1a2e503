"""Makes a wheel of the Python client, installs it, and runs the programs of the READMEs with it."""

import os
import re
import shutil
import signal
import subprocess
import sys
import unittest

from tests.fixtures.harness import ROOT, TestCase, until


def programs_in(readme):
    return re.findall(r"^```python\n(.*?)^```$", (ROOT / readme).read_text(), re.MULTILINE | re.DOTALL)


class Installed(TestCase):
    def test_the_wheel_and_the_readmes(self):
        folder = self.world.folder
        router, = self.world.routers(self.world.write("one.yml", "machines: {machine-a: {}}\n"), ["machine-a"])
        environment = {**os.environ, "PYTHONPATH": str(folder / "installed"), "JETWAY_SOCKET": str(router.socket)}

        def python(*arguments):
            return subprocess.check_output([sys.executable, *arguments], cwd=folder, env=environment, text=True, timeout=120)

        shutil.copytree(ROOT / "clients/python", folder / "sources")
        python("-m", "pip", "wheel", "--no-build-isolation", "--no-index", "--no-deps", "./sources")
        python("-m", "pip", "install", "--no-index", "--no-deps", "--target", "installed", *folder.glob("*.whl"))
        self.assertTrue((folder / "installed/jetway/py.typed").exists())

        service, request, with_asyncio, with_error, *fragments = programs_in("clients/python/README.md")
        for fragment in fragments:
            compile(fragment, "README.md", "exec")
        self.assertRegex(python("-c", with_error), "^no-route ")
        self.world.process("adder", sys.executable, "-c", service, env=environment)
        until(lambda: router.ways("adder"), 20, "the service")
        self.assertEqual([python("-c", request), python("-c", with_asyncio)], ["42\n", "42\n"])
        topics, = (program for program in fragments if "client.subscribe(" in program)
        display = self.world.process("topics", sys.executable, "-uc", topics, env=environment)
        display.expected = (-signal.SIGTERM,)
        until(lambda: "temp/hall 21.5 " in display.text(), 30, "the example's own value")
        to_the_router, = (program for program in programs_in("docs/calls.md") if "router@machine-a" in program)
        python("-c", request + "client = Client()\n" + to_the_router)


if __name__ == "__main__":
    unittest.main()
