// Uses the types of topics. It is compiled, and not run.
import "jetway-client/0.5";
import { Client, type JetwayError, type Options, type Subscription, type TopicMessage } from "jetway-client";

const client = new Client();
client.publish("temp/kitchen", 21.5);
await client.flush({ timeout: 1000 });
for await (const { data, missed } of client.subscribe<number>("temp/*", { latest: true })) {
  data.toFixed(missed ?? 0);
}
using subscription: Subscription<number> = await client.subscribe<number>("temp/**");
export const message: TopicMessage<number> | undefined = await subscription.get({ timeout: 1000 });
// @ts-expect-error: a topic is a string
client.publish(1);
export const isSafe = (error: JetwayError): boolean => error.mayHaveRun === false;
// @ts-expect-error: a call's id is a string
await client.serve("a", ({ callId }) => callId?.toFixed());

export class Sensor extends Client {
  override flush(): Promise<void> {
    return this.publish("flushing").then(() => super.flush());
  }
}

// The README's way to keep members of these names that have other types.
const Base: new (router?: string, options?: Options) => Omit<Client, "publish" | "subscribe" | "flush"> = Client;
export class Bus extends Base {
  private flush = true;
  publish(event: number) {
    return this.request("events", [event, this.flush]);
  }
  subscribe(listener: () => void): void {
    listener();
  }
}
