// A service for Node: `adder` answers a list of numbers with their sum.
//
//     node service.js          # then ask it: jetway request adder '[1, 2, 39]' --json-data

import { createClient, JetwayError } from "jetway-client";

const client = createClient(); // the router of this machine, or $JETWAY_SOCKET

await client.serve("adder", ({ data }) => {
  if (!Array.isArray(data)) {
    throw new JetwayError("bad-request", "adder needs a list of numbers"); // the asker gets this error
  }
  return data.reduce((sum, number) => sum + number, 0);
});

console.log("adder is ready");
await client.run(); // until Ctrl-C
