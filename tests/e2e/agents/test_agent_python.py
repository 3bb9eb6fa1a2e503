"""The Python library that an agent supplies: docs/agent.md."""

import sys

from tests.e2e.agents.test_agent import AgentMesh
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
        self.world.write("bin/entry", '#!/bin/sh\n. "$(dirname "$0")/env.sh"\necho "$PYTHONPATH"').chmod(0o755)
        for line, path in {
            'PYTHONPATH="${PYTHONPATH:-/app}"': "/app:ZIP",
            'if [ -z "$PYTHONPATH" ]; then PYTHONPATH=/app; fi': "/app:ZIP",
            'at=/app; : "${PYTHONPATH:=$at}"': "ZIP",
            "# ${PYTHONPATH:-/old}\nPYTHONPATH=/app:${PYTHONPATH:-}": "/app:ZIP",
        }.items():
            with self.subTest(line):
                self.world.write("bin/env.sh", line)
                printed = self.output("entry", variables=[f"PATH={self.world.folder}/bin:/usr/bin:/bin"])
                self.assertRegex(printed, "^" + path.replace("ZIP", "[^:]*python.zip") + "$")

    def test_a_makefiles_default_counts_only_for_make(self):
        self.world.write("Makefile", "export PYTHONPATH ?= app\n")
        self.world.write("make", "#!/bin/sh\nprintenv PYTHONPATH").chmod(0o755)
        self.assertRegex(self.output("./make"), "^app:[^:]*zip$")
        self.assertRegex(self.output("printenv", "PYTHONPATH"), "^[^:]*zip$")
