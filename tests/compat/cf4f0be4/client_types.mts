// Has members of its own whose names later releases use. It is compiled, and not run.
import { type Asked, Client, type Envelope, JetwayError, type Served } from "jetway-client";

export class Bus extends Client {
  private flush = true;
  publish(event: number) {
    return this.request("events", [event, this.flush]);
  }
  protected subscribe = (listener: () => void) => listener();
}

export class Buffered extends Client {
  async flush(): Promise<void> {}
}

export function use(client = new Client()): Client {
  return client;
}
export const clients: Client[] = [use(new Bus()), use(new Buffered())];
export const kinds: (typeof Client)[] = [Bus, Buffered];
export const withEvents: Client & { publish(event: number): void } = Object.assign(new Client(), { publish() {} });

export class WithMethod extends JetwayError {
  mayHaveRun(): boolean {
    return this.begun === true;
  }
}
export class WithGetter extends JetwayError {
  get mayHaveRun(): "yes" | "no" {
    return this.begun ? "yes" : "no";
  }
}
export class WithField extends JetwayError {
  private mayHaveRun = 0;
}
export const errors: JetwayError[] = [new WithMethod("a"), new WithGetter("b"), new WithField("c")];

export interface Numbered extends Served {
  callId: number;
}
export interface Nullable extends Asked {
  readonly callId: string | null;
}
const envelope: Envelope = { source: "test", destination: "adder", data: 1, duplicate: false };
const asked: Asked = { ...envelope, signal: AbortSignal.abort(), deadline: undefined, parts: (async function* () {})() };
export const served: Served = { ...asked, attempt: 1 };
export const numbered: Served & { callId: number } = { ...served, callId: 7 };
export const logged = (one: Asked & { callId?: number }) => one.callId?.toFixed();
await new Client().serve("adder", logged);
