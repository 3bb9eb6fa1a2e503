// What a client remembers from one connection to the next, so that a graceful restart of its router loses nothing
// (docs/protocol.md, "Client sessions").

import type { Message } from "./message.js";
import { Unconfirmed } from "./unconfirmed.js";

const GRACE = 6000; // for the next router to come
const MOST_RETURNED = 64 << 20; // bytes of answers and one-way envelopes
const MOST_CANCELS = 65_536;

/** What the router's HELLO says about the session. */
type Hello = { address?: unknown; session?: unknown };

export class Session {
  readonly id: Uint8Array;
  /** The router has sent its ACK, and the connection is still there. */
  isStopping = false;
  /** From the ACK until the next connection takes envelopes. */
  isRestarting = false;
  /** When the latest connection ended. */
  lostAt = -Infinity;
  /** When to stop counting on the next router. Infinity while there is a connection, and after that time. */
  graceEnds = Infinity;
  /** Of the latest connection. */
  unconfirmed = new Unconfirmed();

  #address = "";
  #returned: Message[] = [];
  #returnedBytes = 0;
  #untaken: Message[] = [];
  #cancels: Uint8Array[] = [];

  constructor(id: Uint8Array) {
    this.id = id;
  }

  /** True if a request that a stopping router has taken can still be answered. */
  get awaitsRouter(): boolean {
    return this.isStopping || (this.isRestarting && this.graceEnds < Infinity);
  }

  /** True if the router's HELLO goes on with the connection before. */
  isContinuedBy(hello: Hello): boolean {
    const named = hello.session;
    return hello.address === this.#address && named instanceof Uint8Array && named.join() === this.id.join();
  }

  /** A new connection has begun. Returns the CANCEL frames that have waited for it. */
  begin(hello: Hello): Uint8Array[] {
    this.graceEnds = Infinity;
    this.unconfirmed = new Unconfirmed();
    this.#address = String(hello.address);
    return this.#cancels.splice(0);
  }

  /** The router has sent its ACK, and hasn't taken these. */
  stop(untaken: Message[]): void {
    this.isStopping = this.isRestarting = true;
    this.#untaken = untaken;
  }

  /** Returns false if too much has been returned already. */
  keepReturned(message: Message): boolean {
    const size = message.call === undefined ? message.size : 0; // a request's call keeps it anyway
    if (this.#returnedBytes + size > MOST_RETURNED) {
      return false;
    }
    this.#returnedBytes += size;
    this.#returned.push(message);
    return true;
  }

  keepCancel(frame: Uint8Array): void {
    if (this.#cancels.length < MOST_CANCELS) {
      this.#cancels.push(frame);
    }
  }

  /** The connection has ended. Returns what the next one has to send first, the oldest first. */
  end(now: number): Message[] {
    this.isRestarting = this.isStopping;
    this.isStopping = false;
    this.lostAt = now;
    this.graceEnds = now + GRACE;
    this.#returnedBytes = 0;
    return [...this.#returned.splice(0), ...this.#untaken.splice(0)];
  }
}
