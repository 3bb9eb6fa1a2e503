// The events of all routers in one list. They are read only while a view shows them.

import { ask } from "./api.js";

/** @import { Machine } from "./machine.js" */

const EVENTS_MAX = 300;

export class EventLog {
  /** The newest first. @type {(RouterEvent & {machine: string, at: number})[]} */
  entries = [];
  #level = "";
  #only = "";
  /** The last number that was read, by machine and incarnation. @type {Map<string, number>} */
  #read = new Map();

  /** @param {string} level the lowest one; empty: none are wanted @param {string} only a machine; empty: all */
  follow(level, only) {
    if (level === this.#level && only === this.#only) return;
    [this.#level, this.#only, this.entries, this.#read] = [level, only, [], new Map()];
  }

  /** @param {Machine} machine @param {boolean} isHome */
  async read({ name, statistics }, isHome) {
    if (this.#level === "" || statistics === undefined || (this.#only !== "" && this.#only !== name)) return;
    const [read, key] = [this.#read, `${name} ${statistics.incarnation}`];
    const after = read.get(key) ?? 0;
    if (statistics.events <= after) return;
    const limit = Math.min(statistics.events - after + 20, this.#only === "" ? 50 : EVENTS_MAX);
    const { events } = await ask("events", { at: name, level: this.#level, limit: String(limit) });
    if (read !== this.#read) return;
    read.set(key, Math.max(statistics.events, ...events.map((event) => event.number)));
    const now = Date.now();
    const added = events
      .filter((event) => event.number > after)
      // Every router reports each change of a route or a service, with its `cause`. Once is enough.
      .filter((event) => isHome || this.#only !== "" || event.fields.cause === undefined)
      .map((event) => ({ ...event, machine: name, at: now - event.ageMs }));
    this.entries = [...added.reverse(), ...this.entries].sort((a, b) => b.at - a.at).slice(0, EVENTS_MAX);
  }
}
