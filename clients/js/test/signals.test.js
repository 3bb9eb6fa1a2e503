// How signals and close() end a Node program.

import assert from "node:assert/strict";
import { test } from "node:test";

import { Protocol } from "../dist/protocol.js";
import { Program, Router } from "./mesh.js";

// Two clients run. The handler gets the signal, and goes on until both are stopping.
const worker = (name, setUp) => `import { Client } from ${JSON.stringify(new URL("../dist/index.js", import.meta.url))};
  import { once } from "node:events";
  const raise = (signal = "SIGINT") => process.kill(process.pid, signal);
  const client = new Client(), other = new Client();
  let calls = other;
  ${setUp}
  await client.serve("${name}", async function* () {
    yield client.stopSignal.aborted;
    raise();
    await Promise.all([client, other].map((one) => once(one.stopSignal, "abort")));
    await client.request("echo", null, { timeout: 30_000 });
    await calls.request("echo", null, { timeout: 30_000 });
    yield client.stopSignal.aborted;
  });
  console.log("ready");
  await Promise.all([client.run(), other.run()]);`;

const SET_UPS = {
  "a parent forwards the signal": `client.stopSignal.onabort = () => { raise(); raise("SIGTERM"); };`,
  "a hook acts only if it is alone, as signal-exit does": `globalThis[Symbol.for("signal-exit emitter")] = { count: 1 };
    process.on("SIGINT", () => process.listenerCount("SIGINT") === 1 && process.exit(1));`,
  "a hook raises the signal again": `process.once("SIGINT", () => raise());`,
  "another copy of the library listens": `(await import("${new URL("../dist/signals.js?copy", import.meta.url)}")).onSignal(() => {});`,
  "close() came first": `calls = client; other.stopSignal.onabort = () => client.close(); void other.run();`,
  "the program handles the signal": `calls = client; process.on("SIGINT", () => setImmediate(() =>
    client.stopSignal.aborted ? process.exit(1) : [client, other].forEach((one) => one.close())));`,
};

test("a worker finishes its streamed call after Ctrl-C", { concurrency: true }, async (test) => {
  const router = await Router.start(test);
  await Promise.all(Object.entries(SET_UPS).map(([when, setUp], number) => test.test(`when ${when}`, async (test) => {
    const name = `worker-${number}`;
    const program = new Program(test, ["--input-type=module", "--eval", worker(name, setUp)], { JETWAY_SOCKET: router.socket });
    await program.said("ready");
    const parts = [];
    for await (const part of router.client().stream(name)) {
      parts.push(part);
    }
    assert.deepEqual(parts, [false, true]);
    assert.deepEqual(await program.ended, [0, null]);
  })));
});

test("only a close() with a timeout of its own shortens an earlier one", async (test) => {
  const client = (await Router.start(test)).client();
  const { mock } = test.mock.method(Protocol.prototype, "close");
  await Promise.all([client.close({ timeout: 60_000 }), client.close(), client.close({ timeout: 8000 })]);
  assert.deepEqual(mock.calls.map((call) => call.arguments[0]), [60_000, Infinity, 8000]);
});
