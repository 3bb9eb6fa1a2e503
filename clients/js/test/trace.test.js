// Trace context in asynchronous code. clients/conformance tests the rest.

import assert from "node:assert/strict";
import { once } from "node:events";
import { test } from "node:test";

import { Reply } from "../dist/index.js";
import { Router } from "./mesh.js";

const A = { traceparent: "a", tracestate: "k=v" };
const B = { traceparent: "b" };

// The service `spy` answers with the headers that it got.
async function start(test) {
  const router = await Router.start(test);
  await router.client().serve("spy", ({ headers }) => headers ?? {});
  return { router, service: router.client(), caller: router.client() };
}

const spy = async (client, options) => (await client.request("spy", null, options)).data;

function deferred() {
  let resolve;
  const promise = new Promise((given) => {
    resolve = given;
  });
  return { promise, resolve };
}

test("concurrent handlers keep their own trace context, with any client", async (test) => {
  const { router, service, caller } = await start(test);
  const other = router.client();
  const allBegun = deferred();
  let begun = 0;
  const handler = async () => {
    if (++begun === 3) {
      allBegun.resolve();
    }
    await allBegun.promise;
    return new Promise((resolve) => setImmediate(() => resolve(spy(other))));
  };
  await service.serve("front", handler, { concurrency: 3 });
  const answers = await Promise.all([A, {}, B].map((headers) => caller.request("front", null, { headers })));
  assert.deepEqual(
    answers.map(({ data }) => data),
    [A, {}, B],
  );
});

test("a generator passes the trace context on", async (test) => {
  const { service, caller } = await start(test);
  await service.serve("front", async function* () {
    yield await spy(service);
    yield* service.stream("spy");
  });
  for (const headers of [A, {}]) {
    const parts = [];
    for await (const part of caller.stream("front", null, { headers })) {
      parts.push(part);
    }
    assert.deepEqual(parts, [headers, headers]);
  }
});

test("a client that a handler starts doesn't keep the trace context", async (test) => {
  const { router, service, caller } = await start(test);
  const inCallback = deferred();
  const inner = router.client({ onConnect: () => inCallback.resolve(spy(inner)) });
  await service.serve("front", async () => {
    await inner.serve("inner", () => spy(inner));
    return spy(inner);
  });
  assert.deepEqual((await caller.request("front", null, { headers: A })).data, A);
  assert.deepEqual(await inCallback.promise, {});
  assert.deepEqual((await caller.request("inner")).data, {});
});

test("a listener of the handler's signal has the trace context", async (test) => {
  const { service, caller } = await start(test);
  const inListener = deferred();
  const controller = new AbortController();
  await service.serve("front", async ({ signal }) => {
    signal.addEventListener("abort", () => inListener.resolve(spy(service)));
    controller.abort();
    await once(signal, "abort");
  });
  await assert.rejects(caller.request("front", null, { headers: A, signal: controller.signal }));
  assert.deepEqual(await inListener.promise, A);
});

test("the program's headers stay its own", async (test) => {
  const { service, caller } = await start(test);
  const own = Object.freeze({ frame: "7", traceparent: undefined });
  await service.serve("front", async ({ headers }) => {
    headers.traceparent = "changed";
    return new Reply(await spy(service, { headers: own }), own);
  });
  const { data, headers } = await caller.request("front", null, { headers: A });
  assert.deepEqual(data, { ...A, frame: "7" });
  assert.deepEqual(headers, { ...A, frame: "7" });
});
