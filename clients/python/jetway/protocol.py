"""The client's side of Jetway's protocol, without any I/O.

`Core` is told what happened and when. It answers with bytes to write, with events, and with the time at which it
wants to be called again. `jetway.engine` runs it on asyncio; any other loop can do the same:

    core.connected(now)                    # a stream to the router is open
    core.received(data, now)               # bytes came
    core.tick(now)                         # the time `core.due` has come
    pause = core.lost("why", now)          # the stream has ended: open another one after so many seconds

After each call: write what `core.take(now)` returns, say `core.written()` when the operating system has it, and
handle `core.events`. Times are seconds of any clock that never goes back.
"""

from __future__ import annotations

import heapq
import itertools
import random
from collections import OrderedDict
from typing import Any, Callable, Dict, List, NamedTuple, Optional, Sequence, Tuple, Union

import msgpack

from . import trace
from .messages import (ATTACH, CANCEL, DETACH, ENVELOPE, GOODBYE, HEADER, HELLO, HOLD, MAX_FRAME, PING, PONG, RESUME,
                       AFTER_LENGTH, Envelope, Frame, FrameReader, JetwayError, Reply, UnreadableData, cancellation_of,
                       frame, read_envelope, trace_of, unpack)
from .records import ANSWER, GATHER, REQUEST, SEND, SERVE, Call, Job, Service, answer_fields, wants_answer

__all__ = ["Call", "Connected", "Core", "Envelope", "Frame", "FrameReader", "GiveUp", "HangUp", "JetwayError", "Job",
           "Cancelled", "Note", "Problem", "Reply", "frame", "read_envelope", "unpack"]

GREETING = 5.0              # seconds for the router's HELLO
SILENCE_ASKS = 5.0          # over a network: PING after so many seconds of silence, and
SILENCE_ENDS = 15.0         # drop the connection after these
SETTLED = 5.0               # a connection that has lived so long was good: the next attempt is at once
FIRST_PAUSE = 0.1           # between later attempts; doubled each time
LONGEST_PAUSE = 1.0
LONGEST_NETWORK_PAUSE = 5.0

ANSWER_WAITS = 30.0         # seconds that an answer waits for a held asker, or for the router
MOST_ANSWERS = 8 << 20      # bytes of answers that wait
INBOX_FULL = 8 << 20        # bytes that wait for handlers: then the client stops reading
INBOX_MOST = 32 << 20       # then it refuses
SIGN_OF_LIFE = 1.0          # while the client doesn't read, it sends an unasked PONG so often
LONG_WAIT = 5.0             # an envelope that waited so long for its handler is logged
NO_ROUTER_AGAIN = 60.0      # while there is no router, the log says so this often
LONG_WORK = 60.0            # and so is a handler that works so long
LAST_WORDS = 2.0            # seconds that the router has at least to read everything, and to close
BATCH = 256 << 10           # take() returns about so many bytes

NIL = b"\xc0"
DATA_KEY = b"\xa4data"

# The router is there, or soon will be: calls go on waiting. Any other GOODBYE in place of a HELLO is a refusal.
PASSING = ("shutdown", "overloaded", "silent", "hello-timeout")


class Connected(NamedTuple):
    """An event: the router has greeted, and this is the connection's address."""
    address: str


class HangUp(NamedTuple):
    """An event: end the stream at once, and call Core.lost() with this reason."""
    reason: str


class GiveUp(NamedTuple):
    """An event: the drain is over, and this handler still runs. Its envelope has been answered."""
    job: Job


class Cancelled(NamedTuple):
    """An event: the caller has cancelled, and this handler still runs. finish() must follow as usual."""
    job: Job


class Problem(NamedTuple):
    """An event: an error that no call waits for."""
    error: JetwayError


class Note(NamedTuple):
    """An event for the log. Those of one `kind` say the same."""
    level: str
    kind: str
    text: str


Event = Union[Call, Job, Connected, HangUp, GiveUp, Cancelled, Problem, Note]


def checked_headers(headers: Dict[str, str]) -> Dict[str, str]:
    if not all(isinstance(text, str) for text in (*headers, *headers.values())):
        raise TypeError("the names and values of headers must be strings")
    return headers


class Core:
    """A client of one router. It lives through any number of connections.

    It promises that each call ends by its deadline, that nothing is written twice, and that what goes to one
    destination keeps its order. It leaves to others to open streams, to run handlers, and to log.
    """

    def __init__(self, token: str = "", network: bool = False) -> None:
        self.address = ""               # the connection's own address, while there is one
        self.closed = False
        self.events: List[Event] = []
        self._token, self._network = token, network
        self._pack: Callable[[Any], bytes] = msgpack.Packer(datetime=True).pack
        # Not from 1: an id of an earlier program with the same address must not look like one of ours.
        self._first = random.randrange(1 << 24, 1 << 31)
        self._numbers = itertools.count(self._first)
        self._timers: List[Tuple[float, int, Callable[[Any, float], None], Any]] = []

        self._machine = ""
        self._has_calls = False         # the router takes CANCEL and `concurrency`
        self._max_frame = MAX_FRAME
        self._reader = FrameReader()
        self._connection = 0            # counts connections
        self._streaming = False         # there is a stream
        self._heard = 0.0               # when something came last
        self._greeted_at = 0.0
        self._attempts = 0              # to connect, since a connection was good
        self._why = "not connected yet"
        self._said_no: Optional[JetwayError] = None  # on this connection, in place of a HELLO
        self._refusal: Optional[JetwayError] = None  # the same, on the one before
        self._next_word = 0.0           # when the log may say again that there is no router

        self._control: List[bytes] = []  # frames that go first
        self._ready: OrderedDict[int, Call] = OrderedDict()  # to be written next
        self._held: Dict[str, OrderedDict[int, Call]] = {}   # by destination: the router has put it on HOLD
        self._writing: List[Call] = []  # taken last, and not yet with the operating system
        self._asked: Dict[int, Call] = {}  # written requests that wait for their answer
        self._calls = 0                 # open calls of the program
        self._answers = 0               # bytes of answers that wait to be written

        self._services: Dict[str, Service] = {}
        self._attaching: Dict[bytes, Service] = {}  # by the PING that follows the ATTACH
        self._inbox = 0                 # bytes that wait for handlers
        self._working = 0               # handlers at work
        self._reading = True
        self._watching = False          # a timer for _watch() is set

        self._draining = False
        self._detached = b""            # the PING that follows the DETACHs
        self._drain_ends = 0.0
        self._out_of_time = False
        self._goodbye = ""              # "", "due", or "taken"

    # What the program wants.

    def request(self, destination: str, data: Any, headers: Optional[Dict[str, str]], now: float, deadline: float,
                waiter: Any = None, gather: bool = False, ticket: str = "") -> Call:
        """Asks. The result is the answer's envelope, or with `gather` the list of all that came by the deadline."""
        number = next(self._numbers)
        fields: Dict[str, Any] = {"destination": destination, "id": number}
        if ticket:
            fields["stream"] = ticket
        if headers:
            fields["headers"] = checked_headers(headers)
        return self._begin(Call(GATHER if gather else REQUEST, number, destination, fields, self._pack(data), deadline,
                                waiter))

    def send(self, destination: str, data: Any, reply_to: Optional[str], id: Any, headers: Optional[Dict[str, str]],
             now: float, deadline: float, waiter: Any = None) -> Call:
        """Sends one way. The call ends when the operating system has the bytes."""
        fields: Dict[str, Any] = {"destination": destination}
        if reply_to:
            fields["replyTo"] = reply_to
        if id is not None:
            fields["id"] = id
        if headers:
            fields["headers"] = checked_headers(headers)
        self._pack(fields)  # raises an error now and not when it is written
        return self._begin(Call(SEND, next(self._numbers), destination, fields, self._pack(data), deadline, waiter))

    def serve(self, name: str, handler: Any, entry: Dict[str, Any], concurrency: int, deadline: float,
              waiter: Any = None) -> Call:
        """Attaches a name. The call ends when the router has it."""
        if name in self._services:
            raise ValueError(f"this client serves {name} already: use another name, or another client")
        self._pack(entry)
        call = Call(SERVE, next(self._numbers), name, {}, b"", deadline, waiter)
        if not self._may_begin(call):
            return call
        self._services[name] = service = Service(name, {"name": name, **entry}, concurrency, handler, call)
        if self.address:
            self._attach(service)
        return call

    def wait_for_router(self, deadline: float, waiter: Any = None) -> Call:
        """A call that sends nothing, and ends when there is a connection."""
        return self._begin(Call(SEND, next(self._numbers), "", {}, b"", deadline, waiter))

    def cancel(self, call: Call) -> None:
        """Nobody waits for this call any more. If it isn't being written yet, it never will be."""
        if call.number in self._asked:
            self.cancel_handler(call)
        self.forget(call)

    def cancel_handler(self, call: Call) -> None:
        """Tells whoever works on a request that was written."""
        if self._has_calls and self.address and not self._goodbye:
            self._control.append(frame(CANCEL, self._pack({"destination": call.destination, "id": call.number})))

    def forget(self, call: Call) -> None:
        """The same as cancel(), but its handler goes on."""
        if call.open:
            self._forget(call)
            self._end(call)

    def finish(self, job: Job, now: float, data: Any = None, error: Optional[JetwayError] = None) -> None:
        """A handler has ended."""
        service = job.service
        if job not in service.running:
            return  # it was given up
        del service.running[job]
        self._working -= 1
        self._answer(job.envelope, service, now, data, error)
        self._start(service, now)
        if self._draining:
            self._proceed(now)

    def close(self, now: float, timeout: float) -> None:
        """Detaches all names, handles what is here, and says GOODBYE. `closed` is True when all is over."""
        if self._draining or self.closed:
            return
        self._draining = True
        for service in list(self._services.values()):
            if service.call is not None:
                self._fail(service.call, "closed", "the client was closed")
        if self.address and self._services:
            for service in self._services.values():
                self._control.append(frame(DETACH, self._pack({"services": [service.name]})))
            self._detached = self._ping()
        self._drain_ends = now + timeout
        self._at(self._drain_ends, self._end_of_drain, None)
        self._proceed(now)

    def hurry(self, now: float) -> None:
        """Ends the drain without another word than GOODBYE."""
        self._out_of_time = True
        self._detached = b""
        for service in self._services.values():
            self.events += map(GiveUp, service.running)
            self._working -= len(service.running)
            service.running.clear()
            service.waiting.clear()
        for queue in (self._ready, *self._held.values()):
            for call in list(queue.values()):
                self._fail(call, "closed", "the client was closed")
        self._proceed(now)

    # For a thread that uses the stream itself: see `jetway.lease`.

    @property
    def is_idle(self) -> bool:
        """It is connected, and nothing is under way in either direction."""
        busy = (self._calls or self._working or self._inbox or self._control or self._ready or self._held or
                self._writing or self._attaching or self._draining)
        return bool(self.address) and self._streaming and not busy and self._reader.is_between_frames

    @property
    def services(self) -> List[Service]:
        return list(self._services.values())

    @property
    def max_frame(self) -> int:
        return self._max_frame

    def next_number(self) -> int:
        return next(self._numbers)

    def address_of(self, service: Service) -> str:
        return f"{service.name}@{self._machine}"

    def is_plain_job(self, envelope: Envelope, service: Service, now: float) -> bool:
        """Whether received() would do nothing with this envelope but start the handler."""
        deadline = cancellation_of(envelope).deadline
        return (envelope.destination != self.address and envelope.error is None and not hasattr(envelope, "_ticket")
                and (deadline is None or deadline > now) and self._service_of(envelope.destination) is service)

    def adopt_call(self, call: Call) -> None:
        """As if take() had returned this call."""
        self._calls += 1
        self._at(call.deadline, self._expired, call)
        if call.kind is REQUEST:
            self._asked[call.number] = call
        self._writing.append(call)

    def adopt_job(self, service: Service, envelope: Envelope, began: float) -> Job:
        """Its handler runs already. finish() must follow as usual."""
        job = Job(service, envelope, 0, began)
        service.running[job] = None
        self._working += 1
        self._start_watching(began)
        return job

    # What happens to the stream.

    def connected(self, now: float, services: Sequence[Any] = ()) -> None:
        self._connection += 1
        self._streaming = True
        self._reader = FrameReader()
        self._heard = now
        hello: Dict[str, Any] = {"protocol": [1], "role": "service", "services": list(services), "calls": True}
        if self._token:
            hello["token"] = self._token
        self._control = [frame(HELLO, self._pack(hello))]
        self._at(now + GREETING, self._no_greeting, self._connection)

    def received(self, data: bytes, now: float) -> None:
        self._heard = now
        if not self._streaming:
            return
        try:
            for kind, flags, _, body in self._reader.read(data):
                if kind == ENVELOPE and self.address:
                    self._envelope(body, flags, now)
                elif kind == PING:
                    self._control.append(frame(PONG, body))
                elif kind == PONG:
                    self._pong(body)
                elif kind == HELLO and not self.address:
                    self._greeted(unpack(body), now)
                elif kind == HOLD:
                    self._hold(unpack(body)["destination"])
                elif kind == RESUME:
                    self._resume(unpack(body)["destination"])
                elif kind == CANCEL:
                    self._cancelled(unpack(body), now)
                elif kind == GOODBYE:
                    self._dismissed(unpack(body))
                    return
                # Other kinds are skipped. Later versions may add some.
        except (JetwayError, ValueError, TypeError, KeyError, AttributeError) as error:
            self._hang_up(f"what came is not Jetway's protocol ({error}). Is the address right?")
        if self._draining:
            self._proceed(now)

    def lost(self, reason: str, now: float, unsent: bool = False) -> float:
        """The stream has ended, or could not be opened. Returns after how many seconds to try again.

        `unsent` says that nothing was sent of what take() returned last, so that it can go to the next connection.
        """
        greeted, self.address = bool(self.address), ""
        self._streaming = False
        self._connection += 1
        self._why = reason
        self._control = []
        self._detached = b""
        self._attaching.clear()
        for service in self._services.values():
            service.attached = False
        waiting = [*self._ready.values(), *(call for queue in self._held.values() for call in queue.values())]
        if unsent:
            for call in self._writing:
                if call.open:
                    self._asked.pop(call.number, None)
                    waiting.append(call)
                    self._answers += len(call.data) if call.kind is ANSWER else 0
            self._writing = []
        for call in [*self._asked.values(), *self._writing]:
            if call.open and call.kind is not ANSWER:
                self._fail(call, "link-lost", f"the connection to the router broke: {reason}. "
                                              f"{call.destination} may have got this, or not")
        self._asked.clear()
        self._writing = []
        self._held.clear()
        self._ready = OrderedDict((call.number, call) for call in sorted(waiting, key=lambda call: call.number))
        for call in waiting:
            call.queue = self._ready
        if self._goodbye:
            self._close()
        elif self._draining:
            self._proceed(now)
        self._refusal, self._said_no = self._said_no, None
        if self._refusal is not None:
            for call in [*waiting, *(service.call for service in self._services.values() if service.call)]:
                if call.kind is not ANSWER:
                    self._fail(call, self._refusal.code, self._refusal.message)
        if greeted and self._goodbye != "taken":
            self._note("warning", "lost", f"the connection to the router broke: {reason}")
        elif not greeted and now >= self._next_word:
            self._next_word = now + NO_ROUTER_AGAIN
            self._note("warning", "no-router", f"{reason}. Trying again until it works")
        if greeted and now - self._greeted_at >= SETTLED:
            self._attempts = 0
        self._attempts += 1
        if self._attempts == 1:
            return 0.0
        longest = LONGEST_NETWORK_PAUSE if self._network else LONGEST_PAUSE
        return min(longest, FIRST_PAUSE * 2.0 ** min(self._attempts - 2, 10)) * random.uniform(0.8, 1.2)

    def take(self, now: float) -> bytes:
        """The next bytes to write. Don't ask for more before written()."""
        if self._goodbye == "taken" or not (self._control or self._ready or self._goodbye):
            return b""
        parts, self._control = self._control, []
        if self.address:
            size = 0
            while self._ready and size < BATCH:
                call = self._ready.popitem(last=False)[1]
                call.queue = None
                size += self._write(call, parts, now)
            if self._goodbye == "due" and not self._ready:
                self._goodbye = "taken"
                parts.append(frame(GOODBYE, self._pack({"code": "shutdown", "message": "the client ends"})))
        return parts[0] if len(parts) == 1 else b"".join(parts)

    def written(self, now: float) -> None:
        """The operating system has all that take() returned."""
        if self._writing:
            writing, self._writing = self._writing, []
            for call in writing:
                if call.open and (call.kind is SEND or call.kind is ANSWER):
                    self._end(call)
            if self._inbox:
                for service in self._services.values():
                    self._start(service, now)
        if self._draining:
            self._proceed(now)

    # When to be called again, and what to do then.

    @property
    def due(self) -> Optional[float]:
        """When to call tick()."""
        timers = self._timers
        while timers and type(timers[0][3]) is Call and not timers[0][3].open:
            heapq.heappop(timers)
        return float(timers[0][0]) if timers else None

    def tick(self, now: float) -> None:
        while self._timers and self._timers[0][0] <= now:
            _, _, action, about = heapq.heappop(self._timers)
            action(about, now)
        if self._draining:
            self._proceed(now)

    @property
    def crowded(self) -> bool:
        """Several things are going on: what they write should be written together."""
        return self._calls + self._working > 1 or bool(self._ready)

    @property
    def has_goodbye_due(self) -> bool:
        return self._goodbye == "due"

    @property
    def finished(self) -> bool:
        """take() has returned GOODBYE: close the sending half of the stream, and read the rest."""
        return self._goodbye == "taken"

    def reads(self, now: float) -> bool:
        """Whether to read from the stream. While too much waits for handlers, the router shall hold the senders."""
        full = self._inbox > (INBOX_FULL if self._reading else INBOX_FULL // 2)
        # A handler that asks others would wait for an answer that nobody reads.
        reading = not full or self._calls > 0 or self._draining
        if self._reading and not reading:
            self._at(now + SIGN_OF_LIFE, self._sign_of_life, self._connection)
        self._reading = reading
        return reading

    def _at(self, when: float, action: Callable[[Any, float], None], about: Any) -> None:
        timers = self._timers
        if len(timers) > 1000 and len(timers) > 4 * self._calls:
            timers[:] = [timer for timer in timers if type(timer[3]) is not Call or timer[3].open]
            heapq.heapify(timers)
        heapq.heappush(timers, (when, next(self._numbers), action, about))

    # Calls.

    def _begin(self, call: Call) -> Call:
        if self._may_begin(call):
            queue = self._queue_for(call) if self._held else self._ready
            queue[call.number] = call
            call.queue = queue
        return call

    def _may_begin(self, call: Call) -> bool:
        self._calls += 1
        if self.closed or self._goodbye:
            self._fail(call, "closed", "the client was closed")
        elif self._refusal is not None and not self.address:
            self._fail(call, self._refusal.code, self._refusal.message)
        else:
            if call.deadline != float("inf"):
                self._at(call.deadline, self._expired, call)
            return True
        return False

    def _write(self, call: Call, parts: List[bytes], now: float) -> int:
        fields = call.fields
        if not fields:  # see wait_for_router()
            self._end(call)
            return 0
        if call.kind is ANSWER:
            self._answers -= len(call.data)
            service = call.waiter
            if service is not None and service.attached:  # else the router puts in this connection's address
                fields["source"] = self.address_of(service)
        elif call.kind is not SEND:
            fields["timeoutMs"] = max(1, int((call.deadline - now) * 1000))
        head = self._pack(fields)
        length = AFTER_LENGTH + len(head) + len(DATA_KEY) + len(call.data)
        if length > self._max_frame:
            self._too_large(call, length, now)
            return 0
        parts += (HEADER.pack(length, ENVELOPE, 0, 0, 0), bytes((head[0] + 1,)), head[1:], DATA_KEY, call.data)
        if call.kind is REQUEST or call.kind is GATHER:
            self._asked[call.number] = call
        self._writing.append(call)
        return length

    def _too_large(self, call: Call, length: int, now: float) -> None:
        message = f"the envelope has {length} bytes, and the router takes {self._max_frame}"
        if call.kind is ANSWER:
            self._end(call)
            self._note("warning", "answer", f"an answer to {call.destination} was dropped: {message}")
            if "error" not in call.fields:  # not `too-large`: that would say that nothing was done
                call.fields.pop("headers", None)
                call.fields.update({"headers": call.trace} if call.trace else {})
                self._queue_answer({**call.fields, "error": {"code": "failed", "message": message}}, NIL,
                                   call.waiter, now, call.trace)
            elif call.trace:  # the context itself may be too large
                del call.fields["headers"]
                self._queue_answer(call.fields, NIL, call.waiter, now, None)
        else:
            self._fail(call, "too-large", message)

    def _expired(self, call: Call, now: float) -> None:
        if not call.open:
            return
        waiting = call.queue is not None
        if call.kind is ANSWER:
            if waiting:
                self._forget(call)
                self._end(call)
                self._note("warning", "answer", f"an answer to {call.destination} was dropped: it takes nothing")
        elif not self.address and (waiting or call.kind is SERVE):
            self._fail(call, "no-router", self._why)
        elif waiting and "*" in self._held:
            self._fail(call, "no-router", "the router stops, and wasn't back in time")
        elif waiting:
            self._fail(call, "overloaded", f"{call.destination} takes nothing at the moment")
        elif call.kind is GATHER:
            self._forget(call)
            self._end(call)
        else:
            self._fail(call, "timeout", f"no answer from {call.destination} in time")

    def _fail(self, call: Call, code: str, message: str) -> None:
        if call.open:
            self._forget(call)
            call.error = JetwayError(code, message)
            self._end(call)

    def _forget(self, call: Call) -> None:
        """Takes a call out of wherever it waits."""
        if call.queue is not None:
            del call.queue[call.number]
            call.queue = None
            if call.kind is ANSWER:
                self._answers -= len(call.data)
        elif call.kind is SERVE:
            service = self._services.get(call.destination)
            if service is not None and service.call is call:
                service.call = None
                del self._services[call.destination]
                if self.address:
                    self._control.append(frame(DETACH, self._pack({"services": [service.name]})))
        else:
            self._asked.pop(call.number, None)

    def _end(self, call: Call) -> None:
        call.open = False
        call.data = b""
        if call.kind is not ANSWER:
            self._calls -= 1
            self.events.append(call)

    # Frames from the router.

    def _greeted(self, hello: Any, now: float) -> None:
        self._machine = hello.get("machineId", "")
        self._has_calls = hello.get("calls") is True
        self._max_frame = hello.get("limits", {}).get("maxFrame", MAX_FRAME)
        self._reader.max_frame = max(MAX_FRAME, self._max_frame)
        self.address = hello["address"]
        self._refusal = None
        self._greeted_at = now
        if not self._draining:
            for service in self._services.values():
                self._attach(service)
        if self._network:
            self._at(now + SILENCE_ASKS, self._silence, self._connection)
        self.events.append(Connected(self.address))

    def _no_greeting(self, connection: int, now: float) -> None:
        if connection == self._connection and not self.address:
            self._hang_up(f"it accepted the connection, and then said nothing for {GREETING:g} s")

    def _dismissed(self, goodbye: Any) -> None:
        error = JetwayError(str(goodbye.get("code", "")), str(goodbye.get("message", "")))
        if not self.address:
            self._said_no = None if error.code in PASSING else error
        self._hang_up(f"the router said goodbye: {error}")

    def _hang_up(self, reason: str) -> None:
        self._streaming = False
        self.events.append(HangUp(reason))

    def _silence(self, connection: int, now: float) -> None:
        if connection != self._connection:
            return
        if now - self._heard >= SILENCE_ENDS and self._reading:
            self._hang_up(f"nothing came from the router for {SILENCE_ENDS:g} s")
            return
        if now - self._heard >= SILENCE_ASKS:
            self._control.append(frame(PING, NIL))
        next_look = self._heard + SILENCE_ASKS
        self._at(next_look if next_look > now else now + SILENCE_ASKS, self._silence, connection)

    def _sign_of_life(self, connection: int, now: float) -> None:
        if connection == self._connection and not self._reading:
            self._control.append(frame(PONG, NIL))
            self._heard = now  # its frames wait unread
            self._at(now + SIGN_OF_LIFE, self._sign_of_life, connection)

    def _queue_for(self, call: Call) -> OrderedDict[int, Call]:
        """A router that stops holds `*`. It still takes answers."""
        usual = self._ready if call.kind is ANSWER else self._held.get("*", self._ready)
        return self._held.get(call.destination, usual)

    def _hold(self, destination: str) -> None:
        held = self._held.setdefault(destination, OrderedDict())
        for queue in (self._ready, self._held.get("*", self._ready)):
            for call in [call for call in queue.values() if self._queue_for(call) is held]:
                held[call.number] = queue.pop(call.number)
                call.queue = held

    def _resume(self, destination: str) -> None:
        for number, call in self._held.pop(destination, {}).items():
            call.queue = self._queue_for(call)
            call.queue[number] = call

    def _ping(self) -> bytes:
        value = self._pack(next(self._numbers))
        self._control.append(frame(PING, value))
        return value

    def _pong(self, value: bytes) -> None:
        service = self._attaching.pop(value, None)
        if service is not None:
            if self._services.get(service.name) is service:
                self._attached(service)
        elif value == self._detached:
            self._detached = b""

    # Names.

    def _attach(self, service: Service) -> None:
        """Each name has an ATTACH of its own, so that a refusal is about one name. It comes before the PONG."""
        service.refusal = None
        service.attached = True  # what follows the ATTACH can already use the name
        slots = {"concurrency": service.concurrency} if self._has_calls else {}
        self._control.append(frame(ATTACH, self._pack({"services": [{**service.entry, **slots}]})))
        self._attaching[self._ping()] = service

    def _attached(self, service: Service) -> None:
        call, service.call = service.call, None
        if service.refusal is None:
            if call is not None:
                self._end(call)
            return
        service.attached = False
        service.refusal.destination = service.name
        if call is None:  # it is attached again at the next connection
            self.events.append(Problem(service.refusal))
        else:
            del self._services[service.name]
            call.error = service.refusal
            self._end(call)

    def _service_of(self, destination: str) -> Optional[Service]:
        name = destination.partition("@")[0]
        if name.startswith("?"):
            return next((service for service in self._services.values()
                         if name[1:] in service.entry.get("capabilities", ())), None)
        if len(self._services) == 1:  # a rule of the router can send it envelopes for another name
            return next(iter(self._services.values()))
        return self._services.get(name)

    # Envelopes from the router.

    def _envelope(self, body: bytes, flags: int, now: float) -> None:
        try:
            envelope = read_envelope(body, flags, now)
        except UnreadableData as unreadable:
            envelope = unreadable.envelope
            refusal = JetwayError("bad-data", "the data can't be unpacked")
            if envelope.destination != self.address:
                self._answer(envelope, self._service_of(envelope.destination), now, None, refusal)
                return
            envelope.error = refusal
        if envelope.destination != self.address:
            self._deliver(envelope, len(body), now)
            return
        number = envelope.in_reply_to
        call = self._asked.get(number) if type(number) is int else None
        if call is None:
            self._unexpected(envelope, now)
        elif call.kind is GATHER and not (envelope.error and envelope.source.startswith("router@")):
            call.result.append(envelope)
        else:
            del self._asked[call.number]
            call.result, call.error = envelope, envelope.error
            self._end(call)

    def _unexpected(self, envelope: Envelope, now: float) -> None:
        """Something came to the connection's own address, and no call waits for it."""
        number, error = envelope.in_reply_to, envelope.error
        if type(number) is int and self._first <= number < next(self._numbers):
            return  # a late answer to a request
        if error is None:
            if number is None:
                self._answer(envelope, None, now, None, JetwayError("no-instance", "this address serves nothing"))
            return
        if number is None and error.code == "forbidden" and self._attaching and not error.destination:
            next(iter(self._attaching.values())).refusal = error
            return
        named = self._services.get(error.destination)
        if number is None and error.code == "forbidden" and named in self._attaching.values():
            assert named is not None
            named.refusal = error
            return
        self.events.append(Problem(error))

    def _deliver(self, envelope: Envelope, size: int, now: float) -> None:
        """Brings an envelope to the handler of its name."""
        if envelope.error is not None and envelope.in_reply_to is None and envelope.source.startswith("router@"):
            self.events.append(Problem(envelope.error))  # one of our answers came back: no handler knows of it
            return
        service = self._service_of(envelope.destination)
        if service is None:
            self._answer(envelope, None, now, None, JetwayError("no-instance", "the service has just ended"))
        elif self._inbox + size > INBOX_MOST:
            self._answer(envelope, service, now, None, JetwayError("overloaded", "too much waits for this service"))
        else:
            self._start_watching(now)
            service.waiting.append(Job(service, envelope, size, now))
            self._inbox += size
            self._start(service, now)

    def _start(self, service: Service, now: float) -> None:
        while service.waiting and len(service.running) < service.concurrency:
            if self._answers > MOST_ANSWERS and self._writing:
                return  # written() starts it
            job = service.waiting.popleft()
            self._inbox -= job.size
            deadline = cancellation_of(job.envelope).deadline
            if deadline is not None and deadline <= now:
                self._answer(job.envelope, service, now, None, JetwayError("timeout", "it expired before it started"))
                continue
            job.since = now
            service.running[job] = None
            self._working += 1
            self.events.append(job)

    def _cancelled(self, cancel: Any, now: float) -> None:
        request = (cancel["source"], cancel["id"])
        for service in self._services.values():
            for job in [job for job in (*service.waiting, *service.running)
                        if (job.envelope.source, job.envelope.id) == request]:
                cancellation_of(job.envelope).set()
                if job in service.running:
                    self.events.append(Cancelled(job))
                else:
                    service.waiting.remove(job)
                    self._inbox -= job.size
                    self._answer(job.envelope, service, now, None, JetwayError("cancelled", "it has not started"))

    def _answer(self, envelope: Envelope, service: Optional[Service], now: float, data: Any,
                error: Optional[JetwayError]) -> None:
        """Answers an envelope, if it wants an answer."""
        if not wants_answer(envelope):
            return
        fields = answer_fields(envelope)
        packed = NIL
        if error is None:
            try:
                if type(data) is Reply:
                    data, headers = data.data, checked_headers(dict(data.headers or {}))
                    self._pack(headers)
                    fields.update({"headers": trace.merged(headers, trace_of(envelope))} if headers else {})
                packed = self._pack(data)
            except Exception as problem:  # anything can be in `data`, and raise anything
                error = JetwayError("failed", type(problem).__name__)
                self._note("error", "answer", f"the answer of {service.name if service else 'a service'} "
                                              f"can't be packed: {type(problem).__name__}")
        if error is not None:
            fields["error"] = {"code": str(error.code), "message": str(error.message)}
            if error.at:
                fields["error"]["at"] = error.at
        self._queue_answer(fields, packed, service, now, trace_of(envelope))

    def _queue_answer(self, fields: Dict[str, Any], data: bytes, service: Optional[Service], now: float,
                      context: trace.Trace) -> None:
        call = Call(ANSWER, next(self._numbers), fields["destination"], fields, data, now + ANSWER_WAITS, service)
        call.trace = context
        queue = self._queue_for(call) if self._held else self._ready
        if self._answers + len(data) > MOST_ANSWERS and self._answers and (queue is not self._ready or
                                                                           not self.address):
            self._note("warning", "answer", f"an answer to {call.destination} was dropped: "
                                            "too many wait for somebody who takes nothing")
            return
        self._answers += len(data)
        self._at(call.deadline, self._expired, call)
        queue[call.number] = call
        call.queue = queue

    def _start_watching(self, now: float) -> None:
        if not self._watching:
            self._watching = True
            self._at(now + LONG_WAIT, self._watch, None)

    def _watch(self, _: None, now: float) -> None:
        """Notes what waits for a handler for long."""
        self._watching = False
        for service in self._services.values():
            if service.waiting and now - service.waiting[0].since >= LONG_WAIT:
                self._note("warning", f"busy {service.name}",
                           f"{service.name}: an envelope has waited {now - service.waiting[0].since:.0f} s for its "
                           f"handler, and {len(service.waiting)} wait in all. More `concurrency` may help")
            for job in service.running:
                if not job.noted and now - job.since >= LONG_WORK:
                    job.noted = True
                    self._note("warning", f"long {service.name}",
                               f"{service.name}: a handler has worked for {now - job.since:.0f} s, and still does")
            self._watching = self._watching or bool(service.waiting or service.running)
        if self._watching:
            self._at(now + LONG_WAIT, self._watch, None)

    def _note(self, level: str, kind: str, text: str) -> None:
        self.events.append(Note(level, kind, text))

    # The end.

    def _end_of_drain(self, _: None, now: float) -> None:
        if not self._draining or self._out_of_time:
            return
        self._out_of_time = True
        self._detached = b""
        for service in self._services.values():
            for job in service.waiting:
                self._inbox -= job.size
                self._answer(job.envelope, service, now, None, JetwayError("no-instance", "the service is ending"))
            service.waiting.clear()
            for job in service.running:
                self._answer(job.envelope, service, now, None, JetwayError("failed", "the service has ended"))
                self.events.append(GiveUp(job))
            self._working -= len(service.running)
            service.running.clear()
        self._proceed(now)

    def _proceed(self, now: float) -> None:
        """Takes the next step of the drain, if everything before it is done."""
        if self.closed or self._goodbye:
            return
        if self._detached or any(service.waiting or service.running for service in self._services.values()):
            return
        if not self._out_of_time and (self._answers or (self.address and self._ready)):
            return
        if self.address:
            self._goodbye = "due"
            self._at(max(self._drain_ends, now + LAST_WORDS), self._cut_off, None)
        else:
            self._close()

    def _cut_off(self, _: None, now: float) -> None:
        if not self.closed:
            self._hang_up("the router doesn't take what the client has to say")

    def _close(self) -> None:
        self.closed = True
        for call in [*self._asked.values(), *self._ready.values(),
                     *(call for queue in self._held.values() for call in queue.values())]:
            if call.kind is not ANSWER:
                self._fail(call, "closed", "the client was closed")
