// Relies on the exact types of the entry for 0.5, and has names of its own that later releases use.
// It is compiled, and not run.
import "jetway-client/0.5";
import { Client, type Envelope, JetwayError, type Served, type SubscribeOptions, type Subscription, type TopicMessage } from "jetway-client";

export * from "jetway-client";
export interface JetwayClient {
  name: string;
}
export const createClient = (): Client => new Client();
export const isJetwayError = (error: unknown) => error instanceof JetwayError;

const client = createClient();
const latest: Subscription<number> = await client.subscribe<number>("temp/*", { latest: true });
export const degrees: number | undefined = (await latest.get())?.data;
export const message: TopicMessage<number> = { topic: "temp", data: 1, source: "a", missed: null, gone: true };

export class Logged extends Client {
  override publish(topic: string, data?: unknown): Promise<void> {
    return super.publish(`logged/${topic}`, data);
  }
  override subscribe<T>(filter: string, options?: SubscribeOptions): Subscription<T> & PromiseLike<Subscription<T>> {
    return super.subscribe<T>(`logged/${filter}`, options);
  }
}

export const error: JetwayError = { name: "JetwayError", message: "", code: "failed", at: "" };
export function numberOf(result: number | JetwayError): number {
  return result instanceof JetwayError ? Number(result.mayHaveRun ?? true) : result;
}
declare const withoutId: Omit<Served, "callId">;
export const served: Served = withoutId;
export const answer: Awaited<ReturnType<Client["request"]>> = { ...withoutId, error } satisfies Envelope;
