// A service in Node, over a WebSocket: attaches, asks, answers, and prints what came of it, a JSON object a line.
//
//     node service.mjs CLIENT URL       CLIENT is the compiled clients/js
import { pathToFileURL } from "node:url";

const [module, url] = process.argv.slice(2);
const { Client } = await import(pathToFileURL(module));

const say = (what) => console.log(JSON.stringify(what));
const client = new Client(url, { timeout: 30_000 });
process.on("SIGTERM", () => process.exit(0)); // without a drain: the handler of `silent` never ends
await client.serve("from-node", ({ data }) => (data instanceof Uint8Array ? data : data.toUpperCase()));
await client.serve("silent", () => new Promise(() => {}));
say({ attached: client.address });
say({ sum: (await client.request("adder", [1, 2, 39])).data });
say({ large: (await client.request("adder", [5, ...new Array(1_000_000).fill(1)])).data });
await client.request("nobody", 1).catch((error) => say({ refused: error.code }));
await client.serve("also-from-node", ({ data }) => data.toUpperCase());
const many = new Client(url, { timeout: 30_000 }); // its names and capabilities are too long for one frame
await Promise.all(Array.from({ length: 3000 }, (_, number) =>
  many.serve(`many-${number}`, ({ destination }) => destination, { capabilities: ["x".repeat(400)] })));
say({ last: (await client.request("many-2999", 1)).data });
await many.close();
say({ ready: true });
await client.request("silent", 1, { timeout: 600_000 }).catch((error) => say({ lost: error.code })); // until the router ends
