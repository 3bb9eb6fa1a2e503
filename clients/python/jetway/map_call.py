"""One streamed call of a map, at the caller: it takes items from the queue to its worker, and brings their results."""

from __future__ import annotations

import asyncio
import contextlib
import heapq
import os
import time
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from .channel import PIECE_SIZE
from .engine import Engine
from .items import BYTES, ERROR, Item, ItemChannel, decode, size_of, straggler_time
from .map_resume import Resumer, is_outage
from .map_rule import WORKERS_MAX, Ending, History, MapRule
from .map_turns import LARGE_ITEM, Turns
from .messages import JetwayError, _error
from .tasks import start_task

WINDOW_BYTES = 512 << 20
DEPTH_MAX = 512
LEAD_TIME = 0.02  # of the work that a worker has ahead, besides two round trips
LEAD_BYTES = 4 << 20
LEAD_RESULT_BYTES = 32 << 20
SLOW_UPLOAD = 0.25
STALL_TIME = 2.0  # then an upload holds no others up
BARE_HINT = "to see why, start the worker with `tracebacks=True`, or with `jetway serve --send-stderr`"

Outcome = tuple[int, Any]  # an index, and an item or a JetwayError
NO_HISTORY = History()  # shared by all items on their first way, so the rule is asked once for a whole message


class Task:
    __slots__ = ("history", "index", "item", "may_have_run", "sent_at", "size")

    def __init__(self, index: int, item: Item) -> None:
        self.index, self.item, self.size, self.sent_at = index, item, size_of(item), 0.0
        self.history, self.may_have_run = NO_HISTORY, False


@dataclass
class _Pace:
    """Of one worker, in seconds."""
    item_time: float
    round_trip: float
    last_time: float = 0.0


class Caller:
    """What the calls of one map share."""

    def __init__(self, engine: Engine, rule: MapRule, resumer: Resumer, on_queued: Callable[[], None]) -> None:
        self.engine, self.rule, self.resumer, self.on_queued = engine, rule, resumer, on_queued
        self.id = os.urandom(16).hex()
        self.queue: list[tuple[int, Task]] = []  # a heap
        self.outcomes: list[Outcome] = []
        self.paces: dict[str, _Pace] = {}
        self.calls: set[Call] = set()
        self.awaiting_turn: set[Call] = set()
        self.turns = Turns()
        self.known_left: int | None = None  # the items that are still in the source
        self.last_sent = -1  # the highest index
        self.result_bytes = 0  # of those that wait for the consumer
        self.result_size = 1  # of a recent one
        self.changed = asyncio.Event()

    @property
    def has_work(self) -> bool:
        """While the results fill the window, only the gaps between them are closed."""
        return bool(self.queue) and (self.result_bytes < WINDOW_BYTES or self.queue[0][0] <= self.last_sent)


class Call:
    def __init__(self, owner: Caller, channel: ItemChannel) -> None:
        self._owner, self._channel, self._now = owner, channel, time.monotonic
        self._began, self._worker = self._now(), channel.worker
        self._host = self._key = ""
        self._is_command = self._has_acks = self._is_idle = self._has_started = False
        self._is_spent = False  # it takes no further items
        self._was_relieved = False  # another call has taken the items that waited here
        self._sent_bytes = self._acked = 0
        self._moved_at = self._result_at = self._upload_began = self._upload_time = 0.0
        self._last_time = 0.0  # of the worker's last item before the one that is running
        self._result_pieces: list[memoryview] = []  # from before outages
        self.is_resuming = False
        self.sent: deque[Task] = deque()
        self.depth = 1  # how many items it may have without a result
        self.wake = asyncio.Event()

    async def run(self) -> None:
        owner = self._owner
        try:
            greeting = await self._channel.receive() or {}
        except JetwayError:
            return
        self._host, self._key = str(greeting.get("host", "")), greeting.get("key", "")
        self._is_command, self._has_acks = greeting.get("many") is not True, greeting.get("acks") is True
        self._hear(greeting)
        owner.rule.on_joined(self._worker, greeting.get("failing") is True, self._now())
        loss = await self._exchange()
        while loss and self._key and self.sent and is_outage(self._channel) and await self._resume():
            loss = await self._exchange()
        if loss:
            owner.paces.pop(self._worker, None)
        for task in self.sent:
            task.may_have_run |= self._has_started or loss is not None
            # A command that was idle may have begun, although its word of that has not come.
            is_lost = loss and (self._has_started or self._is_idle or not self._is_command)
            why = f"it has lost its worker, or exceeded `run_timeout`, {task.history.losses + 1} times ({loss})"
            error = self._error_of({"code": "link-lost", "message": why}) if is_lost else None
            self._conclude(task, "lost" if is_lost else "returned", error)
        owner.rule.on_left(self._worker, self._now())

    @property
    def needs_cancel(self) -> bool:
        return (bool(self.sent) or self._was_relieved) and not self._channel.heard_end

    def close(self) -> None:
        if not (self._key and self.needs_cancel):
            self._channel.end()
        self._channel.close()

    async def _exchange(self) -> JetwayError | None:
        """Returns why the stream has broken."""
        sending = start_task(self._owner.engine.loop, self._send())
        try:
            while (message := await self._channel.receive()) is not None:
                self._hear(message)
        except JetwayError as error:
            return error
        finally:
            sending.cancel()
        return None

    async def _resume(self) -> bool:
        self.is_resuming = True
        self._result_pieces.append(self._channel.partial_item())
        resumed = await self._owner.resumer.resume(self._channel, self._key, sum(map(len, self._result_pieces)))
        if resumed is None:
            return False
        self._channel, answer = resumed
        self.is_resuming, self._acked = False, 0
        self._channel.resume(self.sent[0].item[1], answer.get("received", 0))
        self._hear(answer)
        return True

    # Results

    def _hear(self, message: dict[str, Any]) -> None:
        owner = self._owner
        now = owner.resumer.heard_at = self._now()
        self._is_idle |= message.get("idle") is True
        self._has_started |= message.get("started") is True
        if isinstance(received := message.get("received"), int) and received > self._acked:
            if not message.get("resumed"):
                self._upload_time = now - self._upload_began
                owner.turns.arrived += received - self._acked
            if not self._acked:
                owner.turns.round_trip = min(owner.turns.round_trip, now - self._upload_began)
            self._acked, self._moved_at = received, now
            for call in owner.awaiting_turn:
                call.wake.set()
        if results := message.pop("items", None):
            self._take(results[: len(self.sent)] if self._was_relieved else results, message)
        self.wake.set()

    def _error_of(self, fields: Any) -> JetwayError:
        fields = fields if isinstance(fields, dict) else {}
        error = _error({"host": self._host, **fields, "begun": True}, self._worker)
        assert error is not None
        if error.code == "failed" and "host" not in fields:
            error.message += f" ({BARE_HINT})"
        return error

    def _take(self, results: list[Item], message: dict[str, Any]) -> None:
        owner, seconds = self._owner, message.get("seconds")
        if not 0 < len(results) <= len(self.sent):
            raise JetwayError("bad-data", "it has sent more results than it had items")
        self._result_at = self._now()
        if isinstance(seconds, (float, int)) and 0 <= seconds < 1e9:
            item_time, round_trip = seconds / len(results), max(0.0, self._now() - self.sent[0].sent_at - seconds)
            if len(owner.paces) > WORKERS_MAX:
                owner.paces.clear()
            pace = owner.paces.setdefault(self._worker, _Pace(item_time, round_trip))
            pace.item_time = max(1e-6, (3 * pace.item_time + item_time) / 4)
            pace.round_trip = min(pace.round_trip, round_trip)
            self._last_time = pace.last_time = seconds
        if any(self._result_pieces) and results[0][0] == BYTES:
            results[0][1] = b"".join([*self._result_pieces, results[0][1]])
        size = sum(map(size_of, results))
        owner.result_bytes += size
        owner.result_size = max(1, size // len(results), owner.result_size // 2)
        for result in results:
            if result[0] == ERROR:
                self._take_error(result, message.get("unfit") is True)
                continue
            task = self.sent.popleft()
            self._sent_bytes -= task.size
            owner.rule.on_ended(task.history, self._worker, "done", self._result_at)
            owner.outcomes.append((task.index, result))
        if self._key:
            self._channel.end()
        owner.changed.set()

    def _take_error(self, result: Item, is_unfit: bool) -> None:
        self._owner.result_bytes -= size_of(result)
        error = self._error_of(decode(result))
        ending: Ending = "unfit" if is_unfit else "failed" if error.code == "failed" else "rejected"
        if ending != "rejected":
            self._is_spent = True  # so the pool can tell a broken worker, and hold it back
            self._owner.paces.pop(self._worker, None)
        self._conclude(self.sent.popleft(), ending, error)

    def _conclude(self, task: Task, ending: Ending, error: JetwayError | None = None) -> None:
        """For an item without a result."""
        owner = self._owner
        self._sent_bytes -= task.size
        task.history = History() if task.history is NO_HISTORY else task.history
        if owner.rule.on_ended(task.history, self._worker, ending, self._now()) == "again":
            heapq.heappush(owner.queue, (task.index, task))
            if ending in ("failed", "unfit"):
                owner.on_queued()
        else:
            owner.outcomes.append((task.index, error))

    # Items that wait at a busy worker

    @property
    def _unacked(self) -> int:
        return max(0, self._channel.data_queued - self._acked) if self._has_acks and self.sent else 0

    @property
    def is_stranded(self) -> bool:
        """Whether an item has waited here for longer than it would take to send it to another worker."""
        if not self.sent or self.is_resuming or self._unacked or (self._channel.data_queued and not self._has_acks):
            return False
        waited = self._now() - max(self._moved_at, self._result_at, self._channel.filled_at)
        if self._is_command:
            return not (self._has_started or self._is_idle) and waited > max(1.0, self._upload_time)
        # Of the items of one message, any may be the one that is running, because their results come together.
        return (len(self.sent) == 2 and self.sent[0].sent_at < self.sent[1].sent_at
                and waited > 1 + straggler_time(self._last_time, self._upload_time))

    def _take_over(self) -> None:
        for other in self._owner.calls:
            if (other.is_stranded and not (self._is_command and other._worker == self._worker)
                    and self._owner.rule.may_run(other.sent[-1].history, self._worker, self._now())):
                other._relieve()
                return

    def _relieve(self) -> None:
        task = self.sent.pop()
        task.may_have_run = self._was_relieved = self._is_spent = True
        self._conclude(task, "returned")
        if self._is_command:
            self._channel.close()

    # Sending

    def _lifetime(self, pace: _Pace | None) -> float:
        """A new call takes three round trips and an upload to begin, so this one lasts for many."""
        round_trip = pace.round_trip if pace else 0.0
        return max(0.5, min(80 * round_trip, 10.0), min(60 * self._upload_time, 60.0))

    def _room(self, pace: _Pace | None) -> int:
        """How many items the next message may have."""
        owner = self._owner
        if pace is None or pace.item_time >= 1:
            # A worker without `acks` would discard the second item. The last ones go to whichever slot is free first,
            # unless that slot would wait long for their upload.
            pays = pace.item_time < self._lifetime(pace) if pace else self._upload_time > SLOW_UPLOAD
            is_due = len(owner.queue) >= len(owner.calls) or (pace and self._upload_time > SLOW_UPLOAD)
            self.depth = 2 if pays and self._has_acks and is_due else 1
            return min(1, self.depth - len(self.sent))
        ahead = int((2 * pace.round_trip + LEAD_TIME) / pace.item_time)
        self.depth = min(2 + min(ahead, LEAD_RESULT_BYTES // owner.result_size), DEPTH_MAX)
        count = min(self.depth - len(self.sent), 1 + self.depth // 2)
        if owner.known_left is not None:  # at the end, each worker gets its share
            share = (owner.known_left + len(owner.queue)) // (len(owner.calls) + 1)
            count = min(count, max(share, len(self.sent) <= self.depth // 3))
        return count

    @property
    def _is_starved(self) -> bool:
        return self._is_idle and not self.sent

    def _has_turn(self) -> bool:
        """For a large item. Idle slots go first, and the last items wait a moment for one."""
        owner, now = self._owner, self._now()
        active = [call._unacked for call in owner.calls if call._unacked and now < call._moved_at + STALL_TIME]
        is_early = not self._is_idle and len(owner.queue) <= len(owner.calls) // 2 and now < self._began + 0.5
        yields = not self._is_starved and any(call._is_starved for call in owner.awaiting_turn)
        if is_early or yields or not owner.turns.admits(active, now):
            owner.awaiting_turn.add(self)
        return self not in owner.awaiting_turn

    def _choose(self, count: int) -> list[Task]:
        owner = self._owner
        owner.awaiting_turn.discard(self)
        if self._is_starved and not owner.has_work:
            self._take_over()
        tasks: list[Task] = []
        size, now, skipped = 0, self._now(), []
        takes_new = owner.rule.may_run(NO_HISTORY, self._worker, now)
        has_room = owner.result_bytes < WINDOW_BYTES
        while owner.queue and len(tasks) < count and size < PIECE_SIZE and (has_room or owner.has_work):
            task = owner.queue[0][1]
            history = task.history
            if not (takes_new if history is NO_HISTORY else owner.rule.may_run(history, self._worker, now)):
                skipped.append(heapq.heappop(owner.queue))
                continue
            is_apart = self.sent and (history.runs_apart or self.sent[0].history.runs_apart)
            is_ahead = len(self.sent) > 1 and self._sent_bytes > LEAD_BYTES
            if is_apart or is_ahead or (tasks and history.attempt != tasks[0].history.attempt):
                break
            if task.size > LARGE_ITEM and self._has_acks and size <= LARGE_ITEM and not self._has_turn():
                break
            heapq.heappop(owner.queue)
            if len(task.item) > 2 and self._is_command:
                error = self._error_of({"code": "bad-data", "message": "a command can't take a numpy array"})
                owner.outcomes.append((task.index, error))
                owner.changed.set()
                continue
            owner.rule.on_placed(history, self._worker)
            task.sent_at = now
            tasks.append(task)
            self.sent.append(task)
            size += task.size
            self._sent_bytes += task.size
        for entry in skipped:
            heapq.heappush(owner.queue, entry)
        return tasks

    async def _give(self, tasks: list[Task]) -> None:
        owner = self._owner
        owner.changed.set()
        owner.last_sent = max(owner.last_sent, tasks[-1].index)
        self._moved_at = self._upload_began = self._now()
        self._is_spent |= self._is_command
        if self.sent[0] is tasks[0] and (pace := owner.paces.get(self._worker)):
            self._last_time = pace.last_time
        await self._channel.send([task.item for task in tasks], attempt=tasks[0].history.attempt, map=owner.id,
                                 indexes=[task.index for task in tasks], again=any(task.may_have_run for task in tasks),
                                 acks=self._has_acks, keeps=bool(self._key))

    async def _send(self) -> None:
        """The dispatcher sets `wake` ten times a second."""
        owner, active_at, lifetime = self._owner, self._now(), 0.0
        try:
            with contextlib.suppress(JetwayError):
                await self._channel.flush()  # the rest of a resumed item
                while not self._is_spent:
                    pace = owner.paces.get(self._worker)
                    lifetime = max(lifetime, self._lifetime(pace))
                    is_measured = pace or self._result_at
                    is_last_round = owner.known_left == 0 and len(owner.queue) <= len(owner.calls)
                    if self._moved_at and is_measured and self._now() >= self._began + lifetime and not is_last_round:
                        break
                    self.wake.clear()
                    if tasks := self._choose(self._room(pace)):
                        await self._give(tasks)
                        active_at = self._now()
                        continue
                    # A call that is held keeps the next ones from this slot, so that they reach an idle one.
                    linger = 3.0 if self in owner.awaiting_turn or not self._is_idle else 0.1
                    if not self.sent and self._now() >= max(active_at, self._result_at) + linger:
                        break
                    await self.wake.wait()
                if not (self._key and self.sent):
                    self._channel.end()
        finally:
            owner.awaiting_turn.discard(self)
