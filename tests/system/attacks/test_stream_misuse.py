"""Programs and services misuse byte streams. Others still get theirs, and `doctor` says who it was."""

import contextlib
import socket
import threading
import unittest

from tests.system.attacks.test_places import Siege
from tests.fixtures.harness import SLOW, TestCase, free_addresses, run_jetway, until
from tests.fixtures.peers.attacker import NOBODY, Attack, open_to_everybody

STREAM_MEMORY = 128 << 20  # limits.stream_memory. Buffers that are partly used need some more
SILENT = 10_000  # connections


def echo(connection):
    while data := connection.recv(1 << 16):
        connection.sendall(data)


class Server:
    """A TCP server on this machine. It calls `answer` for each connection, in a thread of its own."""

    def __init__(self, answer):
        self.answer, self.accepted = answer, 0
        # One user may open 4,096 streams at once. Beyond the backlog, TCP repeats their FINs for up to a minute.
        self.listener = socket.create_server((free_addresses(1)[0][0], 0), backlog=8192)
        self.address = "tcp://{}:{}".format(*self.listener.getsockname())
        threading.Thread(target=self._accept, daemon=True).start()

    def _accept(self):
        with contextlib.suppress(OSError):
            while True:
                connection, _ = self.listener.accept()
                self.accepted += 1
                threading.Thread(target=self._serve, args=(connection,), daemon=True).start()

    def _serve(self, connection):
        with contextlib.suppress(OSError), connection:
            self.answer(connection)

    def close(self):
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()


class Streams(TestCase):
    """Programs at router a, services at router b."""

    def start(self, rules="", **answers):
        (a, (link, *ports)), = free_addresses(1, ports=2 + len(answers))
        self.doors = {name: (a, port) for name, port in zip(["good", *answers], ports)}
        services = {name: Server(answer) for name, answer in {"good": echo, **answers}.items()}
        for server in services.values():
            self.addCleanup(server.close)
        forwards = ", ".join(f'{{listen: "{a}:{port}", to: {name}}}' for name, (_, port) in self.doors.items())
        listed = ", ".join(f'{{name: {name}, address: "{server.address}"}}' for name, server in services.items())
        self.file = self.world.write("mesh.yml", f"""\
trusted_users: [nobody]
machines:
  a:
    listen: "{a}:{link}"
    forwards: [{forwards}]
{rules}
  b:
    services: [{listed}]
    terminals:
      - {{name: to-a, type: network, address: "{a}:{link}"}}
""")
        self.a, self.b = self.world.routers(self.file, "ab")
        open_to_everybody(self.a)
        until(self.good_ones_work, 20, "a stream")
        return services

    def connect(self, name):
        connection = socket.create_connection(self.doors[name], timeout=10 * SLOW)
        self.addCleanup(connection.close)
        return connection

    def good_ones_work(self):
        with self.connect("good") as connection:
            connection.sendall(b"hello")
            return connection.recv(5) == b"hello"

    def doctor_says(self, *parts):
        def found():
            text = run_jetway("doctor", socket=self.a.socket).stdout
            return all(part in text for part in parts)
        until(found, what=f"a finding with {parts}", every=0.2)

    def test_programs_that_read_nothing(self):
        sent = [0]

        def endless(connection):
            while True:
                sent[0] += connection.send(bytes(1 << 16))
        self.start(endless=endless)
        before = {router: router.resident() for router in (self.a, self.b)}
        for _ in range(100):
            self.connect("endless")
        steady = []

        def all_wait():
            steady.append(sent[0])
            return len(steady) > 10 and steady[-10] == steady[-1]
        until(all_wait, 60, "services that wait", every=0.1)
        for router, resident in before.items():
            self.assertLess(router.resident() - resident, 2 * STREAM_MEMORY, router.machine)
        self.assertTrue(self.good_ones_work())

    def test_connections_that_say_nothing(self):
        self.start()
        with Siege([self.doors["good"]], SILENT):
            self.assertTrue(self.good_ones_work())
            self.doctor_says(f"user {NOBODY} has ", "streams")
            self.assertGreater(self.a.ask("status")["limitsReached"].get("streams", 0), 0)
        until(lambda: not self.a.ask("streams")["streams"] and not self.b.ask("streams")["streams"], 20, "their end")

    def test_a_service_that_accepts_and_closes_at_once(self):
        services = self.start(hasty=lambda connection: None)
        for _ in range(500):
            with self.connect("hasty") as connection:
                self.assertEqual(connection.recv(1), b"")
        self.assertGreaterEqual(services["hasty"].accepted, 500)
        self.assertTrue(self.good_ones_work())
        until(lambda: not self.a.ask("streams")["streams"] and not self.b.ask("streams")["streams"], what="their end")

    def test_a_service_that_one_has_no_right_to(self):
        self.start("    terminals: [{name: local, type: local, allow: {send: [good, 'router@*', 'client-*']}}]",
                   secret=lambda connection: connection.sendall(b"secret"))

        def ask(name):
            with socket.create_connection(self.doors[name]) as connection:
                return connection.recv(6)
        with Attack(ask, "secret") as attack, self.assertRaisesRegex(AssertionError, "ConnectionResetError"):
            attack.result()
        done = run_jetway("connect", "secret", socket=self.a.socket)
        self.assertEqual((done.returncode, done.stdout), (6, ""))
        self.assertIn("allow.send", done.stderr)
        refusals = [row["count"] for row in self.a.ask("refusals")["refusals"]
                    if (row["code"], row["destination"]) == ("forbidden", "secret")]
        self.assertEqual(refusals, [1, 1])  # at the port, and at the terminal
        self.assertTrue(self.good_ones_work())


if __name__ == "__main__":
    unittest.main()
