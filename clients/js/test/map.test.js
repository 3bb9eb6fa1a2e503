// map(): docs/map.md.

import assert from "node:assert/strict";
import { test } from "node:test";

import { Router } from "./mesh.js";

async function all(results) {
  const list = [];
  for await (const result of results) {
    list.push(result);
  }
  return list;
}

async function callerOf(context, handler, options) {
  const router = await Router.start(context);
  await router.client().serve("work", handler, options);
  return router.client();
}

test("values of any size return in order", async (context) => {
  const client = await callerOf(context, ({ data }) => data, { concurrency: 2 });
  const values = [null, "x".repeat(20_000_000), { a: [1] }, ...Array(500).keys()];
  assert.deepEqual(await all(client.map("work", values)), values);
  const large = Buffer.alloc(20_000_000, "abc");
  assert.ok(large.equals((await all(client.map("work", [large])))[0]));
});

test("a repeated item has the mark and its first id", async (context) => {
  const runs = [];
  const client = await callerOf(context, ({ callId, duplicate }) => {
    if (runs.push([callId, duplicate]) === 1) {
      throw new Error("once");
    }
  });
  await all(client.map("work", [0, 0], { retries: 1, window: 1 }));
  assert.deepEqual(runs.map(([id, duplicate]) => [id === runs[0][0], duplicate]), [[true, false], [true, true], [false, false]]);
});

test("an endless source is read lazily", async (context) => {
  const client = await callerOf(context, ({ data }) => data);
  let read = 0;
  function* numbers() {
    for (;;) {
      yield read++;
    }
  }
  let yielded = 0;
  for await (const [index, result] of client.map("work", numbers(), { window: 20, ordered: false })) {
    assert.equal(index, result);
    if (++yielded === 200) {
      break;
    }
  }
  assert.ok(read <= 220);
  assert.equal((await client.request("work", "next")).data, "next");
});

test("a failure is thrown or returned, with a stack only on request", async (context) => {
  const parse = ({ data }) => JSON.parse(data);
  const client = await callerOf(context, parse, { tracebacks: true });
  const [first, error, last] = await all(client.map("work", ["1", "{", "2"], { returnErrors: true }));
  assert.deepEqual([first, error.index, last], [1, 1, 2]);
  assert.match(error.detail, /map\.test\.js/);
  await client.serve("bare", parse);
  await assert.rejects(all(client.map("bare", ["{"])), { code: "failed", detail: "", message: /tracebacks/ });
});

test("a timeout or a signal ends the wait for a worker", async (context) => {
  const client = (await Router.start(context)).client();
  await assert.rejects(all(client.map("nobody", [1], { timeout: 100 })), { name: "JetwayError" });
  const controller = new AbortController();
  const results = all(client.map("nobody", [1], { signal: controller.signal }));
  controller.abort();
  await assert.rejects(results, { name: "AbortError" });
});

test("a failed item runs again as often as `retries` says", async (context) => {
  const client = await callerOf(context, ({ data, attempt }) => attempt >= data ? attempt : Promise.reject(new Error("no GPU")));
  const [first, second, third] = await all(client.map("work", [1, 2, 3], { retries: 1, returnErrors: true }));
  assert.deepEqual([first, second, third.code], [1, 2, "failed"]);
});
