// The Node askers and services of tests/bench/clients: node client_load.mjs jetway|nats ADDRESS ask|serve

import { Client } from "jetway-client";
import { connect } from "nats";

const [system, address, role] = process.argv.slice(2);
const data = new Uint8Array(100);
const timeout = 60_000;

let serve, request, send, sendMany;
if (system === "jetway") {
  const client = new Client(address, { timeout });
  serve = () => client.serve("node", (envelope) => envelope.data);
  request = () => client.request("node", data);
  send = () => client.send("node", data);
  sendMany = (items) => client.sendMany("node", items);
} else {
  const client = await connect({ servers: address, noAsyncTraces: true });
  serve = () => client.subscribe("node", { callback: (_, message) => message.respond(message.data) }) && client.flush();
  request = () => client.request("node", data, { timeout });
  send = () => client.publish("node", data);
  sendMany = async (items) => {
    for (const item of items) {
      client.publish("node", item);
    }
  };
}

if (role === "serve") {
  await serve();
  console.log("ready");
} else {
  const times = (count, step) => Promise.all(Array.from({ length: count }, step));
  const loads = [
    ["one after another", 1, request],
    ["100 at once", 100, () => times(100, request)],
    ["one way", 1000, () => times(1000, send).then(request)], // when this is answered, everything before it has arrived
    ["one way, sendMany", 1000, () => sendMany(Array(1000).fill(data)).then(request)],
  ];
  const rates = {};
  for (const [load, size, step] of [...loads, ...loads]) { // the first pass warms up the compiler
    const began = performance.now();
    let count = 0;
    do {
      await step();
      count += size;
    } while (performance.now() - began < 1000);
    rates[load] = (1000 * count) / (performance.now() - began);
  }
  console.log(JSON.stringify(rates));
  process.exit();
}
