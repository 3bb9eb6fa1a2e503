// Tells the router how far the handlers have got with its messages (docs/protocol.md, "Flows").

import { FAILED, HANDLED, RELEASED } from "./unsettled.js";

const REPORT_INTERVAL = 10; // ms
const AHEAD_TIME = 20; // a crash fails the messages of so many ms
const AHEAD_MAX = 4096;
const IDLE_AHEAD_MAX = 32;
const READ_REPORTS_MAX = 64; // SETTLED frames, after which the router hears that they have come
const FATES_KEPT = 64;
const IDLE_FLOW_TIME = 120_000;
const CROWDED_FLOW_TIME = 1000;
const FLOWS_MAX = 8192;
const ALL = 2 ** 32 - 1; // messages of a flow
const SHARED = 1;
export const HAIRPINS = 2;
export const MESSAGES = 4;

export interface FateError {
  code: string;
  message: string;
  begun?: boolean;
  notRun?: boolean;
}
type Fate = [first: number, count: number, kind: number, error: FateError | null];

interface Flow {
  readonly name: string;
  received: number;
  begun: number;
  unfinished: number;
  marks: number;
  running: number[];
  fates: Fate[];
  reported: number; // how many of the fates this connection has had
  usedAt: number;
  isChanged: boolean;
  isRecalled: boolean; // so its further messages are released already
}

export interface Place {
  readonly flow: Flow;
  readonly number: number;
}

/** No handler may begin a message while `holds` is true, because a crash would then release a begun message. */
export class Flows {
  /** There is a connection. */
  #isConnected = false;
  /** report() should be written now. */
  isDue = false;
  holds = false;
  /** When to call tick(). */
  dueAt = Infinity;
  readonly #byName = new Map<string, Flow>();
  #changed: Flow[] = [];
  #latest: Flow | undefined;
  #next = 0;
  #ahead = 1;
  #begun = 0; // since the last report
  #isWhole = false;
  #hasReported = false; // on this connection
  #read = 0;
  #readReported = 0;
  #reportedAt = -Infinity;
  #sweptAt = 0;

  beginConnection(isFirst: boolean): void {
    this.#isConnected = true;
    this.isDue = this.holds = this.#isWhole = !isFirst;
    this.#ahead = 1;
    this.#begun = this.#read = this.#readReported = 0;
    this.#latest = undefined;
    this.#hasReported = false;
  }

  endConnection(): void {
    this.#isConnected = this.isDue = this.holds = false;
  }

  /** The next messages of the connection have this flow, from this number on. */
  start(name: string, number: number, isShared: boolean): void {
    const flow = this.#byName.get(name) ??
      { name, received: 0, begun: 0, unfinished: 0, marks: 0, running: [], fates: [], reported: 0, usedAt: 0, isChanged: false,
        isRecalled: false };
    this.#byName.set(name, flow);
    flow.marks |= isShared || number !== flow.received + 1 ? SHARED : 0;
    this.#latest = flow;
    this.#next = number;
  }

  arrive(now: number): Place | undefined {
    const flow = this.#latest;
    if (flow === undefined) {
      return undefined;
    }
    flow.received = this.#next++;
    flow.usedAt = now;
    ++flow.unfinished;
    return { flow, number: flow.received };
  }

  begin({ flow, number }: Place, isOutOfTurn: boolean): void {
    flow.begun = number;
    flow.running.push(number);
    this.#noteChange(flow);
    if ((++this.#begun > this.#ahead || isOutOfTurn) && this.#isConnected) {
      this.isDue = this.holds = true;
    }
  }

  finish({ flow, number }: Place, now: number, kind = HANDLED, error: FateError | null = null): void {
    const index = flow.running.indexOf(number);
    if (index >= 0) {
      flow.running.copyWithin(index, index + 1).pop();
    }
    --flow.unfinished;
    this.#noteChange(flow);
    this.dueAt = number === 1 ? now : this.#reportedAt + REPORT_INTERVAL; // the sender of a single message waits for it
    this.tick(now);
    if (kind === HANDLED) {
      return;
    }
    const last = flow.fates.length > flow.reported ? flow.fates.at(-1) : undefined;
    // A program releases only at its end, and then all that follows.
    if (last?.[2] === kind && last[3]?.code === error?.code && last[3]?.message === error?.message &&
      (last[0] + last[1] === number || (kind === RELEASED && last[0] < number))) {
      last[1] = number + 1 - last[0];
    } else {
      flow.fates.push([number, 1, kind, error]);
    }
  }

  /** Releases a flow's messages from this number on. Returns the first that must leave its backlog. */
  recall(name: string, from: number): Place | undefined {
    const flow = this.#byName.get(name);
    if (flow === undefined) {
      return undefined;
    }
    this.#noteChange(flow);
    this.isDue = true;
    const number = Math.max(from, flow.begun + 1);
    if (!(number <= flow.received)) {
      return undefined;
    }
    flow.fates.push([number, ALL, RELEASED, null]);
    flow.isRecalled = true;
    return { flow, number };
  }

  /** Fails a hairpin that has finished. Returns false if its flow is forgotten. */
  loseAnswer([name, number]: readonly [string, number], message: string): boolean {
    const flow = this.#byName.get(name);
    if (flow !== undefined) {
      flow.fates.push([number, 1, FAILED, { code: "link-lost", message, begun: true }]);
      this.#noteChange(flow);
      this.isDue = this.#isConnected;
    }
    return flow !== undefined;
  }

  tick(now: number): void {
    if (now >= this.dueAt) {
      this.isDue = this.#isConnected;
      this.dueAt = Infinity;
    }
  }

  onSettled(): void {
    this.isDue ||= ++this.#read - this.#readReported >= READ_REPORTS_MAX;
  }

  /** Over a network, the router holds back good news until the connection's first PING or PROGRESS. */
  askForFates(): void {
    this.isDue ||= this.#isConnected && !this.#hasReported;
  }

  get hasNews(): boolean {
    return this.#isConnected && this.#changed.length > 0;
  }

  /** The body of PROGRESS. written() must follow. */
  report(now: number): object {
    const whole = this.#isWhole;
    const listed = whole ? [...this.#byName.values()] : this.#changed;
    const flows = listed.map(({ name, received, begun, running, fates, reported, marks }) =>
      [name, received, begun, [...running], fates.slice(whole ? 0 : reported), marks]);
    for (const flow of listed) {
      flow.fates = flow.fates.slice(-FATES_KEPT);
      flow.reported = flow.fates.length;
      flow.usedAt = now;
      flow.isChanged = false;
    }
    if (listed.length > 0) {
      const byPace = Math.floor(this.#begun * Math.min(4, AHEAD_TIME / Math.max(now - this.#reportedAt, 0.001)));
      this.#ahead = Math.max(1, Math.min(byPace, listed.some(({ unfinished }) => unfinished > 0) ? AHEAD_MAX : IDLE_AHEAD_MAX));
      this.#begun = 0;
      this.#reportedAt = now;
      this.holds = true;
    }
    this.#changed = [];
    this.#readReported = this.#read;
    this.isDue = this.#isWhole = false;
    this.#hasReported = true;
    this.dueAt = Infinity;
    this.#forgetIdle(now);
    return { flows, ahead: this.#ahead, read: this.#read, whole };
  }

  written(): void {
    this.holds &&= this.isDue;
  }

  #noteChange(flow: Flow): void {
    if (!flow.isChanged) {
      flow.isChanged = true;
      this.#changed.push(flow);
    }
  }

  #forgetIdle(now: number): void {
    const lifetime = this.#byName.size > FLOWS_MAX ? CROWDED_FLOW_TIME : IDLE_FLOW_TIME;
    if (now - this.#sweptAt < lifetime) {
      return;
    }
    this.#sweptAt = now;
    for (const flow of this.#byName.values()) {
      if (flow.unfinished === 0 && flow.usedAt <= now - lifetime && flow !== this.#latest) {
        this.#byName.delete(flow.name);
      }
    }
  }
}
