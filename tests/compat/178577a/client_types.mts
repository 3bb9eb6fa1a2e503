// Uses the types of the JavaScript client. It is compiled, and not run.
import { type Call, Client, type Envelope, type Handler } from "jetway-client";

const message: Envelope = { source: "test", destination: "adder", data: [1, 2], duplicate: false };

const adder: Handler = ({ data }) => data[0] + data[1];
adder(message);
adder({ source: "test", destination: "adder", data: [1, 2], duplicate: false });

const logged = (inner: Handler): Handler => (envelope: Envelope) => inner(envelope);
const doubled = (inner: Handler): Handler => (envelope) => inner({ ...envelope, data: 2 * envelope.data });
const plain: (envelope: Envelope) => unknown = adder;
const table: Record<string, Handler> = { plain, length: (envelope: Envelope<string>) => envelope.data.length };
[message].map(adder);
adder.call(null, message);
adder.apply(null, [message]);

class Counting extends Client {
  override serve(name: string, handler: Handler): Promise<void> {
    return super.serve(name, logged(handler));
  }

  override request<T>(destination: string, data?: unknown, options: Call = {}): Promise<Envelope<T>> {
    const headers: Record<string, string> = options.headers ?? {};
    return super.request(destination, data, { ...options, headers });
  }
}

const client: Client = new Counting();
for (const [name, handler] of Object.entries(table)) {
  await client.serve(name, doubled(handler));
}
