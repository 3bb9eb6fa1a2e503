import type { Envelope } from "./envelope.js";

/**
 * A call has failed. `code` says why, and whether the thing was done: see errors.md in the manual.
 *
 * A handler that throws a JetwayError sends it to the one who asked.
 */
export class JetwayError extends Error {
  readonly code: string;
  /** Who refused: a machine, or the address of a service. Empty if it was this client. */
  readonly at: string;
  /** True if a handler has or may have begun, whatever the code. */
  declare readonly begun: boolean;
  /** False only if no handler has got the call, or ever will. Then a retry is safe. */
  declare readonly mayHaveRun: boolean;
  /** In `onError`: the messages that have failed. Their `data` is null if the client had no room to keep it. */
  declare readonly envelopes: readonly Envelope[];
  /** How many messages have failed. */
  declare readonly count: number;
  /** The host of the worker that has failed, if it has `tracebacks`. */
  declare readonly host?: string;
  /** The stack of that worker's error. */
  declare readonly detail?: string;
  /** In a map: the position of the item that has failed. */
  declare readonly index?: number;

  constructor(code: string, message = "", at = "") {
    super(message || code);
    this.code = code;
    this.at = at;
  }
}

Object.defineProperty(JetwayError.prototype, "name", { value: "JetwayError", configurable: true, writable: true });
Object.defineProperty(JetwayError.prototype, "begun", { value: false, configurable: true, writable: true });
Object.defineProperty(JetwayError.prototype, "mayHaveRun", { value: true, configurable: true, writable: true });
Object.defineProperty(JetwayError.prototype, "count", { value: 1, configurable: true, writable: true });
Object.defineProperty(JetwayError.prototype, "envelopes", { value: Object.freeze([]), configurable: true, writable: true });

const fromSend = new WeakSet<object>();

/** If this error escapes a handler, the handler has failed to pass its message on. */
export function asFromSend(error: JetwayError): JetwayError {
  fromSend.add(error);
  return error;
}

export function isFromSend(error: unknown): boolean {
  return fromSend.has(error as object);
}

/** Adds the messages that have failed. They are unpacked only if the program looks at them. */
export function withEnvelopes(error: JetwayError, make: () => unknown[]): JetwayError {
  const set = (value: unknown) => Object.defineProperty(error, "envelopes", { value, configurable: true, writable: true });
  return Object.defineProperty(error, "envelopes", { get: () => Reflect.get(set(make()), "envelopes"), set, configurable: true });
}

function mark<T>(error: T, name: "begun" | "mayHaveRun", value: boolean): T {
  if (error instanceof JetwayError) {
    Reflect.defineProperty(error, name, { value, configurable: true, writable: true });
  }
  return error;
}

export function notRun<T>(error: T): T {
  return mark(error, "mayHaveRun", false);
}

export function asBegun<T>(error: T): T {
  return mark(mark(error, "begun", true), "mayHaveRun", true);
}

// Without `begun`, these codes promise a safe retry.
const NOT_RUN_CODES = ["no-route", "no-instance", "no-router", "overloaded", "forbidden", "forbidden-source", "too-large", "bad-envelope",
  "hop-limit", "unsupported", "closed"];

/** A handler may have run. Programs take `begun` for a handler's error, so only a misleading code gets it. */
export function asSent<T>(error: T): T {
  return error instanceof JetwayError && NOT_RUN_CODES.includes(error.code) ? asBegun(error) : mark(error, "mayHaveRun", true);
}

/** The code and the message, for logs. */
export function describe(error: JetwayError): string {
  return error.message === error.code ? error.code : `${error.code}: ${error.message}`;
}

/** The last 4 KiB of a text, without control characters. */
export function tailOf(text: unknown): string {
  const bytes = new TextEncoder().encode(String(text).slice(-4096).replace(/[^\P{C}\n]/gu, "?"));
  return new TextDecoder().decode(bytes.slice(-4096)).replace(/^\uFFFD+/, "");
}

export function explained(error: JetwayError, host: unknown, detail: unknown): JetwayError {
  return Object.assign(error, { host: tailOf(host), detail: tailOf(detail) });
}
