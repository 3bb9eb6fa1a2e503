// Finds the way back to a command's item after an outage of its stream (docs/protocol.md, "Maps").

import type { Channel } from "./channel.js";
import { JetwayError } from "./error.js";
import { ItemChannel } from "./item_channel.js";
import { MAP_HEADER, type Message } from "./items.js";
import { machineOf } from "./map_rule.js";

const RESUME_HEADER = "jetway:resume";
export const REDIAL_PAUSE = 500;
export const REVIEW_INTERVAL = 100;
const CALL_TIMEOUT = 6000;
const SLEEP_MIN = 5000; // such a gap between two looks at the clock means that this process has slept

/** What a map needs of its client. */
export interface MapClient {
  readonly service: string;
  /** Makes a streamed call that lasts as long as `use`. Then it cancels the handler, unless that has ended. */
  call(destination: string, options: { timeout: number; signal: AbortSignal; headers: Record<string, string> },
    use: (channel: Channel) => Promise<void>): Promise<unknown>;
  soon(work: () => void): void;
  warn(text: string): void;
}

export const pause = (): Promise<void> => new Promise((resolve) => setTimeout(resolve, REDIAL_PAUSE));

/** While no worker is heard, this machine may be the one that is offline, and giving up would gain nothing. */
export class Resumer {
  heardAt = -Infinity;
  readonly #client: MapClient;
  readonly #timeout: number;
  #wokenAt = -Infinity;
  #wallClock = Date.now();

  constructor(client: MapClient, timeout: number) {
    this.#client = client;
    this.#timeout = timeout;
  }

  lookAtClock(): void {
    this.#wokenAt = Date.now() > this.#wallClock + SLEEP_MIN ? performance.now() : this.#wokenAt;
    this.#wallClock = Date.now();
  }

  /** Runs `use` with the new stream and the worker's answer, unless the item is lost. It gives up through `controller`. */
  async resume(broken: Channel, request: { resume: string; offset: number }, controller: AbortController,
    use: (channel: ItemChannel, answer: Message) => Promise<void>): Promise<void> {
    const machine = machineOf(broken.worker);
    const timer = this.#watch(broken, () => controller.abort());
    let mayCallWorker = true;
    for (let isOver = false; !isOver && !controller.signal.aborted;) {
      const destination = mayCallWorker ? broken.worker : `${this.#client.service.split("@")[0]}@${machine}`;
      const headers: Record<string, string> = mayCallWorker ? { [RESUME_HEADER]: "1" } : { [MAP_HEADER]: "0" };
      await this.#client.call(destination, { timeout: CALL_TIMEOUT, signal: controller.signal, headers }, async (raw) => {
        const channel = new ItemChannel(raw);
        const answer = await ask(channel, request);
        isOver = answer !== undefined || mayCallWorker; // through the pool, another worker may have answered
        if (answer !== undefined) {
          clearInterval(timer);
          await use(channel, answer);
        }
      }).catch(({ code, at }: JetwayError) => {
        isOver ||= code === "closed" || ((code === "no-route" || code === "no-instance") && machineOf(at) === machine);
        mayCallWorker &&= code !== "forbidden";
      });
      if (!isOver && !controller.signal.aborted) {
        await pause();
      }
    }
    clearInterval(timer);
  }

  #watch({ outage }: Channel, giveUp: () => void): ReturnType<typeof setInterval> {
    let since = performance.now();
    let until: number | undefined;
    return setInterval(() => {
      this.lookAtClock();
      const now = performance.now();
      if (this.#wokenAt > since) {
        [since, until] = [now, undefined];
      }
      if (this.heardAt > since) { // a worker that was silent while others were heard has had its time already
        const isDead = (outage === "timeout" || outage === "no-route") && now > this.#wokenAt + 60_000 && now < since + 3000;
        until ??= now + (isDead ? 1000 : 15_000);
      }
      if (now >= (until ?? since + this.#timeout)) {
        giveUp();
      }
    }, REVIEW_INTERVAL);
  }
}

// Resolves with undefined if the worker lacks the item.
async function ask(channel: ItemChannel, request: Partial<Message>): Promise<Message | undefined> {
  const timer = setTimeout(() => channel.raw.close(new JetwayError("timeout", "the worker is silent")), CALL_TIMEOUT);
  try {
    let message = await channel.receive();
    if (message?.key === undefined) {
      return undefined;
    }
    await channel.send(request);
    while (message !== undefined && message.resumed !== true) {
      message = await channel.receive();
    }
    return message;
  } finally {
    clearTimeout(timer);
  }
}
