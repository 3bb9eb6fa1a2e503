// The use of each name of topics: the statistics of all routers, added up.

/** @import { Mesh } from "./mesh.js" */
/** @import { Machine } from "./machine.js" */

const KEY_WINDOW_MS = 10_000;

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

/** `*` stands for one part of a topic, and a last `**` for any number. @param {string} filter @param {string} topic */
export function matches(filter, topic) {
  const [wanted, parts] = [filter.split("/"), topic.split("/")];
  const hasRest = wanted.at(-1) === "**";
  const fits = hasRest ? parts.length >= wanted.length - 1 : parts.length === wanted.length;
  return fits && wanted.every((part, i) => part === "*" || part === "**" || part === parts[i]);
}

/** The rates of single keys, from the counts in the answers of the last seconds. */
export class KeyRates {
  /** @type {Map<string, {at: number, messages: number}[]>} */
  #samples = new Map();

  /** @template {Answers["topics"]} Answer @param {Answer} answer */
  note(answer) {
    const at = Date.now();
    for (const [key, samples] of this.#samples)
      if (at - samples[samples.length - 1].at > KEY_WINDOW_MS) this.#samples.delete(key);
    for (const { topic, messages } of answer.keys ?? []) {
      const key = `${answer.machineId} ${topic}`;
      const kept = (this.#samples.get(key) ?? []).filter((one) => at - one.at <= KEY_WINDOW_MS && one.messages <= messages);
      this.#samples.set(key, [...kept, { at, messages }]);
    }
    return answer;
  }

  /** Undefined until two answers have had the key. @param {string} machine @param {string} topic */
  of(machine, topic) {
    const samples = this.#samples.get(`${machine} ${topic}`) ?? [];
    const [first, last] = [samples[0], samples.at(-1)];
    return last !== undefined && last.at - first.at >= 500
      ? (1000 * (last.messages - first.messages)) / (last.at - first.at)
      : undefined;
  }
}
