// Keeps as many streamed calls in the pool as the items of a map need. Each one that gets a slot becomes a MapCall.

import type { Channel } from "./channel.js";
import { JetwayError } from "./error.js";
import { MAP_HEADER } from "./items.js";
import type { Mapping } from "./map.js";
import { MapCall } from "./map_call.js";
import { Caller, type Task } from "./map_caller.js";
import { type MapClient, pause, REDIAL_PAUSE, REVIEW_INTERVAL, Resumer } from "./map_resume.js";
import { MapRule } from "./map_rule.js";

const CALLS_MAX = 512;
const QUEUE_TIMEOUT = 600_000; // then a call is made again
const UNABLE_HOLD = 30_000; // meanwhile, the slot of a worker that doesn't know maps draws no further calls
const WARNING_DELAY = 3000;
const FINAL_CODES = ["forbidden", "unsupported", "closed", "bad-envelope", "version"];

export class Dispatcher extends Caller {
  failure: { reason: unknown } | undefined;
  readonly #client: MapClient;
  readonly #headers: Mapping["headers"];
  readonly #timeout: number;
  readonly #onChange: () => void;
  readonly #waiting = new Set<AbortController>(); // the calls without a worker
  #held = 0; // calls at workers that don't know maps
  #joins: number[] = [];
  #queueMax = 4;
  #servedAt = 0;
  #refusal = "";
  #hasWarned = false;
  #isDue = false;
  #timer: ReturnType<typeof setTimeout> | undefined;

  constructor(client: MapClient, { headers, timeout = Infinity, retries, maxLosses, avoidFailing = true }: Mapping,
    onChange: () => void, onOutcome: Caller["onOutcome"]) {
    super(new MapRule({ retries, lossesMax: maxLosses, avoidsFailing: avoidFailing }), new Resumer(client, timeout), onOutcome);
    this.#client = client;
    this.#headers = headers;
    this.#timeout = timeout;
    this.#onChange = onChange;
  }

  get wantsTasks(): boolean {
    return this.queue.length < this.#queueMax;
  }

  add(task: Task): void {
    this.#servedAt = this.hasWork ? this.#servedAt : performance.now();
    this.queue.push(task);
    this.changed();
  }

  /** The consumer has taken a result. */
  release(bytes: number): void {
    this.#servedAt = this.hasWork ? this.#servedAt : performance.now();
    this.resultBytes -= bytes;
    this.changed();
  }

  /** Ends all calls. */
  fail(reason: unknown): void {
    this.failure ??= { reason };
    clearTimeout(this.#timer);
    for (const controller of this.#waiting) {
      controller.abort();
    }
    for (const call of this.calls) {
      call.stop();
    }
    this.#onChange();
  }

  changed(): void {
    if (!this.#isDue) {
      this.#isDue = true;
      this.#client.soon(() => {
        this.#isDue = false;
        if (this.failure === undefined) {
          this.#proceed();
        }
      });
    }
  }

  // As many calls wait as have begun in the last second, so another caller's job soon has its turn.
  #proceed(): void {
    const now = performance.now();
    const calls = [...this.calls];
    for (const call of calls) {
      call.proceed(now);
    }
    this.#joins = this.#joins.filter((at) => at > now - 1000);
    const needed = (this.hasWork ? this.queue.length : 0) + calls.filter((call) => call.isResuming || call.isStranded(now)).length;
    const spare = 2 + Math.min(this.#joins.length, calls.length) - [...this.awaitingTurn].filter((call) => call.sent.length === 0).length;
    const wanted = Math.min(needed, spare, CALLS_MAX - calls.length - this.#held);
    while (this.#waiting.size < wanted) {
      void this.#ask(Math.max(0, this.queue.length + (this.knownLeft ?? 0) - wanted));
    }
    this.#queueMax = calls.reduce((sum, call) => sum + 1 + call.depth, 4 + this.#waiting.size);
    if (calls.length + this.#waiting.size > 0) {
      this.#timer ??= setTimeout(() => this.#review(), REVIEW_INTERVAL);
    }
    this.#onChange();
  }

  #review(): void {
    this.#timer = undefined;
    this.resumer.lookAtClock();
    if ([...this.calls].some((call) => !call.isResuming)) {
      this.#servedAt = performance.now();
    } else if (!this.#hasWarned && (this.hasWork || this.calls.size > 0) && performance.now() >= this.#servedAt + WARNING_DELAY) {
      this.#hasWarned = true;
      this.#client.warn(`waiting for a free worker of ${this.#client.service}${this.#refusal}`);
    }
    this.changed();
  }

  #failIfUnserved(limit: number, reason: unknown): void {
    if (this.hasWork && this.calls.size === 0 && performance.now() >= this.#servedAt + limit) {
      this.fail(reason);
    }
  }

  async #ask(backlog: number): Promise<void> {
    const controller = new AbortController();
    const headers = { ...this.#headers, [MAP_HEADER]: String(backlog) };
    this.#waiting.add(controller);
    try {
      await this.#client.call(this.#client.service, { timeout: Math.min(this.#timeout, QUEUE_TIMEOUT), signal: controller.signal, headers },
        (channel) => channel.worker === "" ? this.#hold(channel, controller) : this.#employ(channel, controller));
    } catch (error) {
      if (!(error instanceof JetwayError)) {
        this.fail(error);
      } else if (this.failure === undefined) {
        this.#refusal = ` (${error.message})`;
        await pause();
        this.#failIfUnserved(FINAL_CODES.includes(error.code) ? REDIAL_PAUSE : this.#timeout, error);
      }
    }
    this.#waiting.delete(controller);
    this.changed();
  }

  async #employ(channel: Channel, controller: AbortController): Promise<void> {
    const call = new MapCall(this, channel, controller);
    this.#waiting.delete(controller);
    this.calls.add(call);
    this.#joins.push(performance.now());
    this.#refusal = "";
    await call.run().finally(() => this.calls.delete(call));
    this.#servedAt = call.isResuming ? this.#servedAt : performance.now();
  }

  // The map fails if no other workers show up. Those that had items before may only be busy.
  async #hold(channel: Channel, controller: AbortController): Promise<void> {
    const refusal = new JetwayError("unsupported", "a worker doesn't know maps: it needs `jetway serve`, or the Python or JavaScript library");
    const until = performance.now() + UNABLE_HOLD;
    this.#held += 1;
    do {
      await pause();
      this.#failIfUnserved(Math.min(this.lastSent >= 0 ? UNABLE_HOLD : 2000, this.#timeout), refusal);
      this.#waiting.delete(controller); // only after a pause does another call take its place
    } while (performance.now() < until && this.failure === undefined && channel.failure === undefined);
    this.#held -= 1;
  }
}
