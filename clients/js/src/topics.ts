// A client's side of the TOPIC frames (docs/protocol.md), across its connections. Like Protocol, which owns it, it has no
// sockets, clocks or timers.

import { JetwayError } from "./error.js";
import { frame, join, TOPIC } from "./frames.js";
import { Reader } from "./msgpack.js";
import { type Name, Publisher } from "./publisher.js";
import { Queue } from "./queue.js";
import { type SubscribeOptions, Subscriber } from "./subscriber.js";

const MiB = 1 << 20;
const KEPT_BYTES_MAX = 8 * MiB; // for the next router
const QUEUED_BYTES_MAX = 256 * MiB; // nothing can slow down a loop that doesn't await
const WRITE_SIZE = 64 << 10;
const DEFAULT_FRAME_MAX = 16 * MiB;
const FRAME_RESERVE = 8192;
const REPORT_DELAY = 1000;
const CLOSE_TIMEOUT = 8000;

interface Host {
  report(error: JetwayError): void;
  /** Call tick() at this time. */
  due(time: number): void;
  noRouter(timeout: number): JetwayError;
}

/**
 * What a call waits for:
 *
 *   written      the messages so far are being written, or are kept for the next router
 *   accepted     the router has handled them, or they are kept
 *   flushed      a router has handled them
 *   subscribed   a router has handled the subscriptions so far
 */
export type Goal = "written" | "accepted" | "flushed" | "subscribed";

interface Wait {
  readonly goal: Goal;
  readonly messages: number; // so many must have left before its `sync`
  readonly since: number;
  readonly timeout: number;
  readonly done: (error?: JetwayError) => void;
  isSent: boolean;
}

export class Topics {
  readonly #host: Host;
  readonly #publisher = new Publisher();
  readonly #subscribers = new Map<number, Subscriber>();
  readonly #waits = new Map<number, Wait>();
  #state: "starting" | "up" | "held" | "away" = "starting";
  #frames = new Queue<Uint8Array>(); // they go before the publisher's batches
  #isBatchDue = true; // a steady flow of credit must not keep batches back
  #lastId = 0;
  #resubscribeAfter: number | undefined; // so many messages
  #synced = 0; // messages that close() need not ask about
  #closing: "no" | "flushing" | "flushed" = "no";
  #dropped = 0;
  #reportAt = Infinity;

  constructor(host: Host) {
    this.#host = host;
  }

  get hasOutput(): boolean {
    return this.#frames.size > 0 || (this.#state === "up" && this.#publisher.bytes > 0);
  }

  /** The bytes that wait for the socket, and not for the next router. */
  get backlog(): number {
    return this.#isKeeping ? 0 : this.#publisher.bytes;
  }

  get #isKeeping(): boolean {
    return this.#state === "held" || this.#state === "away";
  }

  get #isConnected(): boolean {
    return this.#state === "up" || this.#state === "held";
  }

  // What the program does

  publish(topic: string, data: Uint8Array, now: number): Name {
    const name = this.#publisher.add(topic, data);
    this.#trim(now);
    return name;
  }

  /** It may call `done` at once. */
  wait(goal: Goal, timeout: number, now: number, done: Wait["done"]): void {
    const wait = { goal, messages: goal === "subscribed" ? 0 : this.#publisher.added, since: now, timeout, done, isSent: false };
    const id = this.#newId();
    this.#waits.set(id, wait);
    this.#host.due(now + timeout);
    this.#advanceWait(id, wait);
  }

  subscribe(filter: string, options: SubscribeOptions, now: number): Subscriber {
    const subscriber = new Subscriber(this.#newId(), filter, options, now, (body) => this.#send(body));
    this.#subscribers.set(subscriber.id, subscriber);
    if (this.#isConnected) {
      subscriber.begin(false, this.#publisher.dataMax, now);
    }
    return subscriber;
  }

  unsubscribe(subscriber: Subscriber, failure?: { error: unknown }): void {
    if (subscriber.isActive) {
      this.#send(["unsubscribe", subscriber.id]);
    }
    subscriber.discardUnread();
    this.#end(subscriber, failure);
  }

  unsubscribeAll(): void {
    this.#subscribers.forEach((subscriber) => { this.unsubscribe(subscriber); });
  }

  /** Flushes once, so that a program that goes on publishing can still end. Returns true when that is over. */
  flushToClose(now: number): boolean {
    const isSynced = this.#synced === this.#publisher.added;
    if (!isSynced && this.#closing === "no") {
      this.#closing = "flushing";
      this.wait("flushed", CLOSE_TIMEOUT, now, () => (this.#closing = "flushed"));
    }
    return isSynced || this.#closing === "flushed";
  }

  /** Ends everything. Returns the last frames for the router. */
  close(error: JetwayError): Uint8Array[] {
    while (this.#state === "up" && this.#publisher.bytes > 0 && this.#publisher.bytes <= MiB) {
      this.#takeBatch();
    }
    const frames = [...this.#frames];
    this.unsubscribeAll();
    this.#frames = new Queue();
    this.#waits.forEach(({ goal }, id) => { this.#finish(id, goal === "written" ? undefined : error); });
    this.#dropAll("link-lost", error.message);
    return frames;
  }

  // What the connection does

  connected(frameMax: number, now: number): void {
    const isLate = this.#state !== "starting";
    this.#state = "up";
    this.#publisher.dataMax = Math.max(0, frameMax - FRAME_RESERVE);
    this.#publisher.restore().forEach((bytes) => { this.#frames.add(bytes); });
    this.#reportDrops();
    if (isLate) {
      this.#resubscribeAfter = this.#publisher.added;
    } else {
      this.#subscribers.forEach((subscriber) => { subscriber.begin(false, this.#publisher.dataMax, now); });
    }
    this.#advance(now);
  }

  /** The router doesn't take this client's topics at all. Subscriptions that have worked wait for another router. */
  refuse(error: JetwayError): void {
    const waiting = [...this.#waits.values()].filter(({ goal }) => goal === "accepted").length;
    this.#subscribers.forEach((subscriber) => { if (!subscriber.wasActive) this.#end(subscriber, { error }); });
    this.#waits.forEach((_, id) => { this.#finish(id, error); });
    this.#dropAll(error.code, error.message, waiting);
    this.#publisher.refuseAll(error);
  }

  /** The router holds everything, or has resumed. */
  hold(isHeld: boolean, now: number): void {
    if (this.#isConnected) {
      this.#state = isHeld ? "held" : "up";
      this.#advance(now);
    }
  }

  lost(now: number): void {
    if (this.#publisher.dataMax === Infinity) {
      this.#publisher.dataMax = DEFAULT_FRAME_MAX - FRAME_RESERVE;
    }
    for (const [id, { goal, isSent }] of this.#waits) {
      if (goal === "flushed" && isSent && this.#state === "up") {
        this.#finish(id, new JetwayError("link-lost", "the connection broke before the router confirmed the messages"));
      }
    }
    this.#state = "away";
    this.#trim(now);
    this.#frames = new Queue();
    this.#synced = this.#publisher.removed;
    this.#subscribers.forEach((subscriber) => { subscriber.isActive = false; });
    this.#waits.forEach((wait) => { wait.isSent = false; });
    this.#advance(now);
  }

  /** The bytes to write now. */
  next(now: number): Uint8Array | undefined {
    while ((this.#frames.size === 0 || this.#isBatchDue) && this.#state === "up" && this.#publisher.bytes > 0) {
      this.#isBatchDue = false;
      this.#takeBatch();
      this.#advance(now);
    }
    const pieces: Uint8Array[] = [];
    for (let size = 0; this.#frames.first !== undefined && (size === 0 || size + this.#frames.first.length <= WRITE_SIZE);) {
      size += this.#frames.first.length;
      pieces.push(this.#frames.shift() as Uint8Array);
    }
    this.#isBatchDue = this.#frames.size === 0;
    return pieces.length > 1 ? join(pieces) : pieces[0];
  }

  /** Throws JetwayError if the body is malformed. */
  received(body: Uint8Array): void {
    const reader = new Reader(body);
    const [verb, subject] = reader.array() < 2 ? [] : [reader.value(), reader.value()];
    const subscriber = this.#subscribers.get(subject as number);
    const readError = () => new JetwayError(String(reader.value()), String(reader.value()));
    if (verb === "messages") {
      subscriber?.receive(reader, body.length, this.#host.report);
    } else if (verb === "synced") {
      this.#synced = Math.max(this.#synced, this.#waits.get(subject as number)?.messages ?? 0);
      this.#finish(subject as number);
    } else if (verb === "taken") {
      this.#publisher.unconfirmed.confirm(Number(subject));
    } else if (verb === "refused") {
      this.#refused(String(subject), readError());
    } else if (verb === "ended" && subscriber !== undefined) {
      this.#end(subscriber, { error: readError() });
    } else if (verb === "warning" && subscriber !== undefined) {
      this.#host.report(readError());
    }
  }

  tick(now: number): void {
    for (const [id, { since, timeout }] of this.#waits) {
      if (now >= since + timeout) {
        this.#finish(id, this.#state === "up" ? new JetwayError("timeout", `the router has not responded within ${timeout} ms`)
          : this.#host.noRouter(timeout));
      } else {
        this.#host.due(since + timeout);
      }
    }
    if (now >= this.#reportAt) {
      this.#reportDrops();
    }
    this.#host.due(this.#reportAt);
  }

  #newId(): number {
    do {
      this.#lastId = (this.#lastId % 0xffff_ffff) + 1;
    } while (this.#subscribers.has(this.#lastId));
    return this.#lastId;
  }

  #send(body: unknown[]): void {
    this.#frames.add(frame(TOPIC, body));
  }

  #trim(now: number): void {
    const count = this.#publisher.trim(this.#isKeeping ? KEPT_BYTES_MAX : QUEUED_BYTES_MAX);
    if (count > 0) {
      this.#dropped += count;
      this.#reportAt = Math.min(this.#reportAt, now + REPORT_DELAY);
      this.#host.due(this.#reportAt);
    }
  }

  #takeBatch(): void {
    this.#publisher.take((name, error) => this.#refused(name, error)).forEach((bytes) => { this.#frames.add(bytes); });
  }

  // Does what has waited for messages to leave, or for another state.
  #advance(now: number): void {
    if (this.#isConnected && this.#publisher.removed >= (this.#resubscribeAfter ?? Infinity)) {
      this.#resubscribeAfter = undefined;
      this.#subscribers.forEach((subscriber) => { subscriber.isActive || subscriber.begin(true, this.#publisher.dataMax, now); });
    }
    this.#waits.forEach((wait, id) => { this.#advanceWait(id, wait); });
  }

  #advanceWait(id: number, wait: Wait): void {
    const haveLeft = this.#publisher.removed >= wait.messages;
    if (wait.goal === "written" ? haveLeft || this.#isKeeping : wait.goal === "accepted" && this.#isKeeping) {
      this.#finish(id);
    } else if (haveLeft && !wait.isSent && this.#isConnected && this.#resubscribeAfter === undefined) {
      wait.isSent = true;
      this.#send(["sync", id]);
    }
  }

  #finish(id: number, error?: JetwayError): void {
    this.#waits.get(id)?.done(error);
    this.#waits.delete(id);
  }

  #end(subscriber: Subscriber, failure?: { error: unknown }): void {
    if (this.#subscribers.delete(subscriber.id)) {
      subscriber.end(failure);
    }
  }

  #refused(name: string, error: JetwayError): void {
    if (!this.#publisher.refuse(name, error)) {
      this.#host.report(error);
    }
  }

  // The program knows already that `known` of the messages have failed.
  #dropAll(code: string, why: string, known = 0): void {
    const count = this.#publisher.trim(0);
    this.#synced = this.#publisher.added;
    this.#reportDrops();
    if (count > known) {
      this.#host.report(dropped(code, count, why));
    }
  }

  #reportDrops(): void {
    if (this.#dropped > 0) {
      this.#host.report(dropped("overloaded", this.#dropped, "too much was waiting for the router"));
    }
    this.#dropped = 0;
    this.#reportAt = Infinity;
  }
}

function dropped(code: string, count: number, why: string): JetwayError {
  return new JetwayError(code, `dropped ${count} published message${count === 1 ? "" : "s"}: ${why}`);
}
