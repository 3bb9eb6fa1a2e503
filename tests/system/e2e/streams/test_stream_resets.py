"""A stream shows its programs what a direct TCP connection would show."""

import contextlib
import socket
import subprocess
import unittest

from tests.system.e2e.streams import test_streams
from tests.fixtures.harness import BINARY, SLOW, run_jetway, until
from tests.fixtures.programs.tcp_service import read_all, reset


class LikeTcp(test_streams.Streams):
    def entrances(self):
        """A port in the file, and one of `jetway forward`."""
        self.forwarder, port = self.forward("db")
        return [(self.host, self.forwarded), ("127.0.0.1", port)]

    def session(self, address):
        client = self.enterContext(socket.create_connection(address, 20 * SLOW))
        client.sendall(b"x")
        self.assertEqual(client.recv(1), b"x")
        return client

    def test_a_client_can_read_why_its_upload_was_refused(self):
        self.service.handle = lambda connection: connection.recv(10) and connection.sendall(b"too large")
        for address in self.entrances() * 50:
            with socket.create_connection(address, 20 * SLOW) as client:
                with contextlib.suppress(ConnectionError):
                    client.sendall(bytes(300_000))
                self.assertEqual(client.recv(100), b"too large")
        for _ in range(10):
            done = run_jetway("connect", "db", socket=self.router.socket, stdin="x" * 300_000)
            self.assertEqual(done.stdout, "too large")

    def test_half_an_answer_is_followed_by_a_reset(self):
        self.service.handle = lambda connection: (connection.recv(1), connection.sendall(b"x"), reset(connection))
        for address in self.entrances() * 20:
            self.assertRaises(ConnectionResetError, read_all, self.session(address))

    def test_a_proxy_that_is_killed_gives_no_clean_end(self):
        direct, forwarded = map(self.session, self.entrances())
        self.forwarder.kill()
        self.assertRaises(ConnectionResetError, read_all, forwarded)
        self.router.kill()
        self.assertRaises(ConnectionResetError, read_all, direct)

    def test_output_that_is_lost_is_an_error_and_a_closed_descriptor_is_none(self):
        for command in ("connect db", "request echo@a x"):
            for redirection, code in ((">/dev/full", 1), ("<&- >&-", 0)):
                line = f"echo x | {BINARY} {command} --socket {self.router.socket} {redirection}"
                done = subprocess.run(line, shell=True, capture_output=True, timeout=20 * SLOW, check=False)
                self.assertEqual((done.returncode, b"can't write to stdout" in done.stderr), (code, code == 1), line)

    def test_both_sides_of_the_proxy_have_keepalive(self):
        sides = [f"src {host}:{port}" for host, port in (self.session(one).getpeername() for one in self.entrances())]
        for side in [*sides, f"dst 127.0.0.1:{self.service.port}"]:
            command = ["ss", "-Htno", "state", "established", side]
            until(lambda command=command: b"keepalive" in subprocess.check_output(command), what=f"a timer at {side}")


if __name__ == "__main__":
    unittest.main()
