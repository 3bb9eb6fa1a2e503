import { statSync } from "node:fs";
import type { Socket } from "node:net";

import type { Listener, Transport } from "./transport.js";

const LAST_INPUT = 5000; // ms of silence after a write has failed

/** A connection of Node that carries frames as they are. `opens` is its event for being open, unless it is open already. */
export function overSocket(socket: Socket, opens: "connect" | "secureConnect" | undefined, listener: Listener): Transport {
  socket.setNoDelay();
  opens ? socket.once(opens, () => listener.opened()) : process.nextTick(() => socket.destroyed || listener.opened());
  socket.on("data", (bytes: Buffer) => listener.received(plain(bytes)));
  whenLost(socket, (why) => listener.lost(why));
  return {
    ...writeAndRead(socket, listener),
    finish: () => void socket.end(),
    drop: () => void socket.destroy(),
  };
}

/**
 * Node destroys a socket when a write fails, and its unread input with it. But the last frames of a router that has
 * stopped say what to send again. So after such a write, the socket is read to its end, also if it was paused.
 */
export function writeAndRead(socket: Socket, listener: Listener): Pick<Transport, "write" | "read"> {
  let hasFailed = false;
  const write = socket._write.bind(socket);
  socket._write = (bytes, encoding, done) => write(bytes, encoding, (error) => {
    const isClosed = (error as NodeJS.ErrnoException | null | undefined)?.code === "EPIPE";
    if (isClosed) {
      hasFailed = true;
      socket.setTimeout(LAST_INPUT, () => socket.destroy()).resume();
    }
    done(isClosed ? null : error);
  });
  return {
    write: (bytes) => void socket.write(bytes, (error) => error || hasFailed || listener.written()),
    read: (wanted) => pause(socket, !wanted && !hasFailed),
  };
}

/** The same bytes, without the methods of Buffer, whose slice() doesn't copy. */
export function plain(bytes: Buffer): Uint8Array {
  return new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.length);
}

export function whenLost(socket: Socket, lost: (why: string) => void): void {
  let why = "it closed the connection";
  socket.on("error", (error) => (why = explain(error)));
  socket.on("close", () => lost(why));
}

function pause(socket: Socket, wanted: boolean): void {
  if (wanted !== socket.isPaused()) {
    wanted ? socket.pause() : socket.resume();
  }
}

// A socket that has no name any more, but is found, is a mount of that one file.
function isReplacedMount(path: string): boolean {
  try {
    return statSync(path).nlink === 0;
  } catch {
    return false;
  }
}

export function explain(error: NodeJS.ErrnoException & { address?: string }): string {
  const { code = "", message, address = "" } = error;
  if (code === "ECONNREFUSED" && isReplacedMount(address)) {
    return "this is a mount of a socket that a restart of the router has replaced. Mount its folder instead";
  }
  if (code === "ENOENT" || code === "ECONNREFUSED") {
    return "it isn't running";
  }
  if (code === "ERR_TLS_CERT_ALTNAME_INVALID") {
    return `${message}. Give the router's machine name in \`tls: { servername }\`, or in JETWAY_TLS_NAME`;
  }
  return /CERT|SIGNATURE|VERIFY/.test(code) ? `${message}. Name the CA to trust in \`tls: { ca }\`, or in JETWAY_CA` : message;
}
