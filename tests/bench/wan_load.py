"""The two ends of the loads of tests/bench/wan. Each runs in the network namespace of its machine.

    wan_load.py serve PROTOCOL ADDRESS
    wan_load.py call PROTOCOL ADDRESS MEASUREMENT SECONDS WINDOW

PROTOCOL is how requests travel: tcp, jetway or nats. ADDRESS is the router's socket, or else a host.
Both ends print `ready`. For each line of input, the server prints how many bytes of the bulk stream it has got.
The caller waits for one line, runs the load, and prints a JSON object. A failed request has the time null.
"""

import asyncio
import collections
import contextlib
import functools
import itertools
import json
import os
import sys
import time

import benchlib  # noqa: F401  (makes the client importable)
import jetway

REQUEST_PORT, STREAM_PORT, NATS_PORT = 7001, 7002, 4222
SERVICES = ("small", "bulk")
MESSAGE_SIZE, LARGE_SIZE, REQUEST_SIZE = 16 << 10, 8 << 20, 64
PROBE_INTERVAL, PROBE_TIMEOUT = 0.2, 10
CHUNK = 256 << 10
FAILURES = (OSError, EOFError, asyncio.TimeoutError, jetway.JetwayError)

errors = collections.Counter()  # of the caller, by what failed and why


class TcpCaller:
    """Pipelines requests on one connection. A request is a length and data. Its answer is its last byte."""

    async def connect(self, host):
        self.reader, self.writer = await asyncio.open_connection(host, REQUEST_PORT)
        self.pending = collections.deque()
        self.reading = asyncio.create_task(self.read())

    async def read(self):
        with contextlib.suppress(OSError):
            while answers := await self.reader.read(CHUNK):
                for _ in answers:
                    settle(self.pending.popleft())
        for answer in self.pending:
            settle(answer, ConnectionResetError())

    async def request(self, _service, data, timeout):
        if self.reading.done():
            raise ConnectionResetError
        answer = asyncio.get_running_loop().create_future()
        self.pending.append(answer)
        self.writer.write(len(data).to_bytes(4, "big") + data)
        await asyncio.wait_for(answer, timeout)

    async def close(self):
        self.writer.close()


class JetwayClient:
    async def connect(self, socket):
        self.client = jetway.Client(socket)

    async def serve(self, service):
        async def answer(envelope):
            return envelope.data[-1:]
        await self.client.serve(service, answer)

    async def request(self, service, data, timeout):
        await self.client.request(service, data, timeout=timeout)

    async def close(self):
        await self.client.close(0)


class NatsClient:
    """As much of the NATS client protocol as request and reply need."""

    async def connect(self, host):
        self.reader, self.writer = await asyncio.open_connection(host, NATS_PORT, limit=CHUNK)
        self.inbox, self.numbers, self.pending = f"inbox.{os.urandom(4).hex()}", itertools.count(), {}
        options = json.dumps({"verbose": False, "headers": True, "no_responders": True})
        self.writer.write(f"CONNECT {options}\r\nSUB {self.inbox}.* 1\r\n".encode())
        self.reading = asyncio.create_task(self.read())

    async def read(self):
        with contextlib.suppress(OSError, EOFError):
            while line := await self.reader.readline():
                verb, *words = line.decode().split()
                if verb == "PING":
                    self.writer.write(b"PONG\r\n")
                elif verb in ("MSG", "HMSG"):
                    data = await self.reader.readexactly(int(words[-1]) + 2)
                    if words[0] in SERVICES:
                        self.writer.write(b"PUB %b 1\r\n%b" % (words[2].encode(), data[-3:]))
                    elif answer := self.pending.pop(words[0], None):
                        # Only the server's "no responders" has headers.
                        settle(answer, ConnectionRefusedError() if verb == "HMSG" else None)
        for answer in self.pending.values():
            settle(answer, ConnectionResetError())

    async def serve(self, service):
        self.writer.write(f"SUB {service} 2\r\n".encode())

    async def request(self, service, data, timeout):
        if self.reading.done():
            raise ConnectionResetError
        reply_to = f"{self.inbox}.{next(self.numbers)}"
        answer = self.pending[reply_to] = asyncio.get_running_loop().create_future()
        self.writer.write(f"PUB {service} {reply_to} {len(data)}\r\n".encode() + data + b"\r\n")
        await asyncio.wait_for(answer, timeout)

    async def close(self):
        self.writer.close()


CLIENTS = {"tcp": TcpCaller, "jetway": JetwayClient, "nats": NatsClient}


def settle(future, error=None):
    if future.done():  # it has timed out
        return
    if error:
        future.set_exception(error)
    else:
        future.set_result(None)


async def read_line():
    return await asyncio.to_thread(sys.stdin.readline)


async def retry(attempt):
    """Repeats attempt() until it succeeds. tests/bench/wan limits how long the start may take."""
    while True:
        try:
            return await attempt()
        except FAILURES as error:
            print(f"not ready: {error!r}", file=sys.stderr)
            await asyncio.sleep(0.25)


async def serve(protocol, address):
    streamed = 0

    async def answer_requests(reader, writer):
        with contextlib.suppress(OSError, EOFError), contextlib.closing(writer):
            while True:
                size = int.from_bytes(await reader.readexactly(4), "big")
                writer.write((await reader.readexactly(size))[-1:])

    async def count_stream(reader, writer):
        nonlocal streamed
        with contextlib.suppress(OSError), contextlib.closing(writer):
            while chunk := await reader.read(CHUNK):
                streamed += len(chunk)

    await asyncio.start_server(answer_requests, "0.0.0.0", REQUEST_PORT, limit=CHUNK)
    await asyncio.start_server(count_stream, "0.0.0.0", STREAM_PORT, limit=CHUNK)
    clients = {} if protocol == "tcp" else {service: CLIENTS[protocol]() for service in SERVICES}
    for service, client in clients.items():
        await retry(functools.partial(client.connect, address))
        await client.serve(service)
    print("ready", flush=True)
    while await read_line():
        print(streamed, flush=True)


async def open_caller(protocol, address, service):
    """Returns request(data, timeout) of a new client, once the service has answered it."""
    async def attempt():
        client = CLIENTS[protocol]()
        await client.connect(address)
        try:
            await client.request(service, b"?", PROBE_TIMEOUT)
        except FAILURES:
            await client.close()
            raise
        return functools.partial(client.request, service)
    return await retry(attempt)


def count_error(what, error):
    errors[f"{what}: {getattr(error, 'code', type(error).__name__)}"] += 1


async def probe(name, request, size, seconds):
    """Sends on a fixed schedule, without waiting for answers. Returns the time that each one took."""
    async def timed(delay):
        await asyncio.sleep(delay)
        began = time.monotonic()
        try:
            await request(bytes(size), PROBE_TIMEOUT)
        except FAILURES as error:
            count_error(name, error)
            return None
        return time.monotonic() - began
    count = max(1, round(seconds / PROBE_INTERVAL))
    return await asyncio.gather(*(timed(number * PROBE_INTERVAL) for number in range(count)))


class Bulk:
    """The load that fills the link. Its methods run until they are cancelled."""

    def __init__(self):
        self.answered_bytes = 0

    async def stream(self, host):
        """A stream that breaks is not opened again."""
        chunk = os.urandom(CHUNK)
        try:
            _, writer = await asyncio.open_connection(host, STREAM_PORT)
            while True:
                writer.write(chunk)
                await writer.drain()
                await asyncio.sleep(0)  # drain() doesn't yield while the socket has room
        except OSError as error:
            count_error("bulk stream", error)

    async def messages(self, request, size, window, timeout):
        """Keeps `window` messages unanswered."""
        data = os.urandom(size)

        async def send_in_turn():
            while True:
                try:
                    await request(data, timeout)
                    self.answered_bytes += size
                except FAILURES as error:
                    count_error("bulk messages", error)
                    await asyncio.sleep(PROBE_INTERVAL)
        await asyncio.gather(*(send_in_turn() for _ in range(window)))


async def call(protocol, address, measurement, seconds, window):
    seconds, bulk = float(seconds), Bulk()
    probes = {"requests": (await open_caller(protocol, address, "small"), REQUEST_SIZE)}
    if measurement == "stream":
        host = "127.0.0.1" if protocol == "jetway" else address
        probes["keystrokes"] = (await open_caller("tcp", host, "small"), 1)
        load = functools.partial(bulk.stream, host)
    elif measurement != "idle":
        size, window = (MESSAGE_SIZE, int(window)) if measurement == "messages" else (LARGE_SIZE, 1)
        request = await open_caller(protocol, address, "bulk")
        load = functools.partial(bulk.messages, request, size, window, seconds + PROBE_TIMEOUT)
    print("ready", flush=True)
    await read_line()
    if measurement == "idle":
        await asyncio.sleep(seconds)
        print("{}", flush=True)
    else:
        loading = asyncio.create_task(load())
        probing = asyncio.gather(*(probe(name, *how, seconds) for name, how in probes.items()))
        await asyncio.sleep(seconds)
        result = {"bytes": bulk.answered_bytes, "errors": errors}
        times = await probing  # the load goes on, so that the last probes meet it, too
        loading.cancel()
        print(json.dumps({**result, **{name: times[number] for number, name in enumerate(probes)}}), flush=True)
    await read_line()


if __name__ == "__main__":
    asyncio.run({"serve": serve, "call": call}[sys.argv[1]](*sys.argv[2:]))
