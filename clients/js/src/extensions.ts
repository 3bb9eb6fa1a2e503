// The extension types of msgpack. Each is written again as it was read.

import { JetwayError } from "./error.js";

const TIMESTAMP_TYPE = -1;
const SECONDS_BITS = 34n; // in a timestamp of 8 bytes. The nanoseconds have the other 30

/** Bytes whose meaning sender and receiver have agreed on. Negative types belong to msgpack itself. */
export class Extension {
  constructor(
    readonly type: number,
    readonly data: Uint8Array,
  ) {
    if (!Number.isInteger(type) || type < -128 || type > 127 || !(data instanceof Uint8Array)) {
      throw new TypeError("an Extension needs a type from -128 to 127, and a Uint8Array");
    }
  }
}

/** A Date that is sent as a msgpack timestamp, and not as text. One that was received keeps its nanoseconds. */
export class Timestamp extends Date {
  #belowMillisecond = 0; // nanoseconds

  static from(seconds: number, nanoseconds = 0): Timestamp {
    const time = new Timestamp(seconds * 1000 + Math.floor(nanoseconds / 1e6));
    time.#belowMillisecond = nanoseconds - Math.floor(nanoseconds / 1e6) * 1e6;
    return time;
  }

  /** Whole seconds since 1970-01-01 00:00 UTC. */
  get seconds(): number {
    return Math.floor(this.getTime() / 1000);
  }

  /** The time after that second. */
  get nanoseconds(): number {
    return this.getUTCMilliseconds() * 1e6 + this.#belowMillisecond;
  }
}

/** The shortest of the three forms of a timestamp. */
export function packTimestamp({ seconds, nanoseconds }: Timestamp): Extension {
  const bytes = new Uint8Array(12);
  const view = new DataView(bytes.buffer);
  if (BigInt(seconds) >> SECONDS_BITS !== 0n) {
    view.setUint32(0, nanoseconds);
    view.setBigInt64(4, BigInt(seconds));
    return new Extension(TIMESTAMP_TYPE, bytes);
  }
  view.setBigUint64(4, (BigInt(nanoseconds) << SECONDS_BITS) | BigInt(seconds));
  return new Extension(TIMESTAMP_TYPE, bytes.subarray(view.getUint32(4) === 0 ? 8 : 4));
}

/** A timestamp beyond the range of Date stays an Extension. Throws JetwayError `bad-data`. */
export function readExtension(type: number, data: Uint8Array): Extension | Timestamp {
  if (type !== TIMESTAMP_TYPE) {
    return new Extension(type, data);
  }
  const [seconds, nanoseconds] = timestampFields(new DataView(data.buffer, data.byteOffset, data.length));
  if (nanoseconds >= 1e9) {
    throw new JetwayError("bad-data", "a timestamp has more than 999999999 nanoseconds");
  }
  const time = Timestamp.from(seconds, nanoseconds);
  return Number.isNaN(time.getTime()) ? new Extension(type, data) : time;
}

function timestampFields(view: DataView): [seconds: number, nanoseconds: number] {
  switch (view.byteLength) {
    case 4:
      return [view.getUint32(0), 0];
    case 8:
      return [Number(view.getBigUint64(0) % (1n << SECONDS_BITS)), Number(view.getBigUint64(0) >> SECONDS_BITS)];
    case 12:
      return [Number(view.getBigInt64(4)), view.getUint32(0)];
    default:
      throw new JetwayError("bad-data", `a timestamp has 4, 8 or 12 bytes, and not ${view.byteLength}`);
  }
}
