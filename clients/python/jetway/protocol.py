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
from .backlog import Backlog
from .batches import SendBatch
from .discards import Discards
from .holds import Hold
from .messages import (ACK, AFTER_LENGTH, ATTACH, BACKLOG, CALL_KEY, CANCEL, DATA_KEY, DETACH, ENVELOPE, GOODBYE,
                       HEADER, HELLO, HOLD, MAP_HEADER, MAX_FRAME, NIL, PING, PONG, RENEW, RESUME, RETURN, TOPIC, WORK,
                       Envelope, Frame, FrameReader, JetwayError, Reply, UnreadableData, as_sent, cancellation_of,
                       error_fields, frame, not_run, read_envelope, trace_of, unpack)
from .records import (ANSWER, GATHER, OF_TOPICS, REQUEST, SEND, SERVE, Call, Job, Origin, Service, answer_fields,
                      is_one_way, origin_of, wants_answer)
from .restart import REDIAL_PAUSE, RESTART_WAITS, Restart, envelope_in
from .session import Session
from .topics import Topics
from .work import Progress

__all__ = ["Call", "Connected", "Core", "Envelope", "Frame", "FrameReader", "GiveUp", "HangUp", "JetwayError", "Job",
           "Cancelled", "Note", "Problem", "Reply", "frame", "read_envelope", "unpack"]

GREETING = 5.0              # seconds for the router's HELLO
SILENCE_ASKS = 5.0          # over a network: PING after so many seconds of silence, and
SILENCE_ENDS = 15.0         # drop the connection after these
SETTLED = 5.0               # a connection that has lived so long was good: the next attempt is at once
FIRST_PAUSE = 0.1           # between later attempts; doubled each time
LONGEST_PAUSE = 1.0
LONGEST_NETWORK_PAUSE = 5.0

ANSWER_WAITS = 30.0         # seconds that an answer waits for the progress of a held asker, or for the router
MOST_ANSWERS = 8 << 20      # bytes of answers that wait: then their handlers do
ANSWER_OVERHEAD = 256       # each one counts so many more, so that tiny ones have a bound, too
INBOX_FULL = 8 << 20        # bytes that wait for handlers: then the client stops reading from an older router
INBOX_MOST = 32 << 20       # then it refuses
SIGN_OF_LIFE = 1.0          # while the client doesn't read, it sends an unasked PONG so often
LONG_WAIT = 5.0             # an envelope that waited so long for its handler is logged
NO_ROUTER_AGAIN = 60.0      # while there is no router, the log says so this often
LONG_WORK = 60.0            # and so is a handler that works so long
LAST_WORDS = 2.0            # seconds that the router has at least to read everything, and to close
LAST_ARRIVALS = 0.5         # seconds of silence until which a client that has given up refuses what still arrives
ROUTER_WAITS = 30.0         # seconds that a shutdown without a limit waits for each step of the router
STILL_STOPPING = 30.0       # a shutdown logs so often what it waits for
BATCH = 256 << 10           # take() returns about so many bytes
FOREVER = float("inf")
BEGUN: Dict[str, Any] = {"begun": True}  # further fields of an error
GIVEN_UP = {**BEGUN, "causeCode": "given-up"}
# Another copy of the refused envelope may have run. With the cause, a pool still runs the job again.
MARKS_OF_DUPLICATE = {"no-instance": GIVEN_UP, "overloaded": BEGUN}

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

    It promises that each call ends by its deadline, that no router takes an envelope twice, and that what goes to one
    destination keeps its order. It leaves to others to open streams, to run handlers, and to log.
    """

    def __init__(self, token: str = "", network: bool = False, has_session: bool = True) -> None:
        self.address = ""               # the connection's own address, while there is one
        self.closed = False
        self.events: List[Event] = []
        self.session = Session(has_session)
        self.topics = Topics(lambda call: self.events.append(call), lambda error: self.events.append(Problem(error)),
                             self._at)
        self._restart = Restart()
        self._token, self._network = token, network
        self._pack: Callable[[Any], bytes] = msgpack.Packer(datetime=True).pack
        # Not from 1: an id of an earlier program with the same address must not look like one of ours.
        self._first = random.SystemRandom().randrange(1 << 24, 1 << 31)
        # Handlers may keep an id in 32 bits. A call id needs more to be unique, so CALL_KEY adds this to the number.
        self.key_offset = random.SystemRandom().randrange(1 << 50)
        self._numbers = itertools.count(self._first)
        self._timers: List[Tuple[float, int, Callable[[Any, float], None], Any]] = []
        self._timers_max = 1000         # then those of ended calls are removed

        self._machine = ""
        self._has_calls = False         # the router takes CANCEL and `concurrency`
        self._has_backlog = False       # it takes DISCARD, and limits what waits for each name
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
        self._held: Dict[str, Hold] = {}  # by destination: the router has put it on HOLD
        self._progress_at = -FOREVER    # of any destination that is or was held
        self._discards = Discards()
        self._writing: List[Call] = []  # taken last, and not yet with the operating system
        self._asked: Dict[int, Call] = {}  # written requests that wait for their answer
        self._calls = 0                 # open calls of the program
        self._answers = 0               # bytes of answers that wait to be written

        self._services: Dict[str, Service] = {}
        self._attaching: Dict[bytes, Service] = {}  # by the PING that follows the ATTACH
        self._inbox = 0                 # bytes that wait for handlers
        self._working = 0               # handlers at work
        self._handled = 0               # jobs whose handler has finished, or will never run
        self._finished = 0              # `finished` of the latest WORK
        self._reading = True
        self._is_deep = False           # programs that make calls have always had room for a longer backlog
        self._watching = False          # a timer for _watch() is set

        self._draining = False
        self.is_needed: Callable[[], bool] = lambda: False  # by the handlers of other clients, while it drains
        self._detached = b""            # the PING that follows the DETACHs
        self._drain_ends = FOREVER
        self._kept_until = FOREVER      # how long the drain lets published messages wait for a router
        self._out_of_time = False
        self._goodbye = ""              # "", "due", or "taken"

    # What the program wants.

    def request(self, destination: str, data: Any, headers: Optional[Dict[str, str]], now: float, deadline: float,
                waiter: Any = None, gather: bool = False, ticket: str = "") -> Call:
        """Asks. The result is the answer's envelope, or with `gather` the list of all that came by the deadline."""
        number = next(self._numbers)
        fields: Dict[str, Any] = {"destination": destination, "id": number, CALL_KEY: self.key_offset + number}
        if ticket:
            fields["stream"] = ticket
        if headers:
            fields["headers"] = checked_headers(headers)
        if headers or type(destination) is not str or not destination.isascii():
            self._pack(fields)  # raises an error now and not when it is written
        try:
            body = self._pack(data)
        except TypeError as error:
            if "numpy" in str(error) or "array(" in str(error):
                raise TypeError(f"{error}. Only client.map carries numpy arrays") from None
            raise
        return self._begin(Call(GATHER if gather else REQUEST, number, destination, fields, body, deadline, waiter))

    def send(self, destination: str, data: Any, reply_to: Optional[str], id: Any, headers: Optional[Dict[str, str]],
             now: float, deadline: float, waiter: Any = None) -> Call:
        """Sends one way. The call ends when the operating system has the bytes."""
        fields: Dict[str, Any] = {"destination": destination}
        if reply_to:
            fields["replyTo"] = reply_to
        if id is not None:
            fields["id"] = id
        if reply_to or id is not None:
            fields[CALL_KEY] = self.key_offset + next(self._numbers)
        if headers:
            fields["headers"] = checked_headers(headers)
        self._pack(fields)  # raises an error now and not when it is written
        return self._begin(Call(SEND, next(self._numbers), destination, fields, self._pack(data), deadline, waiter))

    def send_many(self, batch: SendBatch, deadline: float, waiter: Any = None) -> Call:
        """The same for several envelopes. A HOLD lets all of them go, or none."""
        if not batch.items:
            return self.wait_for_router(deadline, waiter)
        fields = batch.fields
        call = Call(SEND, next(self._numbers), fields["destination"], fields, batch.frames(), deadline, waiter)
        call.batch, call.count = batch, len(batch.items)
        return self._begin(call)

    def serve(self, name: str, handler: Any, entry: Dict[str, Any], concurrency: int, deadline: float,
              waiter: Any = None) -> Call:
        """Attaches a name. The call ends when the router has it."""
        if name in self._services:
            raise ValueError(f"this client serves {name} already: use another name, or another client")
        self._pack([name, entry])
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
        if call.kind in OF_TOPICS:
            return self.topics.cancel(call)
        if call.number in self._asked:
            self.cancel_handler(call)
        self.forget(call)

    def cancel_handler(self, call: Call) -> None:
        """Tells whoever works on a request that was written."""
        if not self._has_calls or self._goodbye:
            return
        cancel = frame(CANCEL, self._pack({"destination": call.destination, "id": call.number}))
        if self._restart.is_under_way:
            self._restart.cancels.append(cancel)
        elif self.address:
            self._control.append(cancel)

    def renew(self, job: Job) -> None:
        """Restarts the clock of the pool's `run_timeout`."""
        if self._has_backlog and self.address and not (self._goodbye or self._restart.is_under_way):
            asked = job.envelope
            renewal = frame(RENEW, self._pack({"source": asked.reply_to or asked.source, "id": asked.id}))
            if renewal not in self._control:  # the router may not be reading
                self._control.append(renewal)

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
        if error is not None and is_one_way(job.envelope):
            self._discards.add(service.name, "", "failed", "", False)
        has_no_stream = error is not None and hasattr(job.envelope, "_ticket") and not hasattr(job.envelope, "_parts")
        self._answer(job.envelope, service, now, data, error, job.arrived, None if has_no_stream else BEGUN)
        self._start(service, now)
        if self._draining:
            self._proceed(now)

    def close(self, now: float, timeout: float) -> None:
        """Detaches all names, handles what is here, and says GOODBYE. `closed` is True when all is over.

        `timeout` may be infinite. A later call can only shorten it.
        """
        if self.closed:
            return
        if now + timeout < self._drain_ends:
            self._drain_ends = now + timeout
            self._at(self._drain_ends, self._end_of_drain, None)
        if self._draining:
            return self._proceed(now)
        self._draining = True
        self.topics.unsubscribe_all()  # a handler that iterates over a subscription would never finish
        for service in list(self._services.values()):
            if service.call is not None:
                self._fail(service.call, "closed", "the client was closed")
        if self.address and self._services:
            for service in self._services.values():
                self._control.append(frame(DETACH, self._pack({"services": [service.name]})))
            self._detached = self._ping()
            if timeout == FOREVER:
                self._at(now + ROUTER_WAITS, self._no_pong, None)
        self._proceed(now)

    def shut_down(self, now: float, timeout: float) -> None:
        """The same as close(), for a signal: the log says what the client waits for."""
        self.close(now, timeout)
        self._still_stopping(None, now)

    @property
    def may_run_handlers(self) -> bool:
        return bool(self._services) and not self.closed and bool(
            not self._draining or self._detached or self._working or self._inbox)

    def hurry(self, now: float) -> None:
        """Gives up the jobs, as if the time of close() were over. If it is over already, ends at once."""
        if self._out_of_time:
            self.abort(now)
        else:
            self._drain_ends = now
            self._end_of_drain(None, now)

    def abort(self, now: float) -> None:
        """Ends without another word to the router."""
        self._end_of_drain(None, now)
        self._goodbye, self._streaming = "taken", False
        self._close()

    # For a thread that uses the stream itself: see `jetway.lease`.

    @property
    def is_idle(self) -> bool:
        """It is connected, and nothing is under way in either direction."""
        busy = (self._calls or self._working or self._inbox or self._control or self._ready or self._held or
                self._writing or self._attaching or self._draining or self._restart.is_under_way or
                self.session.awaits_pong or self._discards or not self.topics.is_idle)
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
        """As if take() had returned this call. The session has it already."""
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

    def count_jobs(self, count: int) -> None:
        """The thread has finished so many jobs."""
        self._handled += count

    # What happens to the stream.

    def connected(self, now: float, services: Sequence[Any] = ()) -> None:
        self._connection += 1
        self._streaming = True
        self._reader = FrameReader()
        self._heard = now
        hello: Dict[str, Any] = {"protocol": [1], "role": "service", "services": list(services), "calls": True}
        if self._token:
            hello["token"] = self._token
        if self.session.id:
            hello["session"] = self.session.id
            hello["backlog"] = hello["topics"] = True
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
                elif kind == TOPIC and self.address:
                    self.topics.received(body)
                elif kind == PING:
                    self._control.append(frame(PONG, body))
                elif kind == PONG:
                    self._pong(body)
                elif kind == HELLO and not self.address:
                    self._greeted(unpack(body), now)
                elif kind == HOLD:
                    self._hold(unpack(body), now)
                elif kind == RESUME:
                    self._resume(unpack(body)["destination"], now)
                elif kind == BACKLOG and self._has_backlog:
                    self._send_backlog(now)
                elif kind == CANCEL:
                    self._cancelled(unpack(body), now)
                elif kind == GOODBYE:
                    self._dismissed(unpack(body))
                    return
                elif self.address and self.session.is_active:
                    self._session_frame(kind, body, now)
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
        for service in self._services.values() if greeted else ():
            service.was_attached, service.attached = service.attached, False
        waiting = [*self._ready.values(), *(call for queue in self._held.values() for call in queue.values())]
        if unsent:
            self.session.forget_last(sum(call.count for call in self._writing))
            for call in self._writing:
                if call.open:
                    self._asked.pop(call.number, None)
                    waiting.append(call)
                    self._answers += len(call.data) + ANSWER_OVERHEAD if call.kind is ANSWER else 0
            self._writing = []
        restarts = self._restart.is_under_way
        if not restarts:
            self._fail_written(f"the connection to the router broke: {reason}")
        if greeted and restarts:
            self._at(now + RESTART_WAITS, self._no_next_router, self.session.greetings)
        elif greeted and self.session.is_active:
            self._at(now + ANSWER_WAITS, self._forget_kept, self.session.greetings)
        self._held.clear()
        self.topics.lost(reason, self._said_no, unsent)
        self._make_ready(sorted(waiting, key=lambda call: call.rank))
        if restarts and self._answers and not self._out_of_time:
            self._goodbye = ""  # the next router gets what this one has not taken, and then the GOODBYE
        if self._goodbye:
            self._close()
        elif self._draining:
            self._proceed(now)
        self._refusal, self._said_no = self._said_no, None
        if self._refusal is not None:
            for call in [*waiting, *(service.call for service in self._services.values() if service.call)]:
                if call.kind is not ANSWER:
                    self._fail(call, self._refusal.code, self._refusal.message)
        if restarts:
            if greeted:
                self._note("info", "restart", "the router stops. Waiting for the next one")
            return REDIAL_PAUSE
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
        if self._discards and self.address and not self._restart.is_under_way:
            self._report_discards()
        if self.topics.is_used and self._goodbye != "taken":
            self._control += self.topics.take(now)
        if self._goodbye == "taken" or not (self._control or self._ready or self._goodbye or self.session.is_ping_due):
            return b""
        parts, self._control = self._control, []
        if self.address:
            size = 0
            writes = not self._restart.is_under_way
            while writes and self._ready and size < BATCH:
                call = self._ready.popitem(last=False)[1]
                call.queue = None
                size += self._write(call, parts, now)
            if self.session.is_ping_due:
                parts.append(self.session.ping())
            if self._goodbye == "due" and not self._ready:
                self._goodbye = "taken"
                for call in [call for held in self._held.values() for call in held.values() if call.kind is ANSWER]:
                    self._give_up(call, "the client was closed")
                self._report_discards()
                parts += self._control
                parts.append(frame(GOODBYE, self._pack({"code": "shutdown", "message": "the client ends"})))
        return parts[0] if len(parts) == 1 else b"".join(parts)

    def written(self, now: float) -> None:
        """The operating system has all that take() returned."""
        if self.topics.is_used:
            self.topics.written()
        if self._writing:
            writing, self._writing = self._writing, []
            for call in writing:
                if call.open and (call.kind is SEND or call.kind is ANSWER):
                    self._end(call)
            if self._inbox:
                self._start_all(now)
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
        if self._inbox:
            self._start_all(now)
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
    def is_draining(self) -> bool:
        return bool(self._draining)

    @property
    def finished(self) -> bool:
        """take() has returned GOODBYE: close the sending half of the stream, and read the rest."""
        return self._goodbye == "taken"

    def reads(self, now: float) -> bool:
        """Whether to read from the stream. Not reading is the only backpressure that an older router knows."""
        full = not self._has_backlog and self._inbox > (INBOX_FULL if self._reading else INBOX_FULL // 2)
        # A handler that asks others would wait for an answer that nobody reads.
        reading = not full or self._calls > 0 or self._draining or not self.address or self._restart.is_under_way
        reading = reading or any(service.waiting.aside for service in self._services.values())
        if self._reading and not reading:
            self._at(now + SIGN_OF_LIFE, self._sign_of_life, self._connection)
        self._reading = reading
        return reading

    def _at(self, when: float, action: Callable[[Any, float], None], about: Any) -> None:
        timers = self._timers
        if len(timers) > self._timers_max:
            timers[:] = [timer for timer in timers if type(timer[3]) is not Call or timer[3].open]
            heapq.heapify(timers)
            self._timers_max = max(1000, 2 * len(timers))
        heapq.heappush(timers, (when, next(self._numbers), action, about))

    # Calls.

    def _begin(self, call: Call) -> Call:
        if self._may_begin(call):
            queue = self._queue_for(call) if self._held else self._ready
            queue[call.number] = call
            call.queue = queue
            if queue is not self._ready:
                self._release(call.destination)
            if self._inbox:
                self._is_deep = True
        return call

    def _may_begin(self, call: Call) -> bool:
        self._calls += 1
        if self.closed or self._goodbye:
            self._fail(call, "closed", "the client was closed")
        elif self._refusal is not None and not self.address:
            self._fail(call, self._refusal.code, self._refusal.message)
        else:
            if call.deadline != FOREVER:
                self._at(call.deadline, self._expired, call)
            return True
        return False

    def _write(self, call: Call, parts: List[bytes], now: float) -> int:
        fields = call.fields
        if not fields:  # see wait_for_router()
            self._end(call)
            return 0
        if call.batch is not None:
            return self._write_batch(call, call.batch, parts, now)
        if call.kind is ANSWER:
            self._answers -= len(call.data) + ANSWER_OVERHEAD
            service = call.waiter
            if service is not None and service.attached:
                fields["source"] = self.address_of(service)
            else:  # the router puts in this connection's address
                fields.pop("source", None)
        elif call.kind is not SEND and call.deadline != FOREVER:
            fields["timeoutMs"] = max(1, int((call.deadline - now) * 1000))
        head = self._pack(fields)
        length = AFTER_LENGTH + len(head) + len(DATA_KEY) + len(call.data)
        if length > self._max_frame:
            self._too_large(call, length, now)
            return 0
        parts += (HEADER.pack(length, ENVELOPE, 0, 0, 0), bytes((head[0] + 1,)), head[1:], DATA_KEY, call.data)
        asks = call.kind is REQUEST or call.kind is GATHER
        if asks:
            self._asked[call.number] = call
        if self.session.is_active:
            self.session.keep((call.number if asks else call, b"" if asks else call.data, length))
        self._writing.append(call)
        return length

    def _write_batch(self, call: Call, batch: SendBatch, parts: List[bytes], now: float) -> int:
        if (length := batch.overhead + max(map(len, batch.items))) > self._max_frame:
            self._too_large(call, length, now)
            return 0
        parts.append(call.data)
        if self.session.is_active:
            self.session.keep_all(call, batch.items, batch.overhead)
        self._writing.append(call)
        return len(call.data)

    def _too_large(self, call: Call, length: int, now: float) -> None:
        message = f"the envelope has {length} bytes, and the router takes {self._max_frame}"
        if call.kind is ANSWER and "inReplyTo" not in call.fields:
            self._give_up(call, message)
        elif call.kind is ANSWER:
            self._end(call)
            self._note("warning", "answer", f"an answer to {call.destination} was dropped: {message}")
            has_long_error = len(self._pack(call.fields.get("error"))) > 2 * len(message)
            if "error" not in call.fields or has_long_error:  # not `too-large`: that would say that nothing was done
                call.fields.pop("headers", None)
                call.fields.update({"headers": call.trace} if call.trace else {})
                self._queue_answer({**call.fields, "error": {"code": "failed", "message": message, **BEGUN}}, NIL,
                                   call.waiter, now, call.trace, call.origin)
            elif call.trace:  # the context itself may be too large
                del call.fields["headers"]
                self._queue_answer(call.fields, NIL, call.waiter, now, None, call.origin)
        else:
            self._fail(call, "too-large", message)

    def _expired(self, call: Call, now: float) -> None:
        if not call.open:
            return
        waiting = call.queue is not None
        if call.kind is ANSWER:
            held = self._held.get(call.destination)
            renewed = (self._progress_at if held is None else held.progress_at) + ANSWER_WAITS
            if waiting and renewed > now:
                self._at(renewed, self._expired, call)
            elif waiting:
                self._give_up(call, "it takes nothing" if self.address else "no router was back in time")
        elif not self.address and (waiting or call.kind is SERVE):
            self._fail(call, "no-router", self._why)
        elif waiting and ("*" in self._held or self._restart.is_under_way):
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
            call.error = JetwayError(code, message)
            if code not in ("link-lost", "timeout"):
                is_written = call.queue is None and (call.number in self._asked or call in self._writing)
                (as_sent if is_written else not_run)(call.error)
            self._forget(call)
            self._end(call)

    def _fail_written(self, why: str) -> None:
        for call in [*self._asked.values(), *self._writing]:
            if call.kind is not ANSWER:
                self._fail(call, "link-lost", f"{why}. {call.destination} may have got this, or not")
        self._asked.clear()
        self._writing = []

    def _give_up(self, call: Call, why: str) -> None:
        """Drops an answer, or a one-way envelope that was to be sent again."""
        self._forget(call)
        self._end(call)
        is_answer = "inReplyTo" in call.fields
        if is_answer:
            service = call.waiter.name if call.waiter else self.address.partition("@")[0]
            source = call.origin[3] if call.origin else ""
            self._discards.add(service, source, "link-lost",
                               f"an answer of `{service}` to {call.destination} was dropped: {why}",
                               source != call.destination, call.destination)  # a caller has its timeout
        if is_answer and (self.address or not self.session.is_active):
            self._note("warning", "answer", f"an answer to {call.destination} was dropped: {why}")
        else:
            error = JetwayError("link-lost", f"{'an answer' if is_answer else 'a one-way envelope'} was lost: {why}")
            error.destination = call.destination
            self.events.append(Problem(error))

    def _make_ready(self, calls: List[Call]) -> None:
        self._ready = OrderedDict((call.number, call) for call in calls)
        for call in calls:
            call.queue = self._ready

    def _unwritten(self) -> List[Call]:
        queues = (self._restart.returned, self._restart.untaken, self._ready, *self._held.values())
        return [call for queue in queues for call in queue.values()]

    def _forget(self, call: Call) -> None:
        """Takes a call out of wherever it waits."""
        if call.queue is not None:
            del call.queue[call.number]
            call.queue = None
            if call.kind is ANSWER:
                self._answers -= len(call.data) + ANSWER_OVERHEAD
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
        call.data, call.batch = b"", None
        if call.kind is not ANSWER:
            self._calls -= 1
            self.events.append(call)

    # Frames from the router.

    def _greeted(self, hello: Any, now: float) -> None:
        self._machine = hello.get("machineId", "")
        self._has_calls = hello.get("calls") is True
        self._has_backlog = hello.get("backlog") is True
        self._max_frame = hello.get("limits", {}).get("maxFrame", MAX_FRAME)
        self._reader.max_frame = max(MAX_FRAME, self._max_frame)
        self.address = hello["address"]
        self._refusal = None
        self._greeted_at = now
        self._go_on(hello, now)
        self.topics.greeted(hello.get("topics") is True, self._max_frame, now)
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
            if self.session.is_active:
                self._send_work(now)
            self._heard = now  # its frames wait unread
            self._at(now + SIGN_OF_LIFE, self._sign_of_life, connection)

    def _queue_for(self, call: Call) -> OrderedDict[int, Call]:
        """A router that stops holds `*`. It still takes answers."""
        usual = self._ready if call.kind is ANSWER else self._held.get("*", self._ready)
        return self._held.get(call.destination, usual)

    def _hold(self, hold: Any, now: float) -> None:
        destination = hold["destination"]
        if destination == "*":
            self.topics.hold()
        held = self._held.get(destination)
        if held is None:
            held = self._held[destination] = Hold()
            for queue in (self._ready, self._held.get("*", self._ready)):
                for call in [call for call in queue.values() if self._queue_for(call) is held]:
                    held[call.number] = queue.pop(call.number)
                    call.queue = held
        held.allowance += hold.get("allow", 0)
        held.progress_at = self._progress_at = now
        self._release(destination)

    def _release(self, destination: str) -> None:
        """Lets as many held calls go as the router has allowed."""
        def size_of(call: Call) -> int:
            if call.batch is not None:
                return len(call.data) + call.count * (len(self.address) + 8)  # each gets a `source`
            return len(call.data) + len(self._pack(call.fields)) + len(self.address) + 16  # with `source`

        if destination in self._held and "*" not in self._held:
            for call in self._held[destination].take_allowed(size_of):
                self._ready[call.number], call.queue = call, self._ready

    def _resume(self, destination: str, now: float) -> None:
        self._progress_at = now
        if destination == "*":
            self.topics.resume()
        for number, call in self._held.pop(destination, Hold()).items():
            call.queue = self._queue_for(call)
            call.queue[number] = call

    def _send_backlog(self, now: float) -> None:
        self._start_all(now)  # a caller may have stalled
        self._is_deep = self._is_deep or bool(self._inbox and self._calls)
        services = [{"name": one.name, "count": len(one.waiting) + len(one.running), "bytes": one.waiting.size}
                    for one in self._services.values() if one.waiting or one.running]
        self._control.append(frame(BACKLOG, self._pack({"services": services, "deep": self._is_deep})))

    def _report_discards(self) -> None:
        frames = list(self._discards.frames()) if self._has_backlog else self._discards.errors()
        self._discards.clear()
        self._control += frames
        if not self._has_backlog and self.session.is_active:
            for envelope in frames:  # they count, but aren't sent again
                self.session.keep((0, b"", len(envelope)))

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
        else:
            self.session.confirm(value)

    # The session.

    def _session_frame(self, kind: int, body: bytes, now: float) -> None:
        if kind == WORK:
            self._send_work(now, asked=True)
        elif kind == ACK and not self._restart.is_under_way:
            self._restart.is_under_way = True
            self.topics.hold()
            self._queue_untaken(unpack(body), now)
            self.written(now)  # the router has these envelopes, or the next one gets them
        elif kind == RETURN and self._restart.is_under_way:
            self._queue_returned(unpack(body), now)

    def _queue_untaken(self, taken: int, now: float) -> None:
        envelopes, forgotten = self.session.beyond(taken)
        for call, data, _ in envelopes:
            if isinstance(call, int):
                self._ask_again(call, self._restart.untaken)
            elif call.error is None:  # otherwise its caller has heard that it failed
                service = call.waiter if call.kind is ANSWER else None
                self._send_again(call.fields, data, service, call.origin, self._restart.untaken, now)
        if forgotten:
            self.events.append(Problem(JetwayError(
                "link-lost", f"the router has not taken {forgotten} envelopes that the client no longer keeps")))

    def _queue_returned(self, returned: Any, now: float) -> None:
        if returned.get("id") is not None:
            self._ask_again(returned["id"], self._restart.returned)
            return
        fields, data = envelope_in(returned)
        service = self._services.get(fields.get("source", "").partition("@")[0])
        self._send_again(fields, data, service, None, self._restart.returned, now)

    def _ask_again(self, number: int, queue: OrderedDict[int, Call]) -> None:
        call = self._asked.pop(number, None)
        if call is not None:
            queue[number], call.queue = call, queue

    def _send_again(self, fields: Dict[str, Any], data: bytes, service: Optional[Service], origin: Optional[Origin],
                    queue: OrderedDict[int, Call], now: float) -> None:
        call = Call(ANSWER, next(self._numbers), fields["destination"], fields, data, now + ANSWER_WAITS, service)
        call.trace, call.origin = None, origin
        self._enqueue_answer(call, queue)

    def _go_on(self, hello: Any, now: float) -> None:
        """Takes over what the connection before this one has left."""
        is_continued = self.session.is_continued_by(hello)
        if is_continued:
            self._queue_untaken(hello["received"], now)
            for service in self._services.values():
                service.attached = service.was_attached
        else:
            self._fail_written("the router has restarted, and doesn't continue the session")
        again, cancels = self._restart.end()
        self._make_ready([*again, *self._ready.values()])
        self.session.begin_connection(hello)
        if self.session.is_active and self.session.greetings > 1:
            self._send_work(now, lists_jobs=True)
        if is_continued:
            self._control += cancels
        self._start_all(now)

    def _no_next_router(self, greetings: int, now: float) -> None:
        if greetings == self.session.greetings:
            self._restart.is_under_way = False
            self._fail_written(f"the router has stopped, and wasn't back within {RESTART_WAITS:g} s")
            self._start_all(now)

    def _forget_kept(self, greetings: int, now: float) -> None:
        if greetings == self.session.greetings:
            self.session.clear()

    def _progress(self, now: float) -> Progress:
        return Progress(self._services.values(), self._unwritten(), now)

    def _send_work(self, now: float, asked: bool = False, lists_jobs: bool = False) -> None:
        progress = self._progress(now)
        self._finished = max(self._finished, self._handled - progress.unwritten_answers)
        work = {"services": progress.services(), "finished": self._finished, "asked": asked}
        unsent = [{"name": name, "count": len(calls)} for name, calls in self._held.items() if calls and name != "*"]
        work.update({"unsent": unsent} if unsent else {})
        self._control.append(frame(WORK, self._pack({**work, "jobs": progress.jobs()} if lists_jobs else work)))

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
                self._discard(envelope, self._service_of(envelope.destination), now, refusal)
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
            if envelope.error and call.result:  # other machines have answered
                as_sent(envelope.error)
            call.result, call.error = envelope, envelope.error
            self._end(call)

    def _unexpected(self, envelope: Envelope, now: float) -> None:
        """Something came to the connection's own address, and no call waits for it."""
        number, error = envelope.in_reply_to, envelope.error
        if type(number) is int and self._first <= number < next(self._numbers):
            return  # a late answer to a request
        if error is None:
            if number is None:
                self._discard(envelope, None, now, JetwayError("no-instance", "this address serves nothing"))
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
        if service is None or self._out_of_time:
            self._discard(envelope, service, now, JetwayError("no-instance", "the service has just ended"))
        elif self._inbox + size > INBOX_MOST and not self._has_backlog:
            self._discard(envelope, service, now, JetwayError("overloaded", "too much waits for this service"))
        else:
            self._start_watching(now)
            service.waiting.append(Job(service, envelope, size, now))
            self._inbox += size
            self._start(service, now)

    def _start_all(self, now: float) -> None:
        for service in self._services.values():
            self._start(service, now)

    def _start(self, service: Service, now: float) -> None:
        while service.waiting.count and len(service.running) < service.concurrency:
            if self._answers > MOST_ANSWERS and (self._writing or self._restart.is_under_way):
                return  # written() starts it, or the end of the restart
            job = service.waiting.pop(
                (lambda one: self._lacks_room_for(one, now)) if self._answers > MOST_ANSWERS else None)
            if job is None:
                return
            self._inbox -= job.size
            deadline = cancellation_of(job.envelope).deadline
            if deadline is not None and deadline <= now:
                self._refuse(job, now, "timeout", "it expired before it started")
                continue
            job.since = now
            service.running[job] = None
            self._working += 1
            self.events.append(job)

    def _lacks_room_for(self, job: Job, now: float) -> bool:
        """Whether its answer would join those that wait."""
        asker = job.envelope.reply_to or job.envelope.source
        held = self._held.get(asker)
        is_held = held is not None and len(held) > 0 and not held.is_stalled_caller(asker, now)
        return wants_answer(job.envelope) and (is_held or not self.address)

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
                    self._refuse(job, now, "cancelled", "it has not started")

    def _refuse(self, job: Job, now: float, code: str, message: str) -> None:
        self._discard(job.envelope, job.service, now, JetwayError(code, message), job.arrived)

    def _discard(self, envelope: Envelope, service: Optional[Service], now: float, why: JetwayError,
                 arrived: Optional[float] = None, marks: Optional[Dict[str, Any]] = None) -> None:
        """Every envelope that no handler will finish ends here. With `marks`, a handler has begun it."""
        name = service.name if service else envelope.destination.partition("@")[0]
        if not hasattr(envelope, "_ticket"):  # a stream tells its caller, and is counted
            self._discards.add(name, envelope.source, "link-lost" if marks else why.code, why.message,
                               is_one_way(envelope) and not envelope.error)
        if arrived is None and is_one_way(envelope):
            self._note("warning", "discarded", f"discarded a message from {envelope.source} to {name}: {why}")
        if envelope.duplicate and MAP_HEADER not in envelope.headers:  # a map's call has no item yet
            marks = marks or MARKS_OF_DUPLICATE.get(why.code)
        self._answer(envelope, service, now, None, why, arrived, marks)

    def _answer(self, envelope: Envelope, service: Optional[Service], now: float, data: Any,
                error: Optional[JetwayError], arrived: Optional[float] = None,
                marks: Optional[Dict[str, Any]] = None) -> None:
        """Answers an envelope, if it wants an answer. Only a job has `arrived`: others are refused at once."""
        self._handled += arrived is not None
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
            fields["error"] = {**error_fields(error), **(marks or {})}
        origin = None if service is None else origin_of(envelope, service, now if arrived is None else arrived)
        self._queue_answer(fields, packed, service, now, trace_of(envelope), origin)

    def _queue_answer(self, fields: Dict[str, Any], data: bytes, service: Optional[Service], now: float,
                      context: trace.Trace, origin: Optional[Origin]) -> None:
        call = Call(ANSWER, next(self._numbers), fields["destination"], fields, data, now + ANSWER_WAITS, service)
        call.trace, call.origin = context, origin
        queue = self._queue_for(call) if self._held else self._ready
        if queue is self._ready:
            self._enqueue_answer(call, queue)
        elif self._answers > MOST_ANSWERS and self._held[call.destination].is_stalled_caller(call.destination, now):
            self._give_up(call, "too many wait for somebody who takes nothing")
        elif self._answers > INBOX_MOST and "error" in fields:  # _start() bounds only those of handlers
            self._give_up(call, "too many errors wait")
        else:
            self._enqueue_answer(call, queue)
            self._release(call.destination)

    def _enqueue_answer(self, call: Call, queue: OrderedDict[int, Call]) -> None:
        self._answers += len(call.data) + ANSWER_OVERHEAD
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
            if service.waiting and (waited := now - next(iter(service.waiting)).since) >= LONG_WAIT:
                self._note("warning", f"busy {service.name}",
                           f"{service.name}: an envelope has waited {waited:.0f} s for its "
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

    def _still_stopping(self, _: None, now: float) -> None:
        if not (self.closed or self._out_of_time):
            for line, text in enumerate(self._progress(now).waiting_warnings()):
                self._note("warning", f"stopping {line}", text)
            self._at(now + STILL_STOPPING, self._still_stopping, None)

    def _no_pong(self, _: None, now: float) -> None:
        self._detached = b""

    def _last_arrivals(self, limit: float, now: float) -> None:
        if self._detached and now < min(limit, self._heard + LAST_ARRIVALS):
            self._at(self._heard + LAST_ARRIVALS, self._last_arrivals, limit)
        else:
            self._detached = b""

    def _end_of_drain(self, _: None, now: float) -> None:
        if not self._draining or self._out_of_time:
            return
        self._out_of_time = True
        if self._has_backlog or self._inbox > INBOX_FULL // 2:
            self._at(now + LAST_ARRIVALS, self._last_arrivals, now + ROUTER_WAITS)
        else:
            self._detached = b""
        if self._goodbye:
            self._at(now + LAST_WORDS, self._cut_off, self._connection)
        for line, text in enumerate(self._progress(now).giving_up_warnings()):
            self._note("warning", f"gave up {line}", text)
        for service in self._services.values():
            for job in service.waiting:
                self._inbox -= job.size
                self._refuse(job, now, "no-instance", "the service is ending")
            service.waiting = Backlog()
            for job in service.running:
                ended = JetwayError("failed", "the service has ended")
                self._discard(job.envelope, service, now, ended, job.arrived, GIVEN_UP)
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
        if not self._out_of_time and self.is_needed():
            return
        if not self._out_of_time and self.topics.awaits_router and now < self._kept_until:
            if self._kept_until == self._drain_ends == FOREVER:
                self._kept_until = now + ROUTER_WAITS
                self._at(self._kept_until, lambda _, later: self._proceed(later), None)
            return
        self.topics.refuse_new_calls()
        if self.address:
            self._goodbye = "due"
            limit = now + ROUTER_WAITS if self._drain_ends == FOREVER else self._drain_ends
            self._at(max(limit, now + LAST_WORDS), self._cut_off, self._connection)
        else:
            self._close()

    def _cut_off(self, connection: int, now: float) -> None:
        if connection == self._connection and self._streaming and not self.closed:
            self._hang_up("the router doesn't take what the client has to say")

    def _close(self) -> None:
        self.closed = True
        self.topics.close()
        for call in [*self._asked.values(), *self._writing, *self._unwritten()]:
            if call.kind is not ANSWER:
                self._fail(call, "closed", "the client was closed")
            elif call.queue is not None:
                self._give_up(call, "the client was closed")
