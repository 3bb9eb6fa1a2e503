"""Ordinary values are sent, and a client is tied to no process, loop, thread or address."""

import asyncio
import contextvars
import dataclasses
import datetime
import decimal
import enum
import gc
import os
import socket
import threading
import uuid
from unittest import mock

import test_clients
from jetway import Envelope, blocking, dialling, testing
from tests.fixtures.harness import BINARY, until


class Colour(enum.Enum):
    RED = "red"


@dataclasses.dataclass
class Order:
    colour: Colour
    price: decimal.Decimal
    day: datetime.date
    key: uuid.UUID


class Anywhere(test_clients.TestCase):
    def test_ordinary_values_go_as_in_json(self):
        order = Order(Colour.RED, decimal.Decimal("1.10"), datetime.date(2027, 1, 2), uuid.UUID(int=1))
        plain = {"colour": "red", "price": "1.10", "day": "2027-01-02", "key": str(order.key)}
        with self.client(blocking.Client) as client:
            client.serve("orders", lambda _: order)
            self.assertEqual(client.request("echo", [order]).data, [plain])
            self.assertEqual(client.request("orders").data, plain)
            for value in 2**64, "\ud800", object():
                self.assertRaises(TypeError, client.request, "echo", value)
                self.assertRaises(TypeError, client.send_many, "echo", [value])

    def test_a_map_sends_a_datetime_as_a_request_does(self):
        moment = datetime.datetime(2027, 1, 2)
        moments = [moment, moment.replace(tzinfo=datetime.timezone.utc)]
        with self.client(blocking.Client) as client:
            client.serve("same", lambda request: request.data)
            self.assertEqual(list(client.map("same", moments)), client.request("same", moments).data)

    def test_a_client_in_a_module_follows_the_routers_of_tests(self):
        with mock.patch.dict(os.environ, JETWAY_SOCKET=str(self.router.socket)):
            client = blocking.Client(timeout=test_clients.TIMEOUT)
        with client:
            for _ in range(2):
                with testing.router(str(BINARY)):
                    self.assertEqual(client.request("echo", 1).source, "echo@test")
                until(lambda: not client.address)

    def test_a_test_can_make_an_envelope(self):
        self.assertEqual(Envelope(data=1, call_id="a").call_id, "a")

    def test_a_dropped_client_ends_its_thread_and_one_that_serves_does_not(self):
        self.client(blocking.Client).serve("kept", lambda _: 1)
        before = set(threading.enumerate())
        self.assertEqual(self.client(blocking.Client).request("echo", 1).data, 1)
        gc.collect()
        until(lambda: set(threading.enumerate()) <= before, 20, "the end of the thread")
        with self.client(blocking.Client) as client:
            self.assertEqual(client.request("kept").data, 1)

    @test_clients.on_a_loop
    async def test_each_callback_has_its_own_context_and_survives_a_cancelled_child(self):
        variable, seen = contextvars.ContextVar("variable", default=None), asyncio.Queue()

        async def callback(message):
            seen.put_nowait(variable.get())
            variable.set(message.data)
            child = asyncio.ensure_future(asyncio.Event().wait())
            child.cancel()
            await child
        async with self.client() as client:
            await client.subscribe("news", callback)
            for number in range(3):
                await client.publish("news", number)
                self.assertIsNone(await seen.get())

    @test_clients.on_a_loop
    async def test_an_address_that_is_silent_holds_up_no_other(self):
        with socket.create_server(("127.0.0.1", 0), backlog=0) as full, socket.create_server(("127.0.0.1", 0)) as open:
            with socket.create_connection(full.getsockname()):  # the next one gets no answer
                found = [(socket.AF_INET, socket.SOCK_STREAM, 0, "", one.getsockname()) for one in (full, open)]
                with mock.patch.object(socket, "getaddrinfo", return_value=found):
                    with await dialling.connect("two.example", 1) as connection:
                        self.assertEqual(connection.getpeername(), open.getsockname())
