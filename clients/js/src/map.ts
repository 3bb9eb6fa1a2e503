// The caller's side of a map (docs/map.md): the window of items between the source and the consumer.

import { asSent, JetwayError } from "./error.js";
import { type Item, itemOf, readItem, sizeOf } from "./items.js";
import { Task, WINDOW_BYTES } from "./map_caller.js";
import { Dispatcher } from "./map_dispatcher.js";
import type { MapClient } from "./map_resume.js";

const WINDOW = 4096;

export interface Mapping {
  /** With false, it yields `[index, result]` as the items finish. */
  ordered?: boolean;
  /** A JetwayError takes the place of its item's result, and isn't thrown. */
  returnErrors?: boolean;
  /** How often an item whose handler has failed runs again, on another machine if one is working. The default is 0. */
  retries?: number;
  /** An item fails with `link-lost` when it has lost so many workers. The default is 5. */
  maxLosses?: number;
  /** Other workers take over the failed items of a worker whose last five items have failed. It is on by default. */
  avoidFailing?: boolean;
  /** How many items it reads ahead at most. */
  window?: number;
  /** Limits each wait without any worker. By default, there is no limit. */
  timeout?: number;
  signal?: AbortSignal;
  headers?: Record<string, string>;
}

export class MapRun {
  readonly #dispatcher: Dispatcher;
  readonly #options: Mapping;
  readonly #ready = new Map<number, Item | JetwayError>();
  #waiters: (() => void)[] = [];
  #pulled = 0;
  #yielded = 0;
  #itemBytes = 0; // of those without an outcome
  #isExhausted = false;

  constructor(client: MapClient, options: Mapping) {
    if (!((options.window ?? WINDOW) >= 1)) {
      throw new RangeError("window must be at least 1");
    }
    if (!((options.maxLosses ?? 1) >= 1)) {
      throw new RangeError("maxLosses must be at least 1");
    }
    this.#dispatcher = new Dispatcher(client, options, () => this.#notify(), (task, outcome) => {
      this.#itemBytes -= task.size;
      this.#ready.set(task.index, outcome);
    });
    this.#options = options;
  }

  async *results(source: Iterable<unknown> | AsyncIterable<unknown>): AsyncGenerator<unknown, void> {
    const { ordered = true, returnErrors = false, signal } = this.#options;
    const abort = () => this.#dispatcher.fail(signal?.reason);
    signal?.throwIfAborted();
    signal?.addEventListener("abort", abort);
    const reading = this.#read(source);
    reading.catch(() => {}); // it is thrown after the results before it
    try {
      while (!this.#isExhausted || this.#yielded < this.#pulled) {
        const index = ordered ? this.#yielded : (this.#ready.keys().next().value ?? -1);
        if (this.#dispatcher.failure !== undefined) {
          throw this.#dispatcher.failure.reason;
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
      throw this.#dispatcher.lastSent >= 0 ? asSent(error) : error;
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
      this.#dispatcher.release(sizeOf(outcome));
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

  async #read(source: Iterable<unknown> | AsyncIterable<unknown>): Promise<void> {
    const dispatcher = this.#dispatcher;
    const isFull = () => this.#pulled - this.#yielded >= (this.#options.window ?? WINDOW)
      || this.#itemBytes + dispatcher.resultBytes >= WINDOW_BYTES || !dispatcher.wantsTasks;
    try {
      for await (const value of source) {
        // A generator may use its buffer again.
        const task = new Task(this.#pulled, itemOf(value instanceof Uint8Array && !Array.isArray(source) ? new Uint8Array(value) : value));
        this.#pulled += 1;
        this.#itemBytes += task.size;
        dispatcher.knownLeft = Array.isArray(source) ? Math.max(0, source.length - this.#pulled) : undefined;
        dispatcher.add(task);
        while (isFull() && dispatcher.failure === undefined) {
          await this.#change();
        }
        if (dispatcher.failure !== undefined) {
          return;
        }
      }
    } finally {
      dispatcher.knownLeft = 0;
      this.#isExhausted = dispatcher.failure === undefined;
      this.#notify();
    }
  }
}
