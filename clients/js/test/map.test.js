// map(): docs/map.md.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { EventEmitter, once } from "node:events";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";

import { Channel } from "../dist/channel.js";
import { History, MapRule } from "../dist/map_rule.js";
import { Turns } from "../dist/map_turns.js";
import { Protocol } from "../dist/protocol.js";
import { JETWAY, Router } from "./mesh.js";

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

for (const { name, options, steps } of JSON.parse(readFileSync(new URL("../../conformance/map_rule.json", import.meta.url)))) {
  test(`the rule: ${name}`, () => {
    const rule = new MapRule(options);
    const items = new Map(steps.map(([, item]) => [item, new History()]));
    let now = 1_000_000;
    const actions = {
      wait: (time) => (now += time),
      joined: (worker, isFailing) => rule.onJoined(worker, isFailing, now),
      left: (worker) => rule.onLeft(worker, now),
      mayRun: (item, worker, expected, step) => assert.equal(rule.mayRun(items.get(item), worker, now), expected, step),
      placed: (item, worker) => rule.onPlaced(items.get(item), worker),
      ended: (item, worker, ending, expected, step) => assert.equal(rule.onEnded(items.get(item), worker, ending, now), expected, step),
      attempt: (item, expected, step) => assert.equal(items.get(item).attempt, expected, step),
    };
    for (const [at, [action, ...values]] of steps.entries()) {
      actions[action](...values, `step ${at}`);
    }
  });
}

test("large items cross one after another, unless more at once are faster", () => {
  const widthAfter = (rateOf) => {
    const turns = Object.assign(new Turns(), { roundTrip: 10 });
    let active = [];
    for (let now = 0; now <= 6000; now += 1000) {
      turns.arrived += active.length && rateOf(active.length);
      for (active = []; turns.admits(active, now);) {
        active.push(1e9);
      }
    }
    return active.length;
  };
  assert.equal(widthAfter(() => 1e6), 1);
  assert.ok(widthAfter((count) => count * 1e6) >= 8);
});

test("wrong arguments are refused at once, and a missing service is named", async (context) => {
  const client = (await Router.start(context)).client();
  assert.throws(() => client.map(Math.sqrt, [1]), { name: "TypeError", message: /name of a service/ });
  assert.throws(() => client.map("work", [1], { maxLosses: 0 }), RangeError);
  const controller = new AbortController();
  context.mock.method(console, "warn", (text) => controller.abort(new Error(text)));
  await assert.rejects(all(client.map("wrok", [1], { signal: controller.signal })), /waiting for a free worker of wrok/);
});

test("an item that breaks all calls of its worker fails alone", async (context) => {
  const greetings = context.mock.method(Channel.prototype, "greetCaller");
  const running = new Set();
  const client = await callerOf(context, async ({ data, attempt, signal }) => {
    if (attempt <= 2 ? running.add(data).size === 3 : data === "fatal") {
      running.clear();
      for (const call of greetings.mock.calls) {
        call.this.lost("the worker has crashed");
      }
    } else if (attempt <= 2) {
      await once(signal, "abort");
    }
    return data;
  }, { concurrency: 3 });
  const [error, ...good] = await all(client.map("work", ["fatal", "a", "b"], { returnErrors: true, maxLosses: 3 }));
  assert.deepEqual([error.code, good], ["link-lost", ["a", "b"]]);
  assert.match(error.message, /3 times/);
});

test("a pool whose workers don't know maps is unsupported, and its slot gets one call", async (context) => {
  const { greetCaller } = Channel.prototype;
  const greetings = context.mock.method(Channel.prototype, "greetCaller", function () {
    greetCaller.call(this);
    this.end({ code: "failed", message: "no data" });
  });
  const client = await callerOf(context, () => {});
  await assert.rejects(all(client.map("work", [1, 2, 3])), { code: "unsupported" });
  assert.equal(greetings.mock.callCount(), 1);
});

// A map call with these messages, and without an END.
function silentCall(client, ...messages) {
  async function* parts() {
    yield* messages;
    await new Promise(() => {});
  }
  return client.stream("work", null, { headers: { "jetway:map": "0" }, parts: parts() });
}

test("a worker says that it is failing, and acknowledges bytes", async (context) => {
  context.mock.method(console, "error", () => {});
  const client = await callerOf(context, () => Promise.reject(new Error("no GPU")));
  await all(client.map("work", [1, 2, 3, 4, 5], { returnErrors: true }));
  const call = silentCall(client, { items: [[0, 1000]], acks: true }, new Uint8Array(10));
  assert.equal((await call.next()).value.failing, true);
  assert.deepEqual((await call.next()).value, { received: 10 });
});

test("a suspended caller loses its slot, and still gets its result", async (context) => {
  const buffer = Buffer.alloc(24 << 20, 1);
  const events = new EventEmitter();
  const client = await callerOf(context, ({ data }) => data === "next" ? void buffer.fill(2) : events.emit("item") && buffer);
  const intervals = context.mock.method(globalThis, "setInterval");
  const renewals = context.mock.method(Protocol.prototype, "renew");
  const outlastSilence = () => Array.from({ length: 40 }, intervals.mock.calls.at(-1).arguments[0]);

  const call = silentCall(client, { items: [[0, new Uint8Array(1)]] });
  await Promise.all([once(events, "item"), call.next(), call.next()]);
  assert.ok(renewals.mock.callCount() > 0);
  outlastSilence();
  await client.request("work", "next");
  assert.ok(Buffer.concat(await all(call)).equals(Buffer.alloc(buffer.length, 1)));

  const empty = silentCall(client);
  await empty.next();
  outlastSilence();
  assert.deepEqual(await all(empty), []);
  await assert.rejects(all(silentCall(client)), { code: "cancelled", message: /no item/ });
});

for (const [transfer, method] of [["input", "write"], ["result", "received"]]) {
  test(`a command runs once, although the router restarts amid its ${transfer}`, async (context) => {
    const router = await Router.start(context, [], "[{name: work, policy: pool, wait: 1m}]");
    const worker = spawn(JETWAY, ["serve", "work", "--socket", router.socket, "--exec", "echo $JETWAY_DUPLICATE >>runs; cat"],
      { cwd: router.folder, stdio: "ignore" });
    context.after(() => worker.kill("SIGKILL"));
    const original = Channel.prototype[method];
    let bytes = 0;
    let broken;
    let restart;
    context.mock.method(Channel.prototype, method, function (part) {
      bytes += part.length ?? 0;
      if (broken === undefined && bytes > 2 << 20) {
        broken = this;
        router.process.kill("SIGTERM");
        restart = router.ended.then(() => router.begin());
      }
      return this === broken ? undefined : original.call(this, part);
    });
    const input = Buffer.alloc(4 << 20, "abcdefg");
    const [output] = await all(router.client().map("work", [input]));
    await restart;
    assert.ok(input.equals(output));
    assert.equal(readFileSync(join(router.folder, "runs"), "utf8"), "0\n");
  });
}
