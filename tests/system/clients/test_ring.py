"""A busy C++ client writes to a ring in shared memory, and `send` keeps its promises there.

JETWAY_BUSY can name a build of the program with ThreadSanitizer.
"""

import array
import contextlib
import mmap
import os
import pathlib
import random
import signal
import socket
import struct
import subprocess
import unittest

import msgpack

from tests.fixtures.harness import BINARY, SLOW, TestCase, time_limit, until
from tests.fixtures.mesh import Mesh

BUSY = os.environ.get("JETWAY_BUSY", BINARY.parents[1] / "tests/system/faults/jetway-busy")
PATIENCE = 40


def has_ring(process):
    return "jetway-ring" in pathlib.Path(f"/proc/{process.pid}/maps").read_text()


def frame(kind, value):
    body = msgpack.packb(value)
    return struct.pack(">IB3x", len(body) + 4, kind) + body


class Sender(subprocess.Popen):
    def __init__(self, world, name, path):
        self.name, self.file = name, world.write(name, "\0" * 8)
        super().__init__([BUSY, "send", name, self.file], env={**os.environ, "JETWAY_SOCKET": str(path)},
                         stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)

    def sent(self):
        return struct.unpack("Q", self.file.read_bytes())[0]

    def await_more(self, count=25_000):
        goal = self.sent() + count
        until(lambda: self.sent() >= goal, PATIENCE, "more messages")

    def await_ring(self):
        until(lambda: has_ring(self), PATIENCE, "a ring")
        self.await_more()

    def finish(self):
        """Returns how many messages have failed."""
        return int(self.communicate("\n\n", PATIENCE * SLOW)[0].split()[-1])


class Rings(TestCase):
    in_joined_mode = False  # the mesh is a joined one already

    def setUp(self):
        super().setUp()
        self.mesh = Mesh(self.world)
        self.mesh.init()
        self.hub = self.mesh.start("hub")
        self.desk = self.mesh.join("desk")
        self.world.process("sink", "env", f"JETWAY_SOCKET={self.hub.socket}", BUSY, "sink")
        until(lambda: self.desk.ways("sink") and self.hub.ways("tally"), PATIENCE, "the sink")
        self.asker = self.hub.client(timeout=PATIENCE)

    def sender(self, name="sender"):
        sender = self.enterContext(Sender(self.world, name, self.desk.socket))
        self.addCleanup(sender.kill)
        sender.await_ring()
        return sender

    def tally(self, sender):
        return self.asker.request("tally", sender.name).data

    def assert_all_arrive(self, sender):
        until(lambda: self.tally(sender)["last"] >= sender.sent(), PATIENCE, "all messages whose send has returned")
        tally = self.tally(sender)
        self.assertEqual((tally["count"], tally["wrong"]), (tally["last"], 0))

    @time_limit(180)
    def test_a_killed_sender_loses_no_message_whose_send_has_returned(self):
        for name in "first", "second", "third":
            sender = self.sender(name)
            if name == "third":  # the rest is certainly still in the ring
                self.desk.signal(signal.SIGSTOP)
            sender.kill()
            sender.wait()
            self.desk.signal(signal.SIGCONT)
            self.assert_all_arrive(sender)
        until(lambda: not has_ring(self.desk), what="the end of the rings")

    @time_limit(180)
    def test_a_restart_of_the_router_loses_and_repeats_nothing(self):
        sender = self.sender()
        self.mesh.routers.pop("desk").end()
        self.mesh.start("desk")
        sender.await_ring()
        self.assertEqual(sender.finish(), 0)
        self.assert_all_arrive(sender)

    @time_limit(180)
    def test_the_sender_hears_of_each_message_that_a_killed_router_has_lost(self):
        sender = self.sender()
        self.mesh.routers.pop("desk").kill()
        self.mesh.start("desk")
        sender.await_ring()
        failed, tally = sender.finish(), self.tally(sender)
        self.assertEqual((tally["last"], tally["wrong"]), (sender.sent(), 0))
        self.assertGreaterEqual(tally["count"] + failed, sender.sent())

    def test_an_idle_client_gives_its_ring_back(self):
        sender = self.sender()
        print(file=sender.stdin, flush=True)
        until(lambda: not has_ring(sender) and not has_ring(self.desk), PATIENCE, "the end of the ring")
        self.assertEqual(sender.finish(), 0)
        self.assert_all_arrive(sender)

    def test_nonsense_in_a_ring_ends_only_its_own_connection(self):
        chance = random.Random(1)
        for written in 100, 1 << 20, (1 << 20) + 1, 0xFFFFFFFF:
            with contextlib.ExitStack() as stack:
                client = stack.enter_context(socket.socket(socket.AF_UNIX))
                client.settimeout(PATIENCE)
                client.connect(str(self.desk.socket))
                client.sendall(frame(1, {"protocol": [1], "role": "service"}))
                client.recv(65536)
                client.sendall(frame(32, None) + frame(5, None))
                memory, bell = array.array("i", client.recvmsg(65536, 64)[1][0][2])
                stack.callback(os.close, memory)
                stack.callback(os.close, bell)
                ring = stack.enter_context(mmap.mmap(memory, 0))
                ring[:] = chance.randbytes(len(ring))
                ring[:4], ring[4096] = struct.pack("I", written), 0xFF  # the first frame is too long
                os.write(bell, b"!")
                with contextlib.suppress(ConnectionResetError):
                    while client.recv(65536):
                        pass
        self.assertEqual(self.desk.client().request("echo", "alive").data, "alive")


if __name__ == "__main__":
    unittest.main()
