// The publisher of tests/bench/node_topics, which forks its subscriber: node node_topics_load.mjs jetway|nats ADDRESS LOAD SECONDS

import { fork } from "node:child_process";
import { once } from "node:events";

const [system, address, load, seconds] = process.argv.slice(2);
const isObject = load === "object";
const data = isObject ? { sensor: "kitchen", celsius: 21.5, number: 123_456 }
  : new Uint8Array({ "64 B": 64, "100 B": 100, "1 KiB": 1024 }[load]);
const RUN = 1000; // messages between two looks at the clock

// A message without data ends a pass.
async function jetway() {
  const { Client } = await import("jetway-client");
  const client = new Client(address, { timeout: 60_000 });
  const read = async (subscription, got) => {
    for await (const message of subscription) {
      got(message.data);
    }
  };
  return {
    subscribe: async (got) => void read(await client.subscribe("load"), got),
    async publishRun() {
      for (let i = 0; i < RUN; i++) {
        await client.publish("load", data);
      }
    },
    end: () => client.publish("load", null),
  };
}

// Its callback is faster than its iterator. Its publish() has no bound, so each run waits for the flush of the one before.
async function nats() {
  const { connect } = await import("nats");
  const client = await connect({ servers: address, noAsyncTraces: true });
  const dataOf = (message) => (message.data.length === 0 ? null : isObject ? message.json() : message.data);
  let flushed;
  return {
    subscribe: (got) => client.subscribe("load", { callback: (_, message) => got(dataOf(message)) }) && client.flush(),
    async publishRun() {
      for (let i = 0; i < RUN; i++) {
        client.publish("load", isObject ? JSON.stringify(data) : data);
      }
      const before = flushed;
      flushed = client.flush();
      await before;
    },
    end: () => client.publish("load"),
  };
}

const client = await { jetway, nats }[system]();
if (process.send) {
  let count = 0;
  await client.subscribe((value) => {
    if (value === null) {
      process.send(count);
    }
    count = value === null ? 0 : count + 1;
  });
  process.on("disconnect", () => process.exit()).send("ready");
} else {
  const subscriber = fork(process.argv[1], process.argv.slice(2));
  await once(subscriber, "message");
  const pass = async (duration) => {
    const began = performance.now();
    let sent = 0;
    for (; performance.now() - began < duration; sent += RUN) {
      await client.publishRun();
    }
    const [[count]] = await Promise.all([once(subscriber, "message"), client.end()]);
    return { rate: (1000 * count) / (performance.now() - began), dropped: 1 - count / sent };
  };
  await pass(700); // warms up the compiler
  console.log(JSON.stringify(await pass(1000 * seconds)));
  process.exit();
}
