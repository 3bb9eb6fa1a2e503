// Carries the messages of a map on one streamed call, at either end (docs/protocol.md, "Maps").

import type { Channel } from "./channel.js";
import { JetwayError } from "./error.js";
import { ITEM_SIZE_MAX, type Item, type Message, PIECE_SIZE } from "./items.js";

const INLINE_SIZE_MAX = 16 << 10;
const ITEM_OVERHEAD = 64;
const ACK_INTERVAL = 30;

/** It reads at least one whole message ahead, so the next item arrives while a handler works. */
export class ItemChannel {
  readonly raw: Channel;
  /** The bytes that go out as DATA, sent or not. */
  dataQueued = 0;
  /** When bytes last came. */
  heardAt = 0;
  /** How long the last message took to arrive. */
  transferTime = 0;
  unreadItems = 0;
  /** Bytes have come or gone. */
  onMoved: () => void = () => {};
  readonly #messages: { message: Message; size: number }[] = [];
  readonly #unfilled: Uint8Array[] = []; // the room that is left in the parts of #next
  #next = { message: { items: [] } as Message, size: 0, began: 0 };
  #buffered = 0;
  #isGarbled = false;
  #unsent: object[] = [];
  #flushing: Promise<void> | undefined;
  #wantsAcks = false;
  #acked = 0;
  #ackedAt = 0;

  constructor(raw: Channel) {
    this.raw = raw;
    raw.onReceived = () => {
      this.heardAt = performance.now();
      this.#readAhead();
      this.onMoved();
    };
  }

  get isReceiving(): boolean {
    return this.#unfilled.length > 0;
  }

  get isSending(): boolean {
    return this.#unsent.length > 0;
  }

  /** The bytes that have come of a command's result. */
  partialItem(): Uint8Array {
    return this.#next.message.items[0]?.[1].slice(0, this.#unfilled[0]?.byteOffset) ?? new Uint8Array();
  }

  /** Resolves with undefined at the end. */
  async receive(): Promise<Message | undefined> {
    if (this.#messages.length === 0) {
      this.#readAhead();
      await this.raw.until(() => this.#messages.length > 0 || (this.raw.heardEnd && !this.#isGarbled));
    }
    const { message, size = 0 } = this.#messages.shift() ?? {};
    this.#buffered -= size;
    this.unreadItems -= message?.items.length ?? 0;
    this.#readAhead();
    return message;
  }

  /** Resolves when the message is written, or the stream has broken. */
  send(message: Partial<Message>): Promise<void> {
    const items = message.items?.map(([form, content]) => [form, content.length > INLINE_SIZE_MAX ? content.length : content]);
    this.#unsent.push({ ...message, items });
    for (const item of message.items ?? []) {
      this.queueData(item, 0);
    }
    return this.flush();
  }

  queueData([, content]: Item, offset: number): void {
    if (content.length > INLINE_SIZE_MAX) {
      this.dataQueued += content.length;
      for (let at = offset; at < content.length; at += PIECE_SIZE) {
        this.#unsent.push(content.subarray(at, at + PIECE_SIZE));
      }
    }
  }

  flush(): Promise<void> {
    this.#flushing ??= this.#writeAll();
    return this.#flushing;
  }

  /** Afterwards, a handler may use the buffer of its result again. */
  copyUnsent(): void {
    this.#unsent = this.#unsent.map((part) => part instanceof Uint8Array ? new Uint8Array(part) : structuredClone(part));
  }

  // No acknowledgement may stand between the parts of a message.
  async #writeAll(): Promise<void> {
    try {
      for (;;) {
        await this.raw.until(() => this.raw.isWritable);
        if (this.isSending) {
          await this.raw.write(this.#unsent[0]);
          this.#unsent.shift();
          this.onMoved();
        } else if (this.#isAckDue) {
          [this.#acked, this.#ackedAt] = [this.raw.dataReceived, performance.now()];
          await this.raw.write({ received: this.#acked });
        } else {
          break;
        }
      }
    } catch (error) {
      this.raw.close(error);
    }
    this.#flushing = undefined;
  }

  get #isAckDue(): boolean {
    return this.#wantsAcks && this.raw.dataReceived > this.#acked && (!this.isReceiving || this.heardAt >= this.#ackedAt + ACK_INTERVAL);
  }

  #readAhead(): void {
    try {
      while (this.raw.hasParts && this.#buffered < PIECE_SIZE && !this.#isGarbled) {
        const part = this.raw.nextPart();
        part instanceof Uint8Array ? this.#fill(part) : this.#begin(part as Partial<Message>);
        if (!this.isReceiving) {
          this.transferTime = Math.max(0, this.heardAt - this.#next.began);
          this.#buffered += this.#next.size;
          this.unreadItems += this.#next.message.items.length;
          this.#messages.push(this.#next);
          this.#next = { message: { items: [] }, size: 0, began: 0 };
        }
      }
    } catch (error) {
      this.#isGarbled = true;
      this.raw.close(new JetwayError("bad-data", (error as Error).message));
    }
    if (this.#isAckDue) {
      void this.flush();
    }
  }

  #begin(head: Partial<Message>): void {
    if (this.isReceiving) {
      throw new Error("a value is shorter than was announced");
    }
    let size = ITEM_OVERHEAD;
    const place = (part: Uint8Array | number): Uint8Array => {
      size += ITEM_OVERHEAD + (part instanceof Uint8Array ? part.length : part);
      if (part instanceof Uint8Array) {
        return part;
      }
      if (!(part > 0 && size <= ITEM_SIZE_MAX + 16 * PIECE_SIZE)) {
        throw new Error("a value has more than 2 GiB");
      }
      const buffer = new Uint8Array(part);
      this.#unfilled.push(buffer);
      return buffer;
    };
    head.items = (head.items ?? []).map(([form, ...parts]) => [form, ...parts.map(place)] as Item);
    this.#next = { message: head as Message, size, began: performance.now() };
    this.#wantsAcks ||= head.items.length > 0 && head.acks === true;
  }

  #fill(part: Uint8Array): void {
    const room = this.#unfilled.shift();
    if (room === undefined || part.length > room.length) {
      throw new Error("a value is longer than was announced");
    }
    room.set(part);
    if (part.length < room.length) {
      this.#unfilled.unshift(room.subarray(part.length));
    }
  }
}
