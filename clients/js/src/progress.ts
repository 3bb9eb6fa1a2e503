// The jobs in progress, and how WORK describes them to the router (docs/protocol.md, "Work in progress").

import { type Arrived, wantsAnswer } from "./envelope.js";
import { frame, WORK } from "./frames.js";
import type { Inbox } from "./inbox.js";
import type { Message } from "./message.js";
import type { Packed } from "./msgpack.js";

const MOST_LISTED = 4096;

/** A job without its data. */
export interface JobRecord {
  readonly service: string;
  readonly source: string;
  readonly replyTo: string | undefined;
  readonly id: Packed | undefined;
  readonly wantsAnswer: boolean;
  readonly arrivedAt: number;
  /** Undefined also for a streamed call, whose timeout is only for its beginning. */
  readonly deadline: number | undefined;
}

export function recordOf(service: string, arrived: Arrived, arrivedAt: number): JobRecord {
  const { envelope: { source, replyTo }, id, ticket, timeout } = arrived;
  const deadline = timeout === undefined || ticket !== undefined ? undefined : arrivedAt + timeout;
  return { service, source, replyTo, id, wantsAnswer: wantsAnswer(arrived), arrivedAt, deadline };
}

/** How many jobs each service has, and how long ago the oldest one arrived. */
export function byService(jobs: readonly JobRecord[], now: number): { name: string; count: number; oldestMs: number }[] {
  const services = new Map<string, { name: string; count: number; oldestMs: number }>();
  for (const { service: name, arrivedAt } of jobs) {
    const row = services.get(name) ?? { name, count: 0, oldestMs: 0 };
    ++row.count;
    row.oldestMs = Math.max(row.oldestMs, Math.floor(now - arrivedAt));
    services.set(name, row);
  }
  return [...services.values()];
}

/** Looks the jobs up when somebody asks, so that a job costs nothing until then. */
export class Progress {
  readonly #inbox: Inbox;
  readonly #unwritten: Iterable<Message>;
  readonly #unsent: () => readonly object[];
  #finished = 0;

  constructor(inbox: Inbox, unwritten: Iterable<Message>, unsent: () => readonly object[] = () => []) {
    this.#unsent = unsent;
    this.#inbox = inbox;
    this.#unwritten = unwritten;
  }

  /** Those whose answer waits, and then the others. */
  jobs(): JobRecord[] {
    return [...[...this.#unwritten].flatMap(({ job }) => job ?? []), ...this.unanswered()];
  }

  /** Those that run, and then those that wait for their handler. */
  unanswered(): JobRecord[] {
    return [
      ...[...this.#inbox.jobs].map(({ at, arrived, arrivedAt }) => recordOf(at.service.name, arrived, arrivedAt)),
      ...[...this.#inbox.attachments.values()].flatMap(({ service, waiting }) =>
        [...waiting].map(({ arrived, since }) => recordOf(service.name, arrived, since))),
    ];
  }

  /** The WORK frame that answers the router's. */
  report(now: number): Uint8Array {
    return frame(WORK, this.#summary(this.jobs(), now, true));
  }

  /** The WORK frame after a reconnect. It lists as many jobs as fit into `longest` bytes. */
  firstReport(now: number, longest: number): Uint8Array {
    const all = this.jobs();
    const summary = this.#summary(all, now, false);
    const jobs = all.filter((job) => job.wantsAnswer).slice(0, MOST_LISTED).map(({ service, source, replyTo, id, deadline, arrivedAt }) => ({
      service, source, replyTo, id: id ?? 0,
      timeoutMs: deadline === undefined ? undefined : Math.max(1, Math.ceil(deadline - now)),
      ageMs: Math.floor(now - arrivedAt),
    }));
    for (;; jobs.length = Math.floor(jobs.length * 0.75)) {
      const bytes = frame(WORK, { ...summary, jobs });
      if (bytes.length <= longest || jobs.length === 0) {
        return bytes;
      }
    }
  }

  #summary(jobs: readonly JobRecord[], now: number, asked: boolean): object {
    // A job is in progress again if its answer has to be sent again. The router must not see the count fall.
    this.#finished = Math.max(this.#finished, this.#inbox.arrivals - jobs.length);
    const unsent = this.#unsent();
    return { services: byService(jobs, now), finished: this.#finished, asked, ...(unsent.length > 0 && { unsent }) };
  }
}
