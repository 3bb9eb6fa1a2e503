"""Routers are killed while programs use connections through them."""

import hashlib
import itertools
import os
import signal
import socket
import subprocess
import threading
import time
import unittest

from tests.fixtures.meshes.square import LONG, PATIENCE, SERVICES, Square, in_namespace, until

MIB = 1 << 20
KILLS = 10 if LONG else 3
SIZE = (1024 if LONG else 64) * MIB  # of the copy, at least
RATE = "100mbit"                     # of both wires to machine c


class Copy:
    """Sends random bytes to machine c and back, through `cat` over ssh."""

    def __init__(self, command):
        self.process = subprocess.Popen([*map(str, command), "cat"], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self.sent, self.returned = hashlib.sha256(), hashlib.sha256()
        self.bytes_sent = self.bytes_returned = 0
        self.last = threading.Event()
        self.threads = [threading.Thread(target=work, daemon=True) for work in (self._send, self._receive)]
        for thread in self.threads:
            thread.start()

    def _send(self):
        with self.process.stdin as pipe:
            while self.bytes_sent < SIZE or not self.last.is_set():
                piece = os.urandom(1 << 16)
                pipe.write(piece)
                self.sent.update(piece)
                self.bytes_sent += len(piece)

    def _receive(self):
        while piece := self.process.stdout.read1(1 << 16):
            self.returned.update(piece)
            self.bytes_returned += len(piece)

    def goes_on(self):
        """Waits until more bytes have returned than were under way."""
        aim = self.bytes_sent + MIB
        until(lambda: self.bytes_returned > aim or self.process.poll() is not None, 30, "more of the copy")

    def finish(self):
        self.last.set()
        for thread in self.threads:
            thread.join(300)
        return self.process.wait(10)

    def close(self):
        self.process.kill()
        for thread in self.threads:
            thread.join()
        self.process.stdout.close()
        self.process.wait()


class Restarts(Square):
    def test_connections_survive_every_router_on_their_way(self):
        for machine in "bd":
            self.net.limit(machine, "c", RATE)
        self.serve_postgres()
        self.serve_ssh()
        self.start()
        database = ["-h", "127.0.0.1", "-U", "postgres", "postgres"]
        self.run_at("a", "pgbench", "--initialize", "--quiet", *database)
        transactions = self.world.process("pgbench", *self.net.inside("a"), "pgbench", "--client=4", "--time=3600",
                                          "--progress=1", *database)
        transactions.expected = (-signal.SIGTERM,)
        copy = Copy([*self.net.inside("a"), "ssh", *self.ssh, "ssh"])
        self.addCleanup(copy.close)
        copy.goes_on()
        for machine in itertools.islice(itertools.cycle("bd"), KILLS):
            self.routers[machine].kill()
            copy.goes_on()
            self.restart(machine)
            self.linked(machine)
        self.assertEqual(copy.finish(), 0, "the exit code of ssh")
        self.assertEqual((copy.bytes_returned, copy.returned.hexdigest()), (copy.bytes_sent, copy.sent.hexdigest()))

        reports = transactions.text().count("progress: ")
        until(lambda: transactions.text().count("progress: ") >= reports + 2, what="transactions after the last kill")
        said = transactions.text()
        self.assertNotRegex(said, "error|abort|[1-9][0-9]* failed|, 0.0 tps")

    def connect(self):
        """Connects to Redis from machine a, and uses the connection."""
        def dial():
            return socket.create_connection(("127.0.0.1", SERVICES["cache"]), timeout=4 * PATIENCE)
        connection = in_namespace(self.net.names["a"], dial)
        self.addCleanup(connection.close)
        connection.sendall(b"PING\r\n")
        self.assertEqual(connection.recv(100), b"+PONG\r\n")
        return connection

    def test_connections_are_reset_when_the_router_at_the_other_end_is_gone(self):
        self.serve_redis()
        self.start()
        connection = self.connect()
        self.routers["c"].kill()
        killed = time.monotonic()
        with self.assertRaises(ConnectionResetError):
            connection.recv(100)
        self.assertLess(time.monotonic() - killed, PATIENCE + 1.5)

    def test_connections_are_reset_at_once_when_the_router_at_the_other_end_has_restarted(self):
        self.serve_redis()
        self.start()
        connection = self.connect()
        self.routers["c"].kill()
        self.restart("c")
        restarted = time.monotonic()
        with self.assertRaises(ConnectionResetError):
            connection.recv(100)
        self.assertLess(time.monotonic() - restarted, PATIENCE / 4)
        until(self.connect, what="a new connection")


if __name__ == "__main__":
    unittest.main()
