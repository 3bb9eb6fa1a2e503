"""The Python library that an agent supplies: docs/agent.md."""

import subprocess
import sys

from tests.system.e2e.agents.test_agent import AgentMesh
from tests.fixtures.harness import run_jetway

from jetway.blocking import Client

BARE_PYTHON = [sys.executable, "-S"]  # it finds no installed package
WORKER = """
from jetway.blocking import Client
import msgpack
with Client() as client:
    client.serve("work", lambda job: [job.data[::-1], msgpack.__file__])
    client.run()
"""


class SuppliedLibrary(AgentMesh):
    def setUp(self):
        super().setUp()
        self.hub = self.init()
        self.token = self.ephemeral("--offer", "work", "--uses", 9)

    def with_token(self, token):
        return [*super().with_token(token), "env", "-u", "PYTHONPATH", "-C", str(self.world.folder)]

    def output(self, *command, variables=()):
        done = run_jetway("agent", "--", *command, inside=[*self.with_token(self.token), *variables])
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stdout.strip()

    def test_a_bare_python_works_for_a_map_beside_a_folder_named_jetway(self):
        (self.world.folder / "jetway").mkdir()
        self.succeeds(self.at("hub", "policy", "work", "pool", "wait=1m"))
        self.agent(self.token, "--", *BARE_PYTHON, "-c", WORKER)
        with Client(str(self.hub.socket)) as client:
            (small, place), (large, _) = client.map("work", ["abc", b"ab" * 5_000_000], timeout=30)
        self.assertTrue((small, large) == ("cba", b"ba" * 5_000_000))
        self.assertIn("python.zip", place)

    def test_installed_packages_win(self):
        self.assertNotIn(".zip", self.output(sys.executable, "-c", "import jetway, msgpack; print(msgpack.__file__)"))
        (self.world.folder / "site/jetway").mkdir(parents=True)
        self.world.write("site/jetway/__init__.py", "print('installed')")
        program = "import sys; sys.path.append('site'); import jetway"
        self.assertEqual(self.output(*BARE_PYTHON, "-c", program), "installed")

    def test_the_users_own_path_comes_first_and_a_scripts_default_holds(self):
        script = self.world.write("start.sh", 'test -s "$JETWAY_PYTHONPATH" && echo "${PYTHONPATH:-/app}"')
        self.assertEqual(self.output("sh", script), "/app")
        self.assertRegex(self.output("sh", script, variables=["PYTHONPATH=/own"]), r"^/own:/.*/python\.zip$")

    def test_msgpack_can_be_imported_first(self):
        self.assertIn(".zip", self.output(*BARE_PYTHON, "-c", "from msgpack import ext; import jetway; print(jetway)"))
        (self.world.folder / "site").mkdir()
        self.world.write("site/jetway.py", "")
        program = "import msgpack, sys; sys.path.append('site'); import jetway; print(jetway, msgpack)"
        self.assertNotIn(".zip", self.output(sys.executable, "-c", program))

    def test_a_nested_script_keeps_its_default_as_in_0_3_and_gets_the_library_as_in_0_4(self):
        (self.world.folder / "bin").mkdir()
        python = f'exec {sys.executable} -c "import jetway, sys; print(sys.path.count(\'/app\'))"'
        self.world.write("bin/entry", f'#!/bin/sh\n. "$(dirname "$0")/env.sh"\n{python}').chmod(0o755)
        for line, count in {
            'PYTHONPATH="${PYTHONPATH:-/app}"': "1",
            'if [ -z "$PYTHONPATH" ]; then PYTHONPATH=/app; fi': "1",
            'at=/app; : "${PYTHONPATH:=$at}"': "0",
            "# ${PYTHONPATH:-/old}\nPYTHONPATH=/app:${PYTHONPATH:-}": "1",
        }.items():
            with self.subTest(line):
                self.world.write("bin/env.sh", line)
                self.assertEqual(self.output("entry", variables=[f"PATH={self.world.folder}/bin:/usr/bin:/bin"]), count)

    def test_the_default_of_a_script_that_never_runs_hides_no_module_as_in_0_4(self):
        (self.world.folder / "legacy").mkdir()
        self.world.write("legacy/json.py", "raise SystemExit('the wrong json')")
        self.world.write("legacy.sh", 'export PYTHONPATH="${PYTHONPATH:-legacy}"')
        program = "import json, sys; print(sys.path[-1], getattr(sys.modules.get('sitecustomize'), '__file__', None))"
        own = subprocess.check_output([sys.executable, "-c", program], text=True).split()[-1]
        printed = self.output("sh", "-c", f'false && . ./legacy.sh; exec {sys.executable} -c "{program}"')
        self.assertEqual(printed.split(), [str(self.world.folder / "legacy"), own])

    def test_a_makefiles_default_counts_only_for_make(self):
        self.world.write("Makefile", "export PYTHONPATH ?= app\n")
        self.world.write("make", f"#!/bin/sh\n{sys.executable} -c 'import sys; print(sys.path[-1])'").chmod(0o755)
        self.assertEqual(self.output("./make"), str(self.world.folder / "app"))
        self.assertRegex(self.output("printenv", "PYTHONPATH"), "^[^:]*zip$")
