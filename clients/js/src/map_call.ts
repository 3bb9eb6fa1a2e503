// One streamed call of a map, at the caller: it takes items from the queue to its worker, and brings their results.

import type { Channel } from "./channel.js";
import { asBegun, explained, JetwayError } from "./error.js";
import { join } from "./frames.js";
import { ItemChannel } from "./item_channel.js";
import { BYTES, ERROR, type Item, type Message, PIECE_SIZE, readItem, sizeOf, stragglerTime } from "./items.js";
import type { Caller, Pace, Task } from "./map_caller.js";
import { type Ending, WORKERS_MAX } from "./map_rule.js";
import { LARGE_ITEM } from "./map_turns.js";

const DEPTH_MAX = 512;
const LEAD_TIME = 20; // of the work that a worker has ahead, besides two round trips
const LEAD_BYTES = 4 << 20;
const LEAD_RESULT_BYTES = 32 << 20;
const SLOW_UPLOAD = 250;
const STALL_TIME = 2000; // then an upload holds no others up
const BARE_HINT = " (to see why, start the worker with `tracebacks`, or with `jetway serve --send-stderr`)";

export class MapCall {
  readonly sent: Task[] = [];
  depth = 1; // how many items it may have without a result
  isResuming = false;
  readonly #owner: Caller;
  readonly #controller: AbortController;
  readonly #worker: string;
  readonly #began = performance.now();
  readonly #resultPieces: Uint8Array[] = []; // from before outages
  #channel: ItemChannel;
  #host = "";
  #key = "";
  #isCommand = false;
  #hasAcks = false;
  #isIdle = false;
  #hasStarted = false;
  #isOpen = false; // from the worker's greeting until our END
  #isSpent = false; // it takes no further items
  #wasRelieved = false; // another call has taken the item that waited here
  #lifetime = 500;
  #sentBytes = 0;
  #acked = 0;
  #movedAt = 0;
  #resultAt = 0;
  #uploadBegan = 0;
  #uploadTime = 0;
  #lastTime = 0; // of the worker's last item before the one that is running

  constructor(owner: Caller, channel: Channel, controller: AbortController) {
    this.#owner = owner;
    this.#channel = new ItemChannel(channel);
    this.#controller = controller;
    this.#worker = channel.worker;
  }

  async run(): Promise<void> {
    const { rule, resumer, paces, awaitingTurn } = this.#owner;
    const greeting = await this.#channel.receive().catch(() => undefined);
    if (greeting === undefined) {
      return;
    }
    this.#host = String(greeting.host ?? "");
    this.#key = String(greeting.key ?? "");
    this.#isCommand = greeting.many !== true;
    this.#hasAcks = greeting.acks === true;
    this.#isOpen = true;
    rule.onJoined(this.#worker, greeting.failing === true, performance.now());
    let loss = await this.#exchange(greeting);
    while (loss && this.#key && this.sent[0] && this.#channel.raw.outage && !this.isResuming) {
      const { item } = this.sent[0];
      this.isResuming = true;
      this.#resultPieces.push(this.#channel.partialItem());
      const offset = this.#resultPieces.reduce((sum, piece) => sum + piece.length, 0);
      await resumer.resume(this.#channel.raw, { resume: this.#key, offset }, this.#controller, async (channel, answer) => {
        this.isResuming = false;
        this.#channel = channel;
        this.#acked = Number(answer.received ?? 0);
        channel.queueData(item, this.#acked);
        void channel.flush();
        loss = await this.#exchange(answer);
      });
    }
    if (loss) {
      paces.delete(this.#worker);
    }
    this.#takeBack(loss);
    awaitingTurn.delete(this);
    rule.onLeft(this.#worker, performance.now());
  }

  /** The map has ended. */
  stop(): void {
    this.sent.length > 0 || this.#wasRelieved ? this.#controller.abort() : this.#end();
  }

  #end(): void {
    this.#isOpen = false;
    this.#channel.raw.end();
  }

  get #isKept(): boolean {
    return this.#key !== "" && this.sent.length > 0;
  }

  // Results

  // Resolves with the reason if the stream has broken.
  async #exchange(first: Message): Promise<Error | undefined> {
    try {
      for (let message: Message | undefined = first; message !== undefined; message = await this.#channel.receive()) {
        this.#hear(message, performance.now());
      }
      return undefined;
    } catch (error) {
      this.#channel.raw.close(error);
      return error as Error;
    }
  }

  #hear(message: Message, now: number): void {
    const { resumer, turns } = this.#owner;
    const { received, items, idle, started } = message;
    resumer.heardAt = now;
    this.#isIdle ||= idle === true;
    this.#hasStarted ||= started === true;
    if (typeof received === "number" && received > this.#acked) {
      this.#uploadTime = now - this.#uploadBegan;
      turns.arrived += received - this.#acked;
      turns.roundTrip = this.#acked === 0 ? Math.min(turns.roundTrip, this.#uploadTime) : turns.roundTrip;
      this.#acked = received;
      this.#movedAt = now;
    }
    if (items.length > 0) {
      this.#resultAt = now;
      this.#measure(Number(message.seconds) * 1000, items.length, now);
      for (const result of items.splice(0)) {
        this.#take(result, message.unfit === true, now);
      }
    }
    this.#owner.changed();
  }

  #measure(workTime: number, count: number, now: number): void {
    const { paces } = this.#owner;
    if (workTime >= 0 && this.sent[0] !== undefined) {
      const { itemTime = workTime / count, roundTrip = Infinity } = paces.get(this.#worker) ?? {};
      if (paces.size > WORKERS_MAX) {
        paces.clear();
      }
      this.#lastTime = workTime;
      paces.set(this.#worker, { itemTime: Math.max(0.001, (3 * itemTime + workTime / count) / 4), lastTime: workTime,
        roundTrip: Math.max(0, Math.min(roundTrip, now - this.sent[0].sentAt - workTime)) });
    }
  }

  #take(result: Item, isUnfit: boolean, now: number): void {
    const owner = this.#owner;
    const error = result[0] === ERROR && this.#errorOf(readItem(result) as Record<string, unknown>);
    const task = this.sent.shift();
    if (task === undefined) {
      throw new JetwayError("bad-data", "it has sent more results than it had items");
    }
    if (error) {
      const ending = isUnfit ? "unfit" : error.code === "failed" ? "failed" : "rejected";
      if (ending !== "rejected") {
        this.#isSpent = true; // so the pool can tell a broken worker, and hold it back
        owner.paces.delete(this.#worker);
      }
      this.#conclude(task, ending, now, error);
    } else {
      if (result[0] === BYTES && this.#resultPieces.some((piece) => piece.length > 0)) {
        result[1] = join([...this.#resultPieces, result[1]]);
      }
      const size = sizeOf(result);
      owner.resultBytes += size;
      owner.resultSize = Math.max(1, size, owner.resultSize / 2);
      this.#conclude(task, "done", now, result);
    }
    if (this.#key !== "") {
      this.#end();
    }
  }

  #takeBack(loss: Error | undefined): void {
    const now = performance.now();
    for (const task of this.sent.splice(0)) {
      task.mayHaveRun ||= this.#hasStarted || loss !== undefined;
      // A command that was idle may have begun, although its word of that has not come.
      if (loss && (this.#hasStarted || this.#isIdle || !this.#isCommand)) {
        const message = `it has lost its worker, or exceeded run_timeout, ${task.losses + 1} times (${loss.message})`;
        this.#conclude(task, "lost", now, this.#errorOf({ code: "link-lost", message }));
      } else {
        this.#conclude(task, "returned", now);
      }
    }
  }

  #conclude(task: Task, ending: Ending, now: number, outcome?: Item | JetwayError): void {
    const { rule, queue, onOutcome } = this.#owner;
    this.#sentBytes -= task.size;
    if (rule.onEnded(task, this.#worker, ending, now) === "again" || outcome === undefined) {
      const at = queue.findIndex(({ index }) => index > task.index);
      queue.splice(at < 0 ? queue.length : at, 0, task);
    } else {
      onOutcome(task, outcome);
    }
  }

  #errorOf(told: Record<string, unknown>): JetwayError {
    const hint = told.code === "failed" && told.host === undefined ? BARE_HINT : "";
    const error = new JetwayError(String(told.code), `${told.message}${hint}`, String(told.at ?? this.#worker));
    return explained(asBegun(error), told.host ?? this.#host, told.detail ?? "");
  }

  // Items that wait at a busy worker

  get #unacked(): number {
    return this.#hasAcks && this.sent.length > 0 ? Math.max(0, this.#channel.dataQueued - this.#acked) : 0;
  }

  /** Whether an item has waited here for longer than it would take to send it to another worker. */
  isStranded(now: number): boolean {
    const [first, second, third] = this.sent;
    if (first === undefined || this.isResuming || this.#channel.dataQueued > this.#acked) {
      return false;
    }
    const waited = now - Math.max(this.#movedAt, this.#channel.heardAt);
    if (this.#isCommand) {
      return !this.#hasStarted && !this.#isIdle && waited > Math.max(1000, this.#uploadTime);
    }
    // Of the items of one message, any may be the one that is running, because their results may come together.
    return second !== undefined && !third && first.sentAt < second.sentAt && waited > 1000 + stragglerTime(this.#lastTime, this.#uploadTime);
  }

  #takeOver(now: number): void {
    for (const other of this.#owner.calls) {
      const task = other.sent.at(-1);
      if (task && other.isStranded(now) && !(this.#isCommand && other.#worker === this.#worker) && this.#owner.rule.mayRun(task, this.#worker, now)) {
        other.sent.pop();
        task.mayHaveRun = other.#wasRelieved = other.#isSpent = true;
        other.#conclude(task, "returned", now);
        if (other.#isCommand) {
          other.stop();
        }
        return;
      }
    }
  }

  // Sending

  /** Sends the items that are due, or ends the call. */
  proceed(now: number): void {
    const owner = this.#owner;
    owner.awaitingTurn.delete(this);
    if (!this.#isOpen || this.#channel.isSending) {
      return;
    }
    // A new call takes four round trips and an upload to begin, so this one lasts for many.
    const pace = owner.paces.get(this.#worker);
    this.#lifetime = Math.max(this.#lifetime, Math.min(80 * (pace?.roundTrip ?? 0), 10_000), Math.min(60 * this.#uploadTime, 60_000));
    const isLastRound = owner.knownLeft === 0 && owner.queue.length <= owner.calls.size;
    this.#isSpent ||= !isLastRound && this.#movedAt > 0 && (pace !== undefined || this.#resultAt > 0) && now >= this.#began + this.#lifetime;
    const tasks = this.#isSpent ? [] : this.#choose(this.#room(pace), now);
    // A call that is held keeps the next ones from this slot, so that they reach an idle one.
    const linger = owner.awaitingTurn.has(this) || !this.#isIdle ? 3000 : 100;
    if (tasks.length > 0) {
      this.#give(tasks, now);
    } else if (this.#isSpent ? !this.#isKept : this.sent.length === 0 && now >= Math.max(this.#began, this.#resultAt) + linger) {
      this.#end();
    }
  }

  // How many items the next message may have.
  #room(pace: Pace | undefined): number {
    const { queue, calls, knownLeft = Infinity, resultSize } = this.#owner;
    if (pace === undefined || pace.itemTime >= 1000) {
      // A worker without `acks` would discard the second item. The last ones go to whichever slot is free first,
      // unless that slot would wait long for their upload.
      const pays = pace ? pace.itemTime < this.#lifetime : this.#uploadTime > SLOW_UPLOAD;
      this.depth = pays && this.#hasAcks && (queue.length >= calls.size || (pace && this.#uploadTime > SLOW_UPLOAD)) ? 2 : 1;
      return Math.min(1, this.depth - this.sent.length);
    }
    const ahead = Math.min((2 * pace.roundTrip + LEAD_TIME) / pace.itemTime, LEAD_RESULT_BYTES / resultSize);
    this.depth = Math.min(2 + Math.floor(ahead), DEPTH_MAX);
    const share = Math.max((knownLeft + queue.length) / (calls.size + 1), this.sent.length <= this.depth / 3 ? 1 : 0); // of the last items
    return Math.floor(Math.min(this.depth - this.sent.length, 1 + this.depth / 2, share));
  }

  get #isStarved(): boolean {
    return this.#isIdle && this.sent.length === 0;
  }

  // For a large item. Idle slots go first, and the last items wait a moment for one.
  #hasTurn(now: number): boolean {
    const { queue, calls, awaitingTurn, turns } = this.#owner;
    const active = [...calls].filter((call) => call.#unacked > 0 && now < call.#movedAt + STALL_TIME).map((call) => call.#unacked);
    const isEarly = !this.#isIdle && queue.length <= calls.size / 2 && now < this.#began + 500;
    const yields = !this.#isStarved && [...awaitingTurn].some((call) => call.#isStarved);
    if (isEarly || yields || !turns.admits(active, now)) {
      awaitingTurn.add(this);
    }
    return !awaitingTurn.has(this);
  }

  #choose(count: number, now: number): Task[] {
    const { queue, rule, hasWork } = this.#owner;
    const { sent } = this;
    if (this.#isStarved && !hasWork) {
      this.#takeOver(now);
    }
    const tasks: Task[] = [];
    for (let at = 0, size = 0; tasks.length < count && size < PIECE_SIZE;) {
      const task = queue[at];
      if (!this.#owner.isDue(task)) {
        break;
      }
      if (!rule.mayRun(task, this.#worker, now)) {
        at += 1;
        continue;
      }
      const isApart = sent[0] !== undefined && (task.runsApart || sent[0].runsApart);
      const isAhead = sent.length > 1 && this.#sentBytes > LEAD_BYTES;
      const needsTurn = task.size > LARGE_ITEM && this.#hasAcks && size <= LARGE_ITEM;
      if (isApart || isAhead || task.attempt !== (tasks[0] ?? task).attempt || (needsTurn && !this.#hasTurn(now))) {
        break;
      }
      queue.splice(at, 1);
      rule.onPlaced(task, this.#worker);
      task.sentAt = now;
      tasks.push(task);
      sent.push(task);
      size += task.size;
      this.#sentBytes += task.size;
    }
    return tasks;
  }

  #give(tasks: Task[], now: number): void {
    const owner = this.#owner;
    const indexes = tasks.map((task) => task.index);
    owner.lastSent = Math.max(owner.lastSent, ...indexes);
    this.#movedAt = this.#uploadBegan = now;
    this.#isSpent ||= this.#isCommand;
    if (this.sent[0] === tasks[0]) {
      this.#lastTime = owner.paces.get(this.#worker)?.lastTime ?? this.#lastTime;
    }
    void this.#channel.send({ items: tasks.map((task) => task.item), attempt: tasks[0]?.attempt, map: owner.id, indexes,
      again: tasks.some((task) => task.mayHaveRun), acks: this.#hasAcks, keeps: this.#isKept }).then(() => owner.changed());
  }
}
