// Msgpack, the format of everything that Jetway sends.
//
//   JavaScript                          msgpack
//   null, undefined                     nil          (a key whose value is undefined is left out)
//   number, bigint                      integer      (beyond 2^53: bigint), or float
//   string                              text
//   Uint8Array, other views and buffers bytes        (read as Uint8Array)
//   array, Set                          array
//   object, Map                         map          (read as Map if a key isn't a text)
//   Timestamp, Extension                extension
//
// Objects with toJSON(), such as Date, are written as what that returns. objects.ts says which are refused.

import { JetwayError } from "./error.js";
import { Extension, readExtension } from "./extensions.js";
import { sendable } from "./objects.js";
import { shortAscii } from "./short_ascii.js";

const SPARE = 16 << 10; // bytes of the buffer for values that are not longer
const LONE_SURROGATE = /\p{Surrogate}/u;
const FIXED_EXTENSION_SIZES = [1, 2, 4, 8, 16];
const INHERITED_KEYS = new Set(Object.getOwnPropertyNames(Object.prototype));
const POOL = 4 << 10;
const CHEAP_COPY_MAX = 64; // longer bytes need a buffer outside V8's heap
const MOST_NESTED = 512; // values in values; Python's msgpack writes no more either

/** One value that is in msgpack already. It is written as it is. */
export class Packed {
  constructor(readonly bytes: Uint8Array) {}
}

const toText = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
const toBytes = new TextEncoder();

// UTF-8 has no form for half a surrogate pair. Data must not change, but the text of an error may.
type LoneSurrogates = "refuse" | "replace";

/** The value in msgpack, behind `reserved` empty bytes. Throws TypeError if it can't be sent. */
export function encode(value: unknown, reserved = 0, loneSurrogates: LoneSurrogates = "refuse"): Uint8Array {
  if (value instanceof Uint8Array && value.length < 2 ** 32 && reserved === 0) { // with one copy
    const { length } = value;
    const sizeBytes = length < 0x100 ? 1 : length < 0x10000 ? 2 : 4;
    const packed = allocateWithHeadRoom(1 + sizeBytes + length);
    packed[0] = 0xc4 + (sizeBytes >> 1);
    for (let at = 1; at <= sizeBytes; at++) {
      packed[at] = length >>> (8 * (sizeBytes - at));
    }
    packed.set(value, 1 + sizeBytes);
    return packed;
  }
  const writer = spare ?? new Writer();
  spare = undefined; // a toJSON() may come here again
  writer.loneSurrogates = loneSurrogates;
  const bytes = writer.write(value, reserved);
  spare = writer;
  return bytes;
}

/** Beyond so many bytes, a copy costs more than the code that avoids it. */
export const LONG = 0xffff;
const HEAD_ROOM = 512;
const withHeadRoom = new WeakSet<Uint8Array>();

function allocateWithHeadRoom(size: number): Uint8Array {
  if (size <= POOL) {
    return allocate(size);
  }
  const bytes = allocateUnfilled(HEAD_ROOM + size).subarray(HEAD_ROOM);
  withHeadRoom.add(bytes);
  return bytes;
}

/** `head` and then `data`. The first time, long bytes from encode() need no copy for that. */
export function prepend(head: Uint8Array, data: Uint8Array): Uint8Array {
  const fits = data.length > POOL && head.length <= HEAD_ROOM && withHeadRoom.delete(data);
  const bytes = fits ? new Uint8Array(data.buffer, HEAD_ROOM - head.length) : allocate(head.length + data.length);
  bytes.set(head);
  if (!fits) {
    bytes.set(data, head.length);
  }
  return bytes;
}

const nodeBuffer = (globalThis as { Buffer?: { allocUnsafeSlow?(size: number): Uint8Array } }).Buffer;

/** So many bytes in a buffer of their own. The caller must overwrite all that anybody will read. */
export function allocateUnfilled(size: number): Uint8Array {
  const unfilled = size > POOL ? nodeBuffer?.allocUnsafeSlow?.(size) : undefined;
  return unfilled?.buffer.byteLength === size ? new Uint8Array(unfilled.buffer) : new Uint8Array(size);
}

let lender: Writer | undefined;

/** The same without a new buffer. The bytes are valid only until the next call of this function. */
export function encodeBorrowed(value: unknown): Uint8Array {
  const writer = lender ?? new Writer();
  lender = undefined; // a toJSON() may come here again
  const bytes = writer.lend(value);
  lender = writer;
  return bytes;
}

/** Each value in msgpack behind `head`, and the size of each pair. It stops once it has more than `bytesMax`. */
export function encodeEach(head: Uint8Array, values: readonly unknown[], bytesMax: number): { bytes: Uint8Array; sizes: number[] } {
  return new Writer().writeEach(head, values, bytesMax);
}

let spare: Writer | undefined; // to be used again, since a new buffer for each value would cost more than the rest

// Keys and values in turn. This is much faster than Object.entries().
function definedPairs(object: Record<string, unknown>): unknown[] {
  const pairs = [];
  for (const key of Object.keys(object)) {
    const value = object[key];
    if (value !== undefined) {
      pairs.push(key, value);
    }
  }
  return pairs;
}

let pool = new ArrayBuffer(0); // small values share it, as Node's Buffers do
let poolFree = 0;

/** So many empty bytes. */
export function allocate(size: number): Uint8Array {
  if (size > POOL / 4) {
    return new Uint8Array(size);
  }
  if (size > poolFree) {
    pool = new ArrayBuffer(POOL);
    poolFree = POOL;
  }
  poolFree -= size;
  return new Uint8Array(pool, POOL - poolFree - size, size);
}

/** The same bytes, which don't keep a larger buffer alive. */
export function copy(bytes: Uint8Array, makeRoom = allocate): Uint8Array {
  const room = makeRoom(bytes.length);
  room.set(bytes);
  return room;
}

class Writer {
  loneSurrogates: LoneSurrogates = "refuse";
  #bytes = new Uint8Array(SPARE);
  #view = new DataView(this.#bytes.buffer);
  #at = 0;
  #lent: Uint8Array | undefined; // the start of #bytes. Even a new view costs more than a short value

  lend(value: unknown): Uint8Array {
    this.#at = 0;
    this.#value(value, 0);
    if (this.#bytes.length !== SPARE) {
      this.#lent = undefined;
      return this.#result();
    }
    if (this.#lent?.length !== this.#at) {
      this.#lent = this.#bytes.subarray(0, this.#at);
    }
    return this.#lent;
  }

  write(value: unknown, reserved: number): Uint8Array {
    this.#at = 0;
    if (reserved > 0) {
      this.#bytes.fill(0, this.#grow(reserved), reserved);
    }
    this.#value(value, 0);
    return this.#result(reserved === 0 ? allocateWithHeadRoom : allocate);
  }

  writeEach(head: Uint8Array, values: readonly unknown[], bytesMax: number): { bytes: Uint8Array; sizes: number[] } {
    const sizes = [];
    for (let i = 0; i < values.length && this.#at <= bytesMax; i++) {
      const begin = this.#at;
      this.#raw(head);
      this.#value(values[i], 0);
      sizes.push(this.#at - begin);
      if (i === 0) { // the others are probably as long
        this.#at = this.#grow(Math.min(bytesMax, this.#at * (values.length - 1)));
      }
    }
    return { bytes: this.#result(), sizes };
  }

  #result(makeRoom = allocate): Uint8Array {
    const written = this.#bytes.subarray(0, this.#at);
    if (this.#bytes.length === SPARE) {
      return copy(written, makeRoom);
    }
    this.#bytes = new Uint8Array(SPARE); // the large one goes with the value
    this.#view = new DataView(this.#bytes.buffer);
    return written;
  }

  #value(value: unknown, depth: number): void {
    if (depth > MOST_NESTED) {
      throw new TypeError(`can't send data that is nested more than ${MOST_NESTED} deep. Does it contain itself?`);
    }
    switch (typeof value) {
      case "undefined":
        return this.#byte(0xc0);
      case "boolean":
        return this.#byte(value ? 0xc3 : 0xc2);
      case "number":
        return this.#number(value);
      case "bigint":
        return this.#bigint(value);
      case "string":
        return this.#text(value);
      case "object":
        return value === null ? this.#byte(0xc0) : this.#object(value, depth);
      default:
        throw new TypeError(`can't send a ${typeof value}`);
    }
  }

  #object(value: object, depth: number): void {
    if (value instanceof Packed) {
      this.#raw(value.bytes);
    } else if (Array.isArray(value)) {
      this.#items(value.length, 0x90, 0xdc);
      for (const item of value) {
        this.#value(item, depth + 1);
      }
    } else if (value instanceof Uint8Array) {
      this.#binary(value);
    } else if (ArrayBuffer.isView(value)) {
      this.#binary(new Uint8Array(value.buffer, value.byteOffset, value.byteLength));
    } else if (value instanceof Extension) {
      this.#extension(value);
    } else {
      const other = sendable(value);
      if (other !== value) {
        this.#value(other, depth + 1);
        return;
      }
      const pairs = value instanceof Map ? [...value].flat() : definedPairs(value as Record<string, unknown>);
      this.#items(pairs.length / 2, 0x80, 0xde);
      for (const item of pairs) {
        this.#value(item, depth + 1);
      }
    }
  }

  #extension({ type, data }: Extension): void {
    const fixed = FIXED_EXTENSION_SIZES.indexOf(data.length);
    if (fixed >= 0) {
      this.#byte(0xd4 + fixed);
    } else {
      this.#size(data.length, 0xc7, 0xc8);
    }
    this.#byte(type & 0xff);
    this.#raw(data);
  }

  #number(value: number): void {
    if (!Number.isSafeInteger(value) || Object.is(value, -0)) {
      this.#byte(0xcb);
      const at = this.#grow(8);
      this.#view.setFloat64(at, value);
    } else if (value >= 0) {
      if (value < 0x80) {
        this.#byte(value);
      } else if (value < 0x100) {
        this.#unsigned(0xcc, 1, value);
      } else if (value < 0x10000) {
        this.#unsigned(0xcd, 2, value);
      } else if (value < 0x100000000) {
        this.#unsigned(0xce, 4, value);
      } else {
        this.#longInteger(BigInt(value));
      }
    } else if (value >= -0x20) {
      this.#byte(value + 0x100);
    } else if (value >= -0x80) {
      this.#unsigned(0xd0, 1, value);
    } else if (value >= -0x8000) {
      this.#unsigned(0xd1, 2, value);
    } else if (value >= -0x80000000) {
      this.#unsigned(0xd2, 4, value);
    } else {
      this.#longInteger(BigInt(value));
    }
  }

  #bigint(value: bigint): void {
    if (Number.MIN_SAFE_INTEGER <= value && value <= Number.MAX_SAFE_INTEGER) {
      this.#number(Number(value));
    } else if (-(1n << 63n) <= value && value < 1n << 64n) {
      this.#longInteger(value);
    } else {
      throw new TypeError("can't send an integer that needs more than 64 bits");
    }
  }

  #longInteger(value: bigint): void {
    this.#byte(value < 0n ? 0xd3 : 0xcf);
    const at = this.#grow(8);
    this.#view.setBigUint64(at, BigInt.asUintN(64, value));
  }

  #text(value: string): void {
    if (value.length < 32 && this.#ascii(value)) { // as most keys and names are. TextEncoder is slow for them
      return;
    }
    // The size is known only afterwards, so the text begins behind the longest form of it.
    const begin = this.#grow(5 + value.length);
    const { read, written } = toBytes.encodeInto(value, this.#bytes.subarray(begin + 5));
    const rest = read < value.length ? toBytes.encode(value.slice(read)) : undefined;
    const size = written + (rest?.length ?? 0);
    if (size > value.length && this.loneSurrogates === "refuse" && LONE_SURROGATE.test(value)) {
      throw new TypeError("can't send a text with half a surrogate pair. toWellFormed() replaces it");
    }
    this.#at = begin;
    if (size < 32) {
      this.#byte(0xa0 + size);
    } else {
      this.#size(size, 0xd9, 0xda);
    }
    this.#bytes.copyWithin(this.#grow(written), begin + 5, begin + 5 + written);
    if (rest !== undefined) {
      this.#raw(rest);
    }
  }

  // Writes a short text. Returns false, and writes nothing, unless it is ASCII.
  #ascii(value: string): boolean {
    const at = this.#grow(1 + value.length);
    const bytes = this.#bytes;
    bytes[at] = 0xa0 + value.length;
    for (let i = 0; i < value.length; i++) {
      const code = value.charCodeAt(i);
      if (code >= 0x80) {
        this.#at = at;
        return false;
      }
      bytes[at + 1 + i] = code;
    }
    return true;
  }

  #binary(bytes: Uint8Array): void {
    this.#size(bytes.length, 0xc4, 0xc5);
    this.#raw(bytes);
  }

  #items(count: number, few: number, many: number): void {
    if (count < 16) {
      this.#byte(few + count);
    } else {
      this.#size(count, undefined, many);
    }
  }

  // A size in 1, 2 or 4 bytes. The code for 4 bytes follows the one for 2.
  #size(size: number, in1: number | undefined, in2: number): void {
    if (in1 !== undefined && size < 0x100) {
      this.#unsigned(in1, 1, size);
    } else if (size < 0x10000) {
      this.#unsigned(in2, 2, size);
    } else if (size < 0x100000000) {
      this.#unsigned(in2 + 1, 4, size);
    } else {
      throw new TypeError("can't send a value of 4 GiB or more");
    }
  }

  // `value` may be negative: its lowest bytes are written.
  #unsigned(code: number, bytes: 1 | 2 | 4, value: number): void {
    this.#byte(code);
    const at = this.#grow(bytes);
    if (bytes === 1) {
      this.#view.setUint8(at, value);
    } else if (bytes === 2) {
      this.#view.setUint16(at, value);
    } else {
      this.#view.setUint32(at, value);
    }
  }

  #byte(value: number): void {
    const at = this.#grow(1);
    this.#bytes[at] = value;
  }

  #raw(bytes: Uint8Array): void {
    const at = this.#grow(bytes.length);
    this.#bytes.set(bytes, at);
  }

  // Makes room for so many bytes, and returns where they begin. #bytes and #view may be others afterwards.
  #grow(size: number): number {
    const at = this.#at;
    this.#at += size;
    if (this.#at > this.#bytes.length) {
      const larger = new Uint8Array(Math.max(this.#at, 2 * this.#bytes.length));
      larger.set(this.#bytes.subarray(0, at));
      this.#bytes = larger;
      this.#view = new DataView(larger.buffer);
    }
    return at;
  }
}

type Kind = "nil" | "false" | "true" | "integer" | "unsigned" | "signed" | "float" | "text" | "bytes" | "array" | "map" | "extension";

// What the bytes from 0xc0 to 0xdf begin: the kind, the bytes of its size, and its size if that is fixed.
const KINDS: (readonly [Kind, number, number] | undefined)[] = [
  ["nil", 0, 0], undefined, ["false", 0, 0], ["true", 0, 0],
  ["bytes", 1, 0], ["bytes", 2, 0], ["bytes", 4, 0],
  ["extension", 1, 1], ["extension", 2, 1], ["extension", 4, 1],
  ["float", 0, 4], ["float", 0, 8],
  ["unsigned", 0, 1], ["unsigned", 0, 2], ["unsigned", 0, 4], ["unsigned", 0, 8],
  ["signed", 0, 1], ["signed", 0, 2], ["signed", 0, 4], ["signed", 0, 8],
  ["extension", 0, 2], ["extension", 0, 3], ["extension", 0, 5], ["extension", 0, 9], ["extension", 0, 17],
  ["text", 1, 0], ["text", 2, 0], ["text", 4, 0],
  ["array", 2, 0], ["array", 4, 0],
  ["map", 2, 0], ["map", 4, 0],
];

function bad(message: string): JetwayError {
  return new JetwayError("bad-data", message);
}

// Faster than Object.fromEntries(), which only inherited keys need: assigning `__proto__` would set the prototype.
function objectOf(entries: [string, unknown][]): object {
  const object: Record<string, unknown> = {};
  for (const entry of entries) {
    if (INHERITED_KEYS.has(entry[0])) {
      return Object.fromEntries(entries);
    }
    object[entry[0]] = entry[1];
  }
  return object;
}

/** The one value that these bytes are. Throws JetwayError `bad-data`. */
export function decode(bytes: Uint8Array): unknown {
  if (bytes[0] === 0xc4 && bytes[1] === bytes.length - 2) { // short bytes need no Reader, as in encode()
    return bytes.slice(2);
  }
  const reader = new Reader(bytes);
  const value = reader.value();
  if (!reader.atEnd) {
    throw bad("there are bytes after the msgpack value");
  }
  return value;
}

/** Reads one value after the other. All calls throw JetwayError `bad-data` if there is none. */
export class Reader {
  /** Bytes up to this length may be returned as views of the input. */
  sharedBytesMax = 0;
  #bytes: Uint8Array;
  #madeView: DataView | undefined;
  #at: number;
  #end: number;
  #size = 0; // of what #head() has read: bytes, or items

  constructor(bytes: Uint8Array, offset = 0) {
    this.#bytes = bytes;
    this.#at = offset;
    this.#end = bytes.length;
  }

  // Making one takes as long as reading a small envelope.
  get #view(): DataView {
    this.#madeView ??= new DataView(this.#bytes.buffer, this.#bytes.byteOffset, this.#bytes.byteLength);
    return this.#madeView;
  }

  get offset(): number {
    return this.#at;
  }

  #unsigned(at: number, size: number): number {
    let value = 0;
    for (let i = 0; i < size; i++) {
      value = value * 256 + this.#bytes[at + i]!;
    }
    return value;
  }

  get atEnd(): boolean {
    return this.#at === this.#end;
  }

  /** Begins a map, and returns how many pairs follow. */
  map(): number {
    if (this.#head() !== "map") {
      throw bad("a map was expected");
    }
    return this.#size;
  }

  /** Begins an array, and returns how many items follow. */
  array(): number {
    if (this.#head() !== "array") {
      throw bad("an array was expected");
    }
    return this.#size;
  }

  /** Reads nil, or bytes without copying them. */
  binary(): Uint8Array | null {
    const kind = this.#head();
    if (kind !== "bytes" && kind !== "nil") {
      throw bad("bytes were expected");
    }
    return kind === "nil" ? null : this.#bytes.subarray(this.#take(), this.#at);
  }

  /** Passes over the next value if it is nil. */
  skipNil(): boolean {
    const isNil = this.#bytes[this.#at] === 0xc0;
    this.#at += isNil ? 1 : 0;
    return isNil;
  }

  /** Reads bytes that hold one value. If that value is malformed, it returns the error, and reading can go on. */
  embedded(): unknown {
    if (this.#head() !== "bytes") {
      throw bad("bytes were expected");
    }
    const begin = this.#take();
    this.#end = this.#at;
    this.#at = begin;
    try {
      const value = this.value();
      return this.atEnd ? value : bad("there are bytes after the msgpack value");
    } catch (error) {
      return error;
    } finally {
      this.#at = this.#end;
      this.#end = this.#bytes.length;
    }
  }

  /** Passes over the next value, and returns its bytes. */
  skip(): Uint8Array {
    const begin = this.#at;
    for (let left = 1; left > 0; --left) {
      const kind = this.#head();
      if (kind === "array" || kind === "map") {
        left += kind === "map" ? 2 * this.#size : this.#size;
      } else if (kind !== "integer") {
        this.#take();
      }
    }
    return this.#bytes.subarray(begin, this.#at);
  }

  value(depth = 0): unknown {
    if (depth > MOST_NESTED) {
      throw bad(`the data is nested more than ${MOST_NESTED} deep`);
    }
    const kind = this.#head();
    switch (kind) {
      case "nil":
        return null;
      case "false":
      case "true":
        return kind === "true";
      case "integer":
        return this.#size;
      case "unsigned":
      case "signed":
        return this.#integer(kind === "signed");
      case "float": {
        const at = this.#take();
        return this.#size === 4 ? this.#view.getFloat32(at) : this.#view.getFloat64(at);
      }
      case "text":
        return this.#text();
      case "bytes": {
        const at = this.#take();
        const isShared = this.#size > CHEAP_COPY_MAX && this.#size <= this.sharedBytesMax;
        return isShared ? this.#bytes.subarray(at, this.#at) : this.#bytes.slice(at, this.#at);
      }
      case "array": {
        const items = [];
        for (let left = this.#size; left > 0; --left) {
          items.push(this.value(depth + 1));
        }
        return items;
      }
      case "map":
        return this.#map(depth);
      case "extension": {
        const at = this.#take();
        return readExtension(this.#view.getInt8(at), this.#bytes.slice(at + 1, this.#at));
      }
    }
  }

  #map(depth: number): unknown {
    const entries: [unknown, unknown][] = [];
    for (let left = this.#size; left > 0; --left) {
      entries.push([this.value(depth + 1), this.value(depth + 1)]);
    }
    return entries.every((entry) => typeof entry[0] === "string") ? objectOf(entries as [string, unknown][]) : new Map(entries);
  }

  #integer(signed: boolean): number | bigint {
    const at = this.#take();
    if (this.#size < 8) {
      const unused = 32 - 8 * this.#size;
      const value = this.#unsigned(at, this.#size);
      return signed ? (value << unused) >> unused : value;
    }
    const view = this.#view;
    const value = signed ? view.getBigInt64(at) : view.getBigUint64(at);
    const number = Number(value);
    return Number.isSafeInteger(number) ? number : value;
  }

  #text(): string {
    const at = this.#take();
    if (this.#size < 48) { // as keys and most addresses are. TextDecoder is slow for them
      const ascii = shortAscii(this.#bytes, at, this.#size);
      if (ascii !== undefined) {
        return ascii;
      }
    }
    try {
      return toText.decode(this.#bytes.subarray(at, this.#at));
    } catch {
      throw bad("the data has a text that isn't UTF-8");
    }
  }

  // Reads what kind of value follows, and its size.
  #head(): Kind {
    const byte = this.#bytes[this.#at++];
    if (byte === undefined || this.#at > this.#end) {
      throw bad("the msgpack value isn't complete");
    }
    if (byte < 0x80 || byte >= 0xe0) {
      this.#size = byte < 0x80 ? byte : byte - 0x100;
      return "integer";
    }
    if (byte < 0xc0) {
      this.#size = byte < 0xa0 ? byte & 15 : byte & 31;
      return byte < 0x90 ? "map" : byte < 0xa0 ? "array" : "text";
    }
    const found = KINDS[byte - 0xc0];
    if (found === undefined) {
      throw bad("byte c1 isn't msgpack");
    }
    const { 0: kind, 1: sizeBytes, 2: fixed } = found; // an array pattern would use an iterator
    this.#size = sizeBytes;
    const at = this.#take();
    this.#size = fixed + this.#unsigned(at, sizeBytes);
    return kind;
  }

  // Passes over #size bytes, and returns where they begin.
  #take(): number {
    const at = this.#at;
    this.#at += this.#size;
    if (this.#at > this.#end) {
      throw bad("the msgpack value isn't complete");
    }
    return at;
  }
}
