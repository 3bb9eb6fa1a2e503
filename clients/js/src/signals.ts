// SIGTERM and SIGINT, for all clients of this process that are in run().
//
// One Ctrl-C can arrive twice: from the terminal, and from a parent such as npm or timeout(1). Some parents forward it
// as SIGTERM. Such duplicates don't count, and run() outlasts them, so that they can't kill the program while it cleans up.

import { DEBOUNCE_TIME } from "./shutdown.js";

const SIGNALS = ["SIGTERM", "SIGINT"] as const;
const OURS = Symbol.for("jetway-client signal listener"); // a program may load several copies of this library
type Signal = (typeof SIGNALS)[number];

const listeners = new Set<() => void>();
const standIns = new Set<() => void>();
let debounce: { duplicates: Signal[]; over: Promise<void> } | undefined;

// It ends after the event loop has read what came meanwhile, because a handler may have blocked the loop.
const debounceTime = () => new Promise<void>((resolve) => setTimeout(() => setImmediate(resolve), DEBOUNCE_TIME));

const tellAll = Object.assign((signal: Signal) => {
  if (!debounce?.duplicates.includes(signal)) {
    const duplicates: Signal[] = debounce === undefined ? [signal, "SIGTERM"] : [signal];
    debounce = { duplicates, over: debounceTime().then(() => void duplicates.splice(0)) };
    [...listeners].forEach((listener) => listener());
  }
}, { [OURS]: true });

// The listeners of the package signal-exit do nothing while there is another one. Versions 3 and 4 count them here.
function passiveListenerCount(): number {
  const emitters = [Reflect.get(process, "__signal_exit_emitter__"), Reflect.get(globalThis, Symbol.for("signal-exit emitter"))];
  return emitters.reduce((sum, emitter) => sum + (emitter?.count ?? 0), 0);
}

function isFree(signal: Signal): boolean {
  const present: object[] = process.listeners(signal);
  return !present.includes(tellAll) && present.filter((listener) => !(OURS in listener)).length <= passiveListenerCount();
}

// Many exit hooks remove their listener, and then raise the signal again to get its default action. In run(), that
// action is the shutdown. This lasts only briefly: after a program's once(), a second Ctrl-C is meant to kill it.
function catchRaisedAgain(event: string | symbol, removed: object): void {
  const signal = SIGNALS.find((one) => one === event);
  if (signal !== undefined && !(OURS in removed) && isFree(signal)) {
    const standIn = Object.assign(() => void (isFree(signal) && tellAll(signal)), { [OURS]: true });
    process.on(signal, standIn);
    standIns.add(standIn);
    void debounceTime().then(() => {
      process.off(signal, standIn);
      standIns.delete(standIn);
    });
  }
}

/**
 * Calls `work` at each signal that asks the process to end, and returns how to stop that. Signals that
 * the program handles itself are left to it.
 */
export function onSignal(work: () => void): () => Promise<void> {
  if (listeners.size === 0) {
    SIGNALS.filter(isFree).forEach((signal) => process.on(signal, tellAll));
    process.on("removeListener", catchRaisedAgain);
  }
  listeners.add(work);
  return async () => {
    if (debounce !== undefined) {
      await debounce.over;
    }
    listeners.delete(work);
    if (listeners.size === 0) {
      debounce = undefined;
      process.off("removeListener", catchRaisedAgain);
      SIGNALS.forEach((signal) => [tellAll, ...standIns].forEach((listener) => process.off(signal, listener)));
    }
  };
}
