// Subclasses override serve() with the signature of 0.2.0, and with that of 0.3.0.
import { type Asked, Client, type Served, type Serving } from "jetway-client";

export class ForAsked extends Client {
  override serve(name: string, handler: (envelope: Asked) => unknown, options?: Serving) {
    return super.serve(name, (envelope) => handler(envelope), options);
  }
}

export class ForServed extends Client {
  override serve(name: string, handler: (envelope: Served) => unknown, options?: Serving) {
    return super.serve(name, (envelope) => handler(envelope), options);
  }
}

export const clients: Client[] = [new ForAsked(), new ForServed()];
export const handler: Parameters<Client["serve"]>[1] = (envelope) => envelope.attempt + 1;
// @ts-expect-error: a handler gets no number
await new Client().serve("a", (envelope: number) => envelope);
