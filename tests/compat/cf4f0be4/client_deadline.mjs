// Gives each small map a deadline. Bad items of an earlier map must not make it miss that.
import { Client } from "jetway-client";

const [worker, client] = [new Client(process.argv[2]), new Client(process.argv[2])];
await worker.serve("trim", ({ data }) => data.trim());
for await (const _ of client.map("trim", Array(5).fill(null), { returnErrors: true }));
for await (const text of client.map("trim", [" done "], { signal: AbortSignal.timeout(1900) })) {
  console.log(text);
}
await Promise.all([worker.close(), client.close()]);
