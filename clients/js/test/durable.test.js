// Durable messages, with a real router.

import assert from "node:assert/strict";
import { test } from "node:test";

import { Router } from "./mesh.js";

test("what send() and sendMany() have stored outlasts the router, and close() waits for no handler", async (test) => {
  const router = await Router.start(test);
  const sender = router.client();
  await Promise.all([0, 1].map((number) => sender.send("store", number, { durable: true })));
  await sender.sendMany("store", [2, 3], { durable: true, expires: 3_600_000 });
  await sender.close();
  await router.kill();
  await router.begin();
  const got = [];
  await new Promise((resolve) => {
    router.client().serve("store", ({ data }) => void (got.push(data) === 4 && resolve()));
  });
  assert.deepEqual(got, [0, 1, 2, 3]);
});

test("a message that the router refuses fails its own call", async (test) => {
  const sender = (await Router.start(test)).client({ onError: assert.fail });
  await assert.rejects(sender.send("router", 1, { durable: true }), { code: "bad-envelope", mayHaveRun: false });
  await assert.rejects(sender.send("store", 1, { expires: 5 }));
});
