"""Sends numbered requests from every machine to services on every machine, and records the result of each.

An Asker uses the Python library at one router. It sends to its destinations at a steady rate, and doesn't wait for
answers. Every request ends as one of these:

    answered     also records how many answers came, and which were marked POSSIBLE_DUPLICATE
    refused      an error came back; records its code
    unanswered   nothing came back. `broke` is set if the asker's own connection ended before an answer
"""

import asyncio
import collections
import functools
import itertools
import struct
import threading
import time
from dataclasses import dataclass, field


from jetway import Client

TIMEOUT = 60  # seconds: outlasts every fault
LATE = 0.25  # seconds: a later answer counts as a disturbance, like a refusal


@dataclass
class Request:
    asker: str           # machine
    destination: str
    id: int
    due: float           # time.monotonic(), like all times here
    address: str = ""    # the address of the asker's connection
    answers: list = field(default_factory=list)  # (time, True if the request or the answer was marked)
    refused: str = ""    # the error code
    settled: float = 0.0  # when the first answer or refusal came
    broke: float = 0.0   # when the asker's connection ended, if nothing had come back

    @property
    def outcome(self):
        if self.answers:
            return "answered"
        if self.refused:
            return "refused"
        return "unanswered"

    @property
    def repeated(self):
        return max(0, len(self.answers) - 1)

    def disturbed_until(self):
        """The last time when this request was still in trouble, or None if it was answered in time."""
        if self.outcome == "unanswered":
            return self.due
        if self.outcome == "refused" or self.settled - self.due > LATE:
            return self.settled
        return None


class Asker(threading.Thread):
    def __init__(self, machine, path, destinations, rate):
        super().__init__(daemon=True, name=f"asker-{machine}")
        self.machine, self.path, self.destinations = machine, path, list(destinations)
        self.interval = 1 / rate
        self.requests = []       # ordered by due time; requests are only appended
        self._known = {}         # by id
        self._ending = threading.Event()

    def stop(self):
        self._ending.set()
        self.join(10)

    def run(self):
        asyncio.run(self._keep_asking())

    async def _keep_asking(self):
        client = Client(str(self.path))
        engine = client.engine()
        core = engine.core  # for the ids, and for repeated answers, which the library hides
        core._unexpected = lambda envelope, _: self._take(envelope)
        # In each interval, every destination gets one request.
        step, due = self.interval / len(self.destinations), time.monotonic()
        for destination in itertools.cycle(self.destinations):
            await asyncio.sleep(due - time.monotonic())
            if self._ending.is_set():
                break
            now, waiter = time.monotonic(), asyncio.get_running_loop().create_future()
            payload = struct.pack(">QQ", len(self.requests) + 1, time.monotonic_ns())  # format: tests/system/faults/numbered.h
            call = core.request(destination, payload, None, now, now + TIMEOUT, waiter)
            self._known[call.number] = request = Request(self.machine, destination, call.number, due, client.address)
            self.requests.append(request)
            ending = asyncio.create_task(client._end(engine, call, waiter))
            ending.add_done_callback(functools.partial(self._end, call))
            # If this process was delayed, that is not the routers' fault.
            due = now if now - due > 1 else due + step
        await client.close()

    def _end(self, call, task):
        error = None if task.cancelled() else task.exception()
        if call.result is not None:
            self._take(call.result)
        elif error and error.code == "link-lost":
            self._known[call.number].broke = time.monotonic()

    def _take(self, envelope):
        if request := self._known.get(envelope.in_reply_to):
            now = time.monotonic()
            request.settled = request.settled or now
            if envelope.error:
                request.refused = request.refused or envelope.error.code
            else:
                request.answers.append((now, envelope.duplicate or bool(envelope.data)))


class Load:
    """Askers on several machines, with questions about all their requests."""

    def __init__(self, sockets, destinations, rate):
        self.askers = [Asker(machine, path, destinations, rate) for machine, path in sockets.items()]
        for asker in self.askers:
            asker.start()

    def stop(self):
        for asker in self.askers:
            asker.stop()

    def requests(self, since, until):
        """The requests that were due between these times."""
        found = []
        for asker in self.askers:
            for index in range(len(asker.requests) - 1, -1, -1):
                request = asker.requests[index]
                if request.due < since:
                    break
                if request.due <= until:
                    found.append(request)
        return found

    def undisturbed(self, seconds, but=()):
        """True if all requests of the last `seconds` were answered in time. Ignores
        the newest, which still have time."""
        now = time.monotonic()
        found = [request for request in self.requests(now - seconds - LATE, now - LATE)
                 if request.destination not in but and request.asker not in but]
        return bool(found) and all(request.disturbed_until() is None for request in found)

    def troubles(self, seconds):
        """Counts the requests of the last `seconds` that were not answered in time, by
        asker, destination and outcome."""
        now = time.monotonic()
        return collections.Counter((request.asker, request.destination, request.refused or request.outcome)
                                   for request in self.requests(now - seconds - LATE, now - LATE)
                                   if request.disturbed_until() is not None)

    def settled(self, since, until):
        return all(request.outcome != "unanswered" or request.broke for request in self.requests(since, until))
