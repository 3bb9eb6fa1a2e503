// The frames of published messages that a client has written, until the router confirms them. They are written again
// after a reconnect, and the router takes each message once by its number.

import { frame, TOPIC } from "./frames.js";
import { Queue } from "./queue.js";

const BYTES_MAX = 8 << 20;
const FRAME_OVERHEAD = 64;

export class UnconfirmedTopics {
  readonly #kept = new Queue<{ first: number; count: number; bytes: Uint8Array }>();
  #bytes = 0;
  #next = 1;
  #isAnnounced = false;

  /** The frames to write again. */
  beginConnection(frameMax: number): Uint8Array[] {
    this.#isAnnounced = false;
    return [...this.#kept].flatMap(({ first, bytes }) => (bytes.length <= frameMax ? [frame(TOPIC, ["from", first, true]), bytes] : []));
  }

  /** What goes before a frame of messages or restored values. */
  announce(): Uint8Array[] {
    const isDue = !this.#isAnnounced;
    this.#isAnnounced = true;
    return isDue ? [frame(TOPIC, ["from", this.#next, false])] : [];
  }

  keep(bytes: Uint8Array, count: number): void {
    this.#kept.add({ first: this.#next, count, bytes });
    this.#bytes += bytes.length + FRAME_OVERHEAD;
    this.#next += count;
    while (this.#bytes > BYTES_MAX && this.#kept.size > 1) {
      this.#forgetOldest();
    }
  }

  /** The gap in the numbers tells the router that messages were dropped. */
  skip(count: number): void {
    this.#next += count;
    this.#isAnnounced &&= count === 0;
  }

  confirm(number: number): void {
    while (this.#kept.first !== undefined && this.#kept.first.first + this.#kept.first.count <= number + 1) {
      this.#forgetOldest();
    }
  }

  #forgetOldest(): void {
    this.#bytes -= (this.#kept.shift()?.bytes.length ?? 0) + FRAME_OVERHEAD;
  }
}
