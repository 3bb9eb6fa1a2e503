// Deprecated: the first client for web pages, on the frames and values of today's.

import { asBegun, JetwayError } from "./error.js";
import * as wire from "./frames.js";
import { decode, encode, Packed } from "./msgpack.js";
import { currentTrace, traceOf, within, withTrace } from "./trace.js";

/** @deprecated */
export const VERSION = 1;
const HELD_MAX = 1000; // envelopes that wait for one destination

/** An envelope as it is on the wire. */
interface Fields {
  source?: string;
  destination?: string;
  replyTo?: string;
  id?: unknown;
  inReplyTo?: unknown;
  headers?: Record<string, string>;
  error?: { code: string; message?: string };
  data?: unknown;
}

interface Codec {
  encode(value: unknown): Uint8Array;
  decode(bytes: Uint8Array): unknown;
}

interface ConnectOptions {
  services?: unknown[];
  token?: string;
  msgpack?: Codec;
  timeout?: number;
  /** The class to use where there is no global one. */
  WebSocket?: new (
    url: string,
    protocol: string,
  ) => unknown;
}

function failure(code: string, message = ""): JetwayError {
  const error = new JetwayError(code, message && `${code}: ${message}`);
  return code === "closed" ? asBegun(error) : error;
}

/** @deprecated The bytes of one frame. */
export function frame(kind: number, body: Uint8Array): Uint8Array {
  return wire.frame(kind, new Packed(body)).slice();
}

/** @deprecated The frames of one WebSocket message. */
export function* frames(bytes: Uint8Array): Generator<[kind: number, body: Uint8Array], void> {
  const reader = new wire.FrameReader(Infinity);
  for (const { kind, body } of reader.read(bytes)) {
    yield [kind, body];
  }
  if (reader.inFrame) {
    throw failure("bad-frame", "a message of the router ends inside a frame");
  }
}

/** @deprecated Use `Client`. This is one connection, which is not made again when it ends. */
export class Jetway {
  address = "";
  /** Gets each envelope that is neither for request() nor for serve(). */
  onenvelope: ((envelope: Fields) => void) | null = null;
  onclose: ((why: JetwayError) => void) | null = null;

  readonly #socket: WebSocket;
  readonly #codec: Codec;
  readonly #timeout: number;
  readonly #pending = new Map<unknown, (outcome: Fields | Error) => void>(); // by id; the HELLO has 0
  readonly #held = new Map<string, Uint8Array[]>();
  #handler: ((envelope: Fields) => unknown) | null = null;
  #nextId = 1;
  #maxFrame = 16 << 20;
  #whyClosed: JetwayError | undefined;

  private constructor(url: string, options: ConnectOptions) {
    const { services = [], token } = options;
    this.#codec = options.msgpack ?? { encode, decode };
    this.#timeout = options.timeout ?? 5000;
    this.#socket = new (options.WebSocket ?? WebSocket)(url, "jetway.1") as WebSocket;
    this.#socket.binaryType = "arraybuffer";
    this.#socket.onopen = () =>
      this.#write(wire.HELLO, { protocol: [VERSION], role: "service", services, ...(token && { token }) });
    this.#socket.onmessage = ({ data }) => this.#onMessage(new Uint8Array(data));
    this.#socket.onclose = ({ code, reason }) => this.#end(failure("closed", reason || `Close ${code}`));
    this.#socket.onerror = () => {}; // onclose follows. Without a listener, the `ws` package throws
  }

  static async connect(url: string, options: ConnectOptions = {}): Promise<Jetway> {
    const router = within(undefined, () => new Jetway(url, options));
    try {
      await router.#expect(0, router.#timeout, `no HELLO from ${url}`);
    } catch (error) {
      router.#end(error as JetwayError);
      throw error;
    }
    return router;
  }

  send(destination: string, data?: unknown, { replyTo, id, headers, source, inReplyTo, error }: Fields = {}): void {
    headers = withTrace(headers, currentTrace());
    const fields = Object.entries({ source, destination, replyTo, id, inReplyTo, headers, error, data });
    const bytes = this.#pack(wire.ENVELOPE, Object.fromEntries(fields.filter(([, value]) => value !== undefined)));
    const waiting = this.#held.get(destination);
    if (waiting === undefined) {
      this.#socket.send(bytes as BufferSource);
    } else if (waiting.length < HELD_MAX) {
      waiting.push(bytes);
    } else {
      throw failure("overloaded", `${destination} is held, and ${HELD_MAX} envelopes wait for it`);
    }
  }

  async request(destination: string, data?: unknown, options: Fields & { timeout?: number } = {}): Promise<Fields> {
    const { timeout = this.#timeout, headers, source } = options;
    const id = this.#nextId++;
    this.send(destination, data, { replyTo: this.address, id, headers, source });
    return this.#expect(id, timeout, `no answer from ${destination}`);
  }

  /** Answers each request with what the handler returns, unless that is undefined. */
  serve(handler: (envelope: Fields) => unknown): void {
    this.#handler = handler;
  }

  reply(envelope: Fields, data?: unknown, { source, error }: Fields = {}): void {
    const fields = { source, error, inReplyTo: envelope.id, headers: traceOf(envelope.headers) };
    within(undefined, () => this.send(envelope.replyTo ?? envelope.source ?? "", data, fields));
  }

  attach(...services: unknown[]): void {
    this.#write(wire.ATTACH, { services });
  }

  detach(...services: string[]): void {
    this.#write(wire.DETACH, { services });
  }

  /** The milliseconds to the router and back. */
  async ping({ timeout = this.#timeout }: { timeout?: number } = {}): Promise<number> {
    const began = performance.now();
    const id = `ping ${this.#nextId++}`;
    this.#write(wire.PING, id);
    await this.#expect(id, timeout, "no PONG");
    return performance.now() - began;
  }

  held(destination: string): boolean {
    return this.#held.has(destination);
  }

  close(): void {
    if (this.#whyClosed === undefined) {
      this.#write(wire.GOODBYE, { code: "shutdown", message: "the client ends" });
      this.#end(failure("closed", "by close()"));
    }
  }

  #expect(id: unknown, timeout: number, missing: string): Promise<Fields> {
    return new Promise((resolve, reject) => {
      const settle = (outcome: Fields | Error) => {
        clearTimeout(timer);
        this.#pending.delete(id);
        return outcome instanceof Error ? reject(outcome) : resolve(outcome);
      };
      const timer = setTimeout(() => settle(failure("timeout", missing)), timeout);
      this.#pending.set(id, settle);
    });
  }

  #pack(kind: number, value: unknown): Uint8Array {
    if (this.#whyClosed !== undefined) {
      throw this.#whyClosed;
    }
    const bytes = frame(kind, this.#codec.encode(value));
    if (bytes.length - 4 > this.#maxFrame) {
      throw failure("too-large", `${bytes.length - 4} bytes; the router takes ${this.#maxFrame}`);
    }
    return bytes;
  }

  #write(kind: number, value: unknown): void {
    this.#socket.send(this.#pack(kind, value) as BufferSource);
  }

  #onMessage(bytes: Uint8Array): void {
    try {
      for (const [kind, body] of frames(bytes)) {
        if (this.#whyClosed === undefined) {
          this.#onFrame(kind, body);
        }
      }
    } catch (error) {
      this.#end(error instanceof JetwayError ? error : failure("bad-frame", String(error)));
    }
  }

  #onFrame(kind: number, body: Uint8Array): void {
    if (kind === wire.ENVELOPE) {
      this.#onEnvelope(body);
    } else if (kind === wire.PING) {
      this.#socket.send(frame(wire.PONG, body) as BufferSource);
    } else if (kind === wire.PONG) {
      this.#pending.get(decode(body))?.({});
    } else if (kind === wire.HELLO) {
      const { address, limits } = decode(body) as { address: string; limits?: { maxFrame?: number } };
      this.address = address;
      this.#maxFrame = limits?.maxFrame ?? this.#maxFrame;
      this.#pending.get(0)?.({});
    } else if (kind === wire.HOLD) {
      const { destination } = decode(body) as { destination: string };
      this.#held.set(destination, this.#held.get(destination) ?? []);
    } else if (kind === wire.RESUME) {
      const { destination } = decode(body) as { destination: string };
      for (const bytes of this.#held.get(destination) ?? []) {
        this.#socket.send(bytes as BufferSource);
      }
      this.#held.delete(destination);
    } else if (kind === wire.GOODBYE) {
      const { code, message } = decode(body) as { code: string; message?: string };
      this.#end(failure(code, message));
    }
  }

  #onEnvelope(body: Uint8Array): void {
    let envelope: Fields;
    try {
      envelope = this.#codec.decode(body) as Fields;
    } catch (error) {
      console.error("jetway: an envelope can't be unpacked:", error);
      return;
    }
    const { error, inReplyTo } = envelope;
    const settle = this.#pending.get(inReplyTo);
    if (settle !== undefined) {
      settle(error === undefined ? envelope : failure(error.code, error.message));
    } else if (this.#handler !== null && error === undefined && inReplyTo === undefined) {
      this.#answer(envelope).catch((thrown) => console.error("jetway: the handler failed:", thrown));
    } else {
      within(traceOf(envelope.headers), () => this.onenvelope?.(envelope));
    }
  }

  async #answer(envelope: Fields): Promise<void> {
    const answer = await within(traceOf(envelope.headers), () => this.#handler?.(envelope));
    if (answer !== undefined) {
      this.reply(envelope, answer);
    }
  }

  #end(why: JetwayError): void {
    if (this.#whyClosed === undefined) {
      this.#whyClosed = why;
      this.#socket.close();
      for (const settle of this.#pending.values()) {
        settle(why);
      }
      this.#held.clear();
      this.onclose?.(why);
    }
  }
}
