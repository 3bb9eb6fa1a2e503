"""An instance's own values override those in the file, even if they equal the defaults."""

import socket
import unittest

import msgpack

from tests.fixtures.harness import BINARY, TestCase, ask_json, run_jetway, until
from tests.fixtures.peers.plain import ATTACH, HELLO, frame

from jetway.blocking import Client

LISTED = (9, "v1", ["gpu"])
CANARY = (1, "v1", ["gpu"])
BARE = (1, "", [])


class OwnValues(TestCase):
    def setUp(self) -> None:
        super().setUp()
        self.file = self.world.write(
            "deployment.yml",
            "state: state\nmachines: {a: {services: [{name: web, weight: 9, version: v1, capabilities: [gpu]}]}}\n",
        )
        self.router = self.world.router(self.file, "a").ready()

    def assert_instances(self, *expected: tuple[int, str, list[str]]) -> None:
        until(lambda: len(self.router.ask("lookup", service="web")["instances"]) == len(expected))
        rows = self.router.ask("lookup", service="web")["instances"]
        self.assertCountEqual([(row["weight"], row["version"], row["capabilities"]) for row in rows], expected)

    def test_registrations_keep_them_over_a_restart(self) -> None:
        for number, options in enumerate(([], ["--weight=1"], ["--weight=1", "--version", "", "--capabilities", ""])):
            address = f"unix://{self.world.folder}/{number}.sock"
            ask_json("register", "web", address, "--check=off", *options, socket=self.router.socket)
        self.assert_instances(LISTED, CANARY, BARE)
        commands = run_jetway("9p", "read", "/svc/route/ctl", "--at", self.world.folder / "a" / "svc")
        self.assertIn("/1.sock weight=1", commands.stdout, commands.stderr)
        self.router.end()
        self.router = self.world.router(self.file, "a").ready()
        self.assert_instances(LISTED, CANARY, BARE)

    def test_serve(self) -> None:
        for name, options in ("main", []), ("canary", ["--weight=1"]):
            self.world.process(name, BINARY, "serve", "web", "--echo", "--socket", self.router.socket, *options)
        self.assert_instances(LISTED, CANARY)

    def test_python(self) -> None:
        with Client(str(self.router.socket)) as main, Client(str(self.router.socket)) as canary:
            main.serve("web", repr)
            canary.serve("web", repr, weight=1, version="", capabilities=())
            self.assert_instances(LISTED, BARE)

    def attach_with_weight_1(self, **hello: bytes) -> None:
        connection = self.world.stack.enter_context(socket.socket(socket.AF_UNIX))
        connection.connect(str(self.router.socket))
        for kind, fields in (
            (HELLO, {"protocol": [1], "role": "service", **hello}),
            (ATTACH, {"services": [{"name": "web", "weight": 1}]}),
        ):
            connection.sendall(frame(kind, msgpack.packb(fields)))

    def test_only_a_client_with_a_session_may_send_a_weight_that_nobody_has_set(self) -> None:
        self.attach_with_weight_1()
        self.assert_instances(CANARY)
        self.attach_with_weight_1(session=b"s" * 16)
        self.assert_instances(CANARY, LISTED)


if __name__ == "__main__":
    unittest.main()
