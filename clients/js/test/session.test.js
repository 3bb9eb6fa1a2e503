// Sessions, WORK and the shutdown, with a made-up clock. The conformance tests have the cases that need none.

import assert from "node:assert/strict";
import { test } from "node:test";

import { ACK, DETACH, ENVELOPE, GOODBYE, PING, PONG, RETURN, WORK } from "../dist/frames.js";
import { encode } from "../dist/msgpack.js";
import { ADDRESS, MiB, SESSION, World } from "./world.js";

const HOUR = 3_600_000;

/** A client that serves `render`. */
function worker(concurrency = 1) {
  const world = new World().serve("render", concurrency);
  world.greet().envelopes();
  world.did = [];
  return world;
}

function getsJob(world, id, more = {}) {
  world.hears(ENVELOPE, { source: "client-5@a", destination: "render", id, ...more });
}

function stops(world, taken) {
  world.hears(ACK, taken);
  world.hears(GOODBYE, { code: "shutdown" });
}

function continues(world, received, more = {}) {
  world.pass(150);
  world.greet(ADDRESS, { session: SESSION, received, earlier: received, ...more });
}

function returns(world, destination, fields) {
  world.hears(RETURN, { destination, count: Object.keys(fields).length, entries: encode(fields).subarray(1) });
}

test("after the ACK it dials every 100 ms, and requests last for 6 s", () => {
  const world = worker();
  world.call("a", "store", { timeout: 60_000 });
  world.envelopes();
  stops(world, 1);
  let dials = 0;
  for (let waited = 0; waited < 6000; waited += 10) {
    assert.equal(world.outcomes.a, undefined);
    world.did = [];
    world.pass(10);
    if (world.did.includes("open")) {
      ++dials;
      world.protocol.lost("it isn't running", world.now);
    }
  }
  assert.deepEqual([dials, world.outcomes.a], [60, "link-lost"]);
});

test("a returned one-way envelope is reported as lost after 30 s", () => {
  const world = worker();
  world.hears(ACK, 0);
  returns(world, "printer", { data: 1 });
  world.hears(GOODBYE, { code: "shutdown" });
  const errors = () => world.did.filter(([what]) => what === "refused");
  world.pass(29_999);
  assert.deepEqual(errors(), []);
  world.pass(1);
  assert.deepEqual(errors(), [["refused", "link-lost"]]);
});

test("a returned envelope loses a source that the next router would refuse", () => {
  for (const [next, sources] of [[{ session: SESSION }, [ADDRESS, "render@machine-a"]], [{ address: "client-2@machine-a" }, [undefined, undefined]]]) {
    const world = worker();
    getsJob(world, 1);
    world.protocol.close(8000, world.now);
    world.hears(ACK, 0);
    returns(world, "printer", { source: ADDRESS, data: 1 });
    returns(world, "client-5@a", { source: "render@machine-a", inReplyTo: 0, unknown: true });
    world.hears(GOODBYE, { code: "shutdown" });
    continues(world, 0, { session: undefined, ...next });
    const sent = world.envelopes();
    assert.deepEqual(sent.map(({ source }) => source), sources);
    assert.deepEqual([sent[0].data, sent[1].unknown], [1, true]);
  }
});

test("a send() that is still being written at the ACK ends on the next connection", () => {
  const world = worker();
  world.call("a", "printer", { kind: "send", data: 1 });
  world.protocol.next(world.now);
  stops(world, 0);
  assert.equal(world.outcomes.a, undefined);
  continues(world, 0);
  assert.deepEqual([world.envelopes().map(({ data }) => data), world.outcomes.a], [[1], []]);
});

test("at most 32 MiB are kept, and the loss of the rest is reported", () => {
  const world = worker();
  for (let number = 0; number < 12; ++number) {
    world.call(number, `store-${number}`, { kind: "send", data: new Uint8Array(3 * MiB) });
    world.written();
  }
  stops(world, 1);
  assert.deepEqual(world.did[0], ["refused", "link-lost"]);
  continues(world, 1);
  assert.deepEqual(world.envelopes().map(({ destination }) => destination.slice(6)).join(), "2,3,4,5,6,7,8,9,10,11");
});

test("long answers outlast a restart", () => {
  const world = worker(5);
  for (const id of [1, 2, 3, 4, 5]) {
    getsJob(world, id);
  }
  stops(world, 0);
  while (world.jobs.length > 0) {
    world.finish(new Uint8Array(3 * MiB));
  }
  continues(world, 0);
  assert.deepEqual(world.envelopes().map(({ inReplyTo }) => inReplyTo), [1, 2, 3, 4, 5]);
});

test("the first WORK lists at most 4,096 jobs, and fits into a frame", () => {
  for (const maxFrame of [16 * MiB, 65_536]) {
    const world = worker();
    for (let id = 0; id < 5000; ++id) {
      getsJob(world, id);
    }
    stops(world, 0);
    continues(world, 0, { limits: { maxFrame } });
    const [, [kind, work]] = world.written();
    assert.deepEqual([kind, work.services[0].count, work.jobs[0].id], [WORK, 5000, 0]);
    assert(maxFrame > MiB ? work.jobs.length === 4096 : encode(work).length < maxFrame);
  }
});

test("`finished` doesn't fall when an answer has to be sent again", () => {
  const world = worker();
  getsJob(world, 1);
  world.finish("done");
  world.written();
  world.hears(WORK, null);
  assert.deepEqual(world.written(), [[WORK, { services: [], finished: 1, asked: true }]]);
  stops(world, 0);
  continues(world, 0);
  const [, [, { finished, jobs }]] = world.written();
  assert.deepEqual([finished, jobs], [1, [{ service: "render", source: "client-5@a", id: 1, ageMs: 150 }]]);
});

test("after a signal it waits for its jobs without a limit, and says so every 30 s", () => {
  const world = worker();
  getsJob(world, 7);
  getsJob(world, 8);
  world.pass(12_000);
  world.protocol.signalled(Infinity, world.now);
  world.envelopes();
  world.pass(30_000);
  assert.deepEqual(world.warnings, [12, 42].map((seconds) =>
    `stopping: waiting for 2 jobs of \`render\`, the oldest for ${seconds} s. A second signal gives them up`));
  world.pass(HOUR);
  world.finish("one");
  world.finish("two");
  assert.deepEqual(world.envelopes().map(({ data }) => data), ["one", "two"]);
  assert.deepEqual(world.did, ["finish"]);
});

test("the log names 100 of the jobs that are given up, and counts the others", () => {
  const world = worker();
  getsJob(world, 7);
  getsJob(world, "two\nlines");
  for (let count = 0; count < 101; ++count) {
    getsJob(world, undefined);
  }
  world.pass(4000);
  world.protocol.close(8000, world.now);
  world.pass(8000);
  assert.deepEqual([...world.warnings.slice(0, 3), ...world.warnings.slice(100)], [
    "gave up a job of `render` from client-5@a (id 7) after 12 s",
    'gave up a job of `render` from client-5@a (id "two\\nlines") after 12 s',
    "gave up a job of `render` from client-5@a after 12 s",
    "gave up 3 more jobs",
  ]);
});

test("a shutdown without jobs doesn't wait for ever for a router that is stuck", () => {
  const world = worker();
  world.protocol.signalled(Infinity, world.now);
  world.written();
  world.pass(9000);
  assert.deepEqual([world.did.at(-1), world.warnings], ["closed", []]);
});

test("a signal also detaches a name whose ATTACH is still unconfirmed", () => {
  const world = worker();
  stops(world, 0);
  continues(world, 0, { session: undefined });
  world.written();
  world.protocol.signalled(Infinity, world.now);
  assert.deepEqual(world.written()[0], [DETACH, { services: ["render"] }]);
});

test("GOODBYE waits until the router has confirmed the last answer", () => {
  const world = worker();
  getsJob(world, 1);
  world.protocol.close(8000, world.now);
  world.envelopes();
  world.finish("done");
  const frames = world.written();
  assert.deepEqual(frames.map(([kind]) => kind), [ENVELOPE, PING]);
  world.hears(PONG, frames[1][1]);
  assert.equal(world.written()[0][0], GOODBYE);
});
