"""The programs of tests/bench/camera. They are the same for all systems, except for the client.

    camera_programs.py SYSTEM publish TOPIC        SIGUSR1 makes it publish in bursts
    camera_programs.py SYSTEM view TOPIC           SIGUSR1 makes it slow
    camera_programs.py zenoh route CONFIGURATION

Both print a Record for each message.
"""

import ctypes
import itertools
import json
import os
import queue
import signal
import socket
import struct
import sys
import threading
import time
from collections.abc import Iterator
from typing import NamedTuple

from jetway.blocking import Client

SIZES = {"video": 100_000, "alarm": 50}
INTERVALS = {"video": 0.1, "alarm": 0.5}
BURST_FRAMES, BURST_PAUSE = 10, 4
SLOW_VIEW_TIME = 0.47  # no multiple of the camera's interval, so that the ages don't depend on the phase
CLIENT_PORT = 7000
STAMP = struct.Struct("!Qd")


class Record(NamedTuple):
    number: int
    published_at: float
    at: float

    @property
    def age(self) -> float:
        return self.at - self.published_at


class JetwayClient:
    def __init__(self, topic: str) -> None:
        self.topic, self.client = topic, Client()

    def publish(self, data: bytes) -> None:
        self.client.publish(self.topic, data)

    def messages(self) -> Iterator[bytes]:
        subscription = self.client.subscribe(self.topic, latest=self.topic == "video")
        return (message.data for message in subscription if not message.gone)


class NatsClient:
    """Alarms use core NATS. A viewer pulls each frame from a stream at the hub, which keeps only the newest."""

    def __init__(self, topic: str) -> None:
        self.topic, self.received, self.lock = topic, queue.SimpleQueue(), threading.Lock()
        self.name = os.urandom(6).hex()
        self.connection = socket.create_connection(("127.0.0.1", CLIENT_PORT))
        self.connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, True)
        self.write("CONNECT " + json.dumps({"user": topic, "pass": topic, "verbose": False}))
        threading.Thread(target=self.read, daemon=True).start()

    def write(self, command: str, *payload: bytes) -> None:
        with self.lock:
            self.connection.sendall(b"\r\n".join([command.encode(), *payload, b""]))

    def read(self) -> None:
        reader = self.connection.makefile("rb")
        while words := reader.readline().split():
            if words[0] == b"PING":
                self.write("PONG")
            elif words[0] == b"MSG":
                self.received.put(reader.read(int(words[-1])))
                reader.readline()

    def call(self, method: str, **arguments: object) -> bytes:
        body = json.dumps(arguments).encode()
        self.write(f"PUB $JS.hub.API.{method} {self.name} {len(body)}", body)
        return self.received.get()

    def publish(self, data: bytes) -> None:
        self.write(f"PUB {self.topic} {len(data)}", data)

    def messages(self) -> Iterator[bytes]:
        if self.topic == "alarm":
            self.write("SUB alarm 1")
            return iter(self.received.get, None)
        self.write(f"SUB {self.name} 1")
        print(self.call("STREAM.CREATE.frames", name="frames", subjects=[self.topic], storage="memory", max_msgs=1))
        print(self.call(f"CONSUMER.CREATE.frames.{self.name}", stream_name="frames",
                        config={"durable_name": self.name, "deliver_policy": "last", "ack_policy": "none"}))
        return iter(lambda: self.call(f"CONSUMER.MSG.NEXT.frames.{self.name}", batch=1), None)


class ZenohSession:
    """Calls zenoh-c, whose objects are opaque blocks in the caller's memory."""

    Block = ctypes.c_longdouble * 512  # larger than any of them, and aligned

    def __init__(self, configuration: str) -> None:
        self.library = ctypes.CDLL(os.environ["ZENOH_LIBRARY"])
        parsed, self.owned = self.Block(), self.Block()
        self.call("zc_config_from_str", parsed, configuration.encode())
        self.call("z_open", self.owned, parsed, None)
        self.session = self.borrow("z_session_loan", self.owned)

    def call(self, name: str, *arguments: object) -> None:
        if code := ctypes.c_int8(getattr(self.library, name)(*arguments)).value:
            sys.exit(f"{name} has failed with {code}")

    def borrow(self, name: str, owner: object) -> ctypes.c_void_p:
        function = getattr(self.library, name)
        function.restype = ctypes.c_void_p
        return ctypes.c_void_p(function(owner))


def zenoh_configuration(mode: str, listen: list, connect: list, link: dict, **more: object) -> str:
    off = {"enabled": False}
    return json.dumps({"mode": mode, "listen": {"endpoints": listen}, "connect": {"endpoints": connect},
                       "scouting": {"multicast": off, "gossip": off},
                       "transport": {"shared_memory": off, "unicast": {"max_links": 2}, "link": link}, **more})


ZENOH_LONG_QUEUE = {"tx": {"queue": {"size": {"data": 16}}}}  # the default loses frames even on fast links


class ZenohClient(ZenohSession):
    def __init__(self, topic: str) -> None:
        quality = {"congestion_control": "drop", "express": True,
                   "priority": "data" if topic == "video" else "real_time"}
        super().__init__(zenoh_configuration("client", [], [f"tcp/127.0.0.1:{CLIENT_PORT}"], ZENOH_LONG_QUEUE,
                                             qos={"publication": [{"key_exprs": [topic], "config": quality}]}))
        self.ring_size, self.owned_key = 1 if topic == "video" else 100, self.Block()
        self.call("z_keyexpr_from_str", self.owned_key, topic.encode())
        self.key = self.borrow("z_keyexpr_loan", self.owned_key)

    def publish(self, data: bytes) -> None:
        payload = self.Block()
        self.call("z_bytes_copy_from_buf", payload, data, ctypes.c_size_t(len(data)))
        self.call("z_put", self.session, self.key, payload, None)

    def messages(self) -> Iterator[bytes]:
        callback, ring, sample, data = (self.Block() for _ in range(4))
        self.library.z_ring_channel_sample_new(callback, ring, ctypes.c_size_t(self.ring_size))
        self.call("z_declare_background_subscriber", self.session, self.key, callback, None)
        while True:
            self.call("z_ring_handler_sample_recv", self.borrow("z_ring_handler_sample_loan", ring), sample)
            self.call("z_bytes_to_slice", self.borrow("z_sample_payload", self.borrow("z_sample_loan", sample)), data)
            yield ctypes.string_at(self.borrow("z_slice_data", self.borrow("z_slice_loan", data)), STAMP.size)
            self.library.z_slice_drop(data)
            self.library.z_sample_drop(sample)


CLIENTS = {"jetway": JetwayClient, "jetstream": NatsClient, "zenoh": ZenohClient}


def record(data: bytes) -> None:
    print("record", json.dumps(Record(*STAMP.unpack_from(data), time.monotonic())), flush=True)


def publish(client, topic: str, in_bursts: threading.Event) -> None:
    picture, next_at = os.urandom(SIZES[topic] - STAMP.size), time.monotonic()
    for number in itertools.count(1):
        data = STAMP.pack(number, time.monotonic()) + picture
        client.publish(data)
        record(data)
        next_at += BURST_PAUSE if in_bursts.is_set() and number % BURST_FRAMES == 0 else INTERVALS[topic]
        now = time.monotonic()
        next_at = max(next_at, now)  # a camera can't catch up
        time.sleep(next_at - now)


def view(client, is_slow: threading.Event) -> None:
    for data in client.messages():
        record(data)
        if is_slow.is_set():
            time.sleep(SLOW_VIEW_TIME)


def main(system: str, role: str, argument: str) -> None:
    signalled = threading.Event()
    signal.signal(signal.SIGUSR1, lambda *_: signalled.set())
    if role == "publish":
        publish(CLIENTS[system](argument), argument, signalled)
    elif role == "view":
        view(CLIENTS[system](argument), signalled)
    else:
        _router = ZenohSession(argument)
        signal.pause()


if __name__ == "__main__":
    main(*sys.argv[1:])
