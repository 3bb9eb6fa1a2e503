import { Backlog, type MustWait, type Waiting } from "./backlog.js";
import type { Arrived } from "./envelope.js";
import type { JetwayError } from "./error.js";
import { type Link, LinkedSet } from "./linked_set.js";

/** A name that the program serves. */
export interface Service {
  readonly name: string;
  readonly capabilities: readonly string[];
  /** How ATTACH describes it. */
  readonly entry: unknown;
  /** So many handlers run at once. */
  readonly concurrency: number;
  /** How long to wait until the router has the name. */
  readonly timeout: number;
  /** The router has the name. */
  attached(): void;
  /** The router doesn't get the name, or refuses it. */
  failed(error: JetwayError): void;
  /** Run the handler soon, and then say finished(). */
  handle(job: Job): void;
}

/** An envelope that a handler works on. */
export interface Job {
  readonly at: Attachment;
  readonly arrived: Arrived;
  readonly arrivedAt: number;
  /** When its handler began. */
  readonly since: number;
  /** It has run for so long that the log says so. */
  slow: boolean;
  /** When its caller stops waiting. */
  deadline: number | undefined;
  cancelled: boolean;
  /** Called when it is cancelled. It must not call the protocol at once. */
  onCancel: (() => void) | undefined;
  inInbox: Link<Job> | undefined;
}

/** What is known of one service. */
export interface Attachment {
  readonly service: Service;
  readonly deadline: number;
  /** serve() has ended well. The name is attached again on every new connection. */
  served: boolean;
  /** The latest connection has or had the name, so that answers can bear it. */
  live: boolean;
  /** Why the router refused it last. */
  refusal: JetwayError | undefined;
  readonly waiting: Backlog;
  running: number;
  /** The jobs that have ended since the last BACKLOG, and their milliseconds. */
  timed: number;
  queueTime: number;
  handlerTime: number;
}

/** The services of a program, and the envelopes that wait for their handlers. */
export class Inbox {
  readonly attachments = new Map<string, Attachment>();
  readonly jobs = new LinkedSet<Job, "inInbox">("inInbox");
  /** The bytes that wait for handlers. */
  bytes = 0;
  /** How many envelopes have ever come in. */
  arrivals = 0;

  add(service: Service, deadline: number): Attachment {
    const attachment: Attachment = {
      service, deadline, served: false, live: false, refusal: undefined, waiting: new Backlog(), running: 0,
      timed: 0, queueTime: 0, handlerTime: 0,
    };
    this.attachments.set(service.name, attachment);
    return attachment;
  }

  /** True if there is nothing to do. */
  get idle(): boolean {
    return this.jobs.size === 0 && this.bytes === 0;
  }

  /** `services` and `times` of BACKLOG. The times begin anew. */
  describe(now: number): { services: object[]; times: object[] } {
    const [services, times]: [object[], object[]] = [[], []];
    const whole = (value: number) => Math.max(0, Math.round(value));
    for (const [name, one] of this.attachments) {
      const [oldest] = one.waiting;
      const count = one.waiting.size + one.running;
      if (count > 0) {
        services.push({ name, count, bytes: one.waiting.bytes, oldestMs: whole(now - (oldest?.since ?? now)) });
      }
      if (one.timed > 0) {
        times.push({ name, count: one.timed, queueUs: whole(1000 * one.queueTime), handlerUs: whole(1000 * one.handlerTime) });
        one.timed = one.queueTime = one.handlerTime = 0;
      }
    }
    return { services, times };
  }

  /** The service that an envelope is for. */
  find(destination: string): Attachment | undefined {
    const named = this.attachments.get(destination);
    if (named !== undefined) {
      return named;
    }
    const [name = ""] = destination.split("@", 1);
    const all = [...(name.startsWith("?") || !this.attachments.has(name) ? this.attachments.values() : [])];
    // A rule of the mesh can bring an envelope to another service than its sender wrote.
    return this.attachments.get(name) ?? all.find(({ service }) => service.capabilities.includes(name.slice(1))) ??
      (all.length === 1 ? all[0] : undefined);
  }

  push(attachment: Attachment, waiting: Waiting): void {
    attachment.waiting.add(waiting);
    this.bytes += waiting.size;
    ++this.arrivals;
  }

  /** Takes the oldest envelope out, if there is one. */
  shift(attachment: Attachment, mustWait?: MustWait): Waiting | undefined {
    const first = attachment.waiting.shift(mustWait);
    this.bytes -= first?.size ?? 0;
    return first;
  }

  remove(attachment: Attachment, waiting: Waiting): void {
    attachment.waiting.delete(waiting);
    this.bytes -= waiting.size;
  }
}
