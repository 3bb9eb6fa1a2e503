// The client with a real router.

import assert from "node:assert/strict";
import { once } from "node:events";
import { chmodSync, createReadStream, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { createServer } from "node:net";
import { hostname, tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { inspect } from "node:util";

import { findRouter, routerFolder } from "../dist/find_router.js";
import { Client, JetwayError } from "../dist/index.js";
import { Program, Router } from "./mesh.js";

const here = (name) => fileURLToPath(new URL(name, import.meta.url));

test("a service's own values override the file's, even if they equal the defaults", async (test) => {
  const router = await Router.start(test, [], "[{name: web, weight: 9, capabilities: [gpu]}]");
  await router.client().serve("web", () => null, { version: "v1" });
  await router.client().serve("web", () => null, { weight: 1, capabilities: [] });
  const { data } = await router.client().request("router@machine-a", { request: "lookup", args: { service: "web" } });
  assert.deepEqual(data.instances.map((row) => [row.weight, row.capabilities]), [[9, ["gpu"]], [1, []]]);
});

test("a handler's envelope is printed, compared, copied and sent as a plain object", async (test) => {
  const router = await Router.start(test);
  let envelope;
  await router.client().serve("mirror", (asked) => (envelope = asked));
  const asker = router.client();
  const { data } = await asker.request("mirror", 7);
  const plain = { source: asker.address, destination: "mirror", data: 7, duplicate: false, id: envelope.id };
  assert.deepEqual([envelope, { ...envelope }, structuredClone(envelope), data], [plain, plain, plain, plain]);
  assert.equal(inspect(envelope), inspect(plain));
  assert.deepEqual([envelope.attempt, envelope.signal.aborted], [1, false]);
  envelope.deadline = "mine";
  assert.deepEqual(envelope, { ...plain, deadline: "mine" });
});

test("one asks, the other answers", async (test) => {
  const router = await Router.start(test);
  const service = router.client();
  const asker = router.client();
  await service.serve("adder", ({ data }) => data.reduce((a, b) => a + b, 0));
  await service.serve("shop", () => {
    throw new JetwayError("no-stock", "none left");
  });
  const answer = await asker.request("adder", [1, 2, 39], { headers: { Trace: "yes" } });
  assert.deepEqual([answer.data, answer.source, answer.destination], [42, "adder@machine-a", asker.address]);
  await assert.rejects(asker.request("shop"), { name: "JetwayError", code: "no-stock", message: "none left", at: "shop@machine-a" });
  await assert.rejects(asker.request("nobody"), { code: "no-route", at: "machine-a" });
  assert.deepEqual((await asker.requestAll("adder@*", [1], { timeout: 500 })).map(({ data }) => data), [1]);
  await assert.rejects(service.serve("adder", () => {}), /serves adder already/);
  await assert.rejects(service.serve("router", () => {}), { code: "forbidden" });
});

test("bad arguments reject the call", async (test) => {
  const client = (await Router.start(test)).client();
  await client.serve("first", async ({ parts }) => (await parts[Symbol.asyncIterator]().next()).value);
  await assert.rejects(client.request("first", 1, { headers: { frame: 1 } }), TypeError);
  await assert.rejects(client.stream("first", null, { parts: createReadStream(here("missing")) }).next(), { code: "ENOENT" });
});

test("the answer can go to a third one", async (test) => {
  const router = await Router.start(test);
  const [asker, service, collector] = [router.client(), router.client(), router.client()];
  await service.serve("upper", ({ data }) => data.toUpperCase());
  const collected = new Promise((resolve) => void collector.serve("collector", resolve).then(() =>
    asker.send("upper", "hello", { replyTo: "collector", id: 2n ** 60n })));
  const { source, data, inReplyTo } = await collected;
  assert.deepEqual([source, data, inReplyTo], ["upper@machine-a", "HELLO", 2n ** 60n]);
});

test("over every kind of address", async (test) => {
  const router = await Router.start(test, ["tcp", "ws", "tls", "wss"]);
  const tls = { ca: readFileSync(router.ca) };
  const large = new Uint8Array(3_000_000).map((_, index) => index * 7);
  for (const address of [`unix://${router.socket}`, ...Object.values(router.addresses)]) {
    const [service, asker] = [router.client({ tls }, address), router.client({ tls }, address)];
    await service.serve("mirror", ({ data }) => data);
    for (const data of ["hi", large]) {
      assert.deepEqual((await asker.request("mirror", data)).data, data);
    }
    const many = await Promise.all(Array.from({ length: 500 }, (_, number) => asker.request("mirror", number)));
    assert.deepEqual(many.map(({ data }) => data), [...many.keys()]);
    await Promise.all([service.close(), asker.close()]);
    assert.equal(service.address, "");
  }
});

test("a false certificate, a false path", async (test) => {
  const router = await Router.start(test, ["ws", "tls", "wss"]);
  for (const [address, why] of [[router.addresses.tls, /certificate.*CA/], [router.addresses.wss, /certificate.*CA/], [`${router.addresses.ws}/elsewhere`, /refused with 404/]]) {
    await assert.rejects(router.client({}, address).request("echo", 1, { timeout: 1000 }), { code: "no-router", message: why });
  }
});

test("a service survives its router", async (test) => {
  const router = await Router.start(test);
  const connects = [];
  const service = router.client({ onConnect: (address) => connects.push(address) });
  const asker = router.client();
  await service.serve("slow", () => new Promise(() => {}));
  await service.serve("adder", ({ data }) => data + 1);
  const lost = assert.rejects(asker.request("slow"), { code: "link-lost" });
  await asker.request("adder", 1); // so the request to `slow` is under way
  await router.kill();
  await lost;
  const waits = asker.request("echo", "still here");
  await router.begin();
  assert.equal((await waits).data, "still here");
  for (let answer; answer !== 2; ) { // until the service has found the new router, too
    answer = await asker.request("adder", 1).then(({ data }) => data, ({ code }) => assert.equal(code, "no-route"));
  }
  assert.equal(connects.length, 2);
});

test("a call can be given up", async (test) => {
  const router = await Router.start(test);
  const asker = router.client();
  const service = router.client();
  const controller = new AbortController();
  await service.serve("slow", () => new Promise(() => controller.abort()));
  await assert.rejects(asker.request("slow", 1, { signal: controller.signal }), { name: "AbortError" });
  await assert.rejects(asker.request("slow", 1, { signal: controller.signal }), { name: "AbortError" });
});

test("run() ends at SIGTERM, after the handlers", async (test) => {
  const router = await Router.start(test);
  const code = `import { Client } from ${JSON.stringify(here("../dist/index.js"))};
    const client = new Client();
    await client.serve("slow", async () => {
      console.log("working");
      await new Promise((resolve) => process.once("SIGUSR2", resolve));
      return "done";
    });
    await client.run();
    console.log("ended");`;
  const service = new Program(test, ["--input-type=module", "--eval", code], { JETWAY_SOCKET: router.socket });
  const asker = router.client();
  const instances = async () =>
    (await asker.request("router", { request: "lookup", args: { service: "slow" } })).data.instances.length;
  while (await instances() === 0);
  const answer = asker.request("slow");
  await service.said("working");
  service.process.kill("SIGTERM");
  while (await instances() === 1);
  service.process.kill("SIGUSR2");
  assert.equal((await answer).data, "done");
  await service.said("ended");
  assert.deepEqual(await service.ended, [0, null]);
});

test("a failed send() that nobody awaits doesn't end the process", async (test) => {
  const code = `import { Client } from ${JSON.stringify(here("../dist/index.js"))};
    const client = new Client("/nowhere.sock");
    client.send("x", 1, { timeout: 10 });
    await client.send("x", 1, { timeout: 20 }).catch(({ code }) => console.log(code));
    await client.close();`;
  const sender = new Program(test, ["--input-type=module", "--eval", code]);
  await sender.said("no-router");
  assert.deepEqual(await sender.ended, [0, null]);
});

test("without an address, the router of this machine is found", async (test) => {
  const folder = mkdtempSync(join(tmpdir(), "jetway-js-"));
  test.after(() => rmSync(folder, { recursive: true }));
  const listen = async (name) => {
    const server = createServer().listen(join(folder, name));
    await once(server, "listening");
    test.after(() => server.close());
  };
  assert.throws(() => findRouter(join(folder, "missing")), /isn't running/);
  assert.equal(findRouter(folder), join(folder, `${hostname()}.sock`));
  await listen("b.sock");
  assert.equal(findRouter(folder), join(folder, "b.sock"));
  await listen("c.sock");
  assert.throws(() => findRouter(folder), /several routers.*b\.sock.*c\.sock/);
  await listen(`${hostname()}.sock`);
  assert.equal(findRouter(folder), join(folder, `${hostname()}.sock`));
});

test("the system's router is used if the user has none", async (test) => {
  const above = mkdtempSync(join(tmpdir(), "jetway-js-"));
  test.after(() => rmSync(above, { recursive: true }));
  chmodSync(above, 0o1777);
  const [own, system] = ["own", "system"].map((name) => mkdtempSync(join(above, name)));
  const listen = (folder) => once(createServer().listen(join(folder, "a.sock")).unref(), "listening");
  assert.equal(routerFolder(own, system), own, "both are empty");
  await listen(system);
  assert.equal(routerFolder(own, system), system, "the user's is empty");
  assert.equal(routerFolder(join(above, "missing"), system), system);
  await listen(own);
  assert.equal(routerFolder(own, system), own);
  chmodSync(own, 0o777);
  assert.equal(routerFolder(own, system), system, "the user's is not safe");
  assert.throws(() => findRouter(routerFolder(own, join(above, "missing"))), /not safe/);
});

test("the event loop turns between handlers that compute", async (test) => {
  const client = (await Router.start(test)).client();
  let turned = true;
  await client.serve("busy", () => {
    const answer = turned;
    turned = false;
    setImmediate(() => (turned = true));
    for (const end = performance.now() + 2; performance.now() < end;);
    return answer;
  });
  const answers = await Promise.all(Array.from({ length: 10 }, () => client.request("busy")));
  assert.deepEqual(answers.map(({ data }) => data), Array(10).fill(true));
});

test("an address must be one", () => {
  for (const address of ["nonsense", "http://127.0.0.1:80", "tcp://127.0.0.1", "tcp://"]) {
    assert.throws(() => new Client(address), /no address of a router/, address);
  }
});
