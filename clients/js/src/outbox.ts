import type { Batch } from "./batch.js";
import { type Link, LinkedSet } from "./linked_set.js";
import { Packed } from "./msgpack.js";

/** The fields of an envelope that its sender chooses, besides the destination. */
export interface Fields {
  replyTo?: string | undefined;
  stream?: string | undefined;
  id?: Packed | undefined;
  inReplyTo?: Packed | number;
  headers?: Packed | undefined;
  error?: { code: string; message: string; at?: string; begun?: boolean; causeCode?: string };
  /** In the answer to a hairpin: the flow and the number of the hairpin. */
  answers?: [flow: string, number: number] | undefined;
  data?: Packed | undefined;
  /** The lifetime of a durable message in ms, or 0. */
  durable?: number | undefined;
  /** Several one-way envelopes, in place of all fields but `durable`. */
  batch?: Batch;
}

/** What waits in an Outbox. */
export interface Outgoing<T> {
  readonly destination: string;
  readonly size: number;
  inOutbox: Link<T> | undefined;
}

const size = (value: unknown) => (value instanceof Packed ? value.bytes.length : 0);

/** At least as many bytes as an envelope with these fields has. */
export function mostBytes(destination: string, fields: Fields): number {
  if (fields.batch !== undefined) {
    return 512 + fields.batch.bytes.length;
  }
  const { replyTo = "", id, inReplyTo, headers, error, data } = fields;
  const texts = destination.length + replyTo.length + (error === undefined ? 0 : error.code.length + error.message.length);
  return 512 + (fields.stream?.length ?? 0) + 3 * texts + size(id) + size(inReplyTo) + size(headers) + size(data);
}

const CALLER_STALL_TIMEOUT = 3000;
const SPARE_BYTES = 448; // mostBytes() is too high by about so many

class Hold<T> extends Set<T> {
  /** The bytes that may be sent in spite of it. */
  allowance = 0;
  progressAt = 0;
}

/**
 * What waits to be written, in order. What the router holds waits aside, until it allows some bytes or says RESUME. So the
 * order stays for each destination, and a slow one doesn't keep the others back.
 */
export class Outbox<T extends Outgoing<T>> {
  /** The bytes of everything that waits. */
  bytes = 0;
  /** The part of them that is held. */
  heldBytes = 0;
  readonly #ready = new LinkedSet<T, "inOutbox">("inOutbox");
  #held = new Map<string, Hold<T>>();
  #progressAt = -Infinity;

  held(destination: string): boolean {
    return this.#held.has(destination);
  }

  /** How many items wait for each held destination. */
  unsent(): { name: string; count: number }[] {
    return [...this.#held].filter(([, items]) => items.size > 0).map(([name, items]) => ({ name, count: items.size }));
  }

  /** Without a hold, it is the latest progress of any destination, since this one's may just have ended. */
  progressAt(destination: string): number {
    return this.#held.get(destination)?.progressAt ?? this.#progressAt;
  }

  hasWaitingFor(destination: string): boolean {
    return (this.#held.get(destination)?.size ?? 0) > 0;
  }

  /** A library always reads its answers. So this caller is frozen, and must not stop the service. */
  isStalledCaller(destination: string, now: number): boolean {
    return this.held(destination) && destination.startsWith("client-") && now >= this.progressAt(destination) + CALLER_STALL_TIMEOUT;
  }

  add(item: T): void {
    const hold = this.#held.get(item.destination);
    (hold ?? this.#ready).add(item);
    this.bytes += item.size;
    if (hold !== undefined) {
      this.heldBytes += item.size;
      this.#release(hold);
    }
  }

  /** Puts items before all others. Nothing may be held. */
  prepend(items: readonly T[]): void {
    for (const item of new Set([...items, ...this.#ready])) {
      this.#ready.delete(item);
      this.#ready.add(item);
    }
    this.bytes += items.reduce((sum, item) => sum + item.size, 0);
  }

  /** Returns false if it doesn't wait here any more. */
  remove(item: T): boolean {
    const wasReady = this.#ready.delete(item);
    const removed = wasReady || (this.#held.get(item.destination)?.delete(item) ?? false);
    this.heldBytes -= removed && !wasReady ? item.size : 0;
    this.bytes -= removed ? item.size : 0;
    return removed;
  }

  /** What can be written now. Items may be removed and added meanwhile. */
  ready(): Iterable<T> {
    return this.#ready;
  }

  hold(destination: string, allowance: number, now: number): void {
    let hold = this.#held.get(destination);
    if (hold === undefined) {
      hold = new Hold([...this.#ready].filter((item) => item.destination === destination));
      for (const item of hold) {
        this.#ready.delete(item);
        this.heldBytes += item.size;
      }
      this.#held.set(destination, hold);
    }
    hold.allowance += allowance;
    hold.progressAt = this.#progressAt = now;
    this.#release(hold);
  }

  resume(destination: string, now: number): void {
    if (this.held(destination)) {
      this.hold(destination, Infinity, now);
      this.#held.delete(destination);
    }
  }

  resumeAll(): void {
    [...this.#held.keys()].forEach((destination) => this.resume(destination, this.#progressAt));
  }

  // Half of a size is enough, so that the room of one envelope always lets the next one go.
  #release(hold: Hold<T>): void {
    for (const item of hold) {
      const bytes = Math.max(1, item.size - SPARE_BYTES);
      if (2 * hold.allowance < bytes) {
        return;
      }
      hold.allowance -= bytes;
      hold.delete(item);
      this.heldBytes -= item.size;
      this.#ready.add(item);
    }
  }
}
