// Has members of its own whose names later releases use. The library must neither call nor change them.
import assert from "node:assert/strict";
import { Client, JetwayError } from "jetway-client";

const called = [];

class WithMethods extends Client {
  publish() { called.push("publish"); }
  subscribe() { called.push("subscribe"); }
  flush() { called.push("flush"); }
}

class WithFields extends Client {
  publish = subscribe => subscribe;
  subscribe = null;
  flush = true;
}

class Refusal extends JetwayError {
  mayHaveRun() { return "perhaps"; }
}

async function* source() {
  yield 1;
  await firstItem;
  throw new Refusal("no-stock", "sold out");
}

async function ownMarkAfter(results) {
  try {
    for await (const _ of results);
  } catch (error) {
    return error.mayHaveRun();
  }
}

const [client, caller] = [new WithMethods(process.argv[2]), new WithFields(process.argv[2])];
let sawItem;
const firstItem = new Promise((resolve) => (sawItem = resolve));
await client.serve("number", (envelope) => {
  envelope.callId = 7;
  return { ...envelope }.callId;
});
await client.serve("drain", async ({ parts }) => {
  sawItem();
  for await (const _ of parts);
});
assert.equal((await caller.request("number")).data, 7);
assert.equal(await ownMarkAfter(caller.map("drain", source())), "perhaps");
assert.equal(await ownMarkAfter(caller.stream("drain", null, { parts: source() })), "perhaps");
await Promise.all([client.close(), caller.close()]);
assert.deepEqual(called, []);
console.log("done");
