// Compares the client's codec with @msgpack/msgpack, in behaviour and in speed: npm run bench
//
// The two take turns in one process. Speed is work per CPU time, so a busy machine changes little.

import assert from "node:assert/strict";
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setImmediate } from "node:timers/promises";
import { pathToFileURL } from "node:url";

import * as ours from "../dist/msgpack.js";
import { Router } from "../test/mesh.js";
import * as library from "./library.js";

const ROUNDS = 15;
const WARM_UP_ROUNDS = 5;
const ROUND_MICROSECONDS = 40_000;

const record = (id) => ({ id, item: "green tea", price: 4.5, tags: ["loose", "organic"], inStock: true });
const PAYLOADS = {
  "100 bytes": new Uint8Array(100),
  "1 record": record(1),
  "100 records": Array.from({ length: 100 }, (_, id) => record(id)),
};
const EDGE_CASES = {
  "integer key": "810102",
  "key __proto__": "81a95f5f70726f746f5f5f01",
  "invalid UTF-8": "a2c328",
  "-0": "cb8000000000000000",
};

/** What a service sends back if it echoes these bytes. */
function echo(codec, hex) {
  try {
    return Buffer.from(codec.encode(codec.decode(Buffer.from(hex, "hex")))).toString("hex");
  } catch {
    return "refused";
  }
}

async function rate(step) {
  await setImmediate(); // lets the clients answer pings
  const began = process.cpuUsage();
  for (let steps = 1; ; ++steps) {
    await step();
    const { user, system } = process.cpuUsage(began);
    if (user + system >= ROUND_MICROSECONDS) {
      return steps / (user + system);
    }
  }
}

/** The median of the second one's speed, divided by the first one's. */
async function ratio([first, second], step) {
  const ratios = [];
  for (let round = 0; round < WARM_UP_ROUNDS + ROUNDS; ++round) {
    ratios.push((await rate(() => step(second))) / (await rate(() => step(first))));
  }
  return Number(ratios.slice(WARM_UP_ROUNDS).sort((a, b) => a - b)[ROUNDS >> 1].toFixed(2));
}

/**
 * Connects a copy of the client that encodes and decodes data with `codec`. Returns a function that calls its echo
 * service. Envelopes keep our codec, since the library can neither skip a value nor embed an encoded one.
 */
async function connect(router, name, codec, after) {
  const folder = mkdtempSync(join(tmpdir(), "jetway-js-"));
  after(() => rmSync(folder, { recursive: true }));
  cpSync(new URL("../dist", import.meta.url), folder, { recursive: true });
  writeFileSync(join(folder, "package.json"), '{"type": "module"}');
  const source = readFileSync(join(folder, "client.js"), "utf8");
  const patched = source.replace("import { decode, encode, ", `import { decode, encode } from "${codec}"; import { `);
  assert.notEqual(patched, source);
  writeFileSync(join(folder, "client.js"), patched);
  const { Client } = await import(pathToFileURL(join(folder, "index.js")));
  const client = new Client(router.socket, { timeout: 60_000 });
  after(() => client.close());
  await client.serve(name, ({ data }) => data);
  return (data) => client.request(name, data);
}

async function compareSpeed(after) {
  const router = await Router.start({ after });
  const callers = [
    await connect(router, "ours", "./msgpack.js", after),
    await connect(router, "library", new URL("library.js", import.meta.url), after),
  ];
  const batch = Array(50).fill();
  const rows = {};
  for (const [name, data] of Object.entries(PAYLOADS)) {
    const bytes = ours.encode(data);
    rows[name] = {
      encode: await ratio([ours, library], (codec) => batch.map(() => codec.encode(data))),
      decode: await ratio([ours, library], (codec) => batch.map(() => codec.decode(bytes))),
      requests: await ratio(callers, (call) => Promise.all(batch.map(() => call(data)))),
    };
  }
  return rows;
}

console.log("Decoded, and encoded again:");
console.table(
  Object.entries(EDGE_CASES).map(([name, sent]) => ({ name, sent, ours: echo(ours, sent), library: echo(library, sent) })),
);
const cleanups = [];
try {
  console.log("Speed of the library, where ours is 1:");
  console.table(await compareSpeed((cleanup) => cleanups.unshift(cleanup)));
} finally {
  for (const cleanup of cleanups) {
    await cleanup();
  }
}
