"""Gives a router idle connections and services."""

import contextlib
import selectors
import socket
import sys
import threading

import msgpack
from tests.fixtures.peers.plain import HEADER, HELLO, PING, PONG, frame

NAMES_PER_CONNECTION = 4000


class IdleClients:
    """Connections that do nothing but answer PINGs. One thread serves all of them."""

    def __init__(self, bench):
        self.bench, self.selector = bench, selectors.DefaultSelector()
        threading.Thread(target=self.answer_pings, daemon=True).start()

    def attach(self, port, connections=0, numbers=()):
        """Adds connections without services, and services with these numbers."""
        groups = [numbers[at:at + NAMES_PER_CONNECTION] for at in range(0, len(numbers), NAMES_PER_CONNECTION)]
        for group in groups + [()] * connections:
            client = self.bench.enter_context(socket.create_connection(("127.0.0.1", port), 20))
            entries = [{"name": f"idle-{number}"} for number in group]
            client.sendall(frame(HELLO, msgpack.packb({"protocol": [1], "role": "service", "services": entries})))
            if (answer := client.recv(4096))[4] != HELLO:
                sys.exit(f"the router refuses: {answer!r}")
            self.selector.register(client, selectors.EVENT_READ)

    def answer_pings(self):
        while True:
            for key, _ in self.selector.select():
                with contextlib.suppress(OSError):
                    ping = key.fileobj.recv(4096)
                    if ping[4:5] == bytes([PING]):
                        key.fileobj.sendall(frame(PONG, ping[HEADER.size:]))
                    elif not ping:
                        self.selector.unregister(key.fileobj)
