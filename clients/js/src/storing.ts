// The calls whose durable messages the router has not stored yet.

import { JetwayError, notRun } from "./error.js";
import type { Message } from "./message.js";

export interface Durable {
  /** The call resolves when the router has the message on its disk. The router then delivers it, however long that takes. */
  durable?: boolean;
  /** A durable message that has waited so many ms becomes a dead letter. */
  expires?: number;
}

/** The value of `jetway:durable`. */
export function lifetimeOf({ durable, expires }: Durable): number | undefined {
  if (expires !== undefined && !(durable && expires > 0 && expires < 1e12)) {
    throw new TypeError("expires needs durable: true, and must be a positive number of ms");
  }
  return durable ? Math.ceil(expires ?? 0) : undefined;
}

interface Waiting {
  left: number;
  error: JetwayError | undefined;
  mayHaveRun: boolean;
  end(error: JetwayError | undefined): void;
}

/** A call ends when all of its messages are settled, with the first error. */
export class Storing {
  readonly #all = new Map<number | undefined, Waiting>(); // by their marks, which a message keeps if it is sent again

  get isEmpty(): boolean {
    return this.#all.size === 0;
  }

  /** It does nothing for a message that is written again. */
  add(message: Message, end: Waiting["end"]): void {
    if (!this.#all.has(message.mark)) {
      this.#all.set(message.mark, { left: message.fields.batch?.sizes.length ?? 1, error: undefined, mayHaveRun: false, end });
    }
  }

  forget({ mark }: Message): void {
    this.#all.delete(mark);
  }

  settle({ mark }: Message, error?: JetwayError, count = 1): void {
    const one = this.#all.get(mark);
    if (one !== undefined) {
      one.error ??= error;
      one.mayHaveRun ||= error?.mayHaveRun ?? true;
      one.left -= count;
      if (one.left <= 0) {
        this.#all.delete(mark);
        const own = one.error && new JetwayError(one.error.code, one.error.message, one.error.at);
        one.end(one.mayHaveRun ? own : notRun(own));
      }
    }
  }
}
