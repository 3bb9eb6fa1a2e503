// The connection of one streamed call, at either end (docs/protocol.md, "Streamed calls").

import { asBegun, describe, JetwayError } from "./error.js";
import { DATA, END, frame, type Frame, FrameReader, GOODBYE, HELLO, VALUE } from "./frames.js";
import { decode, encode } from "./msgpack.js";
import type { Listener, Platform, Transport } from "./transport.js";

const MiB = 1 << 20;
const PART_SIZE_MAX = 8 * MiB; // longer bytes are cut into pieces of 1 MiB
const BUFFER_SIZE = MiB; // of parts that wait to be read: then the sender has to wait
const BUFFER_SIZE_MAX = 64 * MiB; // a browser can't make the sender wait
const PART_OVERHEAD = 64;
const WRITES_IN_A_TURN = 64;
const HEADER = 8;
const OUTAGE_CODES = ["shutdown", "timeout", "no-route", "unknown-stream"];

export type ChannelHello = { accept: string; session: Uint8Array } | { connect: string };

/** Carries parts in both directions. Parts that came before an error can still be read. */
export class Channel implements Listener {
  /** The router's HELLO. */
  router: Record<string, unknown> | undefined;
  /** The other end is there. */
  joined: boolean;
  /** The address in the handler's HELLO. Only the worker of a map sends one. */
  worker = "";
  heardEnd = false;
  /** The handler has ended with an error. */
  heardError = false;
  /** The handler's error doesn't close the call. */
  ignoresError = false;
  /** If the stream broke although neither end has hung up: the code of the router's GOODBYE, or `cut` without one. */
  outage: string | undefined;
  failure: { readonly error: unknown } | undefined;
  /** The failure came from a restart of the router, before the call had begun. */
  mayRetry = false;
  onBroken: () => void = () => {};
  onReceived: () => void = () => {};

  readonly #platform: Platform;
  readonly #hello: object;
  readonly #brokenCode: string;
  readonly #outer = new FrameReader();
  readonly #inner = new FrameReader();
  readonly #parts: Frame[] = [];
  readonly #unwritten: Uint8Array[] = [];
  #transport: Transport | undefined;
  #buffered = 0;
  #dataReceived = 0;
  #writes = 0;
  #writing = false;
  #saidEnd = false;
  #discards = false;
  #waiters: (() => void)[] = [];

  constructor(platform: Platform, hello: ChannelHello) {
    this.#platform = platform;
    this.joined = "connect" in hello;
    this.#brokenCode = this.joined ? "cancelled" : "link-lost";
    this.#hello = { protocol: [1], role: "service", token: platform.token, ...hello };
    try {
      this.#transport = platform.connect(this);
    } catch (error) {
      this.lost((error as Error).message);
    }
  }

  /** The bytes that have come as DATA, also those of an incomplete part. */
  get dataReceived(): number {
    return this.#dataReceived + this.#inner.partialData;
  }

  get hasParts(): boolean {
    return this.#parts.length > 0;
  }

  get isWritable(): boolean {
    return !this.#writing && this.failure === undefined;
  }

  /** Rejects if an error comes first. */
  async until(condition: () => unknown): Promise<void> {
    while (!condition()) {
      if (this.failure !== undefined) {
        throw this.failure.error;
      }
      await new Promise<void>((resolve) => this.#waiters.push(resolve));
    }
  }

  async *read(): AsyncGenerator<unknown, void> {
    for (;;) {
      await this.until(() => this.hasParts || this.heardEnd);
      if (!this.hasParts) {
        return;
      }
      yield this.nextPart();
    }
  }

  /** Undefined if none waits. */
  nextPart(): unknown {
    const part = this.#parts.shift();
    if (part === undefined) {
      return undefined;
    }
    this.#buffered -= part.body.length + PART_OVERHEAD;
    this.#transport?.read(this.#buffered < BUFFER_SIZE);
    return part.kind === DATA ? part.body : decode(part.body);
  }

  async write(part: unknown): Promise<void> {
    if (part instanceof Uint8Array && part.length > 0) {
      const step = part.length > PART_SIZE_MAX ? MiB : part.length;
      for (let at = 0; at < part.length; at += step) {
        await this.#writePart(DATA, part.subarray(at, at + step));
      }
      return;
    }
    const packed = encode(part);
    if (packed.length > PART_SIZE_MAX) {
      throw new JetwayError("failed", `a part has ${packed.length} bytes. Only bytes can be longer than 8 MiB`);
    }
    await this.#writePart(VALUE, packed);
  }

  greetCaller(address?: string): void {
    this.#write(nested(HELLO, encode({ protocol: [1], role: "service", ...(address && { address }) })));
  }

  /** No more parts follow from this end. */
  end(error?: { code: string; message: string }): void {
    if (error !== undefined) {
      this.#write(nested(GOODBYE, encode({ code: error.code, message: error.message })));
    }
    this.#write(frame(END, null));
    this.#saidEnd = true;
  }

  /** After end(): drops what the caller still sends, so that it gets to read our end. */
  finish(): Promise<void> {
    this.#discards = true;
    this.#transport?.read(true);
    return this.until(() => this.heardEnd && !this.#writing);
  }

  /** Unless both ends have ended, the other one sees a broken call. */
  close(error: unknown = new JetwayError("closed", "the call was closed")): void {
    this.failure ??= { error };
    this.#transport?.drop();
    this.#transport = undefined;
    this.#changed();
  }

  opened(): void {
    this.#write(frame(HELLO, this.#hello));
  }

  received(bytes: Uint8Array): void {
    try {
      for (const one of this.#outer.read(bytes)) {
        if (this.failure === undefined) {
          this.#take(one);
        }
      }
    } catch (error) {
      this.#break((error as Error).message);
    }
    this.onReceived();
    if (this.#buffered > BUFFER_SIZE_MAX) {
      this.#break("its parts come faster than they are read");
    }
    this.#transport?.read(this.#buffered < BUFFER_SIZE || this.#discards);
    this.#changed();
  }

  written(): void {
    const next = this.#unwritten.shift();
    this.#writing = next !== undefined;
    if (next !== undefined) {
      this.#transport?.write(next);
    }
    this.#changed();
  }

  lost(why: string): void {
    this.#break(why, "cut");
  }

  #break(why: string, outage?: string): void {
    if (this.failure === undefined) {
      this.outage = outage;
      this.mayRetry ||= this.router === undefined;
      this.close(new JetwayError(this.router === undefined ? "no-router" : this.#brokenCode, `the stream broke: ${why}`));
      if (!this.heardEnd || !this.#saidEnd) {
        this.onBroken();
      }
    }
  }

  #take({ kind, body }: Frame): void {
    if (kind === HELLO) {
      this.router = { ...(decode(body) as object) };
    } else if (kind === END) {
      this.heardEnd = true;
    } else if (kind === GOODBYE) {
      this.#dismissed(errorIn(body));
    } else if (kind === DATA && !this.#discards) {
      for (const part of this.#inner.read(body)) {
        if (part.kind === HELLO) {
          this.joined = true;
          this.worker = String((decode(part.body) as { address?: unknown } | null)?.address ?? "");
        } else if (part.kind === GOODBYE && !this.ignoresError) {
          this.heardError = true;
          this.end();
          this.close(asBegun(errorIn(part.body)));
        } else if (part.kind === DATA || part.kind === VALUE) {
          this.#parts.push(part);
          this.#dataReceived += part.kind === DATA ? part.body.length : 0;
          this.#buffered += part.body.length + PART_OVERHEAD;
        }
      }
    }
  }

  #dismissed(error: JetwayError): void {
    if (this.router !== undefined) {
      this.mayRetry = error.code === "restarting" && !this.joined;
      this.#break(describe(error), OUTAGE_CODES.find((code) => code === error.code));
    } else if (error.code === "shutdown" || error.code === "restarting") {
      this.lost(describe(error));
    } else {
      this.close(error);
    }
  }

  async #writePart(kind: number, body: Uint8Array): Promise<void> {
    await this.until(() => this.isWritable);
    this.#write(nested(kind, body));
    if (++this.#writes % WRITES_IN_A_TURN === 0) { // a sender that never waits must not keep the client from reading
      await new Promise<void>((resolve) => this.#platform.soon(resolve));
    }
  }

  #write(bytes: Uint8Array): void {
    if (this.#saidEnd) {
      return;
    }
    if (this.#writing) {
      this.#unwritten.push(bytes);
    } else {
      this.#writing = true;
      this.#transport?.write(bytes);
    }
  }

  #changed(): void {
    for (const resolve of this.#waiters.splice(0)) {
      resolve();
    }
  }
}

/** A frame inside a DATA frame. */
function nested(kind: number, body: Uint8Array): Uint8Array {
  const bytes = new Uint8Array(2 * HEADER + body.length);
  const view = new DataView(bytes.buffer);
  view.setUint32(0, bytes.length - 4);
  view.setUint8(4, DATA);
  view.setUint32(HEADER, bytes.length - HEADER - 4);
  view.setUint8(HEADER + 4, kind);
  bytes.set(body, 2 * HEADER);
  return bytes;
}

function errorIn(goodbye: Uint8Array): JetwayError {
  const { code = "failed", message = "" } = decode(goodbye) as Record<string, unknown>;
  return new JetwayError(String(code), String(message));
}
