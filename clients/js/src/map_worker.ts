// The worker's side of a map: runs an ordinary handler for each item of one streamed call.

import { plainId, Reply, type Served } from "./envelope.js";
import { JetwayError } from "./error.js";
import { ERROR, type Item, itemOf, MAP_HEADER, messagesOf, partsOf, readItem } from "./items.js";
import { encode } from "./msgpack.js";
import { noParts } from "./work.js";

// After so many milliseconds, it gives the other items back. Idle workers and other callers then get their turn.
const SLOW_ITEM = 2000;
const CALL_TIME_MAX = 15_000;

export interface Worker {
  address: string;
  host: string;
  stopping: AbortSignal;
  handler(envelope: Served): unknown;
  errorOf(thrown: unknown): { code: string; message: string };
}

export async function* answerItems(asked: Served, worker: Worker): AsyncGenerator<unknown, void> {
  const { [MAP_HEADER]: _backlog, ...headers } = asked.headers ?? {};
  let endsAt = performance.now() + CALL_TIME_MAX;
  // The router judges its worker by this: one success is enough.
  let failure: { code: string; message: string } | undefined = { code: "cancelled", message: "no item has come" };
  const isOver = () => worker.stopping.aborted || asked.signal.aborted || performance.now() >= endsAt;
  yield { worker: worker.address, host: worker.host, idle: true, many: true };
  for await (const { items, attempt = 1, again, map, indexes } of messagesOf(asked.parts)) {
    for (const [at, item] of items.entries()) {
      if (isOver()) {
        break;
      }
      const began = performance.now();
      let result: Item;
      try {
        const callId = map && Array.isArray(indexes) && at in indexes ? plainId(`map-${map}-${indexes[at]}`) : "";
        const duplicate = Number(attempt) > 1 || again === true;
        const context = { attempt: Number(attempt), callId, duplicate, signal: asked.signal, parts: noParts() };
        const returned = await worker.handler({ ...asked, ...context, headers: { ...headers }, data: readItem(item) });
        result = itemOf(returned instanceof Reply ? returned.data : returned);
        failure = undefined;
      } catch (thrown) {
        const error = worker.errorOf(thrown);
        failure &&= error;
        result = [ERROR, encode(error)];
      }
      const took = performance.now() - began;
      endsAt = took >= SLOW_ITEM ? 0 : endsAt;
      yield* partsOf({ items: [result], seconds: took / 1000 });
    }
    if (isOver()) {
      break;
    }
  }
  if (failure !== undefined) {
    throw new JetwayError(failure.code, failure.message);
  }
}
