"""The floods of test_backlog.py with Python's send_many(). JETWAY_LONG=1 runs all combinations."""

import asyncio
import itertools
import os

from tests.fixtures.backlog.flood import FloodMesh, FloodTestCase, Sender
from tests.fixtures.backlog.stages import STAGES


class BlockingSender(Sender):
    message_size = 96 << 10
    batch_size = 5

    def batches(self):
        while numbers := range(self.sent, min(self.sent + self.batch_size, self.total)):
            yield map(self.message, numbers)
            self.sent += len(numbers)

    def run(self):
        for batch in self.batches():
            self.client.send_many("stage", batch)


class AsyncioSender(BlockingSender):
    """Uses the asyncio client inside the blocking one, so that the accounts are those of one connection."""

    def run(self):
        async def send_all(client):
            client.engine().lending = None  # no other thread may borrow its socket
            for batch in self.batches():
                await client.send_many("stage", batch)

        self.client._start()
        asyncio.run_coroutine_threadsafe(send_all(self.client._client), self.client._loop).result()


SENDERS = {"blocking": BlockingSender, "asyncio": AsyncioSender}
ALL = itertools.product(SENDERS, ("slow", "forwarding"), ("none", "restart", "own_restart", "close", "sigterm"))


class Batches(FloodTestCase):
    def check(self, library, handler, event):
        self.sender_class, self.restarts_sender = SENDERS[library], event == "own_restart"
        self.flood(FloodMesh(self.world), STAGES[library], handler, event.removeprefix("own_"))

    def cause(self, event):
        if self.restarts_sender:
            self.mesh.restart("sender")
        else:
            super().cause(event)


for combination in ALL if os.environ.get("JETWAY_LONG") else [("blocking", "slow", "own_restart")]:
    setattr(Batches, "_".join(("test", *combination)), lambda self, words=combination: self.check(*words))
