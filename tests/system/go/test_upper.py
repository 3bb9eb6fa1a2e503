"""The Go service of docs/write-a-client.md works in a joined mesh, and the page's commands and bytes are right."""

import json
import os
import re
import shlex
import shutil
import signal
import socket
import tempfile
import unittest
from pathlib import Path

import msgpack

from tests.fixtures.harness import ROOT, SLOW, Process, TestCase, run_program, until
from tests.fixtures.mesh import Mesh
from tests.fixtures.peers.plain import AFTER_LENGTH, ENVELOPE, GOODBYE, HEADER, HELLO, HOLD, PING, PONG, frame

PAGE = (ROOT / "docs/write-a-client.md").read_text()
SOURCE = "clients/go/upper.go"
HAS_GO = bool(shutil.which("go")) and Path("/usr/share/gocode/src/github.com/vmihailenco/msgpack/v5").is_dir()
TIMEOUT = 20 * SLOW


def blocks(language: str) -> list[str]:
    return re.findall(rf"^```{language}\n(.*?)^```", PAGE, re.MULTILINE | re.DOTALL)


INSTALL, BUILD = blocks("sh")[0].splitlines()


class Wire:
    """Frames on a socket, with no client's logic."""

    def __init__(self, connection: socket.socket) -> None:
        connection.settimeout(TIMEOUT)
        self.write = connection.sendall
        self._connection = connection

    def _read_exactly(self, size: int) -> bytes:
        data = b""
        while len(data) < size:
            piece = self._connection.recv(size - len(data))
            assert piece, "the connection has ended"
            data += piece
        return data

    def read(self, wanted: int) -> bytes:
        """The body of the next frame of this kind."""
        while True:
            length, kind, *_ = HEADER.unpack(self._read_exactly(HEADER.size))
            body = self._read_exactly(length - AFTER_LENGTH)
            if kind == wanted:
                return body


@unittest.skipUnless(HAS_GO, "missing: Go or its msgpack library; run scripts/setup --ci")
class Upper(TestCase):
    folder: Path

    @classmethod
    def setUpClass(cls) -> None:
        cls.folder = Path(cls.enterClassContext(tempfile.TemporaryDirectory(prefix="jetway-go-")))
        (cls.folder / "clients").symlink_to(ROOT / "clients")
        cls.shell(BUILD)

    @classmethod
    def shell(cls, command: str) -> str:
        environment = {**os.environ, "GOCACHE": str(cls.folder / "cache"), "GOPROXY": "off"}
        done = run_program(["sh", "-c", command], cwd=cls.folder, env=environment, capture_output=True, text=True,
                           timeout=300)
        assert done.returncode == 0, f"{command}: {done.stdout}{done.stderr}"
        return str(done.stdout)

    def start_service(self, path: Path) -> Process:
        service: Process = self.world.process("upper", self.folder / "upper", path)
        service.expected = (-signal.SIGTERM,)
        return service

    def start_mesh(self) -> None:
        self.mesh = Mesh(self.world)
        self.mesh.init()
        self.hub, self.laptop = self.mesh.start("hub"), self.mesh.join("laptop")
        self.mesh.await_settled()

    def start_mesh_with_service(self) -> None:
        self.start_mesh()
        self.service = self.start_service(self.laptop.socket)
        until(lambda: self.hub.ways("upper"), what="a route to upper")
        self.mesh.await_settled()
        self.caller = self.hub.client(timeout=20)

    def dial(self, path: Path, hello: bytes) -> Wire:
        connection = self.enterContext(socket.socket(socket.AF_UNIX))
        connection.connect(str(path))
        wire = Wire(connection)
        wire.write(hello)
        return wire

    def raw_caller(self) -> Wire:
        hello = {"protocol": [1], "role": "service", "services": []}
        wire = self.dial(self.hub.socket, frame(HELLO, msgpack.packb(hello)))
        wire.read(HELLO)
        return wire

    def test_the_source_is_short_formatted_and_vetted(self) -> None:
        self.assertLess(len((ROOT / SOURCE).read_text().splitlines()), 100)
        self.assertEqual(self.shell(f"gofmt -d {SOURCE}"), "")
        self.shell(BUILD.replace("go build", "go vet"))

    def test_setup_installs_the_pages_packages(self) -> None:
        packages = INSTALL.removeprefix("sudo apt-get install ")
        self.assertIn(f"to_ci+=({packages})", (ROOT / "scripts/setup").read_text())

    def test_the_pages_command_and_bytes(self) -> None:
        self.start_mesh_with_service()
        command, output = blocks("console")[0].removeprefix("$ jetway ").split("\n", 1)
        self.assertEqual(self.mesh.output("hub", *shlex.split(command)), output)

        frames = {}
        for kind, block in zip((HELLO, ENVELOPE), blocks("text"), strict=True):
            value, digits = block.split("\n\n")
            frames[kind] = bytes.fromhex(digits)
            self.assertEqual(frames[kind], frame(kind, msgpack.packb(json.loads(value))))
        caller = self.raw_caller()
        caller.write(frames[ENVELOPE])
        answer = msgpack.unpackb(caller.read(ENVELOPE))
        self.assertEqual((answer["inReplyTo"], answer["data"]), (7, "HI"))
        hello = msgpack.unpackb(self.dial(self.hub.socket, frames[HELLO]).read(HELLO))
        self.assertRegex(hello["address"], "^client-.*@hub$")
        self.assertEqual(hello["limits"]["maxFrame"], 16 << 20)

    def test_a_request_keeps_its_id(self) -> None:
        self.start_mesh_with_service()
        for id_, text in ((0, ""), (2**64 - 1, "é"), ("7", "a"), (b"7", "a" * 1_000_000)):
            self.caller.send("upper", text, id=id_)
            answer = self.caller.receive()
            self.assertEqual((answer.in_reply_to, answer.data), (id_, text.upper()))

    def test_a_hairpin_goes_to_reply_to(self) -> None:
        self.start_mesh_with_service()
        collector = self.hub.client("collector", timeout=20)
        self.mesh.await_settled()
        self.caller.send("upper", "hello", reply_to="collector")
        answer = collector.receive()
        self.assertEqual((answer.in_reply_to, answer.data), (0, "HELLO"))

    def test_messages_answers_and_errors_get_no_answer(self) -> None:
        self.start_mesh_with_service()
        self.caller.send("upper", "one-way")
        self.caller.send("upper", "an answer", id=1, in_reply_to=0)
        self.caller.send("upper", id=2, error={"code": "failed", "message": "", "begun": True})
        until(lambda: all(f'"{word}"' in self.service.text() for word in ("one-way", "an answer", "failed")),
              what="three lines in the log")
        self.caller.send("upper", "last", id=3)
        self.assertEqual(self.caller.receive().data, "LAST")

    def test_bad_data_fails_only_its_request(self) -> None:
        self.start_mesh_with_service()
        caller = self.raw_caller()
        cases = {"a number": b"\x07", "nil": b"\xc0", "no msgpack": b"\xc1", "cut off": b"\xa5a",
                 "too long": msgpack.packb("a" * (1 << 20)), "too deep": b"\x91" * 15_000_000 + b"\x00"}
        for name, data in cases.items():
            keys = msgpack.packb({"destination": "upper", "id": name, "data": None}).removesuffix(b"\xc0")
            caller.write(frame(ENVELOPE, keys + data))
            answer = msgpack.unpackb(caller.read(ENVELOPE))
            self.assertEqual((answer["inReplyTo"], answer["error"]["code"]), (name, "bad-data"))
        self.assertEqual(self.caller.request("upper", "alive").data, "ALIVE")

    def test_ping_unknown_frames_and_goodbye(self) -> None:
        """The test relays the frames, because a router doesn't complain of a service that never sends a PONG."""
        self.start_mesh()
        path = self.world.folder / "relay"
        listener = self.enterContext(socket.create_server(str(path), family=socket.AF_UNIX))
        listener.settimeout(TIMEOUT)
        process = self.start_service(path)
        service = Wire(self.enterContext(listener.accept()[0]))
        router = self.dial(self.laptop.socket, frame(HELLO, service.read(HELLO)))
        service.write(frame(HELLO, router.read(HELLO)))
        service.write(frame(HOLD, msgpack.packb({"destination": "slow"})) + frame(200, b"\xc1"))
        ping = router.read(PING)
        service.write(frame(PING, ping))
        self.assertEqual(service.read(PONG), ping)

        self.laptop.signal(signal.SIGTERM)
        process.wanted, process.expected = True, (1,)
        service.write(frame(GOODBYE, router.read(GOODBYE)))
        self.assertEqual(process.wait(), 1)
        self.assertIn("the router has closed the connection: shutdown", process.text())


if __name__ == "__main__":
    unittest.main()
