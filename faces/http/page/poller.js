// Keeps a Mesh up to date. The home router has a loop of its own, so that silent machines don't delay it.

import { ask } from "./api.js";

/** @import { Mesh } from "./mesh.js" */
/** @import { Machine } from "./machine.js" */
/** @import { EventLog } from "./event_log.js" */
/** @import { Pools } from "./pools.js" */

const HOME_INTERVAL_MS = 700;
const AT_ONCE = 4; // a browser has 6 connections to a server
const TIMEOUT_MS = { least: 1000, most: 6000 };

/** @param {number} milliseconds */
const pause = (milliseconds) => new Promise((resolve) => setTimeout(resolve, milliseconds));

export class Poller {
  /** @type {WeakMap<Machine, {due: number, timeoutMs: number}>} */
  #schedule = new WeakMap();
  /** @type {Map<string, string>} */
  #routes = new Map();
  /** @type {Set<Machine>} */
  #busy = new Set();
  #graphDue = 0;
  #servicesDue = 0;

  /** @param {Mesh} mesh @param {EventLog} events @param {Pools} pools @param {() => void} onChange */
  constructor(mesh, events, pools, onChange) {
    this.mesh = mesh;
    this.events = events;
    this.pools = pools;
    this.onChange = onChange;
  }

  async run() {
    setInterval(() => this.#askDue(), 100);
    for (;;) {
      if (!document.hidden) {
        try {
          await this.#askHome();
          this.mesh.problem = "";
        } catch (error) {
          this.mesh.problem = /** @type {Error} */ (error).message;
          this.#graphDue = this.#servicesDue = 0;
        }
        this.onChange();
      }
      await pause(HOME_INTERVAL_MS);
    }
  }

  async #askHome() {
    const statistics = await ask("statistics", {}, this.mesh.problem === "" ? 3000 : TIMEOUT_MS.most);
    // A router that stops closes its links first, which says nothing about the other machines.
    if (statistics.state === "ending") throw new Error("the router stops");
    this.mesh.home = statistics.machineId;
    const home = this.mesh.machine(statistics.machineId);
    this.#add(home, statistics);
    if (Date.now() >= this.#graphDue) {
      const graph = await ask("graph");
      this.#graphDue = Date.now() + graph.pauseMs;
      this.mesh.setGraph(graph, Date.now());
      this.#hurryAfter(graph.ways);
    }
    if (Date.now() >= this.#servicesDue) {
      const { services, pauseMs } = await ask("services");
      this.#servicesDue = Date.now() + Math.max(1000, pauseMs);
      this.mesh.setInstances(services.filter((instance) => !instance.onlyPolicy));
    }
    await this.events.read(home, true);
    await this.pools.read(home, this.mesh.home, 3000);
  }

  /** @param {Machine} machine */
  #planOf(machine) {
    const plan = this.#schedule.get(machine) ?? { due: Date.now(), timeoutMs: 2 * TIMEOUT_MS.least };
    this.#schedule.set(machine, plan);
    return plan;
  }

  /** @param {string} name */
  #hurry(name) {
    const machine = this.mesh.machines.get(name);
    if (machine !== undefined) this.#planOf(machine).due = 0;
  }

  /** Where a route has changed, a link has too. @param {Answers["graph"]["ways"]} ways */
  #hurryAfter(ways) {
    const routes = new Map(ways.map((way) => [way.machineId, `${way.neighbour} ${way.cost}`]));
    for (const [name, before] of this.#routes) {
      if (routes.get(name) === before) continue;
      this.#hurry(name);
      for (const link of routes.has(name) ? [] : (this.mesh.machines.get(name)?.statistics?.links ?? [])) {
        this.#hurry(link.machineId);
      }
    }
    this.#routes = routes;
  }

  /** @param {Machine} machine @param {Statistics} statistics */
  #add(machine, statistics) {
    for (const before of machine.statistics?.links ?? []) {
      const link = statistics.links.find(({ machineId }) => machineId === before.machineId);
      if (link?.state !== before.state) this.#hurry(before.machineId);
    }
    machine.add(statistics, Date.now());
  }

  #askDue() {
    if (document.hidden || this.mesh.problem !== "" || this.#busy.size >= AT_ONCE) return;
    const due = [...this.mesh.machines.values()]
      .filter((machine) => machine.isReachable && machine.name !== this.mesh.home)
      .filter((machine) => !this.#busy.has(machine) && this.#planOf(machine).due <= Date.now())
      .sort((a, b) => this.#planOf(a).due - this.#planOf(b).due);
    // Half of the connections prefer the machines that would otherwise wait behind hundreds of workers.
    const isPreferred = (/** @type {Machine} */ machine) => machine.pattern === "" || this.pools.hasQueue(machine);
    const room = Math.max(0, AT_ONCE / 2 - [...this.#busy].filter(isPreferred).length);
    const order = new Set([...due.filter(isPreferred).slice(0, room), ...due]);
    for (const machine of [...order].slice(0, AT_ONCE - this.#busy.size)) this.#askOther(machine);
  }

  /** @param {Machine} machine */
  async #askOther(machine) {
    const plan = this.#planOf(machine);
    const began = Date.now();
    // The first interval is random, so that the questions to many machines don't come in bursts.
    plan.due = began + this.mesh.intervalMsOf(machine) * (machine.heardAt === 0 ? Math.random() : 1);
    this.#busy.add(machine);
    try {
      const statistics = await ask("statistics", { at: machine.name }, plan.timeoutMs);
      const tookMs = Date.now() - began;
      plan.timeoutMs = Math.min(TIMEOUT_MS.most, Math.max(TIMEOUT_MS.least, 4 * tookMs));
      // This spares a slow link.
      plan.due = Math.max(plan.due, began + Math.min(this.mesh.intervalMsOf(machine) + 2000, 3 * tookMs));
      this.#add(machine, statistics);
      await this.events.read(machine, false);
      await this.pools.read(machine, this.mesh.home, TIMEOUT_MS.most);
    } catch {
      machine.failures++;
      plan.timeoutMs = Math.min(TIMEOUT_MS.most, 2 * plan.timeoutMs);
      plan.due = Date.now() + this.mesh.intervalMsOf(machine);
    }
    this.#busy.delete(machine);
    this.onChange();
    this.#askDue();
  }
}
