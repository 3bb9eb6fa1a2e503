// Opens a TCP connection as the `jetway` command does: to the first address of a name that accepts it. Node's own
// way gives up each address but the last after 250 ms, which a slow link doesn't meet.

import { lookup, type LookupAddress } from "node:dns";
import { connect, type Socket } from "node:net";

import { explain } from "./socket.js";
import type { Listener, Transport } from "./transport.js";

const HEAD_START = 250; // ms, after which the next address is tried, too

/** `carry` gets the open socket. */
export function overTcp(host: string, port: number, listener: Listener, carry: (socket: Socket) => Transport): Transport {
  const attempts = new Set<Socket>();
  let waiting: LookupAddress[] = [];
  let timer: NodeJS.Timeout | undefined;
  let carrier: Transport | undefined;
  let isOver = false;

  function stop(): void {
    isOver = true;
    clearTimeout(timer);
    for (const attempt of attempts) attempt.destroy();
  }

  function fail(why: string): void {
    if (!isOver) {
      stop();
      process.nextTick(() => listener.lost(why));
    }
  }

  function tryNext(): void {
    clearTimeout(timer);
    const next = waiting.shift();
    if (next === undefined || isOver) return;
    const socket = connect(port, next.address);
    attempts.add(socket);
    timer = setTimeout(tryNext, HEAD_START);
    socket.on("error", (error) => {
      if (attempts.delete(socket)) {
        attempts.size + waiting.length === 0 ? fail(explain(error)) : tryNext();
      }
    });
    socket.once("connect", () => {
      attempts.delete(socket);
      stop();
      try {
        carrier = carry(socket);
      } catch (error) { // such as a key that doesn't fit its certificate
        socket.destroy();
        listener.lost(explain(error as Error));
      }
    });
  }

  lookup(host, { all: true, verbatim: true }, (error, found) => {
    if (error) return fail(explain(error));
    waiting = inTurns(found);
    tryNext();
  });
  return {
    write: (bytes) => carrier?.write(bytes),
    read: (wanted) => carrier?.read(wanted),
    finish: () => (carrier ? carrier.finish() : fail("the client has closed it")),
    drop: () => (carrier ? carrier.drop() : fail("the client has closed it")),
  };
}

// The two families take turns.
function inTurns(found: LookupAddress[]): LookupAddress[] {
  const first = found.filter((one) => one.family === found[0]?.family);
  const other = found.filter((one) => !first.includes(one));
  return [...first.flatMap((one, index) => [one, ...other.slice(index, index + 1)]), ...other.slice(first.length)];
}
