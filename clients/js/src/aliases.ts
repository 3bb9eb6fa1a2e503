// Other names for the library's types.

// biome-ignore-all lint/suspicious/noExplicitAny: programs use data without a cast, unless they name its type

import type { BaseClient, Handler, Options } from "./client.js";
import type { Asked, Envelope } from "./envelope.js";
import { JetwayError } from "./error.js";
import type { SubscribeOptions } from "./subscriber.js";

export type JetwayClient = BaseClient;
export type ClientOptions = Options;
export type ClientSubscribeOptions = SubscribeOptions;
export type ClientError = JetwayError;
export type Failure = JetwayError;
export type ClientEnvelope<T = any> = Envelope<T>;
export type HandlerEnvelope<T = any> = Asked<T>;
export type Served<T = any> = Asked<T>;
export type AskedHandler = Handler;
export const isJetwayError = (value: unknown): value is JetwayError => value instanceof JetwayError;
