"""The commands that set a machine up, with what people really type."""

import json
import os
import shutil
import unittest

from tests.fixtures.harness import BINARY, run_jetway, run_program
from tests.fixtures.meshes.issuer_mesh import IssuerMesh


class TypedCommands(IssuerMesh):
    def agent(self, token, *words):
        return run_jetway("agent", "--state", self.world.folder / "agent", "--machine", "app-1", *words,
                          inside=["env", f"JETWAY_JOIN_TOKEN={token}"])

    def test_a_member_says_that_it_does_not_use_a_new_token(self):
        self.init()
        first, second = self.invite("app-*", "--role", "prod"), self.invite("other", "--role", "staging")
        for _ in range(2):
            self.assertNotIn("warning", self.agent(f'"{first}" # prod', "--", "true").stderr)
        self.fails(self.agent(second, "--", "true"), 0, "stays app-1, with the roles prod")
        self.succeeds(self.join("laptop", self.invite("laptop")))
        self.fails(run_jetway("join", second, "--file", self.file("laptop")), 0, "the token was not used")
        self.assertEqual(self.tokens()["other"]["usesLeft"], 1)

    def test_numbers_durations_and_misplaced_tokens(self):
        self.init()
        token = self.invite("app-*", "--uses", "010")
        self.assertEqual(self.tokens()["app-*"]["usesLeft"], 10)
        self.fails(self.at_issuer("invite", "a", "--expires", "3M"), 0, "means minutes")
        self.fails(self.at_issuer("invite", "b", "--expires", "2w"), 2, "the largest unit is `d`")
        for words in (["join", "--token-file"], ["agent", "--token-file"], ["status", "--token-file"], ["init"],
                      ["agent", "--timeout"], ["check"], []):
            done = self.at("hub", *words, token)
            self.assertNotEqual(done.returncode, 0, words)
            self.assertNotIn(token[10:40], done.stdout + done.stderr, words)

    def test_the_options_of_an_agent(self):
        self.init()
        token = self.invite("app-*")
        self.fails(self.agent(token, "--register", "db=5432"), 2, "tcp://127.0.0.1:5432")
        self.fails(self.agent("", "--monitor", ":8080"), 2, "expected a TOKEN")
        self.succeeds(self.agent(token, "--register", "db=tcp://127.0.0.1:1", "--check",
                                 "standby=3 command=test 'a  b' = x on_demotion=Close", "--", "true"))
        (file,) = (self.world.folder / "agent").rglob("router.yml")
        self.assertIn('''"command":"test 'a  b' = x"''', file.read_text())

    @unittest.skipUnless(os.geteuid() == 0, "needs root")
    def test_names_without_root_is_refused_before_anything_changes(self):
        self.init()
        self.world.folder.chmod(0o755)
        home = self.world.folder / "home"
        home.mkdir()
        os.chown(home, 65534, 65534)
        program = shutil.copy(BINARY, home)
        for words in (["join", self.invite("laptop")], ["init", "--address", self.free_address()]):
            self.fails(run_program(["setpriv", "--reuid=65534", "--regid=65534", "--clear-groups", program, *words,
                                    "--names", "--file", home / "d.yml"], capture_output=True, text=True, timeout=30),
                       6, "--names must write")
        self.assertEqual((os.listdir(home), self.tokens()["laptop"]["usesLeft"]), (["jetway"], 1))

    def test_stored_files_name_their_release(self):
        self.init()
        self.invite("laptop")
        self.succeeds(self.at_issuer("apply", self.world.write("mesh.yml", "access: {db: {}}")))
        version = run_jetway("--version").stdout.split()[1]
        for file in (self.certs("hub") / "mesh.json", *self.certs("hub").glob("invitations/*")):
            self.assertEqual(json.loads(file.read_text())["writtenBy"], version)
