/** A promise that may be ignored: its failure doesn't end the process. */
export class Sent extends Promise<void> {
  #isAwaited = false;
  #resolve: () => void = nothing;
  #reject: (error: unknown) => void = nothing;

  static markAwaited(promise: object): void {
    if (#isAwaited in promise) {
      promise.#isAwaited = true;
    }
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

// `await`, then() and Promise.all() all read this. They need no second promise if it is Promise.
// It must stay outside the class: after esbuild 0.17 has bundled it, a static block can't name its class.
Object.defineProperty(Sent.prototype, "constructor", {
  get(this: object) {
    Sent.markAwaited(this);
    return Promise;
  },
});

function nothing(): void {}

let resolveLatest: () => void = nothing;
let rejectLatest: (error: unknown) => void = nothing;

function capture(resolve: () => void, reject: (error: unknown) => void): void {
  resolveLatest = resolve;
  rejectLatest = reject;
}
