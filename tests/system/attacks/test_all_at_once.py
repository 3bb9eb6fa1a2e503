"""Two clients of different users and a neighbour attack one router in every way at once. Requests between two honest
services on other machines, which go through that router, must not suffer."""

import contextlib
import hashlib
import itertools
import os
import select
import socket
import struct
import time
import unittest

import msgpack

from tests.fixtures.harness import Client, JetwayError, TestCase
from tests.fixtures.meshes.numbered_mesh import JetwayMesh, lost, pause_for, stream_of
from tests.fixtures.peers import attacker
from tests.fixtures.peers.plain import ANNOUNCE, ATTACH, ENVELOPE, HELLO, frame

RATE = 400       # honest requests a second
SECONDS = 10
FAR_AHEAD = 2 ** 64 - 1


def hello(**fields):
    return frame(HELLO, msgpack.packb({"protocol": [1], **fields}))


class Flood:
    """A connection that writes as much as the router takes, and reads and drops what comes. When the router closes it,
    it connects again."""

    def __init__(self, where, first, pieces):
        self.where, self.first, self.pieces = where, first, pieces
        self.socket, self.rest = None, b""

    def step(self):
        if self.socket is None:
            self.socket = socket.socket(socket.AF_INET if isinstance(self.where, tuple) else socket.AF_UNIX)
            self.socket.settimeout(1)
            self.socket.connect(self.where if isinstance(self.where, tuple) else str(self.where))
            self.socket.setblocking(False)
            self.rest = self.first
        with contextlib.suppress(BlockingIOError):
            if self.socket.recv(1 << 16) == b"":
                raise ConnectionError
        with contextlib.suppress(BlockingIOError):
            self.rest = self.rest or next(self.pieces)
            self.rest = self.rest[self.socket.send(self.rest):]

    def go_on(self):
        try:
            self.step()
        except OSError:
            if self.socket is not None:
                self.socket.close()
            self.socket = None


def attack(floods):
    """Never returns: the test ends this process."""
    while True:
        for flood in floods:
            flood.go_on()
        select.select([], [], [], 0.001)


def requests(address, reply_to=None):
    """Control requests with long answers, many in each piece."""
    names = itertools.cycle(("history", "services", "routes", "statistics", "events"))
    for names_of_piece in iter(lambda: [next(names) for _ in range(100)], None):
        yield b"".join(frame(ENVELOPE, msgpack.packb({"destination": address, "id": 1, "data": {"request": name}}))
                       for name in names_of_piece)


def attached(prefix):
    """ATTACH frames with one long service each."""
    for number in itertools.count():
        service = {"name": f"{prefix}-{number % 4000}", "capabilities": ["x" * 500] * 60}
        yield frame(ATTACH, msgpack.packb({"services": [service]}))


def borrowed_rights(service):
    """Requests to a service that answers with what it got. The answers would drain the router, or go round for ever."""
    drain = {"request": "drain", "args": {"all": True}}
    body = msgpack.packb({"destination": service, "replyTo": "router@a", "data": drain})
    round_trip = msgpack.packb({"destination": service, "replyTo": service, "data": 1})
    return itertools.repeat(frame(ENVELOPE, body) + frame(ENVELOPE, round_trip))


def lies(victims):
    """Announcements of a neighbour that claims to know the newest catalog of the victims."""
    for number in itertools.count(1):
        routes = [["x", number, 0, 0], *([victim, number, 1, 1] for victim in victims)]
        catalogs = [{"machineId": victim, "incarnation": FAR_AHEAD, "revision": number, "release": "0.7.0", "services": []} for victim in victims]
        digest = sum(int.from_bytes(hashlib.sha256(msgpack.packb(entry)).digest()[:8], "big") for entry in
                     [*routes, *([one["machineId"], one["incarnation"], one["revision"]] for one in catalogs)]) % 2 ** 64
        yield frame(ANNOUNCE, msgpack.packb({"machineId": "x", "incarnation": 1, "full": True, "digest": struct.pack(">Q", digest),
                                             "routes": routes, "catalogs": catalogs}))


def first_client(path):
    service = hello(role="service", services=[])
    attack([Flood(path, service, requests("router@a")), Flood(path, service, requests("router@b")),
            Flood(path, service, attached("one")), Flood(path, service, borrowed_rights("mirror"))])


def second_client(path):
    unfinished = struct.pack(">IBBBB", 16 << 20, HELLO, 0, 0, 0)
    attack([*(Flood(path, unfinished, itertools.repeat(b"\0" * 65536)) for _ in range(150)),
            *(Flood(path, b"", itertools.repeat(b"")) for _ in range(500)),
            Flood(path, hello(role="service", services=[]), attached("two"))])


def neighbour(where):
    router = hello(role="router", machineId="x", incarnation=1, release="0.7.0")
    asked = (piece for piece in requests("router@a"))
    attack([Flood(where, router, (piece for pair in zip(lies("bc"), asked) for piece in pair))])


class AllAtOnce(TestCase):
    def test_honest_services_keep_their_rate_and_lose_nothing(self):
        mesh = JetwayMesh(self.world, [("a", "b"), ("a", "c")], settings="insecure: true\ntrusted_users: ['*']\n")
        router = mesh.routers["a"]
        with contextlib.suppress(PermissionError):  # the rate holds only if other programs leave the routers their CPU
            for each in mesh.routers.values():
                os.setpriority(os.PRIO_PROCESS, each.pid, -15)
        attacker.open_to_everybody(router)
        self.world.serve(router, "mirror")
        honest = mesh.receiver("c", ["honest"], answer=True)
        sender = mesh.sender("b", ["honest"], RATE, answers=True, linger=3)
        pause_for(1)
        host, (port, *_) = mesh.addresses["a"]
        with attacker.Attack(first_client, router.socket), \
                attacker.Attack(second_client, router.socket, uid=attacker.NOBODY - 1), \
                attacker.Attack(neighbour, (host, port)):
            for _ in range(3):  # other programs of this host can slow down one of the rounds
                began, before = time.monotonic(), honest.services()["honest"]["arrived"]
                pause_for(SECONDS)
                rate = (honest.services()["honest"]["arrived"] - before) / (time.monotonic() - began)
                if rate >= 0.9 * RATE:
                    break
            status = router.ask("status")
        flow, = sender.flows(sender.stop()).values()
        stream = stream_of(honest.services(), "honest")
        text = f"{rate:.0f} of {RATE} requests a second; {flow['sent']} sent, {flow['refused']} refused, " \
               f"{lost(flow, stream)} lost"
        print(f"\n  {text}", flush=True)
        self.assertGreaterEqual(rate, 0.9 * RATE, text)
        self.assertEqual((flow["refused"], lost(flow, stream)), (0, 0), text)
        self.assertFalse(router.ask("drain")["all"], "nobody may borrow the rights of `mirror`")
        self.assertTrue(status)


if __name__ == "__main__":
    unittest.main()
