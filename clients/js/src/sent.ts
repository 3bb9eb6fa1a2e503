/** A promise that may be ignored: its failure doesn't end the process. */
export class Sent extends Promise<void> {
  #isAwaited = false;
  #resolve: () => void = nothing;
  #reject: (error: unknown) => void = nothing;

  static {
    // `await`, then() and Promise.all() all read this. They need no second promise if it is Promise.
    Object.defineProperty(Sent.prototype, "constructor", {
      get(this: object) {
        if (#isAwaited in this) {
          this.#isAwaited = true;
        }
        return Promise;
      },
    });
  }

  static make(): Sent {
    const sent = new Sent(capture);
    sent.#resolve = resolveLatest;
    sent.#reject = rejectLatest;
    return sent;
  }

  succeed(): void {
    this.#resolve();
  }

  /** `onIgnored` is called if nobody waits for it. */
  fail(error: unknown, onIgnored: () => void): void {
    const wasAwaited = this.#isAwaited;
    void this.catch(() => this.#isAwaited || onIgnored());
    this.#isAwaited = wasAwaited;
    this.#reject(error);
  }
}

function nothing(): void {}

let resolveLatest: () => void = nothing;
let rejectLatest: (error: unknown) => void = nothing;

function capture(resolve: () => void, reject: (error: unknown) => void): void {
  resolveLatest = resolve;
  rejectLatest = reject;
}
