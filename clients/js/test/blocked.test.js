// The router stops while the client doesn't read. Its last frames must not get lost.

import assert from "node:assert/strict";
import { on, once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { connect, createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";

import { ACK, ENVELOPE, FrameReader, frame, HELLO, PING, PONG } from "../dist/frames.js";
import { decode, encode } from "../dist/msgpack.js";
import { overSocket } from "../dist/socket.js";
import { Program } from "./mesh.js";
import { FEATURES } from "./world.js";

async function listen(test) {
  const folder = mkdtempSync(join(tmpdir(), "jetway-js-"));
  const path = join(folder, "router.sock");
  const server = createServer().listen(path);
  const connections = on(server, "connection");
  test.after(() => {
    server.close();
    rmSync(folder, { recursive: true });
  });
  await once(server, "listening");
  return { folder, path, accept: async () => (await connections.next()).value[0] };
}

/** Answers HELLO and PING. Returns the envelopes that come. */
function playRouter(socket, continues) {
  const reader = new FrameReader();
  const envelopes = [];
  socket.on("error", () => {}).on("data", (bytes) => {
    for (const { kind, body } of reader.read(new Uint8Array(bytes))) {
      const value = decode(body);
      if (kind === HELLO) {
        socket.write(frame(HELLO, { address: "client-1@a", ...FEATURES, ...(continues && { session: value.session, received: 0 }) }));
      } else if (kind === PING) {
        socket.write(frame(PONG, value));
      } else if (kind === ENVELOPE) {
        envelopes.push(value);
        socket.emit("envelope");
      }
    }
  });
  return envelopes;
}

const job = (id) => frame(ENVELOPE, { source: "client-5@a", destination: "render", id });

// The handler computes until the router has stopped, and for 100 ms more. With `await`, it does so in an I/O callback.
for (const [where, before] of [["at once", ""], ["after I/O", "await stat('.');"]]) {
  for (const closes of [true, false]) {
    test(`a handler computes ${where} while the router ${closes ? "ends" : "stops"}`, { timeout: 30_000 }, async (test) => {
      const { folder, path, accept } = await listen(test);
      const flag = join(folder, "stopped");
      const program = new Program(test, ["--input-type=module", "--eval", `
        import { existsSync, writeSync } from "node:fs";
        import { stat } from "node:fs/promises";
        import { Client } from ${JSON.stringify(new URL("../dist/index.js", import.meta.url))};
        const client = new Client(${JSON.stringify(path)});
        await client.serve("render", async ({ id }) => {
          ${before}
          writeSync(1, "computes " + id);
          while (!existsSync(${JSON.stringify(flag)}));
          for (const end = performance.now() + 100; performance.now() < end; );
        });
        console.log("serves");`]);
      const first = await accept();
      const tooLate = playRouter(first, false);
      await program.said("serves");
      first.write(job(1));
      await program.said("computes 1");
      await new Promise((resolve) => first.write(Buffer.concat([job(2), frame(ACK, 0)]), resolve));
      if (closes) {
        await once(first.destroy(), "close");
      }
      writeFileSync(flag, "");
      await program.said("computes 2");
      first.end();

      const second = await accept();
      const answers = playRouter(second, true);
      while (answers.length < 2) {
        await once(second, "envelope");
      }
      assert.deepEqual([tooLate, answers.map(({ inReplyTo }) => inReplyTo)], [[], [1, 2]]);
    });
  }
}

test("a socket that is paused is read to its end when a write fails", { timeout: 30_000 }, async (test) => {
  const { path, accept } = await listen(test);
  const socket = connect(path).pause();
  const heard = [];
  let transport;
  const lost = new Promise((resolve) => {
    const listener = { opened() {}, received: (bytes) => heard.push(...bytes), written: () => heard.push("written"), lost: resolve };
    transport = overSocket(socket, "connect", listener);
  });
  const router = await accept();
  await new Promise((resolve) => router.write(frame(ACK, 0), resolve));
  router.destroy();
  transport.write(encode("too late"));
  await lost;
  assert.deepEqual(heard, [...frame(ACK, 0)]);
});
