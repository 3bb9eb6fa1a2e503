"""A server that speaks first, as sshd does: its bytes can reach a command in one read with the router's HELLO.

A mock router writes them together. A real one does so only by chance.
"""

import re
import socket

import msgpack
from tests.fixtures.harness import BINARY, SLOW, TestCase, run_jetway, until
from tests.fixtures.peers.hostile import router_hello
from tests.fixtures.peers.plain import GOODBYE, HELLO, frame
from tests.fixtures.programs.tcp_service import Service, read_all

DATA, END = 13, 14
BANNER = "SSH-2.0-example\r\n"
GREETING = frame(HELLO, msgpack.packb(router_hello("a")))
ENDING = frame(END, msgpack.packb(None))


class FirstBytes(TestCase):
    def router(self, last_frame):
        def answer(connection):
            connection.recv(1 << 16)
            connection.sendall(GREETING + frame(DATA, BANNER.encode()) + last_frame)
            read_all(connection)

        server = Service(answer)
        self.world.stack.callback(server.close)
        return f"127.0.0.1:{server.port}"

    def test_connect_prints_them(self):
        done = run_jetway("connect", "ssh", socket=self.router(ENDING))
        self.assertEqual((done.stdout, done.stderr, done.returncode), (BANNER, "", 0))

    def test_connect_prints_them_before_it_reports_a_reset(self):
        reset = frame(GOODBYE, msgpack.packb({"code": "ECONNRESET", "message": "the server has reset it"}))
        done = run_jetway("connect", "ssh", socket=self.router(reset))
        self.assertEqual(done.stdout, BANNER)
        self.assertIn("the server has reset it", done.stderr)
        self.assertGreater(done.returncode, 0)

    def test_forward_passes_them_on(self):
        forward = self.world.process("forward", BINARY, "forward", 0, "ssh", "--socket", self.router(ENDING))
        port = until(lambda: re.search(r":(\d+) for ssh", forward.text()), what="the forwarded port")[1]
        with socket.create_connection(("127.0.0.1", int(port)), 10 * SLOW) as client:
            self.assertEqual(read_all(client).decode(), BANNER)
