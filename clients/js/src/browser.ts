// The client for web pages.

import { BaseClient, type Options } from "./client.js";
import type { Listener, Platform, Transport } from "./transport.js";

export * from "./exports.js";

const MOST_BUFFERED = 1 << 20; // bytes that the browser has not sent yet
const LOOK_AGAIN = 10; // ms

/** `router` is the address of a router's WebSocket, such as `ws://127.0.0.1:9100/`. */
export function createClient(router?: string, options: Options = {}): Client {
  return new Client(router, options);
}

/** The class that createClient() instantiates. A program can extend it. */
export class Client extends BaseClient {
  /** `router` is the address of a router's WebSocket, such as `ws://127.0.0.1:9100/`. */
  constructor(router?: string, options: Options = {}) {
    super(new Browser(router, options), options);
  }
}

class Browser implements Platform {
  readonly where: string;
  readonly network = true;
  readonly alwaysReads = true;
  readonly token: string | undefined;
  readonly session = crypto.getRandomValues(new Uint8Array(16));
  #due: (() => void)[] = [];
  #channel = new MessageChannel();

  constructor(router: string | undefined, options: Options) {
    if (router === undefined || !/^wss?:\/\//.test(router)) {
      throw new TypeError(`a web page needs the ws:// or wss:// address of a router, such as createClient("ws://127.0.0.1:9100/"), and not ${router}`);
    }
    this.where = router;
    this.token = options.token;
    this.#channel.port1.onmessage = () => this.#due.shift()!();
  }

  connect(listener: Listener): Transport {
    const socket = new WebSocket(this.where, "jetway.1");
    socket.binaryType = "arraybuffer";
    socket.onopen = () => listener.opened();
    socket.onmessage = ({ data }) => listener.received(new Uint8Array(data));
    socket.onclose = ({ code, reason }) => listener.lost(reason || (code === 1006 ? "it can't be reached, or doesn't let this page in" : `it said Close ${code}`));
    const written = () => {
      if (socket.readyState === WebSocket.OPEN && socket.bufferedAmount > MOST_BUFFERED) {
        setTimeout(written, LOOK_AGAIN);
      } else if (socket.readyState === WebSocket.OPEN) {
        listener.written();
      }
    };
    return {
      write(bytes) {
        if (socket.readyState === WebSocket.OPEN) { // after a tab was frozen, its code can run before `onclose`
          socket.send(bytes as BufferSource);
          queueMicrotask(written);
        }
      },
      read() {}, // a WebSocket can't pause
      finish: () => socket.close(),
      drop: () => socket.close(),
    };
  }

  soon(work: () => void): void {
    this.#due.push(work);
    this.#channel.port2.postMessage(null);
  }

  busyTime(): number {
    return 0; // a browser reads a WebSocket also while the page computes
  }

  onSignal(): () => void {
    return () => {}; // a page gets none
  }
}
