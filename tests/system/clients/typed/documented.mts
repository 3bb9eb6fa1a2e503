// The calls that the documentation describes in sentences and tables. The client's types.test.js compiles this file.

import { createReadStream } from "node:fs";
import {
  type Asked, type AskedHandler, Client, createClient, Extension, type Handler, JetwayError, Reply, type Serving, Timestamp, version,
} from "jetway-client";

const client = createClient("tls://machine-a:9000", {
  timeout: 1000,
  token: process.env.TOKEN,
  tls: { ca: "" },
  onConnect: (address) => console.log(address.trim(), version.trim()),
  onError: (error) => console.log(error.code),
});

await client.serve("shop", async (envelope) => {
  const { traceparent, tracestate } = envelope.headers ?? {};
  const { data } = await client.request("stock", envelope.data, { headers: { traceparent, tracestate } });
  if (envelope.signal.aborted || performance.now() > (envelope.deadline ?? Infinity)) {
    throw new JetwayError("no-stock", "sold out");
  }
  return new Reply(data, envelope.headers);
});

const copy: Handler = async function* ({ parts, signal, deadline }) {
  signal.addEventListener("abort", (event) => console.log(event.type, deadline?.toFixed()));
  // @ts-expect-error: a signal has no such field
  console.log(signal.cancelled);
  for await (const part of parts) {
    yield part;
  }
};
const annotated: Handler = (asked: Asked<string>) => asked.signal.aborted || asked.data.length;
const wrapped: Handler = (asked) => ((inner: Asked) => annotated(inner))(asked);
const changed: Handler = (asked) => wrapped({ ...asked, data: 1 });
await client.serve("copy", copy, { concurrency: 10 });
await client.serve("changed", changed);
const either: AskedHandler | ((asked: Asked) => AsyncGenerator<string>) = (asked) => client.stopSignal.aborted || asked.data;
await client.serve("either", either);
// @ts-expect-error: a handler needs an envelope
copy("text");

for (const parts of [createReadStream("disk.img"), new Blob([]).stream(), new Uint8Array(1), [1, 2]]) {
  for await (const part of client.stream("copy", null, { parts, signal: AbortSignal.timeout(10) })) {
    console.log(part);
  }
}
await client.stream("copy").return();
await client.send("adder", [new Timestamp(new Date()), new Extension(5, new Uint8Array(1))], { replyTo: "printer" });
console.log((await client.requestAll("adder@*", [1], { timeout: 100 })).map(({ error, data }) => error?.code ?? data));
await client.close();

const retried: Handler = ({ attempt, callId }) => attempt > 1 && callId.trim();
await client.serve("retried", retried);

// A subclass has the types of all members.
export class Sensor extends Client {
  override serve(name: string, handler: Handler, options?: Serving): Promise<void> {
    return super.serve(name, (envelope) => handler(envelope), options);
  }

  report(value: number): Promise<unknown> {
    return this.publish("temp/hall", value).catch((error) => error instanceof JetwayError && [error.mayHaveRun, error.count, error.host]);
  }
}
