// What the client has given up, until the router is told (docs/protocol.md, "Discards").

import { DISCARD, frame } from "./frames.js";

const KINDS_MAX = 4096;

export interface Discard {
  readonly service: string;
  /** Who has sent the envelope to the service. */
  readonly source?: string | undefined;
  /** Set if only the answer is lost. */
  readonly answerTo?: string;
  readonly code: string;
  readonly message?: string;
  /** Nothing else tells the source. */
  readonly notify?: boolean;
}

const kindOf = ({ service, source, answerTo, code, notify }: Discard) => [service, source, answerTo, code, notify].join(" ");

/** Counts the discards that are alike. */
export class Discards {
  readonly #kinds = new Map<string, Discard & { count: number }>();

  get isEmpty(): boolean {
    return this.#kinds.size === 0;
  }

  add(discard: Discard): void {
    const hasRoom = this.#kinds.size < KINDS_MAX || this.#kinds.has(kindOf(discard));
    const kept = hasRoom ? discard : { service: discard.service, code: "link-lost", message: "too many senders to tell" };
    const kind = kindOf(kept);
    this.#kinds.set(kind, { ...kept, count: (this.#kinds.get(kind)?.count ?? 0) + 1 });
  }

  takeFrames(): Uint8Array[] {
    const frames = [...this.#kinds.values()].map((discard) => frame(DISCARD, discard));
    this.#kinds.clear();
    return frames;
  }
}
