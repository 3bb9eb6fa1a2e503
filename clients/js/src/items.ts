// The items of a map and their results, as parts of a streamed call (docs/protocol.md, "Maps").

import { JetwayError } from "./error.js";
import { Extension } from "./extensions.js";
import { decode, encode } from "./msgpack.js";

export const MAP_HEADER = "jetway:map";
export const BYTES = 0;
export const PACKED = 1;
export const ERROR = 2;
export const PIECE_SIZE = 1 << 20;
const ARRAY_TYPE = 78;
export const ITEM_SIZE_MAX = 2 ** 31;
const SLOW_ITEM = 2000;

export type Item = [form: number, content: Uint8Array, ...arrays: Uint8Array[]];

export interface Message {
  items: Item[];
  [key: string]: unknown;
}

export function sizeOf([, ...parts]: Item): number {
  return parts.reduce((sum, part) => sum + part.length, 0);
}

export function itemOf(value: unknown): Item {
  const item: Item = value instanceof Uint8Array ? [BYTES, value] : [PACKED, encode(value ?? null)];
  if (item[1].length > ITEM_SIZE_MAX) {
    throw new JetwayError("too-large", "a value may have 2 GiB");
  }
  return item;
}

/** An array of numpy becomes `{ dtype, shape, data }`. */
export function readItem([form, ...parts]: Item): unknown {
  const withArrays = (value: unknown): unknown => {
    if (value instanceof Extension && value.type === ARRAY_TYPE) {
      const [dtype, shape, number] = decode(value.data) as [unknown, unknown, number];
      return { dtype, shape, data: parts[number] };
    }
    if (value instanceof Map) {
      return new Map([...value].map(([key, one]) => [key, withArrays(one)]));
    }
    if (value instanceof Object && Object.getPrototypeOf(value) === Object.prototype) {
      return Object.fromEntries(Object.entries(value).map(([key, one]) => [key, withArrays(one)]));
    }
    return Array.isArray(value) ? value.map(withArrays) : value;
  };
  try {
    return form === BYTES ? parts[0] : parts.length > 1 ? withArrays(decode(parts[0])) : decode(parts[0]);
  } catch {
    throw new JetwayError("bad-data", "the value can't be unpacked");
  }
}

/** After an item that took so long, a worker gives the next ones back. So its caller can send them elsewhere. */
export function stragglerTime(lastItemTime: number, transferTime: number): number {
  return Math.max(SLOW_ITEM, 2 * lastItemTime, 4 * transferTime);
}
