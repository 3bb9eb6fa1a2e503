// The worker pools of all routers, added up. They are read only while a view shows them.

import { ask, Refusal } from "./api.js";
import { byName } from "./format.js";

/** @import { Machine } from "./machine.js" */
/** @import { Mesh } from "./mesh.js" */

/**
 * @typedef {{waiting: number, waitingBytes: number, oldestWaitingMs: number, slots: number, busy: number,
 *   queues: (PoolReport & {machineId: string})[], workers: (WorkerReport & {machineId: string})[]}} Pool
 */

export class Pools {
  /** @type {string | undefined} */
  #service;
  /** @type {Map<string, Answers["pools"]>} */
  #answers = new Map();
  /** The incarnation of each router that is too old for the request. @type {WeakMap<Machine, number>} */
  #tooOld = new WeakMap();

  /** @param {string | undefined} service empty: all pools; undefined: none are wanted */
  follow(service) {
    if (service !== this.#service) [this.#service, this.#answers] = [service, new Map()];
  }

  /**
   * Asks one router. A failure leaves it out of the sums, and is no fault of its machine.
   * @param {Machine} machine @param {string} home @param {number} timeoutMs
   */
  async read(machine, home, timeoutMs) {
    const [service, answers, incarnation = 0] = [this.#service, this.#answers, machine.statistics?.incarnation];
    if (service === undefined || this.#tooOld.get(machine) === incarnation) return;
    // The others are asked only if the home router knows a pool, so that a mesh without pools is spared.
    if (machine.name !== home && !answers.get(home)?.pools.length) return;
    try {
      answers.set(machine.name, await ask("pools", { at: machine.name, ...(service && { service }) }, timeoutMs));
    } catch (error) {
      answers.delete(machine.name);
      // The home router is as new as this page. It refuses only a malformed name.
      const isTooOld = error instanceof Refusal && error.code === "bad-envelope" && machine.name !== home;
      if (isTooOld) this.#tooOld.set(machine, incarnation);
    }
  }

  /** A job waits at its caller's router, so a pool's queue is that of all routers. @param {Mesh} mesh */
  byName(mesh) {
    /** @type {Map<string, Pool>} */
    const pools = new Map();
    for (const { name: machineId } of mesh.answering.sort((a, b) => byName(a.name, b.name))) {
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
      for (const worker of answer?.workers ?? []) pools.get(worker.service)?.workers.push({ ...worker, machineId });
    }
    return pools;
  }

  /** The machines that can be reached, but are missing from the sums. @param {Mesh} mesh */
  missing(mesh) {
    const isCounted = (/** @type {Machine} */ machine) =>
      mesh.stateOf(machine) === "up" && this.#answers.has(machine.name);
    const machines = mesh.sortedMachines.filter((machine) => machine.isReachable && !isCounted(machine));
    const isOld = (/** @type {Machine} */ machine) =>
      this.#tooOld.has(machine) && this.#tooOld.get(machine) === machine.statistics?.incarnation;
    return {
      tooOld: machines.filter(isOld).map(({ name }) => name),
      silent: machines.filter((machine) => !isOld(machine)).map(({ name }) => name),
    };
  }
}

/** @returns {Pool} */
function emptyPool() {
  return { waiting: 0, waitingBytes: 0, oldestWaitingMs: 0, slots: 0, busy: 0, queues: [], workers: [] };
}
