"""One user or one address takes all connections, all memory or all file descriptors that it can get. A neighbour
that restarts, root and other users still get in, and `doctor` says who it was."""

import contextlib
import http.client
import os
import signal
import socket
import struct
import unittest

import msgpack

from tests.fixtures.harness import SLOW, Client, TestCase, free_addresses, run_jetway, until
from tests.fixtures.peers.attacker import NOBODY, Attack, open_to_everybody

HELLO, GOODBYE, ANNOUNCE = 1, 11, 3
MIB = 1 << 20


def frame(kind, body):
    return struct.pack(">IBBBB", 4 + len(body), kind, 0, 0, 0) + body


def connect(where):
    peer = socket.socket(socket.AF_INET if isinstance(where, tuple) else socket.AF_UNIX)
    peer.connect(where if isinstance(where, tuple) else str(where))  # waits while the queue of the listener is full
    peer.settimeout(5 * SLOW)
    return peer


class Siege:
    """Another user opens `count` connections to each of these places, says `words` on each, and keeps them open
    until the `with` block ends."""

    def __init__(self, places, count, words=b"", uid=NOBODY):
        self.begun, begun = os.pipe()

        def besiege():
            peers = []
            for _ in range(count):
                for where in places:
                    with contextlib.suppress(OSError):
                        peers.append(connect(where))
                        peers[-1].sendall(words)
            os.write(begun, b"x")
            signal.pause()
        self.attack = Attack(besiege, uid=uid)
        os.close(begun)

    def __enter__(self):
        with os.fdopen(self.begun, "rb") as pipe:
            assert pipe.read(1) == b"x", "the attack ended early"
        return self

    def __exit__(self, *_):
        self.attack.__exit__()


def flood(where):
    """Connects again and again, faster than the router accepts."""
    while True:
        with contextlib.suppress(OSError):
            connect(where).close()


class FewFiles:
    """In place of a namespace: starts a router that may have only so many file descriptors."""

    def __init__(self, files):
        self.files = files

    def inside(self, _machine):
        return ["prlimit", f"--nofile={self.files}:{self.files}", "--"]


class Places(TestCase):
    def start(self, limits="", **how):
        (a, (link, port)), (b, _) = free_addresses(2, ports=2)
        self.link, self.http = (a, link), (a, port)
        self.file = self.world.write("mesh.yml", f"""\
{limits}
insecure: true
trusted_users: [nobody]
machines:
  a:
    listen: "{a}:{link}"
    admin: {{listen: ["{a}:{port}"]}}
  b:
    listen: "{b}:{link}"
    admin: {{listen: []}}
    terminals:
      - {{name: to-a, type: network, address: "{a}:{link}"}}
""")
        self.a = self.world.router(self.file, "a", **how).ready()
        self.b = self.world.router(self.file, "b").ready()
        self.linked()
        open_to_everybody(self.a)

    def linked(self):
        until(lambda: [row["state"] for row in self.b.ask("neighbours")["neighbours"]] == ["up"], 20, "the link")

    def restart_neighbour(self):
        self.b.kill()
        self.b = self.world.router(self.file, "b").ready()
        self.linked()

    def all_get_in(self):
        """The neighbour comes back, root can ask, and so can another user."""
        self.restart_neighbour()
        done = run_jetway("status", socket=self.a.socket)
        self.assertEqual(done.returncode, 0, done.stderr)
        with Attack(lambda: Client(self.a.socket).request("echo@b", "hello").data, uid=NOBODY - 1) as other:
            self.assertEqual(other.result(), "hello")

    def doctor_says(self, *parts):
        def found():
            text = run_jetway("doctor", socket=self.a.socket).stdout
            return all(part in text for part in parts)
        until(found, what=f"a finding with {parts}", every=0.2)

    def reached(self, limit):
        return self.a.ask("status")["limitsReached"].get(limit, 0)

    def test_one_user_opens_more_connections_than_there_are(self):
        self.start()
        hello = frame(HELLO, msgpack.packb({"protocol": [1], "role": "service"}))
        with Siege([self.a.socket], 4200, hello):
            self.all_get_in()
            self.assertLessEqual(self.a.ask("status")["terminals"]["all"], 1_800)
            self.doctor_says(f"user {NOBODY} has ", "limits.terminals")
            self.assertGreater(self.reached("terminals"), 2_000)

    def test_a_user_who_connects_all_the_time(self):
        self.start()
        with Attack(flood, self.a.socket), Attack(flood, self.a.socket):
            for _ in range(10):
                done = run_jetway("status", socket=self.a.socket)
                self.assertEqual(done.returncode, 0, done.stderr)
            self.restart_neighbour()

    def test_the_one_who_is_refused_is_told_why(self):
        self.start("limits: {terminals: 16}")
        with Siege([self.a.socket], 32), connect(self.a.socket) as _root:
            with Attack(lambda: Client(self.a.socket)) as refused:
                with self.assertRaisesRegex(AssertionError, f"overloaded.*user {NOBODY} has . connections"):
                    refused.result()

    def test_silent_connections_at_the_port_for_neighbours(self):
        self.start("limits: {hello_timeout: 10m}")
        with Siege([self.link], 4200):
            self.all_get_in()
            self.doctor_says("address 127.0.0.1 opens connections and does not say who it is")

    def test_first_frames_that_never_end(self):
        self.start()
        before = self.a.resident()
        for length in (12 * MIB, MIB):
            begun = struct.pack(">IBBBB", length, HELLO, 0, 0, 0) + bytes(length - 5)
            with Siege([self.a.socket], 50, begun):
                self.assertEqual(run_jetway("status", socket=self.a.socket).returncode, 0)
                self.assertLess(self.a.resident() - before, 100 * MIB)
        self.doctor_says(f"user {NOBODY} begins frames and does not finish them")

    def test_frames_that_never_end_after_a_good_hello(self):
        self.start("limits: {max_frame: 1MiB}")
        before = self.a.resident()
        hello = frame(HELLO, msgpack.packb({"protocol": [1], "role": "service"}))
        with Siege([self.a.socket], 200, hello + struct.pack(">IBBBB", MIB, 2, 0, 0, 0) + bytes(MIB - 5)):
            self.assertLess(self.a.resident() - before, 100 * MIB)
            self.assertGreater(self.reached("unfinishedFrames"), 0)

    def test_9p_messages_that_never_end(self):
        self.start()
        before = self.a.resident()
        version = struct.pack("<IBHIH", 21, 100, 0xffff, MIB, 8) + b"9P2000.L"
        write = struct.pack("<IBH", MIB, 118, 1) + bytes(MIB - 8)
        with Siege([self.a.socket.with_suffix("") / "svc"], 400, version + write):
            self.assertLess(self.a.resident() - before, 300 * MIB)
            self.assertGreater(self.reached("ninepMemory"), 0)
            self.doctor_says(f"user {NOBODY} has too many bytes of messages and open files under /svc")

    def test_silent_http_connections(self):
        self.start()
        with Siege([self.http], 100):
            for _ in range(3):
                asker = http.client.HTTPConnection(*self.http, timeout=5 * SLOW)
                asker.request("GET", "/healthz")
                self.assertEqual(asker.getresponse().read(), b"ok\n")
                asker.close()
            self.assertGreater(self.reached("httpClients"), 0)

    def test_idle_debug_terminals(self):
        self.start()
        debug = self.a.socket.with_suffix("") / "debug"
        with Siege([debug], 100), connect(debug) as root:
            root.sendall(b"status\n")
            self.assertIn(b"machine     a", root.recv(4096))
            self.assertGreater(self.reached("debugTerminals"), 0)

    def test_without_free_file_descriptors(self):
        self.start(net=FewFiles(72))
        beside = [self.a.socket.with_suffix("") / name for name in ("svc", "debug")]
        with Siege([self.a.socket, *beside, self.http, self.link], 100):
            self.all_get_in()
            self.doctor_says("may open only 72 files", "ulimit -n")
            self.assertGreater(self.reached("files"), 0)

    def test_memory_goes_back_when_services_have_gone(self):
        self.start()
        before = self.a.resident()
        with contextlib.ExitStack() as stack:
            for machine in range(5):
                peer = stack.enter_context(connect(self.link))
                name = f"big-{machine}"
                services = [{"name": f"service-{machine}-{n}", "instance": n + 1, "health": "up"} for n in range(10_000)]
                peer.sendall(frame(HELLO, msgpack.packb(
                    {"protocol": [1], "role": "router", "machineId": name, "incarnation": 1, "release": "0.7.0"})))
                peer.sendall(frame(ANNOUNCE, msgpack.packb(
                    {"machineId": name, "incarnation": 1, "full": True, "digest": bytes(8), "routes": [[name, 1, 0, 0]],
                     "catalogs": [{"machineId": name, "incarnation": 1, "revision": 1, "release": "0.7.0", "services": services}]})))
            until(lambda: self.a.ask("status")["services"] > 45_000, 60, "the services")
            most = self.a.resident()
        # The router drops its old route table when the next request needs one.
        until(lambda: self.a.ask("status")["services"] == 0 and self.a.resident() - before < (most - before) / 2, 90,
              f"memory given back of {most - before} bytes", every=0.5)


if __name__ == "__main__":
    unittest.main()
