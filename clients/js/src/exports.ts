// What both entries of the package export, besides createClient() and Client.
export type { CallbackSubscription, ClientEnvelope, ClientError, ClientOptions, ClientSubscribeOptions, HandlerEnvelope, JetwayClient,
  LatestMessage, LatestSubscription } from "./jetway_client.js";
export { isJetwayError } from "./jetway_client.js";
export type { AskedHandler, Call, Handler, Options, Serving } from "./client.js";
export { type Asked, type Envelope, type Id, Reply, type Served } from "./envelope.js";
export type { Parts } from "./streams.js";
export { type Failure, JetwayError } from "./error.js";
export type { Mapping } from "./map.js";
export type { SubscribeOptions, TopicMessage } from "./subscriber.js";
export type { Subscription } from "./topic_calls.js";
export { Extension, Timestamp } from "./extensions.js";
export { frame, frames, Jetway, VERSION } from "./legacy.js";

/** The release of this library. */
export const version: string = "0.7.0";
