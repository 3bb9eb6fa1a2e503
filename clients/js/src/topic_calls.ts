/// <reference lib="esnext.disposable" preserve="true" />

// The promises and iterators of publish(), flush() and subscribe(). topics.ts makes the decisions.

import { JetwayError } from "./error.js";
import { checkFilter } from "./filters.js";
import type { Log } from "./log.js";
import { encodeBorrowed } from "./msgpack.js";
import type { Protocol } from "./protocol.js";
import type { Name } from "./publisher.js";
import { Sent } from "./sent.js";
import type { LatestMessage, SubscribeOptions, Subscriber, TopicMessage } from "./subscriber.js";
import type { Goal } from "./topics.js";
import { within } from "./trace.js";
import { setDeadline } from "./work.js";

const BACKLOG_MAX = 256 << 10;
// The first messages of each slice wait for their write and a turn of the event loop. So a loop that computes between
// its messages sends each at once, and a fast loop sends batches, but can't starve the event loop.
const SLICE = 20; // ms
const UNBATCHED_PER_SLICE = 8;
const AHEAD_MAX = 65_535;
const RESOLVED = Promise.resolve();

const dispose: typeof Symbol.dispose = Symbol.dispose ?? Symbol.for("Symbol.dispose");

/** The messages that match a filter. Read them with `for await`. Leaving that loop closes the subscription. */
// biome-ignore lint/suspicious/noExplicitAny: the default of the other calls, too
export interface Subscription<T = any> extends AsyncIterableIterator<TopicMessage<T>>, Disposable {
  /** How many messages routers have dropped because this subscriber or its link was too slow. */
  readonly dropped: number;
  /** The next message, or undefined after close(). After `timeout` ms it throws JetwayError `timeout`, and you can ask again. */
  get(options?: { timeout?: number }): Promise<TopicMessage<T> | undefined>;
  /** Ends the subscription, and discards its unread messages. */
  close(): void;
}

/** A subscription with `latest`. */
// biome-ignore lint/suspicious/noExplicitAny: the default of the other calls, too
export interface LatestSubscription<T = any> extends Subscription<T | null> {
  get(options?: { timeout?: number }): Promise<LatestMessage<T> | undefined>;
  next(): Promise<IteratorResult<LatestMessage<T>>>;
  [Symbol.asyncIterator](): AsyncIterableIterator<LatestMessage<T>>;
}

/** A subscription whose messages go to a callback. */
export interface CallbackSubscription extends Disposable {
  /** How many messages routers have dropped because this subscriber or its link was too slow. */
  readonly dropped: number;
  /** Ends the subscription. The callback gets no further message. */
  close(): void;
}

// As a method, it fits the callbacks of all overloads of subscribe().
export type TopicCallback = { call(message: TopicMessage): unknown }["call"];

interface Host {
  readonly log: Log;
  /** Aborts when the shutdown begins. */
  readonly stopSignal: AbortSignal;
  timeout(): number;
  /** Writes, and sets the timer. */
  turn(): void;
  soon(work: () => void): void;
  /** A publish() or a subscription that nobody awaits has failed. */
  report(error: JetwayError): void;
}

export class TopicCalls {
  readonly #protocol: Protocol;
  readonly #host: Host;
  #written: Sent | undefined; // all calls that wait for the socket share it
  #sliceEnds = 0;
  #inSlice = 0;
  #runningCallbacks = 0;

  constructor(protocol: Protocol, host: Host) {
    this.#protocol = protocol;
    this.#host = host;
  }

  /** A shutdown waits for a subscription's callback, as for a handler. */
  get isInCallback(): boolean {
    return this.#runningCallbacks > 0;
  }

  publish(topic: string, data: unknown, endsValue = false): Promise<void> {
    const { topics } = this.#protocol;
    const now = performance.now();
    try {
      this.#protocol.connect(now);
      const name = topics.publish(topic, endsValue ? new Uint8Array() : encodeBorrowed(data), now);
      if (now >= this.#sliceEnds) {
        this.#sliceEnds = now + SLICE;
        this.#inSlice = 0;
      }
      const mustWait = ++this.#inSlice <= UNBATCHED_PER_SLICE || topics.backlog > BACKLOG_MAX;
      const outcome = name.isNew ? this.#untilAccepted(name, now) : name.pending ?? (mustWait ? this.#untilWritten(now) : RESOLVED);
      this.#host.turn();
      return outcome;
    } catch (error) {
      this.#host.turn();
      return this.#settle(Sent.make(), error);
    }
  }

  wait(goal: Goal, timeout = this.#host.timeout()): Promise<void> {
    return new Promise((resolve, reject) => {
      const now = performance.now();
      this.#protocol.connect(now);
      this.#protocol.topics.wait(goal, timeout, now, (error) => (error === undefined ? resolve() : reject(error)));
      this.#host.turn();
    });
  }

  subscribe(filter: string, options: SubscribeOptions, callback?: TopicCallback): Subscription & PromiseLike<Subscription> {
    const { ahead = 0, signal } = options;
    checkFilter(filter);
    if (!Number.isInteger(ahead) || ahead < 0 || ahead > AHEAD_MAX) {
      throw new TypeError(`ahead must be an integer from 0 to ${AHEAD_MAX}, and not ${ahead}`);
    }
    signal?.throwIfAborted();
    const now = performance.now();
    this.#protocol.connect(now);
    const subscriber = this.#protocol.topics.subscribe(filter, { ...options }, now);
    const abort = () => this.#close(subscriber, { error: signal?.reason });
    signal?.addEventListener("abort", abort);
    const ended = new Promise<void>((resolve) => (subscriber.onEnd = resolve)).then(() => signal?.removeEventListener("abort", abort));
    this.#host.turn();
    let isAwaited = false; // `await` throws the failure, so onError needn't get it
    if (callback !== undefined) {
      within(undefined, () => this.#deliver(subscriber, callback)).catch((error) => {
        if (error instanceof JetwayError && !isAwaited && !signal?.aborted) {
          this.#host.report(error);
        }
      });
    }
    const untilReady = async () => {
      isAwaited = true;
      const waits = (options.waitForRouter ?? true) && !this.#host.stopSignal.aborted;
      await (waits ? this.#untilRouter(ended) : Promise.race([ended, this.wait("subscribed")]))
        .catch((error) => this.#close(subscriber, { error }));
      if (subscriber.failure !== undefined) {
        throw subscriber.failure.error;
      }
      if (waits && subscriber.hasEnded) {
        throw new JetwayError("closed", "the subscription was closed");
      }
      isAwaited = false;
      return this.#iterate(subscriber); // without then(), or `await` would never end
    };
    let ready: Promise<Subscription> | undefined;
    const then: PromiseLike<Subscription>["then"] = (resolve, reject) => {
      ready ??= untilReady();
      return ready.then(resolve, reject);
    };
    return Object.assign(this.#iterate(subscriber), { then });
  }

  #untilRouter(ended: Promise<void>): Promise<void> {
    const { stopSignal } = this.#host;
    let stop = () => {};
    const stopped = new Promise<void>((_, reject) => (stop = () => reject(new JetwayError("closed", "the client was closed"))));
    stopSignal.addEventListener("abort", stop);
    return Promise.race([ended, stopped, this.wait("subscribed", Infinity)]).finally(() => stopSignal.removeEventListener("abort", stop));
  }

  // Asks for the next message only when the callback has finished, so that `latest` gets the newest one.
  async #deliver(subscriber: Subscriber, callback: TopicCallback): Promise<void> {
    for await (const message of this.#iterate(subscriber)) {
      if (this.#host.stopSignal.aborted) {
        return;
      }
      ++this.#runningCallbacks;
      try {
        await callback(message);
      } catch (error) {
        this.#host.log.error("subscriber", `the callback of ${subscriber.filter} failed`, error);
      } finally {
        --this.#runningCallbacks;
      }
    }
  }

  #untilAccepted(name: Name, now: number): Promise<void> {
    const sent = Sent.make();
    name.isNew = false;
    name.pending = sent;
    this.#protocol.topics.wait("accepted", this.#host.timeout(), now, (error) => {
      name.pending = undefined;
      void this.#settle(sent, name.refusal ?? error);
    });
    return sent;
  }

  #untilWritten(now: number): Promise<void> {
    if (this.#written === undefined) {
      this.#written = Sent.make();
      this.#protocol.topics.wait("written", this.#host.timeout(), now, (error) => this.#host.soon(() => {
        if (this.#written) void this.#settle(this.#written, error);
        this.#written = undefined;
      }));
    }
    return this.#written;
  }

  #settle(sent: Sent, error: unknown): Sent {
    if (error === undefined) {
      sent.succeed();
    } else {
      sent.fail(error, () => this.#host.report(error instanceof JetwayError ? error : new JetwayError("bad-data", String(error))));
    }
    return sent;
  }

  #iterate(subscriber: Subscriber): Subscription {
    const close = () => this.#close(subscriber);
    const result = (value?: TopicMessage): IteratorResult<TopicMessage> => (value ? { done: false, value } : { done: true, value });
    return {
      get dropped() {
        return subscriber.dropped;
      },
      get: async ({ timeout = Infinity } = {}) => this.#take(subscriber) ?? this.#untilMessage(subscriber, timeout),
      next: () => {
        const message = this.#take(subscriber);
        return message ? Promise.resolve(result(message)) : this.#untilMessage(subscriber, Infinity).then(result);
      },
      return: async () => {
        close();
        return result();
      },
      close,
      [dispose]: close,
      [Symbol.asyncIterator]() {
        return this;
      },
    };
  }

  #take(subscriber: Subscriber): TopicMessage | undefined {
    const message = subscriber.take();
    if (this.#protocol.topics.hasOutput) {
      this.#host.turn();
    }
    return message;
  }

  #untilMessage(subscriber: Subscriber, timeout: number): Promise<TopicMessage | undefined> {
    return new Promise((resolve, reject) => {
      const stopTimer = timeout === Infinity ? undefined : setDeadline(performance.now() + timeout, () => {
        subscriber.readers.delete(reader);
        reject(new JetwayError("timeout", `no message of ${subscriber.filter} within ${timeout} ms`));
      });
      const reader = (message?: TopicMessage) => {
        stopTimer?.();
        message === undefined && subscriber.failure !== undefined ? reject(subscriber.failure.error) : resolve(message);
      };
      if (subscriber.hasEnded) {
        reader();
      } else {
        subscriber.readers.add(reader);
        subscriber.giveCredit();
        this.#host.turn();
      }
    });
  }

  #close(subscriber: Subscriber, failure?: { error: unknown }): void {
    this.#protocol.topics.unsubscribe(subscriber, failure);
    this.#host.turn();
  }
}
