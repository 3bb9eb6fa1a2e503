"""Somebody floods routers with control requests. Everybody else still gets answers, and no link breaks."""

import contextlib
import socket
import struct
import unittest

from tests.fixtures.harness import ROOT, Client, SLOW, TestCase, plain, on_loopback, run_jetway, until
from tests.fixtures.peers.attacker import Attack, open_to_everybody

import msgpack

MACHINES = ("machine-a", "machine-b", "machine-c")
FLOOD = 2_500
CHANGES = 6_000  # in the history, so that each answer is as long as it can be


def flood(path, router, count=FLOOD):
    """Sends `count` requests for the history at once. Returns how many were answered, and how many refused with which
    codes, once most of them are."""
    client = Client(path, timeout=60 * SLOW)
    body = [msgpack.packb({"destination": router, "id": number, "data": {"request": "history"}})
            for number in range(count)]
    client._socket.settimeout(60 * SLOW)
    client._socket.sendall(b"".join(plain.frame(plain.ENVELOPE, one) for one in body))
    answered, refused = 0, {}
    while answered == 0 or sum(refused.values()) < count // 2:
        envelope = client.receive(timeout=60 * SLOW)
        if envelope.error:
            refused[envelope.error["code"]] = refused.get(envelope.error["code"], 0) + 1
        else:
            answered += 1
    return answered, refused


def flood_http(path, connections=60, each=40):
    """Asks for the history on many HTTP connections at once. Returns the status of the first answer on each."""
    with contextlib.ExitStack() as stack:
        sockets = []
        for _ in range(connections):
            one = stack.enter_context(socket.socket(socket.AF_UNIX))
            one.settimeout(60 * SLOW)
            one.connect(path)
            one.sendall(b"GET /api/v1/history HTTP/1.1\r\nHost: localhost\r\n\r\n" * each)
            sockets.append(one)
        return [int(one.recv(1 << 16).split()[1]) for one in sockets]


def ninep_message(kind, tag, *fields):
    """A 9P2000 message. An int is 4 bytes long, bytes are themselves, and a str has its length before it."""
    body = b"".join(struct.pack("<I", field) if isinstance(field, int) else
                    field if isinstance(field, bytes) else
                    struct.pack("<H", len(field)) + field.encode() for field in fields)
    return struct.pack("<IBH", 7 + len(body), kind, tag) + body


def flood_ninep(path, count=FLOOD):
    """Opens /svc/route/history many times. Returns how often that succeeded, and how often it was refused."""
    TVERSION, TATTACH, TWALK, TOPEN, RERROR, ROPEN, TCLUNK = 100, 104, 110, 112, 107, 113, 120
    client = socket.socket(socket.AF_UNIX)
    client.settimeout(60 * SLOW)
    client.connect(path)
    client.sendall(ninep_message(TVERSION, 0xffff, 8192, "9P2000") +
                   ninep_message(TATTACH, 1, 0, 0xffffffff, "nobody", "") +
                   b"".join(ninep_message(TWALK, 1, 0, 1, b"\2\0", "route", "history") +
                            ninep_message(TOPEN, 1, 1, b"\0") + ninep_message(TCLUNK, 1, 1) for _ in range(count)))
    opened, refused, received = 0, 0, b""
    while opened + refused < count:
        received += client.recv(1 << 16)
        while len(received) >= 7 and len(received) >= struct.unpack_from("<I", received)[0]:
            size, kind = struct.unpack_from("<IB", received)
            opened += kind == ROPEN
            refused += kind == RERROR
            received = received[size:]
    return opened, refused


def flood_terminal(path, answers=8):
    """Types `history` many times at a debug terminal, and reads the first answers."""
    with socket.socket(socket.AF_UNIX) as terminal:
        terminal.settimeout(60 * SLOW)
        terminal.connect(path)
        terminal.sendall(b"history\n" * 1_000)
        received = b""
        while received.count(b"\n\n") < answers:
            received += terminal.recv(1 << 16)


class Requests(TestCase):
    def setUp(self):
        super().setUp()
        self.http = self.world.folder / "http"
        # A busy machine can keep a process waiting for a second. The attacks take much longer than these times.
        patient = "gossip: {hello: 1s, dead_after: 5s}\n"
        file = self.world.write("line.yml", patient + "trusted_users: [nobody]\n" + on_loopback((ROOT / "deploy" / "line.yml").read_text()).replace(
            "machine-b:\n", f"machine-b:\n    admin: {{listen: ['unix://{self.http}']}}\n"))
        self.a, self.b, self.c = self.world.routers(file, MACHINES)
        self.world.serve(self.c, "gpu-server")
        until(lambda: self.a.ways("gpu-server") == {("machine-b→machine-c", 2)}, 10, "a way from end to end")
        until(lambda: self.c.ways("pty-server") == {("machine-b→machine-a", 2)}, 10, "a way back")
        for router in (self.a, self.b, self.c):
            open_to_everybody(router)
        names = [f"passer-by-{number}" for number in range(1_000)]
        while self.c.ask("history", limit=1)["recorded"] < CHANGES:
            with Client(self.b.socket, names, timeout=10 * SLOW):
                until(lambda: self.c.ask("status")["services"] > 1_000, what="the services come")
            until(lambda: self.c.ask("status")["services"] < 1_000, what="they go")

    def links(self):
        """How often a link of a router went down or was interrupted."""
        return [(router.machine, link["machineId"], link["down"], link["resumed"])
                for router in (self.a, self.b, self.c) for link in router.ask("statistics")["links"]
                if link["down"] or link["resumed"]]

    def honest_exchange(self):
        client = self.a.client(timeout=15)
        for number in range(300):
            self.assertEqual(client.request("gpu-server", number).data, number)

    def withstand(self, path, router, doctor_at):
        with Attack(flood, path, router) as attack:
            self.honest_exchange()
            self.assertEqual(doctor_at.ask("status")["machineId"], doctor_at.machine)
            answered, refused = attack.result(60)
            self.honest_exchange()
        self.assertEqual(set(refused), {"overloaded"})
        self.assertGreater(answered, 0)
        self.assertEqual(self.links(), [])
        self.assertGreaterEqual(doctor_at.refused("overloaded"), refused["overloaded"])
        said = run_jetway("doctor", socket=self.a.socket).stdout
        self.assertIn("refused with `overloaded`: too many requests of client-", said)

    def test_a_user_floods_the_router_of_the_machine(self):
        self.withstand(str(self.b.socket), "router", self.b)

    def test_a_user_floods_a_router_two_hops_away(self):
        self.withstand(str(self.a.socket), "router@machine-c", self.c)

    def test_a_user_floods_the_http_listener(self):
        self.http.chmod(0o666)
        with Attack(flood_http, str(self.http)) as attack:
            self.honest_exchange()
            answers = attack.result(60)
        self.assertIn(200, answers)
        self.assertEqual(set(answers) - {200, 504}, set())  # 504: its turn did not come within 5 s
        self.assertEqual(self.links(), [])

    def beside_the_socket_of_b(self, name):
        path = self.b.socket.parent / "machine-b" / name
        path.parent.chmod(0o711)
        path.chmod(0o666)
        return path

    def test_a_user_asks_for_long_tables_at_a_debug_terminal(self):
        with Attack(flood_terminal, str(self.beside_the_socket_of_b("debug"))) as attack:
            self.honest_exchange()
            attack.result(60)
        self.assertEqual(self.links(), [])

    def test_a_user_opens_thousands_of_files_over_9p(self):
        path = self.beside_the_socket_of_b("svc")
        with Attack(flood_ninep, str(path)) as attack:
            self.honest_exchange()
            opened, refused = attack.result(60)
        self.assertGreater(opened, 0)
        self.assertGreater(refused, 0)
        self.assertEqual(self.links(), [])
        self.assertIn("user 65534 opens so many files under /svc", run_jetway("doctor", socket=self.a.socket).stdout)


if __name__ == "__main__":
    unittest.main()
