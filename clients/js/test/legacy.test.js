// The deprecated `Jetway` class, with a made-up router. tests/system/compat runs it with a real one.

import assert from "node:assert/strict";
import { test } from "node:test";

import { ENVELOPE, GOODBYE, HELLO, HOLD, PING, PONG, RESUME } from "../dist/frames.js";
import { frame, frames, Jetway } from "../dist/index.js";
import { decode, encode } from "../dist/msgpack.js";

async function connect() {
  const sent = [];
  let socket;
  class WebSocket {
    constructor() {
      socket = this;
    }
    send(bytes) {
      sent.push(...[...frames(bytes)].map(([kind, body]) => [kind, decode(body)]));
    }
    close() {}
  }
  const connecting = Jetway.connect("ws://127.0.0.1/", { WebSocket });
  const receive = (kind, value) => socket.onmessage({ data: frame(kind, encode(value)).buffer });
  receive(HELLO, { address: "client-1@a", limits: { maxFrame: 1000 } });
  return { router: await connecting, socket, sent, receive };
}

test("up to 1000 envelopes wait for a held destination, in order", async () => {
  const { router, sent, receive } = await connect();
  const numbers = [...Array(1000).keys()];
  receive(HOLD, { destination: "slow" });
  for (const number of numbers) {
    router.send("slow", number);
  }
  assert.throws(() => router.send("slow"), { code: "overloaded" });
  assert.throws(() => router.send("quick", "x".repeat(1000)), { code: "too-large" });
  receive(PING, 7);
  assert.deepEqual(sent.splice(0), [[PONG, 7]]);
  receive(RESUME, { destination: "slow" });
  assert.deepEqual(
    sent,
    numbers.map((data) => [ENVELOPE, { destination: "slow", data }]),
  );
});

test("a GOODBYE fails the requests that wait", async () => {
  const { router, receive } = await connect();
  const asked = router.request("adder");
  receive(GOODBYE, { code: "shutdown" });
  await assert.rejects(asked, { code: "shutdown" });
});

test("half a frame ends the connection", async () => {
  const { router, socket } = await connect();
  socket.onmessage({ data: new Uint8Array([0, 0, 0, 9, 2, 0, 0, 0, 1]).buffer });
  await assert.rejects(router.ping(), { code: "bad-frame" });
});
