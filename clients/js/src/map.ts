// The caller's side of a map (docs/map.md). A few streamed calls wait in the pool. Each one that gets a slot
// carries items to its worker for a short time.

import { asBegun, explained, fromHandler, handlerErrors, JetwayError } from "./error.js";
import { ERROR, type Item, itemOf, MAP_HEADER, messagesOf, PIECE_SIZE, partsOf, readItem, sizeOf } from "./items.js";

const WINDOW = 4096;
const WINDOW_BYTES = 512 << 20;
const CALLS_MAX = 512;
const LOSSES_MAX = 5;
const QUEUE_TIMEOUT = 600_000; // then a call is made again
const REDIAL_PAUSE = 500;
const RETRY_PAUSE = 2000; // before an item may return to a machine at which it has failed
const FINAL_CODES = ["forbidden", "unsupported", "closed", "bad-envelope"];
const BARE_HINT = " (to see why, start the worker with `tracebacks`, or with `jetway serve --send-stderr`)";

export interface Mapping {
  /** With false, it yields `[index, result]` as the items finish. */
  ordered?: boolean;
  /** A JetwayError takes the place of its item's result, and isn't thrown. */
  returnErrors?: boolean;
  /** How often an item whose handler has failed runs again, on another machine if one is working. The default is 0. */
  retries?: number;
  /** How many items it reads ahead at most. */
  window?: number;
  /** Limits each wait without any worker. By default, there is no limit. */
  timeout?: number;
  signal?: AbortSignal;
  headers?: Record<string, string>;
}

type Stream = (options: { parts: AsyncIterable<unknown>; timeout: number; signal: AbortSignal; headers: Record<string, string> }) =>
  AsyncIterable<unknown>;

interface Task {
  index: number;
  item: Item;
  losses: number;
  sentAt: number;
  failures: string[]; // their machines
  failedAt: number;
  hasStarted?: boolean; // a command that is given up returns its item without a loss
}

const attemptOf = (task: Task): number => 1 + task.losses + task.failures.length;
const machineOf = (slot: Slot): string => slot.worker.slice(slot.worker.indexOf("@") + 1);

// One streamed call.
class Slot {
  readonly sent: Task[] = [];
  readonly controller = new AbortController();
  worker = ""; // once it has one
  host = "";
  takesMany = false;
  began = 0;
  depth = 1; // how many items it may have without a result
  roundTrip = Number.POSITIVE_INFINITY;
  hasEnded = false;
}

export class MapRun {
  readonly #stream: Stream;
  readonly #options: Mapping;
  readonly #queue: Task[] = [];
  readonly #slots = new Set<Slot>();
  readonly #ready = new Map<number, Item | JetwayError>();
  readonly #id = [0, 1].map(() => Math.floor(Math.random() * 2 ** 52).toString(16).padStart(13, "0")).join("");
  #hasSent = false;
  #waiters: (() => void)[] = [];
  #total = 0;
  #pulled = 0;
  #yielded = 0;
  #bytes = 0;
  #servedAt = performance.now();
  #isExhausted = false;
  #failure: { reason: unknown } | undefined;

  constructor(stream: Stream, options: Mapping) {
    if (!((options.window ?? WINDOW) >= 1)) {
      throw new RangeError("window must be at least 1");
    }
    this.#stream = stream;
    this.#options = options;
  }

  async *results(source: Iterable<unknown> | AsyncIterable<unknown>): AsyncGenerator<unknown, void> {
    const { ordered = true, returnErrors = false, signal } = this.#options;
    const abort = () => this.#fail(signal?.reason);
    signal?.throwIfAborted();
    signal?.addEventListener("abort", abort);
    this.#total = Array.isArray(source) ? source.length : 0;
    const reading = this.#read(source);
    reading.catch(() => {}); // it is thrown after the results before it
    try {
      while (!this.#isExhausted || this.#yielded < this.#pulled) {
        const index = ordered ? this.#yielded : (this.#ready.keys().next().value ?? -1);
        if (this.#failure !== undefined) {
          throw this.#failure.reason;
        }
        if (!this.#ready.has(index)) {
          await this.#change();
          continue;
        }
        const result = this.#takeResult(index);
        if (result instanceof JetwayError && !returnErrors) {
          throw result;
        }
        yield ordered ? result : [index, result];
      }
      await reading;
    } catch (error) {
      throw this.#hasSent ? asBegun(error) : error;
    } finally {
      signal?.removeEventListener("abort", abort);
      abort();
    }
  }

  #takeResult(index: number): unknown {
    const outcome = this.#ready.get(index);
    this.#ready.delete(index);
    this.#yielded += 1;
    this.#notify();
    try {
      if (!Array.isArray(outcome)) {
        throw outcome;
      }
      this.#bytes -= sizeOf(outcome);
      return readItem(outcome);
    } catch (error) {
      return Object.assign(error as JetwayError, { index });
    }
  }

  #change(): Promise<void> {
    return new Promise((resolve) => this.#waiters.push(resolve));
  }

  #notify(): void {
    for (const wake of this.#waiters.splice(0)) {
      wake();
    }
  }

  #fail(reason: unknown): void {
    this.#failure ??= { reason };
    for (const slot of this.#slots) {
      if (slot.worker === "" || slot.sent.length > 0) {
        slot.controller.abort();
      }
    }
    this.#notify();
  }

  async #read(source: Iterable<unknown> | AsyncIterable<unknown>): Promise<void> {
    const isFull = () => this.#pulled - this.#yielded >= (this.#options.window ?? WINDOW) || this.#bytes >= WINDOW_BYTES
      || this.#queue.length >= [...this.#slots].reduce((sum, slot) => sum + slot.depth, 4);
    try {
      for await (const value of source) {
        // A generator may use its buffer again.
        const item = itemOf(value instanceof Uint8Array && !Array.isArray(source) ? new Uint8Array(value) : value);
        this.#servedAt = this.#queue.length === 0 ? performance.now() : this.#servedAt;
        this.#queue.push({ index: this.#pulled++, item, losses: 0, sentAt: 0, failures: [], failedAt: 0 });
        this.#bytes += sizeOf(item);
        this.#proceed();
        while (isFull() && this.#failure === undefined) {
          await this.#change();
        }
        if (this.#failure !== undefined) {
          return;
        }
      }
    } finally {
      this.#isExhausted = this.#failure === undefined;
      this.#notify();
    }
  }

  // As many calls wait as have begun in the last second, so another caller's job soon has its turn.
  #proceed(): void {
    const joined = [...this.#slots].filter((slot) => slot.worker !== "");
    const recent = joined.filter((slot) => slot.began > performance.now() - 1000).length;
    const wanted = Math.min(this.#queue.length, 2 + recent, CALLS_MAX - joined.length);
    while (this.#failure === undefined && this.#slots.size - joined.length < wanted) {
      const slot = new Slot();
      this.#slots.add(slot);
      void this.#call(slot, Math.max(0, this.#queue.length + Math.max(0, this.#total - this.#pulled) - wanted));
    }
    this.#notify();
  }

  async #call(slot: Slot, backlog: number): Promise<void> {
    const { headers, timeout = Number.POSITIVE_INFINITY } = this.#options;
    let loss = new JetwayError("unsupported", "a worker doesn't know maps: it needs Jetway 0.4.0 or later");
    let isLost = false;
    try {
      const parts = this.#stream({ parts: this.#send(slot), timeout: Math.min(timeout, QUEUE_TIMEOUT),
        signal: slot.controller.signal, headers: { ...headers, [MAP_HEADER]: String(backlog) } });
      for await (const { items, worker, host, many, seconds, started } of messagesOf(parts)) {
        if (slot.worker === "" && typeof worker === "string") {
          Object.assign(slot, { worker, host: String(host), takesMany: many === true, began: performance.now() });
        }
        if (started === true && slot.sent[0] !== undefined) {
          slot.sent[0].hasStarted = true;
        }
        this.#take(slot, items, Number(seconds) * 1000);
        this.#proceed();
      }
    } catch (error) {
      isLost = !(error instanceof JetwayError && handlerErrors.has(error));
      loss = error instanceof JetwayError && isLost ? error : loss;
    }
    slot.hasEnded = true;
    if (slot.worker !== "") {
      this.#servedAt = performance.now();
      this.#requeue(slot, isLost);
    } else if (this.#failure === undefined) {
      await new Promise((resolve) => setTimeout(resolve, REDIAL_PAUSE));
      const limit = FINAL_CODES.includes(loss.code) ? REDIAL_PAUSE : timeout;
      if (this.#queue.length > 0 && performance.now() >= this.#servedAt + limit && [...this.#slots].every((one) => one.worker === "")) {
        this.#fail(loss);
      }
    }
    this.#slots.delete(slot);
    this.#proceed();
  }

  #requeue(slot: Slot, isLost: boolean): void {
    for (const task of slot.sent.splice(0).reverse()) {
      task.losses += isLost ? 1 : 0;
      if (task.losses < LOSSES_MAX) {
        this.#queue.unshift(task);
      } else {
        this.#conclude(task, errorOf(slot, { code: "link-lost", message: `it has lost its worker, or exceeded run_timeout, ${LOSSES_MAX} times` }));
      }
    }
  }

  #conclude(task: Task, outcome: Item | JetwayError): void {
    this.#bytes += (Array.isArray(outcome) ? sizeOf(outcome) : 0) - sizeOf(task.item);
    this.#ready.set(task.index, outcome);
  }

  #take(slot: Slot, results: Item[], workTime: number): void {
    for (const result of results) {
      const outcome = result[0] === ERROR ? errorOf(slot, readItem(result) as Record<string, unknown>) : result;
      const task = slot.sent.shift();
      if (task === undefined) {
        throw new JetwayError("bad-data", "it has sent more results than it had items");
      }
      if (workTime >= 0) {
        const itemTime = Math.max(workTime / results.length, 0.001);
        slot.roundTrip = Math.max(0, Math.min(slot.roundTrip, performance.now() - task.sentAt - workTime));
        slot.depth = itemTime < 1000 ? Math.min(2 + Math.floor((2 * slot.roundTrip + 20) / itemTime), WINDOW / 8) : 1;
      }
      // After a failure, the pool can tell a broken worker, and hold it back.
      const hasFailed = outcome instanceof JetwayError && outcome.code === "failed";
      slot.takesMany &&= !hasFailed;
      if (hasFailed && task.failures.length < (this.#options.retries ?? 0)) {
        this.#queue.unshift({ ...task, failures: [...task.failures, machineOf(slot)], failedAt: performance.now() });
      } else {
        this.#conclude(task, outcome);
      }
    }
  }

  #nextFor(slot: Slot): Task | undefined {
    return this.#queue.find(({ failures, failedAt }) => !failures.includes(machineOf(slot))
      || (performance.now() >= failedAt + RETRY_PAUSE && [...this.#slots].every((one) => one.worker === "" || failures.includes(machineOf(one)))));
  }

  #choose(slot: Slot): Task[] {
    const { sent, depth } = slot;
    const tasks: Task[] = [];
    let size = 0;
    for (let task = this.#nextFor(slot); task !== undefined && sent.length < depth && size < PIECE_SIZE; task = this.#nextFor(slot)) {
      // An item that was lost twice runs alone, because it may be the one that kills its worker.
      const isApart = sent[0] !== undefined && Math.max(task.losses, sent[0].losses) > 1;
      if (isApart || attemptOf(tasks[0] ?? task) !== attemptOf(task) || (sent.length > 1 && sent.length * sizeOf(task.item) > 4 * PIECE_SIZE)) {
        break;
      }
      this.#queue.splice(this.#queue.indexOf(task), 1);
      task.sentAt = performance.now();
      tasks.push(task);
      sent.push(task);
      size += sizeOf(task.item);
    }
    return tasks;
  }

  // A new call takes four round trips to begin, so this one lasts for many.
  async *#send(slot: Slot): AsyncGenerator<unknown, void> {
    let hasSent = false;
    while (!slot.hasEnded && this.#failure === undefined) {
      if (hasSent && (!slot.takesMany || performance.now() >= slot.began + Math.min(Math.max(500, 80 * slot.roundTrip), 10_000))) {
        return;
      }
      const tasks = slot.worker === "" ? [] : this.#choose(slot);
      if (tasks[0] !== undefined) {
        hasSent = this.#hasSent = true;
        this.#notify();
        yield* partsOf({ items: tasks.map((task) => task.item), attempt: attemptOf(tasks[0]),
          map: this.#id, indexes: tasks.map((task) => task.index), again: tasks.some((task) => task.hasStarted) });
      } else if (slot.worker === "" || slot.sent.length > 0) {
        await this.#change();
      } else {
        if (this.#queue.length > 0) { // these items wait for another machine, so the next call would be in vain, too
          await new Promise((resolve) => setTimeout(resolve, 100));
        }
        return;
      }
    }
  }
}

function errorOf(slot: Slot, told: Record<string, unknown>): JetwayError {
  const hint = told.code === "failed" && told.host === undefined ? BARE_HINT : "";
  const error = new JetwayError(String(told.code), `${told.message}${hint}`, String(told.at ?? slot.worker));
  return explained(fromHandler(error), told.host ?? slot.host, told.detail ?? "");
}
