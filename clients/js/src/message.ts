// What the client sends: the program's calls, and the envelopes that are on their way.

import type { Arrived } from "./envelope.js";
import type { JetwayError } from "./error.js";
import { ENVELOPE, frame, plainEnvelope } from "./frames.js";
import type { Attachment } from "./inbox.js";
import type { Link } from "./linked_set.js";
import type { Packed } from "./msgpack.js";
import { type Fields, mostBytes } from "./outbox.js";
import type { JobRecord } from "./progress.js";
import type { Trace } from "./trace.js";

/** How long an envelope that no call waits for may wait to be written, in ms. */
export const ANSWER_WAITS = 30_000;

/** Something that the program sends. It ends with done() or failed(), unless it is cancelled. */
export interface Call {
  /** `request` ends with the first answer. `requestAll` ends when its time is up, with all answers.
   * `connect` sends nothing, and ends when there is a connection. */
  readonly kind: "send" | "request" | "requestAll" | "connect";
  readonly destination: string;
  readonly fields: Fields;
  readonly timeout: number;
  done(answers: Arrived[]): void;
  failed(error: JetwayError): void;
}

/** An envelope on its way. Without a call, it is an answer, or a one-way envelope that has to be sent again. */
export interface Message {
  readonly destination: string;
  readonly fields: Fields;
  readonly size: number;
  readonly deadline: number;
  call?: Call | undefined;
  readonly from?: Attachment | undefined;
  readonly trace?: Trace | undefined; // of an answer: for the error that replaces it if it is too large
  readonly job?: JobRecord | undefined; // that it answers
  readonly returned?: Returned;
  readonly number: number; // the id, if it is a request
  readonly callKey?: number | undefined; // of a send(), since the program's own `id` needn't be unique
  readonly mark?: number | undefined; // if the router settles it: the flushes with a higher mark wait for it
  hasFailed?: boolean;
  readonly answers: Arrived[];
  written: boolean; // that has begun
  ordinal: number; // its place among the envelopes of its connection, in a session. A batch has that of its last one
  inCalls: Link<Message> | undefined;
  inOutbox: Link<Message> | undefined;
}

/** What a router has handed back. It is written instead of a message's `fields`. */
export interface Returned {
  readonly source: string | undefined;
  /** All keys but `source` and `destination`, with their values as they were. */
  readonly entries: ReadonlyMap<unknown, Packed>;
}

export function reply(destination: string, fields: Fields, now: number, from?: Attachment, job?: JobRecord, trace?: Trace): Message {
  return {
    destination, fields, from, job, trace, size: mostBytes(destination, fields), deadline: now + ANSWER_WAITS, number: 0,
    answers: [], written: false, ordinal: 0, inCalls: undefined, inOutbox: undefined,
  };
}

/** The same answer or one-way envelope, to be sent again. No call waits for it. */
export function again(message: Message, now: number): Message {
  return { ...message, call: undefined, deadline: now + ANSWER_WAITS, written: false };
}

/** The frame, for the connection with this address. It bears the name of a service only if the router allows that. */
export function pack(message: Message, address: string, now: number): Uint8Array {
  if (message.fields.batch !== undefined) {
    return message.fields.batch.bytes;
  }
  const { call, deadline, destination, fields: { replyTo, stream, id, inReplyTo, headers, error, data, durable }, from, number, returned } = message;
  if (call?.kind === "send" && replyTo === undefined && id === undefined && headers === undefined && durable === undefined &&
    data !== undefined) {
    return plainEnvelope(destination, data.bytes);
  }
  const source = from?.live ? `${from.service.name}${address.slice(address.indexOf("@"))}` : undefined;
  if (returned !== undefined) {
    const head = Object.entries({ source: returned.source === address ? address : source, destination });
    return frame(ENVELOPE, new Map<unknown, unknown>([...head.filter(([, value]) => value !== undefined), ...returned.entries]));
  }
  return frame(ENVELOPE, {
    source, destination, replyTo, stream, inReplyTo, headers, error,
    id: number !== 0 ? number : id,
    "jetway:call": message.callKey,
    "jetway:durable": durable,
    "jetway:answers": message.fields.answers,
    timeoutMs: number !== 0 ? Math.max(1, Math.ceil(deadline - now)) : undefined,
    data, // the last one: routers stop reading there
  });
}

/** How errors name a message. */
export function nameOf({ destination, fields: { batch } }: Message): string {
  return `${batch === undefined ? "envelope" : `envelope batch (${batch.sizes.length} messages)`} to ${destination}`;
}

export function isAnswer(message: Message): boolean {
  return message.fields.inReplyTo !== undefined;
}
