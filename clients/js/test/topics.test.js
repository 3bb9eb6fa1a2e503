// Topics with a real router. The conformance suite checks the frames, and this file what is special to JavaScript.

import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { test } from "node:test";

import { Client } from "../dist/index.js";
import { Program, Router } from "./mesh.js";

const LIBRARY = JSON.stringify(new URL("../dist/index.js", import.meta.url));

function start(test, router, code) {
  const program = `import { Client } from ${LIBRARY}; const client = new Client(undefined, { timeout: 30000 }); ${code}`;
  return new Program(test, ["--input-type=module", "--eval", program], { JETWAY_SOCKET: router.socket });
}

for (const scheme of ["tcp", "ws"]) {
  test(`a loop that awaits nothing loses nothing, over ${scheme}`, async (test) => {
    const router = await Router.start(test, [scheme]);
    const [publisher, subscriber] = [0, 1].map(() => router.client({}, router.addresses[scheme]));
    const subscription = await subscriber.subscribe("count/*");
    const padding = (number) => (number % 5000 === 0 ? 100_000 : number % 100 === 0 ? 300 : 20);
    for (let number = 0; number < 20_000; ++number) {
      publisher.publish(`count/ü${number % 7}`, [number, new Uint8Array(padding(number))]);
    }
    await publisher.close();
    let number = 0;
    for await (const { topic, data } of subscription) {
      assert.deepEqual([topic, data[0], data[1].length], [`count/ü${number % 7}`, number, padding(number)]);
      if (++number === 20_000) {
        break;
      }
    }
    assert.equal(await subscription.get(), undefined, "leaving the loop has closed it");
  });
}

test("a subscription takes effect at the call, and a message has the bytes of its call", async (test) => {
  const client = (await Router.start(test)).client();
  const subscription = client.subscribe("bytes");
  const bytes = new Uint8Array([1]);
  client.publish("bytes", bytes);
  bytes[0] = 2;
  assert.deepEqual((await subscription.get()).data, new Uint8Array([1]));
});

test("awaited messages leave although the program then blocks", async (test) => {
  const router = await Router.start(test);
  const subscription = await router.client().subscribe("step");
  start(test, router, `for (const step of [1, 2, 3]) await client.publish("step", step);
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0);`);
  for (const step of [1, 2, 3]) {
    assert.equal((await subscription.get({ timeout: 30_000 })).data, step);
  }
});

test("an endless loop that awaits publish() lets requests and a reconnect happen", async (test) => {
  const router = await Router.start(test);
  const client = router.client();
  const publishUntil = async (promise) => {
    let isOver = false;
    promise.finally(() => (isOver = true));
    while (!isOver) {
      await client.publish("busy", 1);
    }
  };
  await publishUntil(client.request("echo"));
  await router.kill();
  await publishUntil(router.begin().then(() => client.flush()));
});

test("an error that nobody awaits goes to onError", async (test) => {
  const router = await Router.start(test);
  for (const [code, topic, data] of [["bad-topic", "a/*"], ["bad-topic", "a/\ud800"], ["bad-topic", 7], ["bad-data", "a", () => {}],
    ["too-large", "a", new Uint8Array(17 << 20)]]) {
    const error = await new Promise((onError) => void router.client({ onError }).publish(topic, data));
    assert.equal(error.code, code);
  }
});

test("a signal ends a subscription with its reason", async (test) => {
  const client = (await Router.start(test)).client();
  const controller = new AbortController();
  const next = (await client.subscribe("quiet", { signal: controller.signal })).next();
  controller.abort(new Error("enough"));
  await assert.rejects(next, /enough/);
});

test("SIGTERM ends a program that iterates beside run()", async (test) => {
  const program = start(test, await Router.start(test), `const running = client.run();
    const subscription = await client.subscribe("quiet");
    console.log("ready");
    for await (const _ of subscription);
    await running;`);
  await program.said("ready");
  program.process.kill("SIGTERM");
  assert.deepEqual(await program.ended, [0, null]);
});

test("the library never calls a subclass's own publish, subscribe or flush", async (test) => {
  class Own extends Client {
    flush = 7;
    publish = assert.fail;
    subscribe = assert.fail;
    async echo(data) {
      const subscription = await super.subscribe("own");
      super.publish("own", data);
      return (await subscription.get()).data;
    }
  }
  const client = new Own((await Router.start(test)).socket, { timeout: 30_000 });
  assert.equal(await client.echo(1).finally(() => client.close()), 1);
});

test("received bytes never change, and only short ones without `latest` share a buffer", async (test) => {
  const client = (await Router.start(test)).client();
  const subscription = await client.subscribe("bytes");
  const sent = Array.from({ length: 200 }, (_, number) => new Uint8Array([100, 100, 20_000, 100, 4097][number % 5]).fill(number));
  await Promise.all(sent.map((bytes) => client.publish("bytes", bytes)));
  const got = (await Promise.all(sent.map(() => subscription.get()))).map(({ data }) => data);
  assert.deepEqual(got, sent);
  assert.equal(got[4].buffer.byteLength, 4097);
  await client.publish("current", sent[0]);
  assert.equal((await client.subscribe("current", { latest: true }).get()).data.buffer.byteLength, 100);
});

test("a toJSON() may publish", async (test) => {
  const client = (await Router.start(test)).client();
  const subscription = await client.subscribe("nested");
  await client.publish("nested", ["outer", { toJSON: () => client.publish("nested", "inner") && 1 }]);
  assert.deepEqual([(await subscription.get()).data, (await subscription.get()).data], ["inner", ["outer", 1]]);
});

test("a subscriber waits for its router, until it comes or the client closes", async (test) => {
  const router = await Router.start(test);
  await router.kill();
  const [client, leaving] = [0, 1].map(() => router.client({ timeout: 10 }));
  const [waiting, given] = [client, leaving].map((one) => Promise.resolve(one.subscribe("temp/*")));
  await assert.rejects(async () => client.subscribe("temp/*", { waitForRouter: false }), { code: "no-router" });
  await Promise.all([assert.rejects(given, { code: "closed" }), leaving.close()]);
  await router.begin();
  const subscription = await waiting;
  await router.client().publish("temp/hall", 21);
  assert.equal((await subscription.get()).data, 21);
});

test("a callback is awaited, gets the latest value, outlives its exception, and delays close()", async (test) => {
  const logged = test.mock.method(console, "error", () => {});
  const client = (await Router.start(test)).client();
  const seen = [];
  await client.subscribe("temp", async ({ data }) => {
    seen.push(data);
    if (data === 0) {
      for (let number = 1; number < 10; ++number) {
        await client.publish("temp", number);
      }
      await client.flush();
      throw new Error("zero");
    }
    client.close();
    seen.push((await client.request("echo", "finished")).data);
  }, { latest: true });
  client.publish("temp", 0);
  await client.run();
  assert.deepEqual(seen, [0, 9, "finished"]);
  assert.deepEqual(logged.mock.calls.map(({ arguments: [text] }) => text), ["jetway: the callback of temp failed:"]);
});

test("the refusal of a callback's subscription goes to onError, unless await throws it", async (test) => {
  const router = await Router.start(test, ["tcp"]);
  const codes = [];
  let onReport;
  const reported = new Promise((resolve) => (onReport = resolve));
  const client = router.client({ onError: ({ code }) => onReport(codes.push(code)) }, router.addresses.tcp);
  await client.subscribe("temp/*", assert.fail);
  await router.kill();
  const file = `${router.folder}/mesh.yml`;
  writeFileSync(file, readFileSync(file, "utf8").replace("type: local", "type: local, allow: {send: [echo]}"));
  await router.begin();
  await reported;
  await assert.rejects(async () => client.subscribe("temp/*", assert.fail), { code: "forbidden" });
  await client.request("echo");
  assert.deepEqual(codes, ["forbidden"]);
});

test("a wildcard of MQTT or NATS is refused", async (test) => {
  const client = (await Router.start(test)).client({ onError: assert.fail });
  await client.subscribe("temp/c#");
  for (const [filter, meant] of [["temp/#", "temp/**"], ["temp/+/+", "temp/*/*"], ["temp/>", "temp/**"]]) {
    assert.throws(() => client.subscribe(filter), (error) => error.code === "bad-topic" && error.message.endsWith(`\`${meant}\``));
  }
  for (const filter of ["#", "+/hall", ">", "*/hall", "**"]) {
    assert.throws(() => client.subscribe(filter), { code: "bad-topic", message: /can't be a wildcard/ });
  }
});

test("an ended value is gone, and a later subscriber doesn't get it", async (test) => {
  const client = (await Router.start(test)).client({ onError: assert.fail });
  const display = await client.subscribe("job/*", { latest: true });
  await client.publish("job/1", "runs");
  assert.equal((await display.get()).data, "runs");
  await client.endValue("job/1");
  assert.equal((await display.get()).gone, true);
  await client.publish("job/2", "runs");
  assert.equal((await client.subscribe("job/*", { latest: true }).get()).topic, "job/2");
});
