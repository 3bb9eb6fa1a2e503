// How long a client that closes waits for the outcomes of its messages.

const SILENCE_MAX = 30_000;

export class OutcomeWait {
  #until = -Infinity;
  #renews = false;
  #outcomes = 0;

  /** Without a `timeout`, each outcome renews the wait. */
  begin(now: number, timeout: number | undefined): void {
    this.#renews = timeout === undefined;
    this.#until = now + (timeout ?? SILENCE_MAX);
  }

  shorten(until: number): void {
    this.#until = this.#renews ? until : Math.min(this.#until, until);
    this.#renews = false;
  }

  /** When the wait ends. That is in the past unless it has begun. */
  until(outcomes: number, now: number): number {
    if (this.#renews && outcomes !== this.#outcomes) {
      this.#until = now + SILENCE_MAX;
      this.#outcomes = outcomes;
    }
    return this.#until;
  }
}
