// Streamed calls: the caller's iterator, and the handler's side.

import type { Channel } from "./channel.js";
import { Reply } from "./envelope.js";
import { JetwayError } from "./error.js";
import { setDeadline } from "./work.js";

const JOIN_TIMEOUT = 30_000; // for the handler's connection to its caller
const ANSWER_GRACE = 1000; // the request's own error comes first, since it says more

/** What a caller sends: parts, or bytes of any length. */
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

/** Yields the parts of the answer. `invite` sends the request with a ticket. */
export async function* call(channel: Channel, invite: (ticket: string) => Invitation, parts: Parts, deadline: number,
  signal: AbortSignal | undefined): AsyncGenerator<unknown, void> {
  let request: Invitation | undefined;
  const abort = () => {
    channel.close(signal?.reason);
    request?.cancel();
  };
  const late = new JetwayError("timeout", "no handler began in time");
  const stopTimer = setDeadline(deadline + ANSWER_GRACE, () => channel.close(late));
  signal?.addEventListener("abort", abort);
  try {
    await channel.until(() => channel.router);
    if (channel.router?.calls !== true) {
      throw new JetwayError("unsupported", "this machine's router is too old for streamed calls");
    }
    request = invite(String(channel.router.address));
    await channel.until(() => channel.joined);
    stopTimer();
    request.joined();
    writeAll(channel, parts).then(() => channel.end(), (error) => channel.close(error));
    for await (const part of channel.read()) {
      signal?.throwIfAborted();
      yield part;
    }
    channel.end();
  } finally {
    stopTimer();
    signal?.removeEventListener("abort", abort);
    if (!channel.heardEnd && !signal?.aborted) {
      request?.cancel();
    }
    channel.close();
  }
}

/** Runs a handler for a streamed call. Rejects only if the caller wasn't reached. */
export async function answer(channel: Channel, run: () => unknown,
  errorOf: (error: unknown) => { code: string; message: string }): Promise<void> {
  const late = new JetwayError("no-route", "the caller can't be reached");
  const stopTimer = setDeadline(performance.now() + JOIN_TIMEOUT, () => channel.close(late));
  try {
    await channel.until(() => channel.router).finally(stopTimer);
    channel.greetCaller();
    try {
      const returned = await run();
      const result = returned instanceof Reply ? returned.data : returned;
      const isStream = isGenerator(result) || (typeof result === "object" && result !== null && Symbol.asyncIterator in result);
      await writeAll(channel, isStream ? result as Parts : result === undefined || result === null ? [] : [result]);
      channel.end();
    } catch (error) {
      channel.end(errorOf(error));
    }
    channel.onBroken = () => {};
    await channel.finish().catch(() => {});
  } finally {
    channel.close();
  }
}
