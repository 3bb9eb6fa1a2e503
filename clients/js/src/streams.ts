// Streamed calls: the caller's iterator, and the handler's side.

import type { Channel } from "./channel.js";
import type { Dialer } from "./dialer.js";
import { Reply } from "./envelope.js";
import { asSent, JetwayError, notRun } from "./error.js";
import { setDeadline } from "./work.js";

const JOIN_TIMEOUT = 30_000; // for the handler's connection to its caller
const ANSWER_GRACE = 1000; // the request's own error comes first, since it says more

/** A caller sends either parts, or bytes of any length. */
export type Parts = Uint8Array | Iterable<unknown> | AsyncIterable<unknown>;

/** The request of a streamed call. */
export interface Invitation {
  /** Its handler has begun. */
  joined(): void;
  cancel(): void;
}

export function isGenerator(value: unknown): value is AsyncIterable<unknown> {
  const tag = (value as { [Symbol.toStringTag]?: string } | null | undefined)?.[Symbol.toStringTag];
  return tag === "Generator" || tag === "AsyncGenerator";
}

async function writeAll(channel: Channel, parts: Parts): Promise<void> {
  for await (const part of parts instanceof Uint8Array || typeof parts === "string" ? [parts] : parts) {
    await channel.write(part);
  }
}

/** What a streamed call does on the client's usual connection. */
export interface Caller {
  /** Resolves when that connection takes requests. */
  connected(): Promise<unknown>;
  /** Sends the request with the ticket of a channel. */
  invite(channel: Channel, ticket: string): Invitation;
}

/** Uses a channel that a handler has joined, and returns the parts of the answer. */
export type Exchange = (channel: Channel) => AsyncIterable<unknown> | Promise<unknown[]>;

export function sending(parts: Parts): Exchange {
  return (channel) => {
    writeAll(channel, parts).then(() => channel.end(), (error) => channel.close(error));
    return channel.read();
  };
}

/** Yields the parts of the answer. */
export async function* call(dialer: Dialer, caller: Caller, exchange: Exchange, deadline: number,
  signal: AbortSignal | undefined): AsyncGenerator<unknown, void> {
  let channel: Channel | undefined;
  let request: Invitation | undefined;
  const abort = () => {
    dialer.close(signal?.reason);
    request?.cancel();
  };
  const late = new JetwayError("timeout", "no handler began in time");
  const stopTimer = setDeadline(deadline + ANSWER_GRACE, () => dialer.close(late));
  signal?.addEventListener("abort", abort);
  try {
    for (;;) {
      await caller.connected(); // a ticket from a router that stops would be of no use
      channel = await dialer.dial(deadline);
      request = caller.invite(channel, String(channel.router?.address));
      if (await isJoined(channel)) {
        break;
      }
      request.cancel();
      request = undefined;
      if (performance.now() >= deadline) {
        throw late;
      }
    }
    stopTimer();
    request.joined();
    for await (const part of await exchange(channel)) {
      signal?.throwIfAborted();
      yield part;
    }
    channel.end();
  } catch (error) {
    if (request === undefined) {
      throw signal?.aborted ? error : notRun(error); // other calls may share the signal's reason
    }
    throw channel?.joined || (error instanceof JetwayError && error.code === "closed" && error.mayHaveRun) ? asSent(error) : error;
  } finally {
    stopTimer();
    signal?.removeEventListener("abort", abort);
    if (!channel?.heardEnd && !channel?.heardError && !signal?.aborted) {
      request?.cancel();
    }
    dialer.close();
  }
}

/** True if another handler has got a copy of the request, and is joining. */
export function isTicketUsed(error: unknown): boolean {
  return error instanceof JetwayError && error.code === "cancelled" && !error.begun;
}

// Waits for the handler. Resolves with false if the router restarts first.
async function isJoined(channel: Channel): Promise<boolean> {
  await channel.until(() => channel.joined || channel.mayRetry);
  return channel.joined;
}

export function reachCaller(dialer: Dialer): Promise<Channel> {
  const deadline = performance.now() + JOIN_TIMEOUT;
  const stopTimer = setDeadline(deadline, () => dialer.close(new JetwayError("no-route", "the caller can't be reached")));
  return dialer.dial(deadline).finally(stopTimer);
}

/** Runs a handler for a streamed call, and resolves with its error, if any. Rejects only if the caller wasn't reached. */
export async function answer<Failure extends { code: string; message: string }>(dialer: Dialer,
  run: (parts: AsyncIterable<unknown>) => unknown, errorOf: (error: unknown) => Failure): Promise<Failure | undefined> {
  try {
    const channel = await reachCaller(dialer);
    let failure: Failure | undefined;
    channel.greetCaller();
    try {
      const returned = await run(channel.read());
      const result = returned instanceof Reply ? returned.data : returned;
      const isStream = isGenerator(result) || (typeof result === "object" && result !== null && Symbol.asyncIterator in result);
      await writeAll(channel, isStream ? result as Parts : result === undefined || result === null ? [] : [result]);
    } catch (error) {
      failure = errorOf(error);
    }
    channel.end(failure);
    channel.onBroken = () => {};
    await channel.finish().catch(() => {});
    return failure;
  } finally {
    dialer.close();
  }
}
