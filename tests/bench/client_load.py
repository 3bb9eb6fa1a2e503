"""The Python askers and services of tests/bench/clients: client_load.py SYSTEM ADDRESS ask|serve

Redis uses publish and subscribe. ZeroMQ uses DEALER sockets and its proxy. There, a message begins with the number of
its request, or with ONE_WAY.
"""

import asyncio
import itertools
import json
import sys
import time

import benchlib  # noqa: F401  (makes the client importable)
import jetway.blocking
import redis.asyncio
import zmq.asyncio

SYSTEM, ADDRESS, ROLE = sys.argv[1:]
OTHER = "ask" if ROLE == "serve" else "serve"
DATA, ONE_WAY = b"x" * 100, bytes(8)
SECONDS, BURST = 0.3, 1000


def dealer(context):
    socket = context.socket(zmq.DEALER)
    socket.connect(f"ipc://{ADDRESS}.{ROLE}")
    return socket.send, socket.recv


def connect_blocking():
    """Returns the functions that send a request, and a message without an answer. A service never returns."""
    if SYSTEM.startswith("jetway"):
        client = jetway.blocking.Client(ADDRESS, timeout=60)
        if ROLE == "serve":
            client.serve(SYSTEM, lambda envelope: envelope.data)
            print("ready", flush=True)
            sys.exit(client.run())
        return lambda: client.request(SYSTEM, DATA), lambda: client.send(SYSTEM, DATA)
    if SYSTEM.startswith("zmq"):
        send, receive = dealer(zmq.Context.instance())
    else:
        server = redis.Redis(unix_socket_path=ADDRESS)
        channel = server.pubsub()
        channel.subscribe(SYSTEM + ROLE)
        send, receive = lambda message: server.publish(SYSTEM + OTHER, message), lambda: channel.parse_response()[2]
        receive()  # the subscription
    if ROLE == "serve":
        print("ready", flush=True)
        while True:
            if not (message := receive()).startswith(ONE_WAY):
                send(message)
    return lambda: (send(DATA), receive()), lambda: send(ONE_WAY + DATA)


async def connect():
    """The same for asyncio."""
    if SYSTEM == "jetway":
        client = jetway.Client(ADDRESS, timeout=60)
        if ROLE == "serve":
            async def echo(envelope):
                return envelope.data
            await client.serve(SYSTEM, echo)
            print("ready", flush=True)
            sys.exit(await client.run())
        return lambda: client.request(SYSTEM, DATA), lambda: client.send(SYSTEM, DATA)
    if SYSTEM == "zmq":
        send, receive = dealer(zmq.asyncio.Context.instance())
    else:
        server = redis.asyncio.Redis(unix_socket_path=ADDRESS)
        channel = server.pubsub()
        await channel.subscribe(SYSTEM + ROLE)

        def send(message):
            return server.publish(SYSTEM + OTHER, message)

        async def receive():
            return (await channel.parse_response())[2]
        await receive()
    if ROLE == "serve":
        print("ready", flush=True)
        while True:
            if not (message := await receive()).startswith(ONE_WAY):
                await send(message)
    waiting, numbers = {}, itertools.count(1)

    async def take_answers():
        while True:
            message = await receive()
            waiting.pop(message[:8]).set_result(message)

    async def request(_reader=asyncio.create_task(take_answers())):
        number = next(numbers).to_bytes(8, "big")
        waiting[number] = answer = asyncio.get_running_loop().create_future()
        await send(number + DATA)
        return await answer
    return request, lambda: send(ONE_WAY + DATA)


def steps(rates, load, size):
    """Yields until the time is up, and then notes the rate. Each step has `size` messages."""
    began, count = time.perf_counter(), 0
    while (took := time.perf_counter() - began) < SECONDS or not count:
        yield
        count += size
    rates[load] = count / took


def measure_blocking():
    request, send = connect_blocking()
    request()
    rates = {}
    for _ in steps(rates, "one after another", 1):
        request()
    for _ in steps(rates, "one way", BURST):
        for _ in range(BURST):
            send()
        request()  # when this is answered, everything before it has arrived
    return rates


async def measure():
    request, send = await connect()

    def hundred():
        return asyncio.gather(*(request() for _ in range(100)))
    await hundred()
    rates = {}
    for _ in steps(rates, "one after another", 1):
        await request()
    for _ in steps(rates, "100 at once", 100):
        await hundred()
    for _ in steps(rates, "one way", BURST):
        for _ in range(BURST):
            await send()
        await request()
    return rates


print(json.dumps(measure_blocking() if SYSTEM.endswith("-blocking") else asyncio.run(measure())))
