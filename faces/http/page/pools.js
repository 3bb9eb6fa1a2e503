// The worker pools of all routers, added up. They are read only while a view shows them.

import { ask, Refusal } from "./api.js";
import { byName } from "./format.js";

/** @import { Machine } from "./machine.js" */
/** @import { Mesh } from "./mesh.js" */

/**
 * @typedef {{waiting: number, waitingBytes: number, oldestWaitingMs: number, slots: number, busy: number,
 *   queues: (PoolReport & {machineId: string})[], workers: Worker[], rate: number}} Pool
 * @typedef {WorkerReport & {machineId: string, host: string}} Worker
 * @typedef {{at: number, waiting: number, rate: number}} Sample
 */

const HISTORY_MS = 300_000;
const RATE_MS = 15_000;

export class Pools {
  isFollowed = true;
  /** @type {Map<string, Sample[]>} */
  history = new Map();
  #sampledAt = 0;
  /** The recent answers of each router. @type {WeakMap<Machine, {at: number, workers: WorkerReport[]}[]>} */
  #recent = new WeakMap();
  /** @type {Map<string, Answers["pools"]>} */
  #answers = new Map();

  /** Adds to the history, once a second. @param {Mesh} mesh */
  sample(mesh) {
    const at = Date.now();
    if (!this.isFollowed) this.#answers = new Map();
    if (!this.isFollowed || at < this.#sampledAt + 1000) return;
    this.#sampledAt = at;
    for (const name of this.#answers.keys()) if (!mesh.machines.has(name)) this.#answers.delete(name);
    for (const [name, { waiting, rate }] of this.byName(mesh)) {
      const kept = (this.history.get(name) ?? []).filter((one) => one.at > at - HISTORY_MS);
      this.history.set(name, [...kept, { at, waiting, rate }]);
    }
  }

  /** @param {Machine} machine */
  hasQueue(machine) {
    return this.#answers.get(machine.name)?.pools.some(({ waiting }) => waiting > 0) ?? false;
  }

  /** Jobs per second. @param {Machine} machine @param {WorkerReport} worker */
  #rateOf(machine, { service, terminal, finished = 0, failed = 0 }) {
    const recent = this.#recent.get(machine) ?? [];
    if (recent.length < 2) return 0;
    const before = recent[0].workers.find((one) => one.service === service && one.terminal === terminal);
    const time = Math.max(1000, recent[recent.length - 1].at - recent[0].at);
    return (1000 * Math.max(0, finished + failed - (before?.finished ?? 0) - (before?.failed ?? 0))) / time;
  }

  /**
   * Asks one router. A failure leaves it out of the sums, and is no fault of its machine.
   * @param {Machine} machine @param {string} home @param {number} timeoutMs
   */
  async read(machine, home, timeoutMs) {
    const answers = this.#answers;
    if (!this.isFollowed) return;
    // The others are asked only if the home router knows a pool, so that a mesh without pools is spared.
    if (machine.name !== home && !answers.get(home)?.pools.length) return;
    try {
      const answer = await ask("pools", { at: machine.name }, timeoutMs);
      answers.set(machine.name, answer);
      const recent = [...(this.#recent.get(machine) ?? []), { at: Date.now(), workers: answer.workers }];
      while (recent.length > 2 && recent[1].at < Date.now() - RATE_MS) recent.shift();
      this.#recent.set(machine, recent);
    } catch (error) {
      if (error instanceof Refusal) answers.delete(machine.name);
    }
  }

  /** A job waits at its caller's router, so a pool's queue is that of all routers. @param {Mesh} mesh */
  byName(mesh) {
    /** @type {Map<string, Pool>} */
    const pools = new Map();
    for (const machine of mesh.answering.sort((a, b) => byName(a.name, b.name))) {
      const machineId = machine.name;
      const answer = this.#answers.get(machineId);
      for (const row of answer?.pools ?? []) {
        const pool = pools.get(row.name) ?? emptyPool();
        pools.set(row.name, pool);
        pool.waiting += row.waiting;
        pool.waitingBytes += row.waitingBytes;
        pool.oldestWaitingMs = Math.max(pool.oldestWaitingMs, row.oldestWaitingMs);
        pool.slots += row.slots;
        pool.busy += row.busy;
        if (row.waiting > 0) pool.queues.push({ ...row, machineId });
      }
      for (const worker of answer?.workers ?? []) {
        const pool = pools.get(worker.service) ?? emptyPool();
        pool.workers.push({ ...worker, machineId, host: answer?.agent?.host ?? "" });
        pool.rate += this.#rateOf(machine, worker);
      }
    }
    return pools;
  }

  /** The machines that can be reached, but are missing from the sums. @param {Mesh} mesh */
  missing(mesh) {
    const isCounted = (/** @type {Machine} */ machine) => mesh.stateOf(machine) === "up" && this.#answers.has(machine.name);
    return mesh.sortedMachines.filter((machine) => machine.isReachable && !isCounted(machine)).map(({ name }) => name);
  }
}

/** @returns {Pool} */
function emptyPool() {
  return { waiting: 0, waitingBytes: 0, oldestWaitingMs: 0, slots: 0, busy: 0, queues: [], workers: [], rate: 0 };
}
