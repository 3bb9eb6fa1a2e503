// W3C trace context: what a handler passes on to its answer and to its nested messages.

type Headers = Record<string, string>;

/** The header `traceparent`, and perhaps `tracestate`. */
export type Trace = Readonly<Headers>;

/** What is needed of Node's AsyncLocalStorage. */
interface Storage {
  getStore(): Trace | undefined;
  run<T>(trace: Trace | undefined, work: () => T): T;
}

let storage: Storage | undefined; // browsers have none

export function keepTraceIn(given: Storage): void {
  storage = given;
}

export function currentTrace(): Trace | undefined {
  return storage?.getStore();
}

/** Runs `work` with this context, or with none. The storage stays off until the first context comes. */
export function within<T>(trace: Trace | undefined, work: () => T): T {
  return storage === undefined || storage.getStore() === trace ? work() : storage.run(trace, work);
}

export function traceOf(headers: unknown): Trace | undefined {
  if (headers === undefined || headers === null) {
    return undefined;
  }
  const { traceparent, tracestate } = headers as Record<string, unknown>;
  if (typeof traceparent !== "string") {
    return undefined;
  }
  return typeof tracestate === "string" ? { traceparent, tracestate } : { traceparent };
}

/** The program's own headers win, in any letter case. */
export function withTrace(headers: Headers | undefined, trace: Trace | undefined): Headers | undefined {
  if (trace === undefined || !headers) {
    return trace ?? headers;
  }
  const own = Object.keys(headers)
    .filter((name) => headers[name] !== undefined)
    .map((name) => name.toLowerCase());
  if (own.includes("traceparent")) {
    return headers;
  }
  return { ...headers, ...Object.fromEntries(Object.entries(trace).filter(([name]) => !own.includes(name))) };
}
