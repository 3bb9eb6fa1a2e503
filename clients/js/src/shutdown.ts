// How far a client has come with its end, and what the log says about the jobs that it waits for or gives up.

import { decode } from "./msgpack.js";
import { byService, type JobRecord } from "./progress.js";

/** For so many ms after a signal, another one is taken for its duplicate. */
export const DEBOUNCE_TIME = 250;
/** The log offers a second signal, so it waits until one would count. */
export const FIRST_REMINDER = DEBOUNCE_TIME + 50;
const REMINDER = 30_000;
const MOST_NAMED = 100; // jobs that are given up

export class Shutdown {
  hasBegun = false;
  wasSignalled = false;
  /** When the jobs are given up. After that: when the connection ends. */
  deadline = Infinity;
  /** What wasn't done in time has been refused. */
  hasGivenUp = false;
  /** When the log says next what the client waits for. */
  remindsAt = Infinity;
  /** Once all is done: when to stop waiting for the router's word that it has everything. */
  routerDeadline = Infinity;

  get wake(): number {
    return Math.min(this.deadline, this.remindsAt, this.routerDeadline);
  }

  /** Begins the shutdown, or shortens it. */
  limit(deadline: number): void {
    this.hasBegun = true;
    this.deadline = this.hasGivenUp ? this.deadline : Math.min(this.deadline, deadline);
  }

  /** The warning that is due at `remindsAt`: one line, or none. */
  remind(jobs: readonly JobRecord[], now: number): string[] {
    this.remindsAt = now + REMINDER;
    const services = byService(jobs, now);
    const counts = services.map(({ name, count }) => `${jobCount(count)} of \`${name}\``).join(" and ");
    const oldest = services.reduce((most, { oldestMs }) => Math.max(most, oldestMs), 0);
    const them = jobs.length === 1 ? "it" : "them";
    return jobs.length === 0 ? [] : [`stopping: waiting for ${counts}, the oldest for ${seconds(oldest)}. A second signal gives ${them} up`];
  }

  /** Their callers are told until `deadline`. Returns the warnings. */
  giveUp(jobs: readonly JobRecord[], now: number, deadline: number): string[] {
    this.hasGivenUp = true;
    this.deadline = deadline;
    this.remindsAt = Infinity;
    const lines = jobs.slice(0, MOST_NAMED).map(({ service, source, id, arrivedAt }) =>
      `gave up a job of \`${service}\` from ${source}${id ? ` (id ${showId(decode(id.bytes))})` : ""} after ${seconds(now - arrivedAt)}`);
    const more = jobs.length - lines.length;
    return more > 0 ? [...lines, `gave up ${more} more job${more === 1 ? "" : "s"}`] : lines;
  }
}

const jobCount = (count: number) => `${count} job${count === 1 ? "" : "s"}`;
const seconds = (ms: number) => `${Math.floor(ms / 1000)} s`;

// The caller chooses the id, so it may be long, or have line breaks.
function showId(id: unknown): string {
  if (id instanceof Uint8Array) {
    return Array.from(id.subarray(0, 32), (byte) => byte.toString(16).padStart(2, "0")).join("");
  }
  return typeof id === "string" ? JSON.stringify(id.slice(0, 64)) : String(id);
}
