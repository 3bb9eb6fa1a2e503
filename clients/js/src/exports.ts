// What both entries of the package export, besides Client.
export type { Call, Handler, Options, Serving } from "./client.js";
export type { Envelope, Id } from "./envelope.js";
export { JetwayError } from "./error.js";
export { Extension, Timestamp } from "./extensions.js";
export { frame, frames, Jetway, VERSION } from "./legacy.js";
