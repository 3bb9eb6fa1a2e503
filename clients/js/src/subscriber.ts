// The state of one subscription: its unread messages, its credit, and what the next router needs to go on. It does no I/O.

import { JetwayError } from "./error.js";
import { encode, type Reader } from "./msgpack.js";
import { Queue } from "./queue.js";

const WINDOW = 1 << 20;
const SHARED_BYTES_MAX = 4 << 10; // a buffer of their own would cost more than all other work on the message
const SHOWN_BYTES_MAX = 1_000_000;

export interface SubscribeOptions {
  /** Get each topic's current value, and then always its newest. The default is to get all new messages in order. */
  latest?: boolean;
  /** Get the messages straight from each publishing machine, which then sends one more copy. */
  direct?: boolean;
  /** With `latest`: how many more messages the router may send before the program asks. It helps far from the router. */
  ahead?: number;
  /** Ends the subscription, which then throws the signal's reason. */
  signal?: AbortSignal;
  /** With `false`, awaiting the subscription throws `no-router` after the client's timeout. */
  waitForRouter?: boolean;
}

/** A message from a subscription. */
// biome-ignore lint/suspicious/noExplicitAny: the default of the other calls, too
export interface TopicMessage<T = any> {
  topic: string;
  /** Null if the value is gone. Without `latest`, bytes of up to 4 KiB can share their `buffer` with other messages. */
  data: T;
  /** The publishing machine. */
  source: string;
  /** How many messages of this topic and source were skipped before this one. Null if that is unknown. */
  missed: number | null;
  /** With `latest`: the topic has no value any more, usually because its publisher has ended. */
  gone: boolean;
}

/** A message of a subscription with `latest`. Check `gone` or `data` before you use the data. */
// biome-ignore lint/suspicious/noExplicitAny: the default of the other calls, too
export type LatestMessage<T = any> = (TopicMessage<T> & { gone: false }) | (TopicMessage<null> & { gone: true });

export class Subscriber {
  dropped = 0;
  hasEnded = false;
  /** Why it has ended, unless the program has closed it. */
  failure: { readonly error: unknown } | undefined;
  /** True if the current router has it. */
  isActive = false;
  wasActive = false;
  /** Those who wait for a message, in order. They get undefined at the end. */
  readonly readers = new Set<(message: TopicMessage | undefined) => void>();
  onEnd = () => {};

  #frames = new Queue<{ messages: TopicMessage[]; read: number; size: number }>();
  #unreadBytes = 0;
  #credit = 0; // that the router has not used yet
  readonly #positions = new Map<string, unknown>();
  readonly #shown = new Map<string, Set<string>>();
  #shownBytes = 0;
  #shownBytesMax = 0;

  constructor(readonly id: number, readonly filter: string, readonly options: SubscribeOptions, readonly since: number,
    readonly send: (body: unknown[]) => void) {}

  /** Subscribes at the current router. A late subscription also asks for what it has missed. */
  begin(isLate: boolean, dataMax: number, now: number): void {
    const { latest = false, direct = false } = this.options;
    const shown = latest && this.#shownBytes <= dataMax / 2 ? this.#shown : undefined;
    const past = isLate && { ageMs: Math.ceil(now - this.since), after: this.#positions, shown };
    this.send(["subscribe", this.id, this.filter, { latest: Boolean(latest), direct: Boolean(direct), rounds: true, ...past }]);
    this.isActive = this.wasActive = true;
    this.#shownBytesMax = Math.min(SHOWN_BYTES_MAX, dataMax / 2);
    this.#credit = 0;
    this.giveCredit();
  }

  /** Reads the rest of a `messages` frame whose body has `size` bytes. */
  receive(reader: Reader, size: number, report: (error: JetwayError) => void): void {
    const source = String(reader.value());
    const position = reader.value();
    if (position !== null) {
      this.#positions.set(source, position);
    }
    this.dropped += Number(reader.value());
    const count = reader.array();
    const messages: TopicMessage[] = [];
    reader.sharedBytesMax = this.options.latest ? 0 : SHARED_BYTES_MAX;
    for (let i = 0; i < count; i++) {
      const fields = reader.array();
      const topic = reader.value() as string;
      const missed = reader.value() as number | null;
      const gone = reader.skipNil();
      const data = gone ? null : reader.embedded();
      for (let field = 3; field < fields; field++) {
        reader.skip();
      }
      if (this.options.latest) {
        this.#noteShown(source, topic, gone);
      }
      if (data instanceof Error) {
        report(new JetwayError("bad-data", `skipped a message of ${topic} from ${source}: ${data.message}`));
      } else {
        messages.push({ topic, data, source, missed, gone });
      }
    }
    this.#credit -= this.options.latest ? count : size;
    if (messages.length > 0) {
      this.#frames.add({ messages, read: 0, size });
      this.#unreadBytes += size;
    }
    this.#wakeReaders();
    this.giveCredit();
  }

  /** The oldest unread message. */
  take(): TopicMessage | undefined {
    const first = this.#frames.first;
    const message = first?.messages[first.read++];
    if (first !== undefined && first.read === first.messages.length) {
      this.#frames.shift();
      this.#unreadBytes -= first.size;
      this.giveCredit();
    }
    return message;
  }

  /** With `latest`, only a waiting reader gives credit, because a message that waited here would grow old. */
  giveCredit(): void {
    const { latest, ahead = 0 } = this.options;
    const amount = (latest ? 1 + ahead : WINDOW - this.#unreadBytes) - this.#credit;
    if (this.isActive && (latest ? amount > 0 && this.readers.size > 0 : amount >= WINDOW / 4)) {
      this.#credit += amount;
      this.send(["credit", this.id, amount]);
    }
  }

  /** Unread messages can still be taken. */
  end(failure?: { error: unknown }): void {
    this.hasEnded = true;
    this.isActive = false;
    this.failure = failure;
    this.#wakeReaders();
    this.onEnd();
  }

  discardUnread(): void {
    this.#frames = new Queue();
  }

  #wakeReaders(): void {
    for (const reader of this.readers) {
      if (this.#frames.size === 0 && !this.hasEnded) {
        return;
      }
      this.readers.delete(reader);
      reader(this.take());
    }
  }

  #noteShown(source: string, topic: string, isGone: boolean): void {
    const topics = this.#shown.get(source) ?? new Set();
    if (topics.has(topic) !== isGone) {
      return;
    }
    const isOnlyOne = topics.size === (isGone ? 1 : 0);
    const size = encode(topic).length + (isOnlyOne ? source.length + 8 : 0);
    if (isGone) {
      isOnlyOne ? this.#shown.delete(source) : topics.delete(topic);
      this.#shownBytes -= size;
    } else if (this.#shownBytes + size <= this.#shownBytesMax) {
      this.#shown.set(source, topics.add(topic));
      this.#shownBytes += size;
    }
  }
}
