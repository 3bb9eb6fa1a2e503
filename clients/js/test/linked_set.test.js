import assert from "node:assert/strict";
import { test } from "node:test";

import { LinkedSet } from "../dist/linked_set.js";

test("a LinkedSet behaves as a Set, also while it is iterated", () => {
  const items = Array.from({ length: 6 }, (_, number) => ({ number }));
  const [ours, theirs] = [new LinkedSet("link"), new Set()];
  let seed = 1;
  const random = (end) => {
    seed = (seed * 48_271) % 2_147_483_647;
    return seed % end;
  };
  for (let round = 0; round < 500; ++round) {
    const expected = theirs.values();
    const change = () => {
      for (let left = random(5); left > 0; --left) {
        const item = items[random(items.length)];
        if (random(2) === 0) {
          ours.add(item);
          theirs.add(item);
        } else {
          assert.equal(ours.delete(item), theirs.delete(item));
        }
      }
    };
    change();
    for (const item of ours) {
      assert.equal(item, expected.next().value);
      change();
    }
    assert.deepEqual([expected.next().done, ours.size], [true, theirs.size]);
  }
});

test("a copy of an item is no member", () => {
  const set = new LinkedSet("link");
  const item = { number: 1 };
  set.add(item);
  const copy = { ...item, number: 2 };
  assert.deepEqual([set.has(copy), set.delete(copy)], [false, false]);
  set.add(copy);
  assert.deepEqual([...set].map(({ number }) => number), [1, 2]);
});
