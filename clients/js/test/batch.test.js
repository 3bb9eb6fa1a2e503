// sendMany(), and envelopes that follow each other closely.

import assert from "node:assert/strict";
import { test } from "node:test";

import { packBatch } from "../dist/batch.js";
import { readEnvelope } from "../dist/envelope.js";
import { ACK, GOODBYE, HOLD, POSSIBLE_DUPLICATE, RESUME } from "../dist/frames.js";
import { encode } from "../dist/msgpack.js";
import { Router } from "./mesh.js";
import { ADDRESS, MiB, SESSION, World } from "./world.js";

const dataOf = (envelopes) => envelopes.map(({ data }) => data);

function sender(items) {
  const world = new World();
  world.ends = [];
  world.protocol.call({
    kind: "send", destination: "sink", timeout: 5000, fields: { batch: packBatch("sink", undefined, items) },
    done: () => world.ends.push("done"), failed: ({ code }) => world.ends.push(code),
  }, world.now);
  return world.greet();
}

async function sink(router) {
  const got = [];
  await router.client().serve("sink", (envelope) => void got.push(envelope));
  return got;
}

test("each item arrives as a message, in order with other calls", async (test) => {
  const router = await Router.start(test, ["ws"]);
  const got = await sink(router);
  const items = [null, "é", new Uint8Array(300_000), ...Array.from({ length: 2000 }, (_, number) => ({ number }))];
  for (const client of [router.client(), router.client({}, router.addresses.ws)]) {
    await Promise.all([client.send("sink", "first"), client.sendMany("sink", items), client.sendMany("sink", []),
      client.sendMany("sink", [1, 2], { headers: { a: "b" } }), client.request("sink", "last")]);
    assert.deepEqual([got.at(-2).headers, got[9].source], [{ a: "b" }, client.address]);
    assert.deepEqual(dataOf(got.splice(0)), ["first", ...items, 1, 2, "last"]);
  }
});

test("a batch that is refused sends nothing", async (test) => {
  const router = await Router.start(test);
  const got = await sink(router);
  const client = router.client();
  await assert.rejects(client.sendMany("sink", [1, () => {}]), TypeError);
  await assert.rejects(client.sendMany("sink", "text"), /takes an array/);
  await assert.rejects(client.sendMany("sink", [1], { replyTo: "sink" }), /takes no replyTo/);
  await assert.rejects(client.sendMany("sink", [1, new Uint8Array(MiB), 3]), { code: "too-large", message: /1 of the 3/ });
  await assert.rejects(client.sendMany("sink", [1], { signal: AbortSignal.abort() }), { name: "AbortError" });
  await client.request("sink", "last");
  assert.deepEqual(dataOf(got), ["last"]);
});

test("a batch waits during a HOLD", () => {
  const world = sender([1, 2]);
  world.hears(HOLD, { destination: "sink" });
  assert.deepEqual([world.envelopes(), world.ends], [[], []]);
  world.hears(RESUME, { destination: "sink" });
  assert.deepEqual([dataOf(world.envelopes()), world.ends], [[1, 2], ["done"]]);
});

test("after a restart, only the part of a batch that the router has not taken is sent again", () => {
  const items = [1, "two", [3]];
  for (const moment of ["while writing", "after writing", "without an ACK"]) {
    for (let taken = 0; taken <= 4; ++taken) {
      const world = sender(items);
      world.call("a", "sink", { kind: "send", data: 4 });
      world.protocol.next(world.now);
      if (moment !== "while writing") {
        world.protocol.written(world.now);
      }
      if (moment !== "without an ACK") {
        world.hears(ACK, taken);
      }
      world.hears(GOODBYE, { code: "shutdown" });
      world.pass(150);
      world.greet(ADDRESS, { session: SESSION, received: taken, earlier: taken });
      assert.deepEqual([dataOf(world.envelopes()), world.ends], [[...items, 4].slice(taken), ["done"]], `${moment}, ${taken}`);
    }
  }
});

test("an envelope is read the same, whichever came before it", () => {
  const plain = { source: "a", destination: "b", data: "text" };
  const bodies = [plain, { ...plain, data: [2] }, { ...plain, source: "c" }, { ...plain, id: 1 },
    { id: 1, destination: "b", data: 1 }, { destination: "b", data: 1, source: "a" }].map((fields) => encode(fields));
  bodies.push(bodies[0].subarray(0, -1));
  const readAfter = (before, body) => {
    readEnvelope({ flags: 0, body: before });
    return readEnvelope({ flags: POSSIBLE_DUPLICATE, body });
  };
  for (const body of bodies) {
    const expected = readAfter(encode({ ...plain, source: "other" }), body);
    for (const before of bodies) {
      assert.deepEqual(readAfter(before, body), expected);
    }
  }
});
