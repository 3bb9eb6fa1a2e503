// The worker's side of a map: runs an ordinary handler for each item of one streamed call.

import type { Channel } from "./channel.js";
import { type Asked, plainId, Reply } from "./envelope.js";
import { JetwayError } from "./error.js";
import { ItemChannel } from "./item_channel.js";
import { ERROR, type Item, itemOf, MAP_HEADER, type Message, readItem, stragglerTime } from "./items.js";
import { FAILURES_IN_ROW_MAX } from "./map_rule.js";
import { encode } from "./msgpack.js";
import { noParts } from "./work.js";

const WORK_TIME_MAX = 15_000; // then a call gives its backlog back, and idle workers and other callers get their turn
const RENEW_INTERVAL = 400;
const RENEW_INTERVAL_MIN = 50;
const SILENCE_TIMEOUT = 15_000; // then a call loses its slot
const SUSPENDED_PAUSE = 5000; // so long, the other calls of its caller are refused
const PARKED_TIMEOUT = 3_600_000;

interface MapJob {
  asked: Asked;
  address: string;
  host: string;
  stopping: AbortSignal;
  handler(envelope: Asked): unknown;
  errorOf(thrown: unknown): { code: string; message: string };
  renew(): Promise<void>;
  /** Closes the stream, which may outlive the job. */
  close(): void;
}

/** Answers the map calls of one service. */
export class MapWorker {
  failuresInRow = 0;
  lastItem: { map?: unknown; took: number } = { took: 0 };
  #refusedUntil = new Map<string, number>(); // by caller
  readonly #parked = new Set<MapJob>();
  readonly #parkedMax: number;

  constructor(concurrency: number) {
    this.#parkedMax = 4 * concurrency;
  }

  refuses(caller: string): boolean {
    this.#refusedUntil = new Map([...this.#refusedUntil].filter(([, until]) => until > performance.now()));
    return this.#refusedUntil.has(caller);
  }

  /** Settles when the slot is free, with the error that the request must be answered with. */
  async answer(channel: Channel, job: MapJob): Promise<void> {
    const call = new ServedCall(this, new ItemChannel(channel), job);
    const ended = call.run().finally(job.close);
    if (await call.fallsSilentBefore(ended)) {
      this.#park(job, ended);
      if (!call.hasItems) {
        this.#refusedUntil.set(job.asked.source, performance.now() + SUSPENDED_PAUSE);
      }
    }
    if (call.failure !== undefined) {
      throw new JetwayError(call.failure.code, call.failure.message);
    }
  }

  // The call ends without a slot, so that its caller still gets the results when it wakes up.
  #park(job: MapJob, ended: Promise<void>): void {
    const timer = setTimeout(job.close, PARKED_TIMEOUT);
    for (const oldest of [...this.#parked.add(job)].slice(0, -this.#parkedMax)) {
      oldest.close();
    }
    void ended.then(() => {
      clearTimeout(timer);
      this.#parked.delete(job);
    });
  }
}

class ServedCall {
  /** The router judges its worker by this: one success is enough. */
  failure: { code: string; message: string } | undefined = { code: "cancelled", message: "no item has come" };
  readonly #worker: MapWorker;
  readonly #channel: ItemChannel;
  readonly #job: MapJob;
  #isWorking = false;
  #isParked = false;
  #workTime = 0;
  #renewedAt = 0;

  constructor(worker: MapWorker, channel: ItemChannel, job: MapJob) {
    this.#worker = worker;
    this.#channel = channel;
    this.#job = job;
  }

  get hasItems(): boolean {
    return this.#channel.heardAt > 0;
  }

  /** Never rejects. */
  async run(): Promise<void> {
    const { raw } = this.#channel;
    const { address, host } = this.#job;
    try {
      raw.greetCaller(address);
      await raw.write({ worker: address, host, idle: true, many: true, acks: true, failing: this.#worker.failuresInRow >= FAILURES_IN_ROW_MAX });
      for (let goesOn = true; goesOn;) {
        const message = await this.#channel.receive();
        goesOn = message !== undefined && await this.#answer(message);
      }
      raw.end();
      raw.onBroken = () => {};
      await raw.finish().catch(() => {});
    } catch (error) {
      this.failure = this.#job.errorOf(error);
    }
  }

  /** Renews the job meanwhile. It counts ticks, because a blocked event loop says nothing about the caller. */
  fallsSilentBefore(ended: Promise<void>): Promise<boolean> {
    let silence = 0;
    let timer: ReturnType<typeof setInterval>;
    this.#channel.onMoved = () => (silence = 0);
    return new Promise<boolean>((resolve) => {
      void ended.then(() => resolve(false));
      timer = setInterval(() => {
        silence = this.#isWorking ? 0 : silence + RENEW_INTERVAL;
        if (silence >= SILENCE_TIMEOUT) {
          this.#isParked = true;
          this.#channel.copyUnsent();
          void this.#channel.flush().then(() => this.#channel.raw.end());
          resolve(true);
        } else if (!this.#isWorking) {
          void this.#renew();
        }
      }, RENEW_INTERVAL);
    }).finally(() => clearInterval(timer));
  }

  #renew(): Promise<void> | undefined {
    if (performance.now() < this.#renewedAt + RENEW_INTERVAL_MIN || this.#isParked) {
      return undefined;
    }
    this.#renewedAt = performance.now();
    return this.#job.renew();
  }

  get #isOver(): boolean {
    return this.#isParked || this.#job.stopping.aborted || this.#job.asked.signal.aborted;
  }

  // Resolves with false if the call ends here.
  async #answer(message: Message): Promise<boolean> {
    await this.#renew();
    for (const [at, item] of message.items.entries()) {
      if (this.#isOver) {
        break;
      }
      const { lastItem } = this.#worker;
      const began = performance.now();
      const result = await this.#resultOf(item, message, at);
      const took = performance.now() - began;
      this.#worker.lastItem = { map: message.map, took };
      this.#workTime += took;
      await this.#channel.send({ items: [result], seconds: took / 1000 });
      await this.#renew();
      if (this.#givesBack(message.items.length - at - 1 + this.#channel.unreadItems, took, lastItem.map === message.map ? lastItem.took : 0)) {
        return false;
      }
    }
    return !this.#isOver;
  }

  // A single item was sent ahead on purpose. With more, the caller has expected short ones.
  #givesBack(waiting: number, took: number, lastItemTime: number): boolean {
    const { isReceiving, transferTime } = this.#channel;
    return !isReceiving && waiting > 0 && (took >= stragglerTime(waiting === 1 ? lastItemTime : 0, transferTime)
      || (waiting > 1 && this.#workTime >= WORK_TIME_MAX && took > 4 * transferTime));
  }

  async #resultOf(item: Item, { attempt = 1, again, map, indexes }: Message, at: number): Promise<Item> {
    const { asked, handler, errorOf } = this.#job;
    const { [MAP_HEADER]: _backlog, ...headers } = asked.headers ?? {};
    this.#isWorking = true;
    try {
      const callId = map && Array.isArray(indexes) && at in indexes ? plainId(`map-${map}-${indexes[at]}`) : "";
      const duplicate = Number(attempt) > 1 || again === true;
      const context = { attempt: Number(attempt), callId, duplicate, signal: asked.signal, parts: noParts() };
      const returned = await handler({ ...asked, ...context, headers, data: readItem(item) });
      const result = itemOf(returned instanceof Reply ? returned.data : returned);
      this.failure = undefined;
      this.#worker.failuresInRow = 0;
      return result;
    } catch (thrown) {
      const error = errorOf(thrown);
      this.failure &&= error;
      if (!asked.signal.aborted) {
        this.#worker.failuresInRow = error.code === "failed" ? this.#worker.failuresInRow + 1 : 0;
      }
      return [ERROR, encode(error)];
    } finally {
      this.#isWorking = false;
    }
  }
}
