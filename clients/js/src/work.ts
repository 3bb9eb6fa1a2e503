// Besides the envelope, a handler gets its signal, its deadline, its attempt, its call's id, and the caller's parts.

import { type Asked, callIdOf } from "./envelope.js";
import { JetwayError } from "./error.js";
import type { Job } from "./inbox.js";
import { within } from "./trace.js";

const TIMER_MAX = 2 ** 31 - 1;

/** Calls `action` at a time of performance.now(). Returns how to prevent that. */
export function setDeadline(deadline: number, action: () => void): () => void {
  const timer = setTimeout(action, Math.min(Math.max(0, deadline - performance.now()), TIMER_MAX));
  return () => clearTimeout(timer);
}

export async function* noParts(): AsyncGenerator<never, void> {}

/** One run of a handler. The signal is made only if the handler looks at it, because that takes long. */
export class Work {
  parts: AsyncIterable<unknown> | undefined;
  onCancel: (() => void) | undefined;
  /** When the handler returned. */
  returnedAt: number | undefined;
  readonly job: Job;
  #controller: AbortController | undefined;
  #stopTimer: (() => void) | undefined;
  #ended = false;

  constructor(job: Job) {
    this.job = job;
    job.onCancel = () => queueMicrotask(() => this.cancel());
  }

  /** An empty envelope that has the fields of `Asked`. */
  newEnvelope(): Asked {
    return new HandlerEnvelope(this) as unknown as Asked;
  }

  get signal(): AbortSignal {
    if (this.#controller === undefined) {
      const controller = new AbortController();
      this.#controller = controller;
      const { cancelled, deadline } = this.job;
      const expire = () => controller.abort(new JetwayError("timeout", "the caller no longer waits"));
      if (cancelled) {
        this.cancel();
      } else if (deadline !== undefined && deadline <= performance.now()) {
        expire();
      } else if (deadline !== undefined && !this.#ended) {
        this.#stopTimer = setDeadline(deadline, expire);
      }
    }
    return this.#controller.signal;
  }

  /** Why the signal has aborted, if it has. */
  get reason(): JetwayError | undefined {
    return this.#controller?.signal.reason;
  }

  cancel(): void {
    this.job.cancelled = true;
    this.onCancel?.();
    within(this.job.arrived.trace, () => this.#controller?.abort(new JetwayError("cancelled", "the caller has cancelled")));
  }

  end(): void {
    this.#ended = true;
    this.#stopTimer?.();
  }
}

// It inherits the fields of `Asked`, because defining them for each envelope took a quarter of a receiver's time.
class HandlerEnvelope {
  readonly #work: Work;

  constructor(work: Work) {
    this.#work = work;
  }

  static workOf(envelope: HandlerEnvelope): Work {
    return envelope.#work;
  }
}

// A program may set a field of its own with such a name.
function field(name: string, get: (work: Work) => unknown): PropertyDescriptor {
  return {
    configurable: true,
    get(this: HandlerEnvelope) {
      return get(HandlerEnvelope.workOf(this));
    },
    set(value: unknown) {
      Object.defineProperty(this, name, { value, configurable: true, enumerable: true, writable: true });
    },
  };
}

Object.defineProperties(HandlerEnvelope.prototype, {
  constructor: { value: Object }, // so it is printed and compared as a plain object
  signal: field("signal", (work) => work.signal),
  deadline: field("deadline", (work) => work.job.deadline),
  attempt: field("attempt", (work) => work.job.arrived.attempt),
  callId: field("callId", (work) => callIdOf(work.job.arrived)),
  parts: field("parts", (work) => work.parts ?? noParts()),
});
