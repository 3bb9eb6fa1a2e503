// The entry `jetway-client/0.5` declares the members that 0.5.0 has added to existing classes. They are always there at
// run time. The main entry doesn't declare them, because TypeScript would refuse a subclass that has such a name already.
// This entry stays as it is. New members belong into jetway_client.ts.

import type { SubscribeOptions } from "./subscriber.js";
import type { Subscription } from "./topic_calls.js";

interface TopicMethods {
  /**
   * Publishes a message, and never waits for subscribers. Awaiting it is optional: it limits a loop to the router's pace,
   * and the first call for a name throws the router's refusal. Errors that nobody awaits go to `onError`.
   */
  publish(topic: string, data?: unknown): Promise<void>;

  /** Resolves when the router has handled all that was published so far. close() does this, too. */
  flush(options?: { timeout?: number }): Promise<void>;

  /**
   * Subscribes to the topics that match `filter`, such as `temp/*`. Iterate the result at once, or await it first to know
   * that the router has accepted it. It goes on after a reconnect.
   */
  // biome-ignore lint/suspicious/noExplicitAny: programs use the data without a cast, as in an envelope
  subscribe<T = any>(filter: string, options?: SubscribeOptions): Subscription<T> & PromiseLike<Subscription<T>>;
}

interface ErrorMarks {
  /** False only if no handler has got the call, or ever will. Then a retry is safe. */
  readonly mayHaveRun?: boolean;
}

declare module "./client.js" {
  interface BaseClient extends TopicMethods {}
}

declare module "./error.js" {
  interface JetwayError extends ErrorMarks {}
}

declare module "./envelope.js" {
  interface Served {
    callId?: string;
  }
}
