// The types of createClient(). They declare all that the library has, and grow with it. The classes can't do that,
// because TypeScript would refuse a program's subclass that has a new name already.

// biome-ignore-all lint/suspicious/noExplicitAny: programs use data without a cast, unless they name its type

import type { BaseClient, Call, Options, Serving } from "./client.js";
import type { Envelope, Served } from "./envelope.js";
import { type Failure, JetwayError } from "./error.js";
import type { SubscribeOptions, TopicMessage } from "./subscriber.js";
import type { Subscription } from "./topic_calls.js";

/** A connection to Jetway's router. It opens at the first call, and again whenever it breaks. */
export interface JetwayClient extends BaseClient {
  serve(name: string, handler: (envelope: HandlerEnvelope) => unknown, options?: Serving): Promise<void>;

  request<T = any>(destination: string, data?: unknown, options?: Call): Promise<ClientEnvelope<T>>;

  requestAll<T = any>(destination: string, data?: unknown, options?: Call): Promise<ClientEnvelope<T>[]>;

  /**
   * Publishes a message, and never waits for subscribers. Awaiting it is optional: it limits a loop to the router's pace,
   * and the first call for a name throws the router's refusal. Errors that nobody awaits go to `onError`.
   */
  publish(topic: string, data?: unknown): Promise<void>;

  /** Ends the topic's current value on this machine. Subscribers with `latest` get `gone`. */
  endValue(topic: string): Promise<void>;

  /**
   * Resolves when the router has all that was published so far. close() waits for that, too. With `handled`, it also
   * waits until handlers have finished all that was sent. It then throws the error of the first message that has failed
   * since the last such flush, also by its handler's exception.
   */
  flush(options?: { timeout?: number; handled?: boolean }): Promise<void>;

  /**
   * Calls `callback` with each message of the topics that match `filter`, in order, and awaits each call. The subscription
   * lasts until it or the client is closed. Await the result to know that the router has accepted it. A refusal that
   * nobody awaits goes to `onError`.
   */
  subscribe<T = any>(filter: string, callback: (message: TopicMessage<T>) => unknown,
    options?: ClientSubscribeOptions & { latest?: false }): CallbackSubscription & PromiseLike<CallbackSubscription>;

  /** With `latest`, a slow callback gets the newest value each time. A message's `data` is null if the value is gone. */
  subscribe<T = any>(filter: string, callback: (message: LatestMessage<T>) => unknown,
    options?: ClientSubscribeOptions): CallbackSubscription & PromiseLike<CallbackSubscription>;

  /**
   * Subscribes to the topics that match `filter`, such as `temp/*`. Iterate the result at once, or await it first to know
   * that the router has accepted it. It goes on after a reconnect.
   */
  subscribe<T = any>(filter: string, options?: ClientSubscribeOptions & { latest?: false }): Subscription<T> & PromiseLike<Subscription<T>>;

  /** With `latest`, a message's `data` is null if the topic's value is gone. */
  subscribe<T = any>(filter: string, options?: ClientSubscribeOptions): LatestSubscription<T> & PromiseLike<LatestSubscription<T>>;
}

/** The options of createClient(). */
export interface ClientOptions extends Options {
  onError?(error: ClientError): void;
}

/** All options of subscribe(). */
export interface ClientSubscribeOptions extends SubscribeOptions {
  /** Awaiting the subscription waits for the router as long as it takes, as serve() does. */
  waitForRouter?: boolean;
}

/** A subscription whose messages go to a callback. */
export interface CallbackSubscription extends Disposable {
  /** How many messages routers have dropped because this subscriber or its link was too slow. */
  readonly dropped: number;
  /** Ends the subscription. The callback gets no further message. */
  close(): void;
}

/** A `JetwayError` with all its fields. */
export interface ClientError extends Failure {
  /** False only if no handler has got the call, or ever will. Then a retry is safe. */
  readonly mayHaveRun: boolean;
  /** In `onError`: the messages that have failed. Their `data` is null if the client had no room to keep it. */
  readonly envelopes: readonly Envelope[];
  /** How many messages have failed. */
  readonly count: number;
}

/** An `Envelope` with all its fields. */
export interface ClientEnvelope<T = any> extends Envelope<T> {
  error?: ClientError;
}

/** What a handler gets, with all its fields. */
export interface HandlerEnvelope<T = any> extends Served<T> {
  error?: ClientError;
  /** The same text for all runs of one call. It is empty for a one-way message. */
  callId: string;
}

/** A message of a subscription with `latest`. Check `gone` or `data` before you use the data. */
export type LatestMessage<T = any> = (TopicMessage<T> & { gone: false }) | (TopicMessage<null> & { gone: true });

/** A subscription with `latest`. */
export interface LatestSubscription<T = any> extends Subscription<T | null> {
  get(options?: { timeout?: number }): Promise<LatestMessage<T> | undefined>;
  next(): Promise<IteratorResult<LatestMessage<T>>>;
  [Symbol.asyncIterator](): AsyncIterableIterator<LatestMessage<T>>;
}

/** The same as `value instanceof JetwayError`, but TypeScript then knows all fields of the error. */
export function isJetwayError(value: unknown): value is ClientError {
  return value instanceof JetwayError;
}
