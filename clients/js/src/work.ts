// Besides the envelope, a handler gets its signal, its deadline, its attempt, its call's id, and the caller's parts.

import { type Asked, callIdOf, type Envelope } from "./envelope.js";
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

  /** Adds the fields of `Asked`. */
  attach(envelope: Envelope): Asked {
    new Stamp(envelope, this);
    Object.defineProperty(envelope, "signal", FIELDS.signal);
    Object.defineProperty(envelope, "deadline", FIELDS.deadline);
    Object.defineProperty(envelope, "attempt", FIELDS.attempt);
    Object.defineProperty(envelope, "callId", FIELDS.callId);
    return Object.defineProperty(envelope, "parts", FIELDS.parts) as Asked;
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

// The fields of a class go onto whatever its base constructor returns. That is much faster than defineProperty().
function same(object: object): object {
  return object;
}

class Stamp extends (same as unknown as new (object: object) => object) {
  readonly #work: Work;

  constructor(envelope: Envelope, work: Work) {
    super(envelope);
    this.#work = work;
  }

  static workOf(stamped: Stamp): Work {
    return stamped.#work;
  }
}

// A program may set a field of its own with such a name.
function field(name: string, get: (work: Work) => unknown): PropertyDescriptor {
  return {
    configurable: true,
    get(this: Stamp) {
      return get(Stamp.workOf(this));
    },
    set(value: unknown) {
      Object.defineProperty(this, name, { value, configurable: true, enumerable: true, writable: true });
    },
  };
}

const FIELDS = {
  signal: field("signal", (work) => work.signal),
  deadline: field("deadline", (work) => work.job.deadline),
  attempt: field("attempt", (work) => work.job.arrived.attempt),
  callId: field("callId", (work) => callIdOf(work.job.arrived)),
  parts: field("parts", (work) => work.parts ?? noParts()),
};
