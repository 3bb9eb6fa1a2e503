// What a client has published: the batches that wait for the router, and each topic's last value. It does no I/O.

import { JetwayError, notRun } from "./error.js";
import { frame, join, setLength, TOPIC } from "./frames.js";
import { copy, encode, Reader } from "./msgpack.js";
import { Queue } from "./queue.js";
import { UnconfirmedTopics } from "./unconfirmed_topics.js";

const BATCH_SIZE = 60 << 10;
const VALUES_BYTES_MAX = 16 << 20;
const VALUE_OVERHEAD = 64;
const CACHED_TOPICS_MAX = 16_384;
const TOPIC_BYTES_MAX = 512;
const EMPTY_BIN_SIZE = 2;

type Verb = "publish" | "restore";

// A batch has few enough pairs for an array with a size of 16 bits.
const ARRAY_BEGIN = [...frame(TOPIC, null).subarray(0, -1), 0xdc];
const headOf = (verb: Verb) => Uint8Array.of(...ARRAY_BEGIN, 0, 0, ...encode(verb));
const HEADS = { publish: headOf("publish"), restore: headOf("restore") };
const HEAD_SIZE = HEADS.publish.length;

const NAME = "[A-Za-z0-9][\\w.-]{0,127}";
const PART = "[^/*\\x00-\\x1f\\x7f\\p{Surrogate}]+";
const SYNTAX = {
  topic: new RegExp(`^${NAME}(/${PART})*$`, "u"),
  filter: new RegExp(`^${NAME}(/${PART}|/\\*)*(/\\*\\*)?$`, "u"),
};
const HINTS = { topic: "Only a filter can have *", filter: "A part can also be *, and the last one **" };

/** The text in msgpack. Throws JetwayError `bad-topic`. */
export function packTopic(kind: "topic" | "filter", text: string): Uint8Array {
  const packed = typeof text === "string" && text.length <= TOPIC_BYTES_MAX && SYNTAX[kind].test(text) && encode(text);
  if (!packed || packed.length > TOPIC_BYTES_MAX + 3) {
    throw notRun(new JetwayError("bad-topic", `${JSON.stringify(String(text).slice(0, 80))} is not a valid ${kind}. Write a service's name ` +
      `and any number of /part, such as temp/kitchen, in at most ${TOPIC_BYTES_MAX} bytes. ${HINTS[kind]}`));
  }
  return packed;
}

/** The first part of topics. After a refusal, a new object takes its place. */
export interface Name {
  isNew: boolean;
  refusal?: JetwayError;
  /** The outcome of its first publish(), while that waits for the router. */
  pending?: Promise<void> | undefined;
}

interface Topic {
  readonly text: string;
  readonly packed: Uint8Array;
  readonly name: Name;
}

class Batch {
  /** Where each pair of topic and data ends in `bytes`. */
  readonly ends: number[] = [];
  /** The index of each topic's last pair. */
  readonly last = new Map<Topic, number>();
  readonly bytes: Uint8Array;
  size = 0;

  /** `buffer` begins with room for the head of a frame. */
  constructor(readonly buffer = new Uint8Array(HEAD_SIZE)) {
    this.bytes = buffer.subarray(HEAD_SIZE);
  }

  add(topic: Topic, data: Uint8Array): void {
    const { bytes } = this;
    const sizeBytes = data.length < 0x100 ? 1 : 4;
    let at = this.size + topic.packed.length;
    bytes.set(topic.packed, this.size);
    bytes[at++] = sizeBytes === 1 ? 0xc4 : 0xc6;
    for (let shift = 8 * (sizeBytes - 1); shift >= 0; shift -= 8) {
      bytes[at++] = data.length >>> shift;
    }
    bytes.set(data, at);
    this.size = at + data.length;
    this.last.set(topic, this.ends.push(this.size) - 1);
  }

  pair(index: number): Uint8Array {
    return this.bytes.subarray(index === 0 ? 0 : this.ends[index - 1], this.ends[index]);
  }
}

export class Publisher {
  /** The size of the largest value that the router takes. */
  dataMax = Infinity;
  /** The bytes that wait. */
  bytes = 0;
  /** How many messages were ever added, and how many of them were written or dropped. */
  added = 0;
  removed = 0;
  readonly unconfirmed = new UnconfirmedTopics();

  readonly #names = new Map<string, Name>();
  readonly #topics = new Map<string, Topic>(); // a cache
  readonly #full = new Queue<Batch>();
  #open = new Batch(); // its buffer is used again
  readonly #values = new Map<string, { name: Name; pair: Uint8Array }>(); // the oldest first
  #valuesBytes = 0;

  /** Throws JetwayError `bad-topic` or `too-large`. `data` is msgpack, or empty to end the value. */
  add(text: string, data: Uint8Array): Name {
    const cached = this.#topics.get(text);
    const topic = cached !== undefined && cached.name.refusal === undefined ? cached : this.#parse(text);
    if (data.length > this.dataMax) {
      throw this.#refusal(text, data.length);
    }
    const needed = topic.packed.length + 5 + data.length;
    if (this.#open.size + needed > this.#open.bytes.length) {
      if (this.#open.size > 0) {
        this.#full.add(this.#open);
      }
      this.#open = new Batch(new Uint8Array(HEAD_SIZE + (needed > BATCH_SIZE / 2 ? needed : BATCH_SIZE)));
    }
    this.bytes -= this.#open.size;
    this.#open.add(topic, data);
    this.bytes += this.#open.size;
    ++this.added;
    return topic.name;
  }

  /** Forgets a name and its values. Returns false if no publish() waits for this news. */
  refuse(text: string, error: JetwayError): boolean {
    const name = this.#names.get(text);
    // `too-large` refuses one message, so an accepted name keeps its other values.
    if (name !== undefined && (error.code !== "too-large" || name.pending !== undefined)) {
      name.refusal = error;
      this.#names.delete(text);
    }
    return name?.pending !== undefined;
  }

  refuseAll(error: JetwayError): void {
    this.#names.forEach((_, text) => { this.refuse(text, error); });
  }

  /** The frames of the oldest batch. A message that was added before the router named its limit may be too large. */
  take(refused: (name: string, error: JetwayError) => void): Uint8Array[] {
    const batch = this.#remove();
    let frames: Uint8Array[];
    if (batch.size <= this.dataMax) {
      const bytes = withHead("publish", batch.ends.length, batch.buffer.subarray(0, HEAD_SIZE + batch.size));
      frames = [batch.buffer === this.#open.buffer ? copy(bytes) : bytes];
    } else {
      frames = this.#frames("publish", batch.ends.map((_, index) => batch.pair(index)), refused);
    }
    const announcement = this.unconfirmed.announce();
    frames.forEach((bytes) => { this.unconfirmed.keep(bytes, countIn(bytes)); });
    return announcement.concat(frames);
  }

  /** Drops the oldest batches beyond `bytesMax`. Returns the number of their messages. */
  trim(bytesMax: number): number {
    const before = this.removed;
    while (this.bytes > bytesMax) {
      this.#remove();
    }
    this.unconfirmed.skip(this.removed - before);
    return this.removed - before;
  }

  /** The frames for a new connection: the unconfirmed messages, and the last value of each topic for which none waits. */
  restore(): Uint8Array[] {
    const repeated = this.unconfirmed.beginConnection(this.dataMax + TOPIC_BYTES_MAX * 2);
    const waiting = new Set([...this.#full, this.#open].flatMap(({ last }) => Array.from(last.keys(), ({ text }) => text)));
    const values = [...this.#values].filter(([text, { name }]) => name.refusal === undefined && !waiting.has(text));
    const restored = this.#frames("restore", values.map(([, { pair }]) => pair), () => {});
    return repeated.concat(restored.length > 0 ? this.unconfirmed.announce() : [], restored);
  }

  #parse(text: string): Topic {
    const packed = packTopic("topic", text).slice();
    const topic = { text, packed, name: this.#names.get(nameIn(text)) ?? { isNew: true } };
    if (this.#topics.size >= CACHED_TOPICS_MAX) {
      this.#topics.clear();
    }
    this.#names.set(nameIn(text), topic.name);
    this.#topics.set(text, topic);
    return topic;
  }

  // The batch's bytes are valid until the next add().
  #remove(): Batch {
    const batch = this.#full.shift() ?? this.#open;
    if (batch === this.#open) {
      this.#open = new Batch(batch.bytes.length === BATCH_SIZE ? batch.buffer : undefined);
    }
    this.bytes -= batch.size;
    this.removed += batch.ends.length;
    for (const [{ text, name, packed }, index] of batch.last) {
      const pair = batch.pair(index).slice();
      this.#forget(text);
      if (pair.length > packed.length + EMPTY_BIN_SIZE) {
        this.#values.set(text, { name, pair });
        this.#valuesBytes += pair.length + VALUE_OVERHEAD;
      }
    }
    if (this.#valuesBytes > VALUES_BYTES_MAX) { // a Map is slow to find its first key, so many go at once
      for (const oldest = this.#values.keys(); this.#valuesBytes > 0.95 * VALUES_BYTES_MAX && this.#values.size > 1;) {
        this.#forget(oldest.next().value as string);
      }
    }
    return batch;
  }

  #forget(text: string): void {
    const value = this.#values.get(text);
    this.#valuesBytes -= value === undefined ? 0 : value.pair.length + VALUE_OVERHEAD;
    this.#values.delete(text);
  }

  #frames(verb: Verb, pairs: Uint8Array[], refused: (name: string, error: JetwayError) => void): Uint8Array[] {
    const groups: Uint8Array[][] = [];
    let size = Infinity;
    for (const pair of pairs) {
      const reader = new Reader(pair);
      const [text, { length }] = [reader.value() as string, reader.binary() as Uint8Array];
      if (length > this.dataMax) {
        refused(nameIn(text), this.#refusal(text, length));
      } else if (size + pair.length > Math.min(BATCH_SIZE, this.dataMax)) {
        groups.push([pair]);
        size = pair.length;
      } else {
        groups.at(-1)?.push(pair);
        size += pair.length;
      }
    }
    return groups.map((group) => withHead(verb, group.length, join([HEADS[verb], ...group])));
  }

  #refusal(topic: string, size: number): JetwayError {
    return notRun(new JetwayError("too-large", `the message for ${topic} has ${size} bytes, and the router takes at most ${this.dataMax}`));
  }
}

function nameIn(topic: string): string {
  return topic.split("/", 1)[0] ?? "";
}

function countIn(bytes: Uint8Array): number {
  return (((bytes[ARRAY_BEGIN.length] ?? 0) << 8) + (bytes[ARRAY_BEGIN.length + 1] ?? 0)) >> 1;
}

// Completes a frame that has `count` pairs behind the room for its head.
function withHead(verb: Verb, count: number, bytes: Uint8Array): Uint8Array {
  const items = 1 + 2 * count;
  bytes.set(HEADS[verb]);
  bytes.set([items >> 8, items & 0xff], ARRAY_BEGIN.length);
  setLength(bytes, 0, bytes.length);
  return bytes;
}
