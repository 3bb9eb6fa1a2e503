// Uses the types of topics. It is compiled, and not run.
import { Client, type Options, type Subscription, type TopicMessage } from "jetway-client";

const client = new Client();
client.publish("temp/kitchen", 21.5);
await client.flush({ timeout: 1000 });
for await (const { data, missed } of client.subscribe<number>("temp/*", { latest: true })) {
  data.toFixed(missed ?? 0);
}
using subscription: Subscription<number> = await client.subscribe<number>("temp/**");
export const message: TopicMessage<number> | undefined = await subscription.get({ timeout: 1000 });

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
