// Uses the JavaScript client. It ends with an exception if that has changed.
import assert from "node:assert/strict";
import { Client, JetwayError } from "jetway-client";

class Point {
  x = 1;
}

const client = new Client(undefined, { timeout: 30_000 });
await client.serve("same", ({ data }) => data, { concurrency: 2 });
const { data, source } = await client.request("same", [new Date(0), new Map([["a", 1]]), new Point(), 2n ** 60n]);
assert.deepEqual([source, data], ["same@a", ["1970-01-01T00:00:00.000Z", { a: 1 }, { x: 1 }, 2n ** 60n]]);

const printed = await new Promise((resolve) => {
  client.serve("printer", resolve).then(() => client.send("same", "hi", { replyTo: "printer", id: 7 }));
});
assert.deepEqual([printed.inReplyTo, printed.data], [7, "hi"]);
await assert.rejects(client.request("nobody"), JetwayError);
await client.close();
console.log("done");
