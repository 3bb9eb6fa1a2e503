// The types of topics, and the aliases. This file is compiled, and not run.
import {
  type Client, type ClientEnvelope, type ClientError, type ClientOptions, type ClientSubscribeOptions, createClient, type Failure,
  type HandlerEnvelope, isJetwayError, type JetwayClient, type LatestSubscription, type Served, type SubscribeOptions, type Subscription,
} from "jetway-client";

const options: ClientOptions = { timeout: 1000, onError: (error) => error.mayHaveRun.valueOf() };
const client: JetwayClient = createClient(undefined, options);
export const same: Client = client;

await client.publish("temp/kitchen", 21.5);
await client.flush({ timeout: 1000 });
// @ts-expect-error: a topic is a string
await client.publish(1);

for await (const { data } of client.subscribe<number>("temp/*", { direct: true })) {
  data.toFixed();
}
for await (const { data, gone } of client.subscribe<number>("temp/*", { latest: true })) {
  // @ts-expect-error: it can be null
  data.toFixed();
  console.log(gone || data.toFixed(), data?.toFixed());
}
declare const chosen: SubscribeOptions;
using latest: LatestSubscription<number> = await client.subscribe<number>("temp/*", chosen);
export const general: Subscription<number | null> = latest;
// @ts-expect-error: it can be null
(await latest.get())?.data.toFixed();
const next = await latest.next();
// @ts-expect-error: it can be null
console.log(next.done || next.value.data.toFixed());

await client.serve("once", ({ callId, attempt, error }) => [callId.trim(), attempt + 1, error?.mayHaveRun]);
// @ts-expect-error: a call's id is a string
await client.serve("wrong", ({ callId }) => callId.toFixed());
await client.serve("typed", ({ data }: HandlerEnvelope<string>) => data.trim());
console.log((await client.requestAll("adder@*")).map(({ error }) => error?.mayHaveRun));
await client.request("adder").catch((error: unknown) => isJetwayError(error) && [error.mayHaveRun, error.host, error.code]);
await client.serve("served", ({ attempt, data }: Served<string>) => data.repeat(attempt));
const answer: ClientEnvelope<number> = await client.request<number>("adder");
export const errors: [ClientError | undefined, Failure | undefined] = [answer.error, answer.error];
export const waiting: ClientSubscribeOptions = { waitForRouter: true };

(await client.subscribe<number>("temp/*", ({ data }) => data.toFixed(), { waitForRouter: true })).close();
client.subscribe<number>("temp/*", async (message) => message.gone || message.data.toFixed(), { latest: true });
// @ts-expect-error: the value may be gone
client.subscribe<number>("temp/*", ({ data }) => data.toFixed(), { latest: true });
