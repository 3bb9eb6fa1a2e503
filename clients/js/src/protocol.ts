// Jetway's protocol from a program's side, without sockets, clocks and timers.
//
// The caller says what happened and what time it is, in ms. Then it does what is due: it writes what
// next() returns, reads only while `reading` is true, and calls tick() at `wake`.
//
//          ┌───────────────────────────── lost() ─────────────────────────────┐
//          ▼                                                                  │
//   idle ──► waiting ──► opening ──► greeting ──► attaching ──► up ──► leaving ──► closed
//     a call     time is up    opened()     HELLO     the router has     all is done
//                                                     the names again

import { Discards } from "./discards.js";
import { type Arrived, isOneWay, readEnvelope, wantsAnswer } from "./envelope.js";
import { describe, JetwayError, notRun } from "./error.js";
import {
  ACK, ATTACH, BACKLOG, CANCEL, DETACH, ENVELOPE, frame, type Frame, FrameReader, GOODBYE, HELLO, HOLD, join, kindOf, PING, PONG, RENEW,
  RESUME, RETURN, TOPIC, WORK,
} from "./frames.js";
import { type Attachment, Inbox, type Job, type Service } from "./inbox.js";
import { MAP_HEADER } from "./items.js";
import { again, ANSWER_WAITS, type Call, isAnswer, type Message, nameOf, pack, reply } from "./message.js";
import { decode, encode, Packed } from "./msgpack.js";
import { type Fields, mostBytes, Outbox } from "./outbox.js";
import { Progress, recordOf } from "./progress.js";
import { readReturned, type ReturnBody } from "./returned.js";
import { Session } from "./session.js";
import { Shutdown } from "./shutdown.js";
import { Topics } from "./topics.js";
import type { Trace } from "./trace.js";

const MiB = 1 << 20;
const MOST_OUTGOING = 64 * MiB; // that waits to be written: then calls are refused
const MOST_ANSWERS = 8 * MiB; // that wait for a connection or a RESUME: then their handlers wait
const RENEWALS_MAX = 4096; // that wait while the router doesn't read
const INBOX_FULL = 8 * MiB; // then the client stops reading from an older router, if it can,
const INBOX_REFUSES = 32 * MiB; // and otherwise refuses envelopes from here on
const MOST_AT_ONCE = 64 << 10; // bytes of frames in one write, unless a single frame is longer
const LONGEST_HELLO = MiB;
const LONGEST_FRAME = 16 * MiB; // that routers send, unless they say that they accept longer ones
const ROOM_FOR_ROUTERS = 1024; // routers add less than this to a frame

const TO_CONNECT = 5000;
const TO_LEAVE = 1000;
const TO_DETACH = 8000; // for the last PONG, once all is done
const SIBLING_POLL_INTERVAL = 100;
const STEADY = 1000; // a connection that has lasted so long is replaced at once
const FIRST_PAUSE = 100; // between two attempts; the next ones are twice as long,
const LONGEST_PAUSE = 1000; // up to this one,
const LONGEST_PAUSE_OVER_NETWORK = 5000; // or this one
const LONG_WAIT = 5000; // of an envelope for its handler
const LONG_WORK = 60_000; // of a handler
const SILENCE_ASKS = 5000; // over a network: a PING after this silence,
const SILENCE_ENDS = 15_000; // and a new connection after this one
const SIGN_OF_LIFE = 1000; // how often the router gets one while the client doesn't read

// With these, a router says that it can't now, and not that it won't.
const PASSING = ["shutdown", "silent", "overloaded"];

/** What the protocol asks its caller to do. The caller does it without calling the protocol back at once. */
export interface Host {
  /** Connect, and then say opened() or lost(). */
  open(): void;
  /** Cut the connection. Don't say lost(). */
  drop(): void;
  /** Nothing more will be written. Read until the router closes the connection, and say lost(). */
  finish(): void;
  connected(address: string): void;
  /** Something that no call waits for was refused, or given up. */
  refused(error: JetwayError): void;
  closed(): void;
  /** Write a warning. `kind` says which ones are alike. */
  warn(kind: string, text: string): void;
  /** Write a warning, however many there have been. */
  warnAlways(text: string): void;
}

export type Answer = Pick<Fields, "data" | "error" | "headers">;

type Phase = "idle" | "waiting" | "opening" | "greeting" | "attaching" | "up" | "leaving" | "closed";

export interface Settings {
  /** The router's address, for messages. */
  where: string;
  token?: string | undefined;
  /** Without it, the client has no session. */
  session?: Uint8Array | undefined;
  /** True if packets can get lost without a word. */
  network: boolean;
  /** Without it, the client reports no backlog. A `deep` one is longer from the start. */
  backlog?: "usual" | "deep";
  /** The client asks for TOPIC frames. */
  topics?: true;
  random(): number;
}

export class Protocol {
  /** The connection's own address. Empty while there is none. */
  address = "";
  /** When to call tick(). */
  wake = Infinity;
  readonly topics = new Topics({
    report: (error) => this.#host.refused(error),
    due: (time) => this.#due(time),
    noRouter: (timeout) => this.#noRouter(timeout),
  });

  readonly #host: Host;
  readonly #settings: Settings;

  #phase: Phase = "idle";
  #phaseEnds = Infinity;
  #attempts = 0;
  #since = Infinity; // when this connection's HELLO came
  #why = ""; // there is no connection
  #refusal: JetwayError | undefined; // while the router doesn't want this client
  #hasConnected = false;
  readonly #session: Session;
  readonly #shutdown = new Shutdown();
  /** While this is true, a shutdown keeps the connection. */
  isNeeded = () => false;

  #reader = new FrameReader();
  #longest = 0; // the highest length of a frame that the router accepts
  #hasCalls = false; // the router takes CANCEL and `concurrency`
  #hasBacklog = false; // it takes DISCARD, and limits what waits for each name
  #isDeep = false; // programs that make calls have always had room for a longer backlog
  #heard = 0; // when something came last, or a sign of life was sent instead
  #pings: { number: number; attachment?: Attachment }[] = []; // a PING with an attachment follows its ATTACH
  #lastPing = 0;

  #urgent: Uint8Array[] = []; // frames that go before all envelopes
  #outbox = new Outbox<Message>();
  #writing: Message[] = [];
  #wroteTopics = false; // topics and envelopes take turns
  #messages = new Set<Message>(); // all that aren't done
  #asked = new Map<number, Message>();
  readonly #firstNumber: number;
  #lastNumber: number;
  readonly #discards = new Discards();
  #inbox = new Inbox();
  readonly #progress = new Progress(this.#inbox, this.#messages, () => this.#outbox.unsent());

  constructor(host: Host, settings: Settings) {
    this.#host = host;
    this.#settings = settings;
    this.#session = new Session(settings.session);
    // Programs choose small ids for what they send themselves. The answers to that must not match a request.
    this.#firstNumber = this.#lastNumber = 2 ** 40 + Math.floor(settings.random() * 2 ** 50);
  }

  /** Not reading is the only backpressure that an older router knows. Calls that wait for the router need to read on. */
  get reading(): boolean {
    return this.#hasBacklog || this.#phase !== "up" || this.#inbox.bytes <= INBOX_FULL || this.#asked.size > 0 || this.#outbox.holds ||
      this.#pings.length > 0 || this.#session.isStopping;
  }

  /** False if next() has nothing to return. */
  get hasOutput(): boolean {
    return this.#urgent.length > 0 || this.#outbox.bytes > 0 || !this.#discards.isEmpty || this.topics.hasOutput;
  }

  // What the program does

  /** Connects for the sake of `topics`. Throws JetwayError if the client is closed or refused. */
  connect(now: number): void {
    const refusal = this.#phase === "leaving" || this.#phase === "closed" ? ended() : this.#refusal;
    if (refusal !== undefined) {
      throw unsent(refusal);
    }
    this.#begin(now);
  }

  /** Begins a call. Returns what cancel() takes, or nothing if the call has failed already. */
  call(call: Call, now: number): Message | undefined {
    const refusal = this.#refuses();
    if (refusal !== undefined) {
      call.failed(unsent(refusal));
      return undefined;
    }
    const { destination, fields, kind, timeout } = call;
    const message: Message = {
      destination, fields, call, size: mostBytes(destination, fields), deadline: now + timeout,
      number: kind === "send" ? 0 : ++this.#lastNumber, answers: [], written: false, ordinal: 0,
      callKey: fields.id !== undefined || fields.replyTo !== undefined ? ++this.#lastNumber : undefined,
    };
    this.#isDeep ||= this.#inbox.bytes > 0;
    this.#post(message);
    this.#begin(now);
    return message;
  }

  /** Forgets a call. If it isn't being written yet, it never will be. */
  cancel(message: Message): void {
    if (this.#forget(message)) {
      this.cancelHandler(message);
    }
  }

  /** Tells whoever works on a request. */
  cancelHandler({ destination, number, written }: Message): void {
    if (!written || number === 0 || !this.#hasCalls) {
      return;
    }
    if (this.#session.awaitsRouter) {
      this.#session.keepCancel(frame(CANCEL, { destination, id: number }));
    } else if (this.#phase === "up" || this.#phase === "attaching") {
      this.#urgent.push(frame(CANCEL, { destination, id: number }));
    }
  }

  /** Restarts the clock of the pool's `run_timeout` for a job. */
  renew({ arrived: { envelope: { source }, id } }: Job): void {
    if (this.#hasBacklog && this.#phase === "up" && !this.#session.isStopping && this.#urgent.length < RENEWALS_MAX) {
      this.#urgent.push(frame(RENEW, { source, id }));
    }
  }

  /** The same as cancel(), but its handler goes on. */
  forget(message: Message): void {
    this.#forget(message);
  }

  serves(name: string): boolean {
    return this.#inbox.attachments.has(name);
  }

  serve(service: Service, now: number): void {
    const refusal = this.#shutdown.hasBegun ? ended() : this.#refuses();
    if (refusal !== undefined) {
      service.failed(refusal);
      return;
    }
    const attachment = this.#inbox.add(service, now + service.timeout);
    this.#due(attachment.deadline);
    if (this.#phase === "attaching" || this.#phase === "up") {
      this.#attach(attachment);
    }
    this.#begin(now);
  }

  /** Gives up serve(), if the router doesn't have the name yet. */
  withdraw(service: Service): void {
    const attachment = this.#inbox.attachments.get(service.name);
    if (attachment?.service === service && !attachment.served) {
      this.#inbox.attachments.delete(service.name);
      if (this.address !== "") {
        this.#urgent.push(frame(DETACH, { services: [service.name] }));
      }
    }
  }

  /** A handler has ended. */
  finished(job: Job, answer: Answer, now: number): void {
    if (this.#inbox.jobs.delete(job)) { // else it was answered already, as the client ends
      --job.at.running;
      const unreceived = answer.error !== undefined && isOneWay(job.arrived) ? answer.error : undefined;
      if (unreceived?.code === "bad-data") {
        this.#refuse(job.arrived, { code: unreceived.code, message: unreceived.message }, now, job.at, job.arrivedAt);
      } else {
        this.#answer(job.arrived, answer, now, job.at, job.arrivedAt);
        if (unreceived !== undefined) {
          this.#discards.add({ service: job.at.service.name, code: "failed" });
        }
      }
      this.#handle(job.at, now);
      this.#settle(now);
    }
  }

  /** Gives back all names, lets the handlers finish what is here, and ends the connection. A second call can shorten that. */
  close(timeout: number, now: number): void {
    if (!this.#shutdown.hasBegun) {
      this.#detachAll();
    }
    this.#shutdown.limit(now + timeout);
    this.#settle(now);
  }

  /** The first signal closes the client, the second one gives up its jobs, and the third one ends it at once. */
  signalled(timeout: number, now: number, logDelay = 0): void {
    if (!this.#shutdown.wasSignalled && !this.#shutdown.hasGivenUp) {
      this.#shutdown.wasSignalled = true;
      this.#shutdown.remindsAt = timeout > logDelay ? now + logDelay : now;
      this.close(timeout, now);
    } else if (!this.#shutdown.hasGivenUp && this.#phase !== "leaving") {
      this.close(0, now);
    } else if (this.#phase !== "closed") {
      this.#dropAll();
      this.#host.drop();
      this.#end();
    }
  }

  // What the connection does

  opened(now: number): void {
    const { token, session, backlog, topics } = this.#settings;
    this.#reader = new FrameReader(LONGEST_HELLO);
    this.#urgent.push(frame(HELLO, { protocol: [1], role: "service", services: [], token, calls: true, backlog: backlog && true, topics, session }));
    this.#enter("greeting", now + TO_CONNECT);
  }

  /** The bytes to write now: whole frames. Ask again after written(). */
  next(now: number): Uint8Array | undefined {
    const others = this.#wroteTopics || this.#urgent.length > 0 ? this.#nextOthers(now) : undefined;
    const topics = others === undefined && this.topics.hasOutput ? this.topics.next(now) : undefined;
    this.#wroteTopics = topics !== undefined;
    return others ?? topics ?? this.#nextOthers(now);
  }

  #nextOthers(now: number): Uint8Array | undefined {
    const pieces: Uint8Array[] = [];
    let size = 0;
    const fits = (more: number) => size === 0 || size + more <= MOST_AT_ONCE;
    const take = (bytes: Uint8Array) => {
      size += bytes.length;
      pieces.push(bytes);
    };
    if (!this.#discards.isEmpty && this.#phase === "up" && !this.#session.isStopping) {
      this.#reportDiscards();
    }
    while (this.#urgent[0] !== undefined && fits(this.#urgent[0].length)) {
      take(this.#urgent.shift()!);
    }
    if (this.#phase === "up" && this.#urgent.length === 0 && !this.#session.isStopping) {
      const { isActive, unconfirmed } = this.#session;
      for (const message of this.#outbox.ready()) {
        if (!isAnswer(message) && this.#outbox.held("*")) {
          continue; // the router stops, and takes only answers
        }
        if (!fits(message.size)) {
          break;
        }
        const bytes = this.#pack(message, now);
        if (bytes !== undefined) {
          take(bytes);
          if (isActive && unconfirmed.add(message, bytes.length)) {
            take(unconfirmed.ping());
          }
        }
      }
    }
    return size > 0 ? join(pieces, size) : undefined;
  }

  /** The operating system has all that next() returned. */
  written(now: number): void {
    this.#endSends();
    if (this.#phase === "leaving" && this.#urgent.length === 0) {
      this.#host.finish();
    }
    this.#handleAll(now);
    this.#settle(now);
  }

  received(bytes: Uint8Array, now: number): void {
    this.#heard = now;
    try {
      for (const frame of this.#reader.read(bytes)) {
        this.#take(frame, now);
        if (this.#phase === "waiting") {
          return; // GOODBYE
        }
      }
    } catch (error) {
      if (!(error instanceof JetwayError)) {
        throw error;
      }
      this.#host.drop();
      this.lost(describe(error), now);
    }
    this.#settle(now);
  }

  /** The connection has ended, or there was none. */
  lost(why: string, now: number): void {
    if (this.#phase === "leaving") {
      this.#end();
    }
    if (this.#phase === "closed" || this.#phase === "waiting") {
      return;
    }
    if (this.address !== "" || this.#why !== why) {
      const what = this.address !== "" ? "lost the connection to" : "can't connect to";
      this.#host.warn("connection", `${what} the router at ${this.#settings.where}, and tries again: ${why}`);
    }
    const resent = this.address !== "" ? this.#session.end(now) : [];
    this.address = "";
    this.#why = why;
    this.#refusal = undefined;
    this.#urgent = [];
    this.#pings = [];
    this.#writing = [];
    this.topics.lost(now);
    this.#outbox.resumeAll();
    this.#outbox.prepend(resent.filter((message) => this.#messages.has(message)));
    this.#due(this.#session.graceEnds);
    if (!this.#session.awaitsRouter) {
      this.#failWritten(why);
    }
    const longest = this.#settings.network ? LONGEST_PAUSE_OVER_NETWORK : LONGEST_PAUSE;
    this.#attempts = now - this.#since >= STEADY ? 0 : this.#attempts;
    this.#attempts = this.#session.awaitsRouter ? Math.min(this.#attempts, 1) : this.#attempts;
    const pause = this.#attempts === 0 ? 0 : Math.min(longest, FIRST_PAUSE * 2 ** (this.#attempts - 1));
    this.#since = Infinity;
    this.#attempts = Math.min(this.#attempts + 1, 16);
    this.#enter("waiting", now + pause * (0.8 + 0.4 * this.#settings.random()));
    this.#settle(now);
  }

  /** Does what the time has come for. */
  tick(now: number): void {
    if (now < this.wake) {
      return;
    }
    this.wake = Infinity;
    if (now >= this.#phaseEnds) {
      this.#endPhase(now);
    }
    this.#due(this.#phaseEnds);
    this.#keepAlive(now);
    this.topics.tick(now);
    if (now >= this.#session.graceEnds) {
      this.#session.graceEnds = Infinity;
      this.#failWritten(this.#why);
    }
    this.#due(this.#session.graceEnds);
    for (const message of this.#messages) {
      const renewed = message.call === undefined ? this.#outbox.progressAt(message.destination) + ANSWER_WAITS : -Infinity;
      const deadline = Math.max(message.deadline, renewed);
      if (now >= deadline) {
        this.#expire(message);
      } else {
        this.#due(deadline);
      }
    }
    for (const attachment of this.#inbox.attachments.values()) {
      if (!attachment.served && now >= attachment.deadline) {
        this.withdraw(attachment.service);
        attachment.service.failed(this.#noRouter(attachment.service.timeout));
      } else if (!attachment.served) {
        this.#due(attachment.deadline);
      }
    }
    for (const job of this.#inbox.jobs) {
      if (!job.slow && now >= job.since + LONG_WORK) {
        job.slow = true;
        this.#host.warn("slow", `a handler of ${job.at.service.name} has been running for ${LONG_WORK / 1000} s`);
      } else if (!job.slow) {
        this.#due(job.since + LONG_WORK);
      }
    }
    this.#handleAll(now);
    this.#settle(now);
  }

  // The connection

  #due(time: number): void {
    this.wake = this.#phase === "closed" ? Infinity : Math.min(this.wake, time);
  }

  #enter(phase: Phase, ends = Infinity): void {
    this.#phase = phase;
    this.#phaseEnds = ends;
    this.#due(ends);
  }

  #begin(now: number): void {
    if (this.#phase === "idle") {
      this.#enter("waiting", now);
      this.#endPhase(now);
    }
  }

  #endPhase(now: number): void {
    if (this.#phase === "waiting") {
      this.#enter("opening", now + TO_CONNECT);
      this.#host.open();
    } else {
      this.#host.drop();
      this.lost(`it did not answer within ${TO_CONNECT / 1000} s`, now);
    }
  }

  #end(): void {
    this.address = "";
    this.#enter("closed");
    this.#host.closed();
  }

  // Sends PINGs over a network, which can lose a connection silently.
  #keepAlive(now: number): void {
    if (this.#phase !== "up") {
      return;
    }
    if (!this.reading) {
      if (now >= this.#heard + SIGN_OF_LIFE) {
        // The router takes any frame as a sign of life.
        this.#urgent.push(this.#session.isActive ? this.#progress.report(now, false) : frame(PONG, null));
        this.#heard = now;
      }
      this.#due(this.#heard + SIGN_OF_LIFE);
    } else if (this.#settings.network) {
      if (now >= this.#heard + SILENCE_ENDS) {
        this.#host.drop();
        this.lost(`nothing has come from it for ${SILENCE_ENDS / 1000} s`, now);
      } else if (now >= this.#heard + SILENCE_ASKS) {
        if (this.#pings.length === 0) {
          this.#ping();
        }
        this.#due(this.#heard + SILENCE_ENDS);
      } else {
        this.#due(this.#heard + SILENCE_ASKS);
      }
    }
  }

  #ping(attachment?: Attachment): void {
    this.#pings.push({ number: ++this.#lastPing, ...(attachment && { attachment }) });
    this.#urgent.push(frame(PING, this.#lastPing));
  }

  #take({ kind, flags, hops, body }: Frame, now: number): void {
    if (this.#phase === "leaving" && kind !== RETURN) {
      return;
    }
    if (this.#phase === "greeting" && kind !== HELLO && kind !== GOODBYE) {
      throw new JetwayError("bad-frame", `it began with a frame of kind ${kind}. Is this a Jetway router?`);
    }
    if (kind === PING) {
      this.#urgent.push(frame(PONG, new Packed(body)));
    } else if (kind === ENVELOPE) {
      this.#arrive({ kind, flags, hops, body }, now);
    } else if (kind === TOPIC) {
      this.topics.received(body);
    } else if (kind === WORK && this.#session.isActive) {
      this.#urgent.push(this.#progress.report(now, true));
    } else if (kind === BACKLOG && this.#hasBacklog) {
      this.#isDeep ||= this.#settings.backlog === "deep" || (this.#inbox.bytes > 0 && this.#asked.size > 0);
      this.#urgent.push(frame(BACKLOG, { services: this.#inbox.describe(), deep: this.#isDeep }));
    } else if (kind === ACK && this.#session.isActive && !this.#session.isStopping) {
      this.#routerStops(Number(decode(body)), now);
    } else if (kind === RETURN && this.#session.isActive) {
      this.#returned(decode(body) as ReturnBody, now);
    } else if ([HELLO, PONG, HOLD, RESUME, GOODBYE, CANCEL].includes(kind)) {
      const value = decode(body) as any;
      if (kind === HELLO && this.#phase === "greeting") {
        this.#greeted(value, now);
      } else if (kind === PONG) {
        this.#session.unconfirmed.ponged(value);
        this.#ponged(value);
      } else if (kind === HOLD) {
        this.#outbox.hold(String(value?.destination), Number(value?.allow ?? 0), now);
        this.topics.hold(this.#outbox.held("*") || this.#session.isStopping, now);
      } else if (kind === RESUME) {
        this.#outbox.resume(String(value?.destination), now);
        this.topics.hold(this.#outbox.held("*") || this.#session.isStopping, now);
      } else if (kind === CANCEL) {
        this.#cancelled(value?.source, value?.id, now);
      } else if (kind === GOODBYE) {
        this.#dismissed(new JetwayError(String(value?.code), String(value?.message ?? ""), this.#settings.where), now);
      }
    } // A later version may add others.
  }

  #greeted(hello: any, now: number): void {
    this.address = String(hello?.address);
    this.#hasCalls = hello?.calls === true;
    this.#hasBacklog = hello?.backlog === true;
    this.#longest = Number(hello?.limits?.maxFrame ?? LONGEST_FRAME);
    this.#reader.longest = Math.max(this.#longest, LONGEST_FRAME) + ROOM_FOR_ROUTERS;
    if (this.#why !== "") {
      this.#host.warn("connected", `connected to the router at ${this.#settings.where}`);
    }
    this.#why = "";
    this.#refusal = undefined;
    this.#since = now;
    this.#enter("attaching", now + TO_CONNECT);
    this.#beginSession(hello, now);
    this.topics.connected(hello?.topics === true, this.#longest, now);
    if (!this.#shutdown.hasBegun) {
      this.#inbox.attachments.forEach((attachment) => this.#attach(attachment));
    }
    this.#ready();
    this.#host.connected(this.address);
  }

  // Envelopes wait until the router has the names again, because answers bear them.
  #ready(): void {
    if (this.#phase === "attaching" && this.#pings.length === 0) {
      this.#enter("up");
      this.#session.isRestarting = this.#session.isStopping;
      this.#due(this.#heard + SILENCE_ASKS);
    }
  }

  // Each name has an ATTACH of its own, so that a forbidden one doesn't take the others along.
  #attach(attachment: Attachment): void {
    attachment.refusal = undefined;
    const { concurrency, entry, name } = attachment.service;
    const slots = { name, ...(typeof entry === "object" && entry), concurrency: Math.min(Math.ceil(concurrency), 65_535) };
    this.#urgent.push(frame(ATTACH, { services: [this.#hasCalls && concurrency > 1 ? slots : entry] }));
    this.#ping(attachment);
  }

  #ponged(number: unknown): void {
    if (this.#pings[0]?.number !== number) {
      return;
    }
    const { attachment } = this.#pings.shift()!;
    if (attachment !== undefined && this.#inbox.attachments.get(attachment.service.name) === attachment) {
      this.#attached(attachment);
    }
    this.#ready();
  }

  #attached(attachment: Attachment): void {
    const { refusal, service, served } = attachment;
    attachment.live = refusal === undefined;
    if (served) {
      if (refusal !== undefined) {
        this.#host.refused(refusal);
      }
    } else if (refusal !== undefined) {
      this.#inbox.attachments.delete(service.name);
      service.failed(refusal);
    } else {
      attachment.served = true;
      service.attached();
    }
  }

  #dismissed(error: JetwayError, now: number): void {
    const unwanted = this.#phase === "greeting" && !PASSING.includes(error.code);
    if (unwanted) {
      this.topics.refuse(error);
    }
    this.#host.drop();
    this.lost(describe(error), now);
    if (unwanted) {
      this.#refusal = error;
      this.#failCalls(error);
    }
  }

  // A restart of the router

  #beginSession(hello: any, now: number): void {
    const session = this.#session;
    const isContinued = session.isContinuedBy(hello);
    if (isContinued) {
      const missed = this.#takeUntaken(Number(hello.received ?? Infinity)).map((message) => again(message, session.lostAt));
      missed.forEach((message) => this.#keep(message));
      this.#outbox.prepend(missed);
    } else {
      this.#failWritten("the next router has not continued the session");
      this.#inbox.attachments.forEach((attachment) => (attachment.live = false));
    }
    const cancels = session.begin(hello);
    if (session.isActive && this.#hasConnected) {
      this.#urgent.push(this.#progress.firstReport(now, this.#longest));
    }
    this.#urgent = this.#urgent.concat(isContinued ? cancels : []); // a CANCEL counts only from the request's address
    this.#hasConnected = true;
  }

  // The router has taken so many envelopes, and ignores all frames from now on.
  #routerStops(taken: number, now: number): void {
    const requests = [...this.#asked.values()].filter(({ ordinal }) => ordinal > taken);
    const others = this.#takeUntaken(taken).map((message) => (this.#messages.has(message) ? message : again(message, now)));
    const untaken = [...requests, ...others].sort((a, b) => a.ordinal - b.ordinal);
    untaken.forEach((message) => this.#keep(message));
    this.#session.stop(untaken);
    this.topics.hold(true, now);
    this.#endSends();
    this.#urgent.filter((bytes) => kindOf(bytes) === CANCEL).forEach((bytes) => this.#session.keepCancel(bytes));
  }

  // The answers and one-way envelopes that came after the first `taken` envelopes of the latest connection.
  #takeUntaken(taken: number): Message[] {
    const { unconfirmed } = this.#session;
    if (unconfirmed.forgotten > taken) {
      const text = `up to ${unconfirmed.forgotten - taken} envelopes were lost: the router stopped, and too much was unconfirmed`;
      this.#host.refused(new JetwayError("link-lost", text));
      unconfirmed.forgotten = 0;
    }
    return unconfirmed.takeBeyond(taken);
  }

  #returned(body: ReturnBody, now: number): void {
    const message = body?.id == null ? readReturned(body, this.#inbox, now) : this.#asked.get(body.id as number);
    if (message === undefined) {
      return; // its call has ended
    }
    if (this.#phase === "leaving") {
      this.#discard(message, "the client was closed");
    } else if (this.#session.keepReturned(message)) {
      this.#keep(message);
    } else {
      this.#discard(message, "the router has handed back too much");
    }
  }

  // From now on, the message counts as never written. The caller finds it a place in the outbox.
  #keep(message: Message): void {
    message.written = false;
    this.#asked.delete(message.number);
    this.#messages.add(message);
    this.#due(message.deadline);
  }

  #failWritten(why: string): void {
    for (const message of this.#messages) {
      if (message.written) {
        this.#fail(message, "link-lost", `the connection to the router broke: ${why}. ${message.destination} may have got it`);
      }
    }
  }

  // The end of the client

  #detachAll(): void {
    const attachments = [...this.#inbox.attachments.values()];
    const attaching = new Set(this.#pings.map(({ attachment }) => attachment));
    const names = attachments.filter((one) => one.live || attaching.has(one)).map(({ service }) => service.name);
    if (names.length > 0 && this.address !== "") {
      this.#urgent.push(frame(DETACH, { services: names }));
      this.#ping(); // what the router has sent to these names comes before the PONG
    }
    for (const attachment of attachments) {
      if (!attachment.served) {
        this.#inbox.attachments.delete(attachment.service.name);
        attachment.service.failed(ended());
      }
    }
  }

  // The end of everything that can change what is due.
  #settle(now: number): void {
    const shutdown = this.#shutdown;
    if (!this.reading) {
      this.#due(this.#heard + SIGN_OF_LIFE);
    }
    if (!shutdown.hasBegun || this.#phase === "leaving" || this.#phase === "closed") {
      return;
    }
    const isLate = now >= shutdown.deadline;
    if (isLate && shutdown.hasGivenUp) {
      this.#leave(now);
      return;
    }
    if (isLate) {
      this.#giveUp(now);
    } else if (now >= shutdown.remindsAt) {
      shutdown.remind(this.#progress.jobs(), now).forEach((line) => this.#host.warnAlways(line));
    }
    if ((isLate && this.address === "" && !this.#session.awaitsRouter) || this.#mayLeave(now)) {
      this.#leave(now);
    } else {
      this.#due(shutdown.wake);
    }
  }

  get mayRunHandlers(): boolean {
    const mayGetJobs = this.#inbox.attachments.size > 0 && (!this.#shutdown.hasBegun || this.#pings.length > 0);
    return !this.#shutdown.hasGivenUp && (!this.#inbox.idle || (mayGetJobs && this.#phase !== "leaving"));
  }

  // Requests that no handler waits for don't keep the client. What is on its way out does, until the router has it.
  #mayLeave(now: number): boolean {
    const { graceEnds, isStopping, unconfirmed } = this.#session;
    const shutdown = this.#shutdown;
    if (!this.#inbox.idle || [...this.#messages].some(({ number }) => number === 0)) {
      shutdown.routerDeadline = Infinity;
      return false;
    }
    if (!shutdown.hasGivenUp && !this.mayRunHandlers && this.isNeeded()) {
      shutdown.routerDeadline = Infinity;
      this.#due(now + SIBLING_POLL_INTERVAL);
      return false;
    }
    if (!this.topics.flushToClose(now)) {
      shutdown.routerDeadline = Infinity;
      return false;
    }
    if (this.address !== "" && unconfirmed.needsPing) {
      this.#urgent.push(unconfirmed.ping());
    }
    shutdown.routerDeadline = Math.min(shutdown.routerDeadline, now + (unconfirmed.isEmpty ? TO_DETACH : ANSWER_WAITS));
    const isInDoubt = isStopping || (!unconfirmed.isEmpty && (this.address !== "" || graceEnds < Infinity));
    return now >= shutdown.routerDeadline || (!isInDoubt && this.#pings.length + this.#urgent.length + this.#writing.length === 0);
  }

  // The time to end is up: refuses what no handler has begun, and answers for those that still run.
  #giveUp(now: number): void {
    this.#shutdown.giveUp(this.#progress.unanswered(), now, now + TO_LEAVE).forEach((line) => this.#host.warnAlways(line));
    for (const attachment of this.#inbox.attachments.values()) {
      for (let next = this.#inbox.shift(attachment); next !== undefined; next = this.#inbox.shift(attachment)) {
        this.#refuse(next.arrived, { code: "no-instance", message: `${attachment.service.name} has ended` }, now, attachment, next.since);
      }
    }
    for (const job of this.#inbox.jobs) {
      const message = `${job.at.service.name} ended before this was done`;
      this.#refuse(job.arrived, { code: "failed", message, begun: true, causeCode: "given-up" }, now, job.at, job.arrivedAt);
      cancelJob(job);
    }
    this.#inbox.jobs.clear();
  }

  // Ends the connection without waiting for anything.
  #leave(now: number): void {
    this.#dropAll();
    if (this.address === "") {
      this.#host.drop();
      this.#end();
    } else {
      this.#reportDiscards();
      this.#urgent.push(frame(GOODBYE, { code: "shutdown", message: "the client ends" }));
      this.#enter("leaving", now + TO_LEAVE);
    }
  }

  #dropAll(): void {
    this.#urgent = this.#urgent.concat(this.topics.close(ended()));
    this.#failCalls(ended());
    this.#messages.forEach((message) => this.#discard(message, "the client was closed"));
  }

  // Envelopes to the router

  // Why no call can begin.
  #refuses(): JetwayError | undefined {
    if (this.#phase === "leaving" || this.#phase === "closed") {
      return ended();
    }
    return this.#refusal ?? (this.#outbox.bytes <= MOST_OUTGOING ? undefined : new JetwayError("overloaded",
      `${MOST_OUTGOING / MiB} MiB wait for the router already. Wait for a call to end before you begin the next one`));
  }

  #post(message: Message): void {
    this.#messages.add(message);
    this.#outbox.add(message);
    this.#due(message.deadline);
  }

  // send() ends when its envelope has left, unless that has to be sent again.
  #endSends(): void {
    const written = this.#writing;
    this.#writing = [];
    for (const message of written) {
      if (message.call?.kind === "send" && message.written && this.#forget(message)) {
        message.call.done([]);
      }
    }
  }

  // Gives up an envelope that no call waits for.
  #discard(message: Message, why: string): void {
    this.#forget(message);
    if (isAnswer(message)) {
      this.#host.warn("answer", `an answer to ${message.destination} was dropped: ${why}`);
      const service = message.from?.service.name ?? nameIn(this.address);
      this.#discards.add({ service, source: message.job?.source, answerTo: message.destination, code: "link-lost",
        notify: message.job?.source !== message.destination, // a caller has its timeout
        message: `an answer of \`${service}\` to ${message.destination} was dropped: ${why}` });
    } else {
      this.#host.refused(new JetwayError("link-lost", `an ${nameOf(message)} was dropped: ${why}`));
    }
  }

  #reportDiscards(): void {
    const frames = this.#hasBacklog ? this.#discards.takeFrames() : this.#discards.takeErrors();
    this.#session.unconfirmed.countOthers(this.#hasBacklog ? 0 : frames.length);
    this.#urgent = this.#urgent.concat(frames);
  }

  // Returns false if that was done already.
  #forget(message: Message): boolean {
    this.#outbox.remove(message);
    this.#asked.delete(message.number);
    return this.#messages.delete(message);
  }

  #fail(message: Message, code: string, text: string): void {
    this.#forget(message);
    const error = new JetwayError(code, text);
    message.call?.failed(message.written ? error : notRun(error));
  }

  #failCalls(error: JetwayError): void {
    for (const message of this.#messages) {
      if (message.written) {
        this.#fail(message, "link-lost", `the client was closed before the answer came. ${message.destination} may have got it`);
      } else if (message.call !== undefined) {
        this.#forget(message);
        message.call.failed(unsent(error));
      }
    }
    for (const attachment of this.#inbox.attachments.values()) {
      if (!attachment.served) {
        this.#inbox.attachments.delete(attachment.service.name);
        attachment.service.failed(error);
      }
    }
  }

  // Makes the frame. Returns nothing if the router wouldn't take it.
  #pack(message: Message, now: number): Uint8Array | undefined {
    const { call, number } = message;
    if (call?.kind === "connect") {
      this.#forget(message);
      call.done([]);
      return undefined;
    }
    const bytes = pack(message, this.address, now);
    this.#outbox.remove(message);
    if (bytes.length > this.#longest) {
      this.#tooLarge(message, bytes.length, now);
      return undefined;
    }
    if (call === undefined) {
      this.#messages.delete(message);
    } else {
      message.written = true;
      this.#writing.push(message);
    }
    if (number !== 0) {
      this.#asked.set(number, message);
    }
    return bytes;
  }

  #tooLarge(message: Message, size: number, now: number): void {
    const text = `has ${size} bytes, and the router takes at most ${this.#longest}`;
    if (message.call !== undefined) {
      this.#fail(message, "too-large", `the ${nameOf(message)} ${text}`);
      return;
    }
    if (!isAnswer(message)) {
      this.#discard(message, `it ${text}`);
      return;
    }
    const { inReplyTo } = message.fields;
    const error = { code: "failed", message: `the answer ${text}`, begun: true };
    this.#messages.delete(message);
    this.#host.warn("answer", `${error.message}: ${message.destination} got an error instead`);
    const headers = packTrace(message.trace); // only once: the context itself may be too large
    this.#post(reply(message.destination, { inReplyTo: inReplyTo!, headers, error }, now, message.from, message.job));
  }

  #expire(message: Message): void {
    const { call, destination } = message;
    if (call === undefined) {
      this.#discard(message, `it could not be sent for ${ANSWER_WAITS / 1000} s`);
    } else if (call.kind === "requestAll" && message.written) {
      this.#forget(message);
      call.done(message.answers);
    } else if (message.written) {
      this.#fail(message, "timeout", `no answer from ${destination} within ${call.timeout} ms`);
    } else if (this.#outbox.held(destination)) {
      this.#fail(message, "overloaded", `${destination} is too slow: the router has held everything to it for ${call.timeout} ms`);
    } else {
      this.#forget(message);
      call.failed(unsent(this.#noRouter(call.timeout)));
    }
  }

  #noRouter(timeout: number): JetwayError {
    const why = this.#why === "" ? "it does not answer" : this.#why;
    return new JetwayError("no-router", `no connection to the router at ${this.#settings.where} within ${timeout} ms: ${why}`);
  }

  // Envelopes from the router

  #arrive(frame: Frame, now: number): void {
    let arrived: Arrived;
    try {
      arrived = readEnvelope(frame);
    } catch {
      this.#host.warn("malformed", "dropped an envelope that can't be read");
      this.#discards.add({ service: nameIn(this.address), code: "bad-envelope", message: "it can't be read" });
      return;
    }
    const { envelope } = arrived;
    if (envelope.destination === this.address) {
      this.#arriveHere(arrived, now);
      return;
    }
    const attachment = this.#inbox.find(envelope.destination);
    if (envelope.error !== undefined && envelope.inReplyTo === undefined &&
        envelope.source.startsWith('router@')) {
        this.#host.refused(envelope.error);  // it is about an answer, so no handler can do anything
    } else if (attachment === undefined) {
        this.#refuse(arrived, { code: "no-instance", message: `${envelope.destination} is not served here` }, now);
    } else if (this.#shutdown.hasGivenUp) {
        this.#shutdown.deadline = this.#pings.length > 0 ? now + TO_LEAVE : this.#shutdown.deadline; // the router's queue still arrives
        this.#refuse(arrived, { code: "no-instance", message: `${attachment.service.name} has ended` }, now, attachment);
    } else if (this.#inbox.bytes > INBOX_REFUSES && !this.#hasBacklog) {
        const message = `${INBOX_REFUSES / MiB} MiB wait for ${attachment.service.name} already`;
        this.#refuse(arrived, { code: "overloaded", message }, now, attachment);
    } else {
        this.#inbox.push(attachment, {arrived, size: frame.body.length, since: now});
        this.#handle(attachment, now);
    }
  }

  // An envelope to this connection's own address: an answer, or an error.
  #arriveHere(arrived: Arrived, now: number): void {
    const { envelope: { error, inReplyTo }, refused } = arrived;
    const message = this.#asked.get(inReplyTo as number);
    if (message !== undefined) {
      this.#answered(message, arrived);
    } else if (typeof inReplyTo === "number" && inReplyTo > this.#firstNumber && inReplyTo <= this.#lastNumber) {
      // It is too late: the call has ended.
    } else if (error !== undefined && inReplyTo === undefined && error.code === "forbidden") {
      const attachment = this.#pings[0]?.attachment;
      if (attachment !== undefined && (refused === "" || refused === attachment.service.name)) {
        attachment.refusal = error; // of its ATTACH
        return;
      }
      this.#host.refused(error);
    } else if (error !== undefined) {
      this.#host.refused(error);
    } else if (inReplyTo === undefined) {
      this.#refuse(arrived, { code: "no-instance", message: `${this.address} is no service` }, now);
    } // else it answers something that was sent without waiting
  }

  #answered(message: Message, arrived: Arrived): void {
    const { error } = arrived.envelope;
    if (message.call?.kind === "requestAll") {
      message.answers.push(arrived);
    } else if (this.#forget(message) && error === undefined) {
      message.call?.done([arrived]);
    } else if (error !== undefined) {
      message.call?.failed(error);
    }
  }

  // Envelopes may have waited for room in the outbox.
  #handleAll(now: number): void {
    for (const attachment of this.#inbox.bytes > 0 ? this.#inbox.attachments.values() : []) {
      this.#handle(attachment, now);
    }
  }

  // Begins as many handlers as the service allows.
  #handle(attachment: Attachment, now: number): void {
    const { service } = attachment;
    const expectsRoom = this.#phase === "up" || this.#session.isRestarting;
    while (attachment.running < service.concurrency && (!expectsRoom || this.#outbox.bytes - this.#outbox.heldBytes <= MOST_ANSWERS)) {
      const next = this.#inbox.shift(attachment,
        this.#outbox.bytes > MOST_ANSWERS ? ({ arrived }) => this.#lacksRoomFor(arrived, now) : undefined);
      if (next === undefined) {
        return;
      }
      const deadline = next.arrived.timeout === undefined ? undefined : next.since + next.arrived.timeout;
      if (deadline !== undefined && deadline <= now) {
        this.#refuse(next.arrived, { code: "timeout", message: "it expired before it started" }, now, attachment, next.since);
        continue;
      }
      if (now - next.since >= LONG_WAIT) {
        this.#host.warn("late", `an envelope to ${service.name} waited ${Math.round((now - next.since) / 1000)} s for its handler`);
      }
      const job: Job = { at: attachment, arrived: next.arrived, arrivedAt: next.since, since: now, slow: false, deadline, cancelled: false };
      ++attachment.running;
      this.#inbox.jobs.add(job);
      this.#due(now + LONG_WORK);
      service.handle(job);
    }
  }

  // True if its answer would join those that wait.
  #lacksRoomFor(arrived: Arrived, now: number): boolean {
    const asker = arrived.envelope.replyTo ?? arrived.envelope.source;
    return wantsAnswer(arrived) && (this.#phase !== "up" || (this.#outbox.hasWaitingFor(asker) && !this.#outbox.isStalledCaller(asker, now)));
  }

  #cancelled(source: unknown, id: unknown, now: number): void {
    const isIt = ({ arrived: { envelope } }: { arrived: Arrived }) => envelope.source === source && String(envelope.id) === String(id);
    [...this.#inbox.jobs].filter(isIt).forEach(cancelJob);
    for (const attachment of this.#inbox.attachments.values()) {
      for (const waiting of [...attachment.waiting].filter(isIt)) {
        this.#inbox.remove(attachment, waiting);
        this.#refuse(waiting.arrived, { code: "cancelled", message: "it has not started" }, now, attachment, waiting.since);
      }
    }
  }

  // Every envelope that no handler will finish ends here. Only one that has been in the inbox has `arrivedAt`.
  #refuse(arrived: Arrived, error: NonNullable<Answer["error"]>, now: number, at?: Attachment, arrivedAt?: number): void {
    const { envelope } = arrived;
    const service = at?.service.name ?? nameIn(envelope.destination);
    if (arrived.ticket === undefined) { // a stream tells its caller, and is counted
      this.#discards.add({ service, source: envelope.source, code: error.begun ? "link-lost" : error.code, message: error.message,
        notify: isOneWay(arrived) && envelope.error === undefined });
    }
    if (arrivedAt === undefined && isOneWay(arrived)) {
      this.#host.warn("discarded", `discarded a message from ${envelope.source} to ${service}: ${error.code}: ${error.message}`);
    }
    this.#answer(arrived, { error: { ...error, ...marksOf(arrived, error.code) } }, now, at, arrivedAt);
  }

  // Answers an envelope if it wants an answer. One that has been in the inbox is a job of `from`.
  #answer(arrived: Arrived, answer: Answer, now: number, from?: Attachment, arrivedAt = now): void {
    if (!wantsAnswer(arrived)) {
      return;
    }
    const { envelope: { replyTo, source }, id, trace } = arrived;
    const fields = { inReplyTo: id ?? 0, headers: answer.headers ?? packTrace(trace), data: answer.data, error: answer.error };
    const message = reply(replyTo ?? source, fields, now, from, from && recordOf(from.service.name, arrived, arrivedAt), trace);
    // #handle() bounds the answers of handlers, except those to a stalled caller.
    const most = this.#outbox.isStalledCaller(message.destination, now) ? MOST_ANSWERS : answer.error ? INBOX_REFUSES : Infinity;
    if (this.#outbox.heldBytes > most && this.#outbox.held(message.destination)) {
      this.#discard(message, `${most / MiB} MiB wait already`);
    } else {
      this.#post(message);
    }
  }
}

function nameIn(address: string): string {
  return address.split("@", 1)[0] ?? "";
}

function packTrace(trace: Trace | undefined): Packed | undefined {
  return trace && new Packed(encode(trace));
}

function cancelJob(job: Job): void {
  job.cancelled = true;
  job.onCancel?.();
}

// Each call gets an error of its own, since a map or a stream may mark it as begun.
function unsent({ code, message, at }: JetwayError): JetwayError {
  return notRun(new JetwayError(code, message, at));
}

// Another copy of a refused envelope may have run, unless it is a map's call, which has no item yet. With the cause,
// a pool still runs the job again.
function marksOf({ envelope: { duplicate, headers } }: Arrived, code: string): object {
  if (!duplicate || headers?.[MAP_HEADER] !== undefined) {
    return {};
  }
  return code === "no-instance" ? { begun: true, causeCode: "given-up" } : code === "overloaded" ? { begun: true } : {};
}

function ended(): JetwayError {
  return new JetwayError("closed", "the client was closed");
}
