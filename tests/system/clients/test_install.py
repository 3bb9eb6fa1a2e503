"""Installs the JavaScript and Python clients outside the checkout, from a package and from a git URL."""

import json
import os
import shutil
import sys
import unittest

from tests.fixtures.harness import ROOT, TestCase, run_program, until

JS_SERVICE = """
import { createClient } from "jetway-client";
const client = createClient();
await client.serve("double", ({ data }) => 2 * data);
await client.run();
"""
PYTHON_SERVICE = """
from jetway.blocking import Client
client = Client()
client.serve("double", lambda request: 2 * request.data)
client.run()
"""


def run(folder, *command):
    # A git hook sets GIT_DIR and others, which would lead git to the checkout.
    environment = {name: value for name, value in os.environ.items() if not name.startswith("GIT_")}
    environment["GIT_CONFIG_GLOBAL"] = os.devnull
    run_program(command, cwd=folder, env=environment, timeout=300, check=True)


def npm(folder, *arguments):
    run(folder, "npm", "--loglevel=error", "--prefer-offline", "--no-audit", "--no-fund", *arguments)


def pip(folder, *arguments):
    run(folder, sys.executable, "-m", "pip", *arguments, "--quiet", "--no-build-isolation", "--no-index", "--no-deps")


class Install(TestCase):
    def setUp(self):
        super().setUp()
        self.sources, self.project = self.world.folder / "sources", self.world.folder / "project"
        self.project.mkdir()
        generated = shutil.ignore_patterns("node_modules", "dist", "build", "__pycache__")
        for folder in ("clients/js", "clients/python"):
            shutil.copytree(ROOT / folder, self.sources / folder, ignore=generated)
        for file in ("package.json", "LICENSE", ".gitignore"):
            shutil.copy(ROOT / file, self.sources)

    def git_url(self):
        """A new repository: the checkout may have uncommitted changes, or be shallow, which pip can't clone."""
        run(self.sources, "git", "init", "--quiet")
        run(self.sources, "git", "add", ".")
        run(self.sources, "git", "-c", "user.name=test", "-c", "user.email=test@localhost", "commit", "-qm", "Clients")
        return f"git+{self.sources.as_uri()}"

    def assert_answers(self, *service):
        shutil.rmtree(self.sources)
        (router,) = self.world.routers(self.world.write("one.yml", "machines: {a: {}}\n"), ["a"])
        environment = {**os.environ, "PYTHONPATH": str(self.project), "JETWAY_SOCKET": str(router.socket)}
        self.world.process("double", *service, env=environment)
        until(lambda: router.ways("double"), 30, "the service")
        self.assertEqual(router.client(timeout=30).request("double", 21).data, 42)

    def assert_licence(self, pattern):
        self.assertEqual([file.read_text() for file in self.project.glob(pattern)], [(ROOT / "LICENSE").read_text()])

    def assert_npm_installs(self, source):
        self.world.write("project/package.json", "{}")
        npm(self.project, "install", source)
        self.assert_licence("node_modules/jetway-client/LICENSE")
        for file in ("index.d.ts", "browser.js"):
            self.assertTrue((self.project / "node_modules/jetway-client/dist" / file).exists(), file)
        self.assert_answers("node", self.world.write("project/service.mjs", JS_SERVICE))

    def assert_pip_installs(self, source):
        pip(self.project, "install", "--target", ".", source)
        self.assert_licence("*.dist-info/**/LICENSE")
        self.assertTrue((self.project / "jetway/py.typed").exists())
        self.assert_answers(sys.executable, self.world.write("project/service.py", PYTHON_SERVICE))

    def test_npm_from_a_tarball(self):
        npm(self.sources / "clients/js", "ci")
        npm(self.sources / "clients/js", "pack")
        self.assert_npm_installs(*self.sources.glob("clients/js/*.tgz"))

    def test_npm_from_git(self):
        self.assert_npm_installs(self.git_url())

    def test_pip_from_a_wheel(self):
        pip(self.sources, "wheel", "./clients/python")
        self.assert_pip_installs(*self.sources.glob("*.whl"))

    def test_pip_from_git(self):
        self.assert_pip_installs(self.git_url() + "#subdirectory=clients/python")


class Manifests(unittest.TestCase):
    def test_git_and_the_tarball_give_the_same_npm_package(self):
        """For a git URL, npm reads only the package.json at the top."""
        top, client = (json.loads((ROOT / folder / "package.json").read_text()) for folder in (".", "clients/js"))
        build_only = {"scripts": None, "devDependencies": None}
        self.assertEqual(top | build_only, client | build_only)


if __name__ == "__main__":
    unittest.main()
