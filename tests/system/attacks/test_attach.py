"""An ordinary user attaches one service after the other, at a router that knows thousands. The others go on."""

import threading
import time

import msgpack
from tests.fixtures.harness import SLOW, Client, TestCase, free_addresses, until
from tests.fixtures.peers.attacker import Attack, open_to_everybody
from tests.fixtures.peers.plain import ATTACH, ENVELOPE, frame

KNOWN = 10_000  # services of the mesh
PAIR = """\
trusted_users: [nobody]
machines:
  a: {{listen: "{host}:{a}", terminals: [{{name: to-b, type: network, address: "{host}:{b}"}}]}}
  b: {{listen: "{host}:{b}"}}
"""


def attach(name):
    return frame(ATTACH, msgpack.packb({"services": [name]}))


def attach_and_send(where):
    """Attaches 4,000 services with a frame for each. After each of the first 2,000 frames comes an envelope, for
    which the router needs to know where everything is. Returns how many seconds the router took."""
    client = Client(where, timeout=60 * SLOW)
    envelope = frame(ENVELOPE, msgpack.packb({"destination": client.address, "data": "x"}))
    frames = [attach(f"flood-{i}") + (envelope if i < 2_000 else b"") for i in range(4_000)]
    began = time.monotonic()
    client._socket.settimeout(60 * SLOW)  # pylint: disable=protected-access
    client._socket.sendall(b"".join(frames))  # pylint: disable=protected-access
    client.ping()
    took = time.monotonic() - began
    client.close()
    return took


class Attach(TestCase):
    def setUp(self):
        super().setUp()
        (host, (a, b)), = free_addresses(1, ports=2)
        self.a, self.b = self.world.routers(self.world.write("mesh.yml", PAIR.format(host=host, a=a, b=b)), "ab")
        for first in range(0, KNOWN, 2_500):
            self.b.client(*(f"known-{i}" for i in range(first, first + 2_500)))
        until(lambda: self.a.ask("status")["services"] >= KNOWN, what="a table with all services of the mesh")

    def test_4000_attach_frames_do_not_stop_the_requests_of_others(self):
        self.world.serve(self.a, "honest")
        client = self.a.client(timeout=60)
        open_to_everybody(self.a)
        answers, stopping = [], threading.Event()

        def ask():
            while not stopping.is_set():
                began = time.monotonic()
                client.request("honest", len(answers))
                answers.append(time.monotonic() - began)
        thread = threading.Thread(target=ask)
        thread.start()
        try:
            until(lambda: len(answers) > 10, what="answers before the attack")
            with Attack(attach_and_send, self.a.socket) as attack:
                attack.result(120)
        finally:
            stopping.set()
            thread.join()
        self.assertLess(max(answers), 5 * SLOW, "the slowest answer, in seconds")
