// The envelopes of one sendMany(). They wait and are written together, so the client tracks them as one message.

import { JetwayError } from "./error.js";
import { ENVELOPE, frame, setLength } from "./frames.js";
import { encodeEach, type Packed } from "./msgpack.js";

const BYTES_MAX = 1 << 20; // a HOLD can't stop a batch that is being written

export interface Batch {
  /** Whole frames. */
  readonly bytes: Uint8Array;
  /** The size of each frame. */
  readonly sizes: readonly number[];
}

/** Throws TypeError if an item can't be sent, or JetwayError `too-large`. */
export function packBatch(destination: string, headers: Packed | undefined, items: readonly unknown[], durable?: number): Batch {
  if (!Array.isArray(items)) {
    throw new TypeError("sendMany() takes an array, with the data of one message in each item");
  }
  const head = frame(ENVELOPE, { destination, headers, "jetway:durable": durable, data: null }).subarray(0, -1);
  const { bytes, sizes } = encodeEach(head, items, BYTES_MAX);
  if (bytes.length > BYTES_MAX) {
    throw new JetwayError("too-large",
      `sendMany() takes at most ${BYTES_MAX} bytes, and only ${sizes.length - 1} of the ${items.length} messages fit. Send fewer at once`);
  }
  let at = 0;
  for (const size of sizes) {
    setLength(bytes, at, size);
    at += size;
  }
  return { bytes, sizes };
}

const endsByBatch = new WeakMap<Batch, number[]>();

/** The frame of one envelope. */
export function frameOf(batch: Batch, index: number): Uint8Array {
  let end = 0;
  const ends = endsByBatch.get(batch) ?? batch.sizes.map((size) => (end += size));
  endsByBatch.set(batch, ends);
  return batch.bytes.subarray(ends[index - 1] ?? 0, ends[index]);
}

/** The last `count` envelopes of a batch. `count` is at least 1. */
export function lastOf(batch: Batch, count: number): Batch {
  const sizes = batch.sizes.slice(-count);
  return { bytes: batch.bytes.subarray(-sizes.reduce((sum, size) => sum + size)), sizes };
}
