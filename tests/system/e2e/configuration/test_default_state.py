"""Without `state`, a router keeps its state in a folder that belongs to its file: docs/deployment.md."""

import json

from tests.fixtures.harness import BINARY, TestCase, needs_topology, run_jetway, until

TEXT = "machines: {a: {admin: {listen: []}}}\n"


@needs_topology
class DefaultState(TestCase):
    def registered(self, socket):
        return "tcp://127.0.0.1:1" in run_jetway("decisions", socket=socket).stdout

    def register(self, socket):
        self.assertEqual(run_jetway("register", "db", "tcp://127.0.0.1:1", socket=socket).returncode, 0)

    def test_a_command_outlasts_a_kill_and_an_edit_but_stays_in_its_mesh(self):
        first = self.world.router(self.world.write("one.yml", TEXT), "a").ready()
        self.register(first.socket)
        first.kill()
        other = self.world.router(self.world.write("other.yml", TEXT), "a").ready()
        self.assertFalse(self.registered(other.socket))
        self.assertIsNone(other.end())
        self.world.write("edited", "calls: {wait: 3s}\n" + TEXT).rename(first.file)
        self.assertTrue(self.registered(self.world.router(first.file, "a").ready().socket))

    def test_under_up_it_lasts_until_up_ends(self):
        file, socket = self.world.write("one.yml", TEXT), self.world.folder / "a.sock"
        temporary = self.world.folder / "tmp"
        temporary.mkdir()
        for _ in range(2):
            up = self.world.process("up", BINARY, "up", file, "--sockets", self.world.folder,
                                    env={"TMPDIR": str(temporary)})
            until(lambda: run_jetway("status", socket=socket).returncode == 0, 30, "the router")
            self.assertFalse(self.registered(socket))
            self.register(socket)
            self.assertEqual(len(list(temporary.rglob("a.decisions.json"))), 1)
            self.assertIsNone(up.end())
            self.assertEqual(list(temporary.iterdir()), [])

    def test_a_durable_message_outlasts_up_and_stays_out_of_the_real_router(self):
        def waiting(socket):
            until(lambda: run_jetway("status", socket=socket).returncode == 0, 30, "the router")
            return json.loads(run_jetway("outbox", "--json", socket=socket).stdout)["waiting"]
        file, socket = self.world.write("one.yml", TEXT), self.world.folder / "a.sock"
        for earlier in range(2):
            up = self.world.process("up", BINARY, "up", file, "--sockets", self.world.folder)
            until(lambda: run_jetway("send", "store", "row", "--durable", socket=socket).returncode == 0, 30, "a send")
            self.assertEqual(waiting(socket), earlier + 1)
            self.assertIsNone(up.end())
        self.assertEqual(waiting(self.world.router(file, "a").ready().socket), 0)
