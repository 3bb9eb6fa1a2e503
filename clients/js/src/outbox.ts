import type { Batch } from "./batch.js";
import { Packed } from "./msgpack.js";

/** The fields of an envelope that its sender chooses, besides the destination. */
export interface Fields {
  replyTo?: string | undefined;
  stream?: string | undefined;
  id?: Packed | undefined;
  inReplyTo?: Packed | number;
  headers?: Packed | undefined;
  error?: { code: string; message: string; at?: string; begun?: boolean; causeCode?: string };
  data?: Packed | undefined;
  /** Several one-way envelopes, in place of all other fields. */
  batch?: Batch;
}

/** What waits in an Outbox. */
export interface Outgoing {
  readonly destination: string;
  readonly size: number;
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

/**
 * What waits to be written, in order. What the router holds waits aside, until it says RESUME. So the
 * order stays for each destination, and a slow one doesn't keep the others back.
 */
export class Outbox<T extends Outgoing> {
  /** The bytes of everything that waits. */
  bytes = 0;
  #ready = new Set<T>();
  #held = new Map<string, Set<T>>();

  /** True while the router holds any destination. */
  get holds(): boolean {
    return this.#held.size > 0;
  }

  held(destination: string): boolean {
    return this.#held.has(destination);
  }

  /** How many items wait for each held destination. */
  unsent(): { name: string; count: number }[] {
    return [...this.#held].filter(([, items]) => items.size > 0).map(([name, items]) => ({ name, count: items.size }));
  }

  add(item: T): void {
    (this.#held.get(item.destination) ?? this.#ready).add(item);
    this.bytes += item.size;
  }

  /** Puts items before all others. Nothing may be held. */
  prepend(items: readonly T[]): void {
    this.#ready = new Set([...items, ...this.#ready]);
    this.bytes += items.reduce((sum, item) => sum + item.size, 0);
  }

  /** Returns false if it doesn't wait here any more. */
  remove(item: T): boolean {
    const removed = this.#ready.delete(item) || (this.#held.get(item.destination)?.delete(item) ?? false);
    this.bytes -= removed ? item.size : 0;
    return removed;
  }

  /** What can be written now. Items may be removed and added meanwhile. */
  ready(): Iterable<T> {
    return this.#ready;
  }

  hold(destination: string): void {
    if (!this.#held.has(destination)) {
      const held = [...this.#ready].filter((item) => item.destination === destination);
      held.forEach((item) => this.#ready.delete(item));
      this.#held.set(destination, new Set(held));
    }
  }

  resume(destination: string): void {
    this.#held.get(destination)?.forEach((item) => this.#ready.add(item));
    this.#held.delete(destination);
  }

  resumeAll(): void {
    [...this.#held.keys()].forEach((destination) => this.resume(destination));
  }
}
