// An answer or a one-way envelope that a stopping router has handed back in a RETURN.

import { JetwayError } from "./error.js";
import type { Inbox } from "./inbox.js";
import { type Message, reply } from "./message.js";
import { Packed, Reader } from "./msgpack.js";

/** The body of a RETURN, before it is checked. */
export type ReturnBody = { destination?: unknown; id?: unknown; count?: unknown; entries?: unknown; number?: unknown } | null;

/** Throws JetwayError `bad-frame` or `bad-data`. */
export function readReturned(body: ReturnBody, inbox: Inbox, now: number): Message {
  if (typeof body?.destination !== "string" || typeof body.count !== "number" || !(body.entries instanceof Uint8Array)) {
    throw new JetwayError("bad-frame", "a RETURN needs `destination`, `count` and `entries`");
  }
  const reader = new Reader(body.entries);
  const entries = new Map<unknown, Packed>();
  let source: string | undefined;
  for (let left = body.count; left > 0; --left) {
    const key = reader.value();
    if (key === "source") {
      source = String(reader.value());
    } else {
      entries.set(key, new Packed(reader.skip()));
    }
  }
  const inReplyTo = entries.get("inReplyTo");
  const from = inbox.attachments.get(source?.split("@", 1)[0] ?? "");
  const message = reply(body.destination, inReplyTo === undefined ? {} : { inReplyTo }, now, from);
  return { ...message, size: message.size + body.entries.length, returned: { source, entries } };
}
