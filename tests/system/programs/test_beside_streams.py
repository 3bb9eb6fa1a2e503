"""Streams take all that a link can carry. Envelopes must not wait longer than they have to."""

import contextlib
import json
import socket
import struct
import threading
import time
import unittest

from tests.fixtures.meshes.square import ADDRESSES, LONG, Client, JetwayError, Square, in_namespace, until

SECONDS = 20 if LONG else 6
EVERY = 0.005  # seconds between two questions
TIME = struct.Struct("d")


def percentile(values, share):
    return sorted(values)[int(len(values) * share)]


def ask_and_measure(send, receive):
    """Sends the time again and again, and receives it back. Returns the seconds that each answer took."""
    took = []
    end = time.monotonic() + SECONDS
    while (now := time.monotonic()) < end:
        send(now)
        while (left := now + EVERY - time.monotonic()) > 0 and (sent := receive(left)) is not None:
            took.append(time.monotonic() - sent)
    return took


class Echo:
    """Bare TCP: a server on one machine that returns all bytes, and a connection to it from another machine."""

    def __init__(self, net, here, there):
        listener = in_namespace(net.names[there], lambda: socket.create_server((ADDRESSES[there], 0)))
        self.socket = in_namespace(net.names[here], lambda: socket.create_connection(listener.getsockname()))
        self.server, _ = listener.accept()
        listener.close()
        for end in (self.socket, self.server):
            end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.received = b""
        self.thread = threading.Thread(target=self._serve, daemon=True)
        self.thread.start()

    def _serve(self):
        with contextlib.suppress(ConnectionError):
            while data := self.server.recv(4096):
                self.server.sendall(data)

    def send(self, value):
        self.socket.sendall(TIME.pack(value))

    def receive(self, timeout):
        self.socket.settimeout(timeout)
        try:
            while len(self.received) < TIME.size:
                self.received += self.socket.recv(4096)
        except TimeoutError:
            return None
        value, self.received = self.received[:TIME.size], self.received[TIME.size:]
        return TIME.unpack(value)[0]

    def close(self):
        self.socket.close()
        self.thread.join()
        self.server.close()


@unittest.skipUnless(LONG, "it measures times; with JETWAY_LONG=1")
class Beside(Square):
    def test_envelopes_beside_four_streams(self):
        self.net.limit("b", "c", "100mbit")
        self.serve_iperf()
        self.start()
        echo = Echo(self.net, "b", "c")
        self.addCleanup(echo.close)
        client = self.routers["b"].client()

        def receive(timeout):
            try:
                return client.receive(timeout=timeout).data
            except JetwayError as error:
                if error.code != "timeout":
                    raise
                return None

        load = self.world.process("load", *self.net.inside("b"), "iperf3", "--client", "127.0.0.1", "--parallel=4", "--json",
                                  f"--time={SECONDS + 2}")
        load.wanted = True
        until(lambda: self.carried() > 10 << 20, what="streams at full speed")
        bare = []
        beside = threading.Thread(target=lambda: bare.extend(ask_and_measure(echo.send, echo.receive)))
        beside.start()
        through = ask_and_measure(lambda now: client.send("echo@c", now, reply_to=client.address), receive)
        beside.join()
        load.wait(20)

        rate = json.loads(load.text())["end"]["sum_received"]["bits_per_second"] / 1e6
        text = ", ".join(f"{name}: {len(took)} answers, p50 {percentile(took, 0.5) * 1000:.1f} ms, "
                         f"p99 {percentile(took, 0.99) * 1000:.1f} ms" for name, took in (("bare TCP", bare), ("envelopes", through)))
        text += f"; streams: {rate:.0f} Mbit/s"
        print(f"\n  {text}", flush=True)
        self.assertGreater(rate, 70, text)
        self.assertGreater(min(len(bare), len(through)), SECONDS * 100, text)
        self.assertLess(percentile(through, 0.99), 2 * percentile(bare, 0.99), text)

    def carried(self):
        """The bytes that have arrived at machine c's end of the wire to b."""
        wires = json.loads(self.run_at("c", "ip", "-json", "-statistics", "link", "show", "type", "veth"))
        return max(wire["stats64"]["rx"]["bytes"] for wire in wires)


if __name__ == "__main__":
    unittest.main()
