"""The core's part for topics (docs/protocol.md, "TOPIC"). It has no I/O: `jetway.pubsub` does the waiting."""

from __future__ import annotations

import copy
import math
from collections import OrderedDict
from collections.abc import Callable
from typing import Any

from .messages import JetwayError, not_run, unpack
from .publications import FRAME_RESERVE, KEPT_SIZE_MAX, Outbox, Publication, checked_name, topic_frame
from .records import FLUSH, NEXT, PUBLISH, SUBSCRIBE, Call
from .subscriber import Subscriber
from .unconfirmed_topics import UnconfirmedTopics

ID_MAX = (1 << 32) - 1
REPORT_INTERVAL = 1.0  # of messages that were dropped

Calls = OrderedDict[int, Call]
SetTimer = Callable[[float, Callable[[Any, float], None], Any], None]


class Topics:
    """Publishes and subscribes through any number of connections, and ends each of its calls by its deadline.

    `on_end` gets each call that has ended, and `on_error` the errors that no call waits for.
    """

    def __init__(self, on_end: Callable[[Call], None], on_error: Callable[[JetwayError], None], at: SetTimer) -> None:
        self.outbox = Outbox()
        self.is_used = False
        self.has_published = False
        self._on_end, self._on_error, self._at = on_end, on_error, at
        self._unconfirmed = UnconfirmedTopics()
        self._subscribers: dict[int, Subscriber] = {}
        self._last_id = self._dropped = 0
        self._is_connected = self._is_closed = False
        self._absence = ""  # why the router takes no messages; empty also during the first attempt to connect
        self._refusal: JetwayError | None = None  # every new call gets it
        self._must_restore = False
        self._control: list[bytes] = []
        self._to_repeat: list[Subscriber] = []
        self._taken: list[Publication] = []  # the operating system doesn't have them yet
        self._unwritten: Calls = OrderedDict()
        self._writing: Calls = OrderedDict()
        self._syncing: Calls = OrderedDict()

    @property
    def is_idle(self) -> bool:
        return not (self._subscribers or self._control or self._unwritten or self._writing or self._syncing)

    @property
    def needs_flush(self) -> bool:
        return self.has_published and (self._is_connected or bool(self.outbox))

    @property
    def awaits_router(self) -> bool:
        """Messages wait, and can't be written now."""
        return bool(self.outbox) and (bool(self._absence) or not self._is_connected)

    # The program calls these methods. They raise JetwayError if they can't begin.

    def publish(self, name: str, message: Publication, now: float, deadline: float, waiter: Any) -> Call:
        """The call ends when the message is written or kept, and for a new name when the router has accepted it."""
        self._check_usable()
        if (self._is_connected or self._absence) and not self._fits(message):
            raise self._refusal_of(message)
        self.has_published = True
        if not any(call.kind is PUBLISH for call in self._unwritten.values()):
            self._trim(now)  # their publishers no longer wait for the earlier messages, so nothing else limits those
        self.outbox.batch.messages.append(message)
        call = self._begin(PUBLISH, name, self._unwritten, deadline, waiter)
        if self._absence:
            self._end(call)
            self._trim(now)
        return call

    def sync(self, kind: str, deadline: float, waiter: Any) -> Call:
        self._check_usable()
        return self._begin(kind, "", self._unwritten, deadline, waiter)

    def subscribe(self, subscriber: Subscriber, now: float) -> None:
        self._check_usable()
        subscriber.id, subscriber.began = self._next_id(), now
        self._subscribers[subscriber.id] = subscriber
        if self._is_connected:
            self._send_subscription(subscriber, now)

    def read(self, subscriber: Subscriber, deadline: float, waiter: Any) -> Call:
        """The call ends when `subscriber.ready` has a message."""
        call = self._begin(NEXT, subscriber.filter, subscriber.readers, deadline, waiter)
        self._serve(subscriber)
        return call

    def unsubscribe(self, subscriber: Subscriber) -> None:
        if subscriber.id in self._subscribers and self._is_connected:
            self._control.append(topic_frame("unsubscribe", subscriber.id))
        subscriber.clear()
        self._end_subscription(subscriber, JetwayError("closed", "the subscription was closed"))

    def unsubscribe_all(self) -> None:
        for subscriber in list(self._subscribers.values()):
            self.unsubscribe(subscriber)

    def cancel(self, call: Call) -> None:
        self._end(call)

    def refuse_new_calls(self) -> None:
        self._is_closed = True
        self.outbox.batch.names.clear()

    def close(self) -> None:
        self.refuse_new_calls()
        self.unsubscribe_all()
        self._give_up(JetwayError("closed", "the client was closed"), "link-lost")

    # What happens to the connection.

    def greeted(self, max_frame: int, now: float) -> None:
        self._is_connected, self._absence, self._refusal = True, "", None
        self._must_restore = self.has_published
        self.outbox.batch.data_size_max = max_frame - FRAME_RESERVE
        self._control += self._unconfirmed.begin_connection(max_frame)
        for subscriber in list(self._subscribers.values()):
            if subscriber.was_sent:
                self._to_repeat.append(subscriber)
            else:
                self._send_subscription(subscriber, now)

    def hold(self, why: str = "the router stops") -> None:
        self._absence = why
        for call in self._calls():
            if call.kind is PUBLISH:
                self._end(call)

    def resume(self) -> None:
        self._absence = ""

    def lost(self, reason: str, refusal: JetwayError | None, unsent: bool) -> None:
        if unsent and self._taken:
            self.outbox.put_back(self._taken)
            self._unconfirmed.take_back()
        self._is_connected, self._refusal = False, refusal
        self._control, self._to_repeat, self._taken = [], [], []
        for call in list(self._syncing.values()):
            if call.kind is FLUSH and not (self._absence or unsent):
                self._end(call, JetwayError("link-lost", f"the connection to the router broke: {reason}"))
            else:
                self._move(call, self._unwritten)
        if refusal:
            self._give_up(refusal, refusal.code)
            for subscriber in [one for one in self._subscribers.values() if not one.was_sent]:
                self._end_subscription(subscriber, refusal)
        self.hold(reason)

    def take(self, now: float) -> list[bytes]:
        """The frames to write next."""
        if not self._is_connected:
            return []
        if not self._absence:
            self._send_messages()
        repeated, self._to_repeat = self._to_repeat, []
        for subscriber in repeated:
            if subscriber.error is None:
                self._send_subscription(subscriber, now)
        for call in list(self._unwritten.values()):
            if call.destination in self.outbox.batch.names:
                self._move(call, self._writing)
            elif call.kind is SUBSCRIBE or not self.awaits_router:
                self._control.append(topic_frame("sync", call.number))
                self._move(call, self._syncing)
        frames, self._control = self._control, []
        return frames

    def written(self) -> None:
        self._taken = []
        for call in list(self._writing.values()):
            self._end(call)

    def received(self, body: bytes) -> None:
        verb, *fields = unpack(body)
        if verb == "synced":
            self._synced(*fields[:1])
        elif verb == "taken":
            self._unconfirmed.confirm(*fields[:1])
        elif verb == "refused":
            self._refused(*fields[:3])
        elif verb in ("messages", "ended", "warning") and fields and (subscriber := self._subscribers.get(fields[0])):
            if verb == "messages":
                for topic in subscriber.receive(len(body), *fields[1:5]):
                    self._on_error(_error(topic, "bad-data", "skipped a message whose data can't be unpacked"))
                self._serve(subscriber)
            elif verb == "ended":
                self._end_subscription(subscriber, _error(subscriber.filter, *fields[1:3]))
            else:
                self._on_error(_error(subscriber.filter, *fields[1:3]))

    # Publishing.

    def _send_messages(self) -> None:
        self._report_drops()
        self._taken = self.outbox.take()
        size_max = self.outbox.batch.data_size_max
        for message in [one for one in self._taken if len(one[1]) > size_max]:
            self._taken.remove(message)
            self._refuse(checked_name(message[0]), self._refusal_of(message), self._unwritten)
        if self._must_restore:
            self._must_restore = False
            for frame, _ in self.outbox.frames("restore", self.outbox.last_values(without=self._taken)):
                self._control += *self._unconfirmed.announce(), frame
        self._unconfirmed.begin_write()
        for frame, count in self.outbox.frames("publish", self._taken):
            self._control += *self._unconfirmed.announce(), frame
            self._unconfirmed.keep(frame, count)

    def _synced(self, number: int) -> None:
        if call := self._syncing.get(number):
            if call.kind is PUBLISH and call.error is None and not self._is_closed:
                self.outbox.batch.names.add(call.destination)
            self._end(call)

    def _refused(self, name: str, code: str, message: str) -> None:
        if code != "too-large":  # that refuses one message, and not its name
            self.outbox.forget(name)
        self._refuse(name, not_run(_error(name, code, message)), self._syncing)

    def _refuse(self, name: str, error: JetwayError, waiting: Calls) -> None:
        calls = [call for call in waiting.values() if call.destination == name]
        for call in calls:
            call.error = copy.copy(error)
        if not calls:
            self._on_error(error)

    def _fits(self, message: Publication) -> bool:
        return len(message[1]) <= self.outbox.batch.data_size_max

    def _refusal_of(self, message: Publication) -> JetwayError:
        return not_run(_error(message[0], "too-large", f"the data has {len(message[1])} bytes, and the router takes "
                                                       f"{self.outbox.batch.data_size_max}"))

    def _trim(self, now: float) -> None:
        count = self.outbox.trim()
        self._unconfirmed.skip(count)
        if count and not self._dropped:
            self._at(now + REPORT_INTERVAL, self._report_drops, None)
        self._dropped += count

    def _report_drops(self, *_: object) -> None:
        count, self._dropped = self._dropped, 0
        if count:
            self._on_error(JetwayError("overloaded", f"dropped the {count} oldest published messages, because more "
                                                     f"than {KEPT_SIZE_MAX >> 20} MiB waited for the router"))

    def _give_up(self, error: JetwayError, code_of_report: str) -> None:
        """Fails all calls, and reports the unwritten messages for which no call waits."""
        self._report_drops()
        messages = self.outbox.take()
        self._unconfirmed.skip(len(messages))
        if (count := len(messages) - sum(call.kind is PUBLISH for call in self._unwritten.values())) > 0:
            self._on_error(JetwayError(code_of_report, f"{count} published messages were lost: {error.message}"))
        for name in {topic.partition("/")[0] for topic, _, _ in messages}:
            self.outbox.forget(name)
        self.outbox.batch.names.clear()
        for call in self._calls():
            self._end(call, error)

    # Subscriptions.

    def _send_subscription(self, subscriber: Subscriber, now: float) -> None:
        self._control.append(subscriber.subscribe_frame(now, self.outbox.batch.data_size_max))
        self._serve(subscriber)

    def _serve(self, subscriber: Subscriber) -> None:
        is_known = self._is_connected and subscriber.error is None and subscriber not in self._to_repeat
        if is_known and (credit := subscriber.take_credit()):
            self._control.append(topic_frame("credit", subscriber.id, credit))
        if subscriber.readers and ((has_message := subscriber.fill_ready()) or subscriber.error):
            for call in list(subscriber.readers.values()):
                self._end(call, None if has_message else subscriber.error)

    def _end_subscription(self, subscriber: Subscriber, error: JetwayError) -> None:
        self._subscribers.pop(subscriber.id, None)
        subscriber.error = error
        for call in subscriber.waits:
            self._end(call, error)
        self._serve(subscriber)

    # Calls.

    def _check_usable(self) -> None:
        self.is_used = True
        if error := JetwayError("closed", "the client was closed") if self._is_closed else self._refusal:
            raise not_run(copy.copy(error))

    def _next_id(self) -> int:
        while True:
            self._last_id = self._last_id % ID_MAX + 1
            if self._last_id not in self._subscribers:
                return self._last_id

    def _calls(self) -> list[Call]:
        return [*self._syncing.values(), *self._writing.values(), *self._unwritten.values()]

    def _begin(self, kind: str, about: str, queue: Calls, deadline: float, waiter: Any) -> Call:
        call = Call(kind, self._next_id(), about, {}, b"", deadline, waiter)
        self._move(call, queue)
        if deadline != math.inf:
            self._at(deadline, self._expired, call)
        return call

    def _move(self, call: Call, queue: Calls | None) -> None:
        if call.queue is not None:
            del call.queue[call.number]
        if queue is not None:
            queue[call.number] = call
        call.queue = queue

    def _expired(self, call: Call, now: float) -> None:
        if call.kind is NEXT:
            self._end(call, JetwayError("timeout", f"no message for {call.destination} in time"))
        elif self._is_connected and not self._absence:
            self._end(call, JetwayError("timeout", "the router has not taken everything in time"))
        else:
            self._end(call, None if call.kind is PUBLISH else JetwayError("no-router", self._absence or "no HELLO yet"))

    def _end(self, call: Call, error: JetwayError | None = None) -> None:
        if call.open:
            self._move(call, None)
            call.open, call.error = False, call.error or (error and copy.copy(error))
            self._on_end(call)


def _error(about: str, code: str, message: str) -> JetwayError:
    error = JetwayError(code, message)
    error.destination = about
    return error
