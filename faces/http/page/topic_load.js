// The use of each name of topics: the statistics of all routers, added up.

/** @import { Mesh } from "./mesh.js" */
/** @import { Machine } from "./machine.js" */

/** Rates are per second. Each message counts once, where it is published. */
export class TopicLoad {
  messages = 0;
  bytes = 0;
  keys = 0;
  subscriptions = 0;
  /** @type {string[]} */
  publishing = [];
  /** @type {string[]} */
  subscribing = [];

  /** @param {Machine} machine @param {string} name */
  add(machine, name) {
    const rowIn = (/** @type {Statistics | undefined} */ all) => all?.topics?.names?.find((row) => row.name === name);
    const latest = rowIn(machine.statistics);
    if (latest === undefined) return this;
    this.messages += machine.rate((all) => rowIn(all)?.messages ?? 0);
    this.bytes += machine.rate((all) => rowIn(all)?.bytes ?? 0);
    this.keys += latest.keys;
    this.subscriptions += latest.subscriptions;
    if (latest.published) this.publishing.push(machine.name);
    if (latest.subscriptions > 0) this.subscribing.push(machine.name);
    return this;
  }
}

/** @param {Mesh} mesh */
export function topicLoadsOf(mesh) {
  /** @type {Map<string, TopicLoad>} */
  const loads = new Map();
  for (const machine of mesh.answering) {
    for (const { name } of machine.statistics?.topics?.names ?? []) {
      loads.set(name, (loads.get(name) ?? new TopicLoad()).add(machine, name));
    }
  }
  return loads;
}

/** The bytes that all machines publish in a second. @param {Mesh} mesh */
export const topicTraffic = (mesh) =>
  mesh.answering.reduce((sum, machine) => sum + machine.rate(({ topics }) => topics?.publishedBytes ?? 0), 0);
