import { lastOf } from "./batch.js";
import { frame, PING } from "./frames.js";
import type { Message } from "./message.js";
import { Queue } from "./queue.js";

const PING_AFTER_ENVELOPES = 256;
const PING_AFTER_BYTES = 256 << 10;
const MOST_KEPT = 32 << 20; // bytes: then the oldest envelopes are forgotten
const OVERHEAD = 128; // bytes that each envelope counts for, besides its frame

/**
 * Numbers the envelopes of one connection, and keeps answers and one-way envelopes until the router has confirmed
 * them. A request needs no place here, since its call keeps it.
 */
export class Unconfirmed {
  /** The highest ordinal of an envelope that had to be forgotten before it was confirmed. */
  forgotten = 0;
  readonly #kept = new Queue<Message>();
  readonly #sizes = new Queue<number>();
  #bytes = 0;
  #written = 0;
  #writtenAtPing = 0;
  #bytesSincePing = 0;

  get isEmpty(): boolean {
    return this.#kept.size === 0;
  }

  /** True if the PONGs that are still to come won't confirm everything. */
  get needsPing(): boolean {
    return !this.isEmpty && this.#written > this.#writtenAtPing;
  }

  /** Returns true if a PING should follow this envelope. */
  add(message: Message, size: number): boolean {
    this.#written += message.fields.batch?.sizes.length ?? 1;
    message.ordinal = this.#written;
    if (message.number === 0) {
      this.#kept.add(message);
      this.#sizes.add(size + OVERHEAD);
      this.#bytes += size + OVERHEAD;
      while (this.#bytes > MOST_KEPT) {
        this.forgotten = this.#shift()?.ordinal ?? 0;
      }
    }
    this.#bytesSincePing += size;
    return this.#written - this.#writtenAtPing >= PING_AFTER_ENVELOPES || this.#bytesSincePing >= PING_AFTER_BYTES;
  }

  /** The PING says what its PONG confirms, so the client needs no list of its PINGs. */
  ping(): Uint8Array {
    this.#writtenAtPing = this.#written;
    this.#bytesSincePing = 0;
    return frame(PING, [this.#written]);
  }

  ponged(value: unknown): void {
    if (Array.isArray(value)) {
      this.#confirm(Number(value[0]));
    }
  }

  /** Forgets everything. Returns the envelopes that came after the first `taken`. */
  takeBeyond(taken: number): Message[] {
    this.#confirm(taken);
    const beyond = [...this.#kept].map((message) => partBeyond(message, taken));
    this.#confirm(this.#written);
    return beyond;
  }

  #confirm(ordinal: number): void {
    while (this.#kept.first !== undefined && this.#kept.first.ordinal <= ordinal) {
      this.#shift();
    }
  }

  #shift(): Message | undefined {
    this.#bytes -= this.#sizes.shift() ?? 0;
    return this.#kept.shift();
  }
}

// A router can stop in the middle of a batch. The rest is then a message of its own.
function partBeyond(message: Message, taken: number): Message {
  const { batch } = message.fields;
  const count = message.ordinal - taken;
  return batch !== undefined && count < batch.sizes.length ? { ...message, fields: { ...message.fields, batch: lastOf(batch, count) } } : message;
}
