"""Byte streams: programs that speak their own protocol reach a TCP service at machine c, from machine a, through b
or d. The service and its clients are small programs of this test.

    a ── b ── c      a and c have no link
     `── d ──'
"""

import hashlib
import os
import re
import signal
import socket
import subprocess
import sys
import threading
import time
import unittest

from tests.fixtures.harness import BINARY, SLOW, TestCase, ask_json, free_addresses, needs_topology, run_jetway, until
from tests.fixtures.programs.tcp_service import Service, checksum, echo, read_all, reset

PATIENCE = 4


class Streams(TestCase):
    def setUp(self):
        super().setUp()
        (self.host, (self.b, self.c, self.d, self.forwarded, self.tcp, self.web)), = free_addresses(1, ports=6)
        self.service = self.serve(echo)
        self.sums = self.serve(checksum)
        self.file = self.world.write("streams.yml", self.deployment())
        self.routers = dict(zip("bdca", self.world.routers(self.file, "bdca")))
        self.router = self.routers["a"]
        self.reachable("db", "sum")

    def serve(self, handle):
        service = Service(handle)
        self.world.stack.callback(service.close)
        return service

    def deployment(self, forwards=("db",), rights=""):
        ports = "".join(f'\n      - {{listen: "{self.host}:{self.forwarded}", to: {to}}}' for to in forwards)
        return f"""\
streams: {{patience: {PATIENCE}s}}
calls: {{wait: 1s}}
machines:
  a:
    forwards: {ports or "[]"}
    terminals:
      - {{name: local, type: local{rights}}}
      - {{name: tcp, type: local, address: "{self.host}:{self.tcp}"}}
      - {{name: web, type: local, address: "ws://{self.host}:{self.web}/any"}}
      - {{name: to-b, type: network, address: "{self.host}:{self.b}"}}
      - {{name: to-d, type: network, address: "{self.host}:{self.d}"}}
  b:
    terminals:
      - {{name: to-c, type: network, address: "{self.host}:{self.c}"}}
  d:
    terminals:
      - {{name: to-c, type: network, address: "{self.host}:{self.c}"}}
  c:
    services:
      - {{name: db, address: "tcp://127.0.0.1:{self.service.port}"}}
      - {{name: sum, address: "tcp://127.0.0.1:{self.sums.port}"}}
      - {{name: dead, address: "tcp://127.0.0.1:1"}}
"""

    def reload(self, text):
        self.file.write_text(text)
        loaded = self.router.text().count("reloaded")
        self.router.signal(signal.SIGHUP)
        until(lambda: self.router.text().count("reloaded") > loaded, what="the reload")

    def reachable(self, *services):
        """An instance is listed at once, but gets connections only after its first check."""
        def seen():
            return {row["name"] for row in self.router.ask("services")["services"]
                    if row["reachable"] and row["health"] == "up"}
        until(lambda: seen() >= set(services), what=f"the services {services}")

    def dial(self, timeout=20):
        """A connection to the port that leads to `db`."""
        connection = socket.create_connection((self.host, self.forwarded), timeout * SLOW)
        self.world.stack.callback(connection.close)
        return connection

    def command(self, *arguments):
        """Starts `jetway ...`. Its input and output are pipes."""
        process = subprocess.Popen([str(BINARY), *map(str, arguments), "--socket", str(self.router.socket)],
                                   stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
        def end():
            process.kill()
            process.communicate()
        self.world.stack.callback(end)
        return process

    def forward(self, service):
        """Starts `jetway forward`. Returns the process and its port."""
        process = self.command("forward", 0, service)
        return process, int(re.search(rb"127\.0\.0\.1:(\d+)", process.stdout.readline()).group(1))


class Ways(Streams):
    """The ways in: a command, a port of a command, a port in the file."""

    def test_connect_joins_standard_input_and_output_with_the_service(self):
        data = os.urandom(5_000_000)
        for service, at in (("db", self.router.socket), ("db@c", f"tcp://{self.host}:{self.tcp}"),
                            ("db", f"ws://{self.host}:{self.web}/any")):
            done = subprocess.run([str(BINARY), "connect", service, "--socket", str(at)], input=data,
                                  capture_output=True, timeout=30 * SLOW, check=False)
            self.assertEqual((done.returncode, done.stderr), (0, b""), at)
            self.assertEqual(done.stdout, data)

    def test_connect_passes_on_the_end_of_one_direction(self):
        data = os.urandom(300_000)
        done = subprocess.run([str(BINARY), "connect", "sum", "--progress", "--socket", str(self.router.socket)],
                              input=data, capture_output=True, timeout=30 * SLOW, check=False)
        self.assertEqual(done.stdout.decode(), hashlib.sha256(data).hexdigest())
        self.assertIn(b"sent 293.0 KiB", done.stderr)

    def test_forward_opens_a_port(self):
        _, port = self.forward("db")
        with socket.create_connection(("127.0.0.1", port), 20 * SLOW) as one, \
                socket.create_connection(("127.0.0.1", port), 20 * SLOW) as other:
            for connection, data in ((one, b"one"), (other, b"other"), (one, b"one again")):
                connection.sendall(data)
                self.assertEqual(connection.recv(100), data)
            one.shutdown(socket.SHUT_WR)
            self.assertEqual(read_all(one), b"")

    def test_a_port_in_the_file_leads_to_the_service(self):
        connections = [self.dial() for _ in range(50)]
        for number, connection in enumerate(connections):
            connection.sendall(f"number {number}".encode())
        for number, connection in enumerate(connections):
            self.assertEqual(connection.recv(100), f"number {number}".encode())
            connection.shutdown(socket.SHUT_WR)
            self.assertEqual(read_all(connection), b"")

    def test_a_reload_changes_the_ports_and_ends_only_the_connections_of_a_removed_one(self):
        before = self.dial()
        before.sendall(b"x")
        self.assertEqual(before.recv(10), b"x")
        self.reload(self.deployment(["sum"]))
        now = self.dial()
        now.shutdown(socket.SHUT_WR)
        self.assertEqual(read_all(now).decode(), hashlib.sha256().hexdigest())
        before.sendall(b"y")
        self.assertEqual(before.recv(10), b"y")
        self.reload(self.deployment([]))
        with self.assertRaises(ConnectionRefusedError):
            self.dial()
        with self.assertRaises(ConnectionResetError):
            before.recv(10)

    def test_a_service_of_the_same_machine_is_reached_like_any_other(self):
        run_jetway("register", "own", f"tcp://127.0.0.1:{self.service.port}", socket=self.router.socket)
        self.reachable("own")
        done = run_jetway("connect", "own", socket=self.router.socket, stdin="hello")
        self.assertEqual((done.stdout, done.stderr), ("hello", ""))


class Ends(Streams):
    """Each end of a connection arrives as what it is."""

    def test_a_service_that_closes_at_once_is_seen_to_close(self):
        self.service.handle = lambda connection: None
        for _ in range(20):
            self.assertEqual(read_all(self.dial()), b"")

    def test_a_reset_by_the_service_is_one_for_the_client(self):
        self.service.handle = lambda connection: (connection.recv(100), reset(connection))
        client = self.dial()
        client.sendall(b"x")
        with self.assertRaises(ConnectionResetError):
            read_all(client)
        connect = self.command("connect", "db")
        connect.stdin.write(b"x")
        connect.stdin.flush()
        self.assertEqual(connect.wait(20 * SLOW), 1)
        self.assertIn(b"ECONNRESET", connect.stderr.read())

    def test_a_reset_by_the_client_is_one_for_the_service(self):
        seen = []
        def handle(connection):
            connection.sendall(b"x")
            try:
                seen.append(read_all(connection))
            except ConnectionResetError as error:
                seen.append(error)
        self.service.handle = handle
        client = self.dial()
        client.recv(1)
        reset(client)
        until(lambda: seen, what="the end")
        self.assertIsInstance(seen[0], ConnectionResetError)

    def test_who_can_not_be_served_is_told_why(self):
        def refused(service, why):
            done = run_jetway("connect", service, socket=self.router.socket)
            self.assertIn(why, done.stderr)
            self.assertEqual((done.stdout, done.returncode), ("", 1))
        refused("nobody", "no-route")
        refused("db@b", "no-route")

        def is_unhealthy(service):
            return service in {row["name"] for row in self.router.ask("services")["services"]
                               if row["health"] == "unhealthy"}
        until(lambda: is_unhealthy("dead"), what="that `dead` is unhealthy")
        refused("dead", "no-instance")
        self.service.close()
        refused("db", "connection refused")
        until(lambda: is_unhealthy("db"), what="that the other machines know it")
        refused("db", "no-instance")
        with self.assertRaises(ConnectionResetError):
            read_all(self.dial())
        process, port = self.forward("nobody")
        with self.assertRaises(ConnectionResetError):
            read_all(socket.create_connection(("127.0.0.1", port), 20 * SLOW))
        self.assertIn(b"no-route", process.stderr.readline())

    def test_a_slow_reader_stops_the_sender_and_nobody_else(self):
        sent, stop = [0], threading.Event()
        def flood(connection):
            while not stop.is_set():
                sent[0] += connection.send(bytes(100_000))
        self.service.handle = flood
        slow = self.dial()
        last = [0, time.monotonic()]  # bytes sent, and since when
        def stands_still():
            if sent[0] != last[0]:
                last[:] = sent[0], time.monotonic()
            return sent[0] > 0 and time.monotonic() > last[1] + 0.3
        until(stands_still, 20, "that the sender stops")
        self.service.handle = echo
        other = self.dial()
        other.sendall(b"x")
        self.assertEqual(other.recv(10), b"x")
        stop.set()
        received = 0
        while part := slow.recv(1 << 20):
            received += len(part)
        self.assertEqual(received, sent[0])


class Rights(Streams):
    def test_only_destinations_that_the_terminal_allows_are_reached(self):
        self.reload(self.deployment(rights=", allow: {send: [sum, router]}"))
        done = run_jetway("connect", "db", socket=self.router.socket)
        self.assertEqual(done.returncode, 6)
        self.assertIn("forbidden", done.stderr)
        self.assertEqual(run_jetway("connect", "sum", socket=self.router.socket).returncode, 0)
        with self.assertRaises(ConnectionResetError):
            read_all(self.dial())

    @unittest.skipIf(os.geteuid() != 0, "needs root, to connect as another user")
    def test_a_port_serves_only_the_users_of_the_terminal(self):
        self.reload(self.deployment(rights=", allow: {users: [12345]}"))
        heard = []
        def handle(connection):
            while data := connection.recv(9):
                heard.append(data)
                connection.sendall(data)
        self.service.handle = handle
        def asks(user, leaves=False):
            program = ("import socket,sys; c = socket.create_connection((sys.argv[1], int(sys.argv[2])), 20); "
                       "c.sendall(b'x'); " + ("" if leaves else "print(c.recv(9))"))
            return subprocess.run([sys.executable, "-c", program, self.host, str(self.forwarded)], user=user,
                                  capture_output=True, text=True, timeout=30 * SLOW, check=False)
        for user in (0, 12345):  # root, who runs the router, always may
            self.assertIn("b'x'", asks(user).stdout, user)
        self.assertIn("ConnectionResetError", asks(12346).stderr)
        # The kernel shows a socket that was closed as one of root.
        for _ in range(20):
            asks(12346, leaves=True)
        self.assertEqual(heard, [b"x", b"x"])

    def test_one_user_can_not_take_all_places(self):
        self.reload(self.deployment() + "limits: {streams: 8}\n")  # half of them are for streams that begin here
        first, second = self.dial(), self.dial()
        for connection in (first, second):
            connection.sendall(b"x")
            self.assertEqual(connection.recv(10), b"x")
        with self.assertRaises(ConnectionResetError):
            read_all(self.dial())
        self.assertEqual(self.router.ask("status")["limitsReached"], {"streams": 1})
        done = run_jetway("connect", "db", socket=self.router.socket)
        self.assertIn("raise limits.streams", done.stderr)
        first.close()
        until(lambda: len(self.router.streams()) == 1, what="a free place")
        done = run_jetway("connect", "db", socket=self.router.socket, stdin="x")
        self.assertEqual(done.stdout, "x")


class Failures(Streams):
    """Routers on the way die. Only the ends count."""

    def copy(self, size, meanwhile):
        """Sends `size` bytes to the echo service and back, and calls meanwhile() in the middle."""
        client = self.dial(timeout=60)
        piece = os.urandom(1 << 20)
        there, back = hashlib.sha256(), hashlib.sha256()
        def send():
            for number in range(size >> 20):
                if number == size >> 21:
                    meanwhile()
                there.update(piece)
                client.sendall(piece)
            client.shutdown(socket.SHUT_WR)
        sender = threading.Thread(target=send)
        sender.start()
        while data := client.recv(1 << 20):
            back.update(data)
        sender.join()
        self.assertEqual(there.hexdigest(), back.hexdigest())

    @needs_topology
    def test_a_stream_survives_the_death_of_every_router_on_its_way(self):
        for name in "bdb":
            self.copy(64 << 20, self.routers[name].kill)
            self.routers[name] = self.world.router(self.file, name).ready()
            self.reachable("db")

    def test_when_the_other_router_has_restarted_the_stream_breaks_at_once(self):
        client = self.dial()
        client.sendall(b"x")
        self.assertEqual(client.recv(10), b"x")
        self.routers["c"].kill()
        killed = time.monotonic()
        self.routers["c"] = self.world.router(self.file, "c")
        client.sendall(b"x")
        with self.assertRaises(ConnectionResetError):
            read_all(client)
        self.assertLess(time.monotonic() - killed, (PATIENCE - 1) * SLOW)

    def test_when_the_other_router_is_gone_the_stream_breaks_after_a_while(self):
        client = self.dial()
        connect = self.command("connect", "db")
        for write, read in ((client.sendall, client.recv), (connect.stdin.raw.write, connect.stdout.raw.read)):
            write(b"x")
            self.assertEqual(read(10), b"x")
        self.routers["c"].kill()
        killed = time.monotonic()
        client.sendall(b"x")
        connect.stdin.raw.write(b"x")
        with self.assertRaises(ConnectionResetError):
            read_all(client)
        self.assertGreater(time.monotonic() - killed, PATIENCE - 2)
        self.assertLess(time.monotonic() - killed, (PATIENCE + 2) * SLOW)
        self.assertEqual(connect.wait(10 * SLOW), 1)
        self.assertIn(b"no way", connect.stderr.read())

    def test_a_router_that_stops_says_so(self):
        client = self.dial()
        client.sendall(b"x")
        self.assertEqual(client.recv(10), b"x")
        self.routers["c"].signal(signal.SIGTERM)
        with self.assertRaises(ConnectionResetError):
            read_all(client)


@needs_topology
class Views(Streams):
    def test_the_command_lists_streams_at_both_ends(self):
        client = self.dial()
        client.sendall(b"12345")
        client.recv(10)
        near, = [row for row in ask_json("streams", socket=self.router.socket)["streams"]
                 if not (self.in_joined_mode and row["service"] == "router")]
        far, = self.routers["c"].streams()
        self.assertEqual((near["service"], near["machineId"], near["opened"]), ("db", "c", True))
        self.assertIn(near["via"], ("b", "d"))
        self.assertEqual((near["sentBytes"], near["receivedBytes"]), (5, 5))
        self.assertEqual((far["id"], far["machineId"], far["opened"]), (near["id"], "a", False))
        table = run_jetway("streams", socket=self.router.socket).stdout
        self.assertRegex(table, r"db +.* c ")


if __name__ == "__main__":
    unittest.main()
