import assert from "node:assert/strict";
import { test } from "node:test";
import { runInNewContext } from "node:vm";

import * as theirs from "@msgpack/msgpack";

import { Extension, Timestamp } from "../dist/index.js";
import { decode, encode, Packed, prepend, Reader } from "../dist/msgpack.js";

const hex = (bytes) => Buffer.from(bytes).toString("hex");
const bytes = (text) => new Uint8Array(Buffer.from(text, "hex"));

const SAME = {
  "nothing and truth": [null, true, false],
  "small integers": [0, 1, 127, 128, 255, 256, 65535, 65536, 2 ** 32 - 1, 2 ** 32, -1, -32, -33, -128, -129, -32768, -32769, -(2 ** 31), -(2 ** 31) - 1],
  "the largest safe integers": [Number.MAX_SAFE_INTEGER, Number.MIN_SAFE_INTEGER],
  "integers beyond them": [2n ** 53n, 2n ** 53n + 1n, 2n ** 64n - 1n, -(2n ** 63n)],
  floats: [0.5, -1.25e300, Infinity, -Infinity, NaN, -0, 1e20],
  texts: ["", "ä€😀", "\ufefffirst", "x".repeat(31), "x".repeat(32), "x".repeat(255), "x".repeat(256), "x".repeat(70_000)],
  bytes: [new Uint8Array(0), new Uint8Array(255), new Uint8Array(256).fill(7), new Uint8Array(70_000)],
  arrays: [[], [[[]]], Array(15).fill(1), Array(16).fill(1), Array(70_000).fill(1)],
  objects: [{}, { a: { b: [1] } }, Object.fromEntries(Array.from({ length: 70_000 }, (_, index) => [`key ${index}`, index]))],
  extensions: [0, 1, 2, 3, 4, 8, 16, 256, 70_000].map((size) => new Extension(-7, new Uint8Array(size).fill(1))),
  "maps with other keys": [new Map([[1, 2], ["a", null]])],
};

for (const [name, values] of Object.entries(SAME)) {
  test(`${name} stay as they are`, () => {
    for (const value of values) {
      assert.deepStrictEqual(decode(encode(value)), value);
    }
  });
}

test("values are as long as the specification says", () => {
  for (const [value, expected] of [
    [127, "7f"], [128, "cc80"], [256, "cd0100"], [65536, "ce00010000"], [2 ** 32, "cf0000000100000000"], [-32, "e0"], [-33, "d0df"],
    [-129, "d1ff7f"], [-32769, "d2ffff7fff"], [-(2 ** 31) - 1, "d3ffffffff7fffffff"], [5n, "05"], [1.5, "cb3ff8000000000000"], ["é", "a2c3a9"],
    [new Uint8Array([1]), "c40101"], [[1, [2]], "92019102"], [{ a: 1 }, "81a16101"],
  ]) {
    assert.equal(hex(encode(value)), expected);
  }
});

// The buffer grows while a value is written. Each length meets another part of the value at its end.
test("no byte is lost where a buffer ends", () => {
  for (let length = 16_330; length < 16_400; ++length) {
    const value = ["x".repeat(length), 1.5, 300, 2n ** 60n, true, new Uint8Array([1]), { a: [] }];
    assert.deepStrictEqual(decode(encode(value)), value);
  }
});

test("__proto__ is a key like any other", () => {
  const value = decode(bytes("81a95f5f70726f746f5f5f81a161c3"));
  assert.equal(Object.getPrototypeOf(value), Object.prototype);
  assert.equal(value.a, undefined);
  assert.deepEqual(Object.keys(value), ["__proto__"]);
  assert.equal(hex(encode(value)), "81a95f5f70726f746f5f5f81a161c3");
});

test("short strings that share a slot of the cache stay apart", () => {
  const strings = Array.from({ length: 20_000 }, (_, index) => index.toString(36));
  const twice = [...strings, "", "\0", "é", ...strings];
  assert.deepStrictEqual(decode(encode(twice)), twice);
});

test("a text has the same bytes wherever its size changes its form, or the writer's buffer ends", () => {
  for (const letter of ["a", "\0", "é", "€", "😀"]) {
    for (const end of [32, 256, 16_384, 65_536]) {
      for (let size = end - 12; size <= end + 4; ++size) {
        const text = "a".repeat(size % 4) + letter.repeat(size / Buffer.byteLength(letter));
        assert.equal(Buffer.compare(encode([text, 1]), theirs.encode([text, 1])), 0, `${size} bytes of ${letter}`);
        assert.throws(() => encode(`${text}\ud83d`), TypeError);
        assert.equal(decode(encode(`${text}\ud83d`, 0, "replace")), `${text}\ufffd`);
      }
    }
  }
});

test("a head can go before a value of any size, also a second time", () => {
  for (const size of [0, 255, 256, 4093, 4094, 10_000, 20_000, 65_535, 65_536]) {
    for (const value of [new Uint8Array(size).fill(7), "x".repeat(size)]) {
      const packed = encode(value);
      const heads = [new Uint8Array([1, 2, 3]), new Uint8Array([4, 5])];
      assert.deepEqual(heads.map((head) => prepend(head, packed)).map(hex), heads.map((head) => hex(head) + hex(theirs.encode(value))));
    }
  }
});

test("what JavaScript has besides", () => {
  assert.equal(decode(encode(undefined)), null);
  assert.deepEqual(decode(encode({ a: undefined, b: [undefined] })), { b: [null] });
  assert.equal(decode(encode(new Date(0))), "1970-01-01T00:00:00.000Z");
  assert.deepEqual(decode(encode(new Uint16Array([1, 256]))), new Uint8Array([1, 0, 0, 1]));
  assert.deepEqual(decode(encode(new Uint8Array([1, 2]).buffer)), new Uint8Array([1, 2]));
  assert.equal(decode(bytes("ca3fc00000")), 1.5); // a short float
  assert.equal(decode(encode({ toJSON: () => decode(encode("inside")) })), "inside");
});

test("sets, boxed values and objects of other realms keep their content", () => {
  class Point { x = 1; }
  class Empty {}
  for (const [value, expected] of [
    [new Set([1, new Set(["a"])]), [1, ["a"]]],
    [[Object(1), Object("ab"), Object(false), Object(2n)], [1, "ab", false, 2]],
    [new SharedArrayBuffer(2), new Uint8Array(2)],
    [runInNewContext("[new Map([['a', 1]]), new Set([1]), new ArrayBuffer(1), {}]"), [{ a: 1 }, [1], new Uint8Array(1), {}]],
    [[new Point(), new Empty(), Object.create(null)], [{ x: 1 }, {}, {}]],
  ]) {
    assert.deepEqual(decode(encode(value)), expected);
  }
});

test("a value whose content would be lost is refused", () => {
  class Private { #x = 1; get x() { return this.#x; } }
  for (const value of [
    new Error("x"), Object.assign(new Error("x"), { code: 1 }), (function* () {})(), (async function* () {})(), new Map().keys(),
    { *[Symbol.iterator]() {} }, Promise.resolve(1), /x/, new WeakMap(), new WeakRef({}), new Blob(["x"]), new URLSearchParams("a=1"),
    new Private(), new Date(NaN), new Timestamp(NaN), "😀".slice(0, 1),
  ]) {
    assert.throws(() => encode({ value }), { name: "TypeError", message: /^can't send/ });
  }
});

test("a timestamp is a Date that keeps its nanoseconds", () => {
  for (const [packed, text, nanoseconds] of [
    ["d6ff6553f100", "2023-11-14T22:13:20.000Z", 0],
    ["d7ff1d6f34546553f100", "2023-11-14T22:13:20.123Z", 123_456_789],
    ["c70cff3b9ac9ffffffffffffffffff", "1969-12-31T23:59:59.999Z", 999_999_999],
  ]) {
    const time = decode(bytes(packed));
    assert.deepEqual([time.toISOString(), time.nanoseconds, hex(encode(time))], [text, nanoseconds, packed]);
  }
  const beyondDate = "c70cff000000007fffffffffffffff";
  assert.equal(hex(encode(decode(bytes(beyondDate)))), beyondDate);
});

test("what can't be sent is refused", () => {
  const itself = [];
  itself.push(itself);
  for (const value of [() => {}, Symbol("x"), 2n ** 64n, -(2n ** 63n) - 1n, itself]) {
    assert.throws(() => encode([value]), TypeError);
  }
  assert.equal(hex(encode(1, 2)), "000001"); // a failure leaves nothing behind
});

test("what isn't msgpack is refused", () => {
  for (const text of ["", "c1", "a2ff", "a2fffe", "92 01", "81a161", "dd7fffffff", "c6ffffffff00", "d401", "d4ff00", "d7ffffffffff00000000", "0101", "91".repeat(10_000) + "01", "cf00"]) {
    assert.throws(() => decode(bytes(text.replace(" ", ""))), { code: "bad-data" }, text);
  }
});

test("a reader passes over values without unpacking them", () => {
  const value = encode(["a", { b: [1, 2n ** 60n, null] }, new Uint8Array(300), 1.5, -5]);
  const reader = new Reader(encode([new Packed(value), 7]).subarray(1));
  assert.equal(hex(reader.skip()), hex(value));
  assert.equal(reader.value(), 7);
  assert(reader.atEnd);
});

test("a malformed value inside bytes doesn't affect what follows", () => {
  for (const malformed of ["c400", "c40191", "c401a2", "c4020101", "c401c1"]) {
    const reader = new Reader(bytes(`${malformed}c40107`));
    assert.deepEqual([reader.embedded().code, reader.embedded(), reader.atEnd], ["bad-data", 7, true]);
  }
});
