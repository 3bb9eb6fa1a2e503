import type { Platform } from "./transport.js";

const BLOCKED = 50; // ms of work without any input
const LEAST_TURNS = 2; // the first one can end before the event loop has looked for input
const MOST_TURNS = 16;

/**
 * Lets the client read before it writes, after the event loop was blocked. The router may have stopped meanwhile.
 * A write would then fail, and could destroy the connection with the router's last frames in it.
 */
export class CatchUp {
  /** True until `done` is called. */
  isRunning = false;
  readonly #platform: Platform;
  readonly #done: () => void;
  #heardAt = 0; // by the platform's busyTime()
  #checkAt = 0; // busyTime() runs no faster than the clock, so nothing is needed before this time
  #hasNews = false;

  constructor(platform: Platform, done: () => void) {
    this.#platform = platform;
    this.#done = done;
  }

  /** The connection has said something. */
  heard(): void {
    this.#heardAt = this.#platform.busyTime();
    this.#hasNews = true;
  }

  /** True if the caller has to wait for `done`. */
  isNeeded(now: number): boolean {
    if (!this.isRunning && now >= this.#checkAt) {
      const left = BLOCKED - (this.#platform.busyTime() - this.#heardAt);
      this.#checkAt = now + left;
      if (left <= 0) {
        this.isRunning = true;
        this.#wait(1);
      }
    }
    return this.isRunning;
  }

  #wait(turn: number): void {
    this.#hasNews = false;
    this.#platform.soon(() => {
      if (turn < LEAST_TURNS || (this.#hasNews && turn < MOST_TURNS)) {
        this.#wait(turn + 1);
      } else {
        this.isRunning = false;
        this.heard();
        this.#done();
      }
    });
  }
}
