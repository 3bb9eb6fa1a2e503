// A WebSocket client for Node (RFC 6455): Node's own can't pause.

import { createHash, randomBytes } from "node:crypto";
import { request } from "node:http";
import type { Socket } from "node:net";

import { join } from "./frames.js";
import { explain, plain, whenLost, writeAndRead } from "./socket.js";
import type { Listener, Transport } from "./transport.js";

const [BINARY, CLOSE, PING, PONG] = [2, 8, 9, 10] as const; // opcodes
const [FINAL, MASKED] = [0x80, 0x80] as const; // bits of the first and the second byte
const NORMAL = new Uint8Array([1000 >> 8, 1000 & 0xff]); // the code for CLOSE
const LONGEST_REFUSAL = 300;

/** Opens a ws:// or wss:// address on a connection to it. */
export function connectWebSocket(url: URL, connection: Socket, listener: Listener): Transport {
  const key = randomBytes(16).toString("base64");
  const accept = createHash("sha1").update(`${key}258EAFA5-E914-47DA-95CA-C5AB0DC85B11`).digest("base64");
  let socket: Socket | undefined;
  let carrier: ReturnType<typeof writeAndRead> | undefined;
  const asked = request(url.href.replace(/^wss?/, "http"), {
    // If a request is written during the TLS handshake, Node can report a hang-up in place of the handshake's error.
    createConnection: (_, ready) => {
      if (!("encrypted" in connection)) return connection;
      connection.once("error", (error) => ready(error, connection)).once("secureConnect", () => ready(null, connection));
      return undefined;
    },
    headers: {
      Host: url.host,
      Connection: "Upgrade",
      Upgrade: "websocket",
      "Sec-WebSocket-Key": key,
      "Sec-WebSocket-Version": "13",
      "Sec-WebSocket-Protocol": "jetway.1",
    },
  });
  asked.on("error", (error) => listener.lost(explain(error)));
  asked.on("response", (response) => {
    let text = "";
    response.setEncoding("utf8").on("data", (piece: string) => (text = (text + piece).slice(0, LONGEST_REFUSAL)));
    response.on("end", () => listener.lost(`it refused with ${response.statusCode}: ${text.trim()}`));
  });
  asked.on("upgrade", (response, upgraded: Socket, first: Buffer) => {
    if (response.headers["sec-websocket-accept"] !== accept) {
      upgraded.destroy();
      listener.lost("it doesn't speak WebSocket");
      return;
    }
    socket = upgraded;
    socket.setNoDelay();
    carrier = writeAndRead(socket, listener);
    const reader = new MessageReader(listener, (opcode, payload) => void upgraded.write(message(opcode, payload)));
    whenLost(socket, (why) => listener.lost(reader.closed || why));
    socket.on("data", (bytes: Buffer) => reader.read(plain(bytes)));
    listener.opened();
    reader.read(plain(first));
  });
  asked.end();
  return {
    write: (bytes) => carrier?.write(message(BINARY, bytes)),
    read: (wanted) => carrier?.read(wanted),
    finish: () => void socket?.write(message(CLOSE, NORMAL)),
    drop: () => {
      if (socket === undefined) asked.destroy();
      connection.destroy();
    },
  };
}

/** Reads WebSocket frames. Gives the bytes of data to the listener, and answers the others. */
class MessageReader {
  /** Why the other side closed the connection, if it said so. */
  closed = "";
  readonly #listener: Listener;
  readonly #answer: (opcode: number, payload: Uint8Array) => void;
  #rest: Uint8Array = new Uint8Array(0);
  #data = 0; // bytes that the current data frame still has

  constructor(listener: Listener, answer: (opcode: number, payload: Uint8Array) => void) {
    this.#listener = listener;
    this.#answer = answer;
  }

  read(bytes: Uint8Array): void {
    this.#rest = this.#rest.length > 0 ? join([this.#rest, bytes]) : bytes;
    while (this.#data > 0 ? this.#rest.length > 0 : this.#begin()) {
      const data = this.#take(Math.min(this.#data, this.#rest.length));
      this.#data -= data.length;
      if (data.length > 0) {
        this.#listener.received(data);
      }
    }
  }

  // Reads the head of a frame, or a whole one that isn't data. Returns false if more bytes are needed.
  #begin(): boolean {
    const [first, size] = this.#rest;
    const head = size === 127 ? 10 : size === 126 ? 4 : 2;
    if (first === undefined || size === undefined || this.#rest.length < head) {
      return false;
    }
    const view = new DataView(this.#rest.buffer, this.#rest.byteOffset);
    const length = head === 10 ? Number(view.getBigUint64(2)) : head === 4 ? view.getUint16(2) : size;
    const opcode = first & 0xf;
    if (opcode < CLOSE) {
      this.#take(head);
      this.#data = length;
      return true;
    }
    if (this.#rest.length < head + length) {
      return false;
    }
    this.#take(head);
    const payload = this.#take(length);
    if (opcode === PING) {
      this.#answer(PONG, payload);
    } else if (opcode === CLOSE) {
      const [high = 0, low = 0, ...reason] = payload;
      this.closed = new TextDecoder().decode(new Uint8Array(reason)) || `it said Close ${high * 256 + low}`;
      this.#answer(CLOSE, payload);
    }
    return true;
  }

  #take(size: number): Uint8Array {
    const taken = this.#rest.subarray(0, size);
    this.#rest = this.#rest.subarray(size);
    return taken;
  }
}

/** A whole message, masked as clients must do it. */
function message(opcode: number, payload: Uint8Array): Uint8Array {
  const size = payload.length;
  const head = size < 126 ? 2 : size < 0x10000 ? 4 : 10;
  const bytes = new Uint8Array(head + 4 + size);
  const view = new DataView(bytes.buffer);
  bytes[0] = FINAL | opcode;
  bytes[1] = MASKED | (head === 2 ? size : head === 4 ? 126 : 127);
  if (head === 4) {
    view.setUint16(2, size);
  } else if (head === 10) {
    view.setBigUint64(2, BigInt(size));
  }
  const mask = randomBytes(4);
  bytes.set(mask, head);
  for (let at = 0; at < size; ++at) {
    bytes[head + 4 + at] = payload[at]! ^ mask[at & 3]!;
  }
  return bytes;
}
