// The mesh as the page knows it. A router knows only its own links, so the picture is put together from all routers.

import { byName } from "./format.js";
import { Machine } from "./machine.js";

const FORGET_MS = 600_000; // a machine that nobody lists any more
const STATISTICS_PER_SECOND = 30; // from all permanent machines together, and as many from the ephemeral ones
const LOST_INSTANCE = {
  instance: 0,
  health: "down",
  reason: "its machine is missing",
  version: "",
  address: "",
  reachable: false,
  onlyPolicy: false,
};

/**
 * @typedef {"up" | "suspect" | "down" | "stale"} State
 * @typedef {{a: Machine, b: Machine, state: State, heardAt: number, bytesPerSecond: number, roundTrip?: number}} Link
 */

export class Mesh {
  /** The machine whose router serves the page. */
  home = "";
  /** Why that router doesn't answer; empty if it does. */
  problem = "";
  /** @type {Map<string, Machine>} */
  machines = new Map();
  /** @type {Instance[]} */
  #announced = [];
  /** @type {Answers["graph"]["missing"]} */
  #missing = [];
  /** @type {Instance[]} Those that routers announce, and those that went with a missing machine. */
  instances = [];

  #ephemeralCount = 0;

  /** The time between two questions to its router. @param {Machine} machine */
  intervalMsOf(machine) {
    const count = machine.pattern === "" ? this.machines.size - this.#ephemeralCount : this.#ephemeralCount;
    return Math.max(700, (1000 * count) / STATISTICS_PER_SECOND);
  }

  /** @param {string} name */
  machine(name) {
    const machine = this.machines.get(name) ?? new Machine(name);
    this.machines.set(name, machine);
    return machine;
  }

  get sortedMachines() {
    return [...this.machines.values()].sort((a, b) => byName(a.name, b.name));
  }

  /** @param {Answers["graph"]} graph @param {number} now */
  setGraph(graph, now) {
    const reachable = new Set(graph.machines.filter((row) => row.reachable && !row.silent).map((row) => row.machineId));
    for (const name of [
      ...graph.machines.map((row) => row.machineId),
      ...graph.cutOff.flatMap((row) => row.machines),
      ...graph.missing.map((row) => row.machineId),
    ]) {
      this.machine(name).listedAt = now;
    }
    for (const { machineId, roles = [], pattern = "" } of graph.machines) {
      Object.assign(this.machine(machineId), { roles, pattern });
    }
    for (const { machineId, roles } of graph.missing) this.machine(machineId).roles = roles ?? this.machine(machineId).roles;
    for (const machine of this.machines.values()) {
      machine.isReachable = reachable.has(machine.name);
      const hasLeft = machine.pattern !== "" && !machine.isReachable;
      if (hasLeft || now - machine.listedAt > FORGET_MS) this.machines.delete(machine.name);
    }
    for (const name of graph.revoked) this.machines.delete(name);
    this.#ephemeralCount = [...this.machines.values()].filter(({ pattern }) => pattern !== "").length;
    this.#missing = graph.missing;
    this.setInstances(this.#announced);
  }

  /** @param {Instance[]} announced */
  setInstances(announced) {
    this.#announced = announced;
    const lost = this.#missing.flatMap(({ machineId, services }) =>
      services.map((name) => ({ ...LOST_INSTANCE, name, machineId })),
    );
    const missing = new Set(this.#missing.map(({ machineId }) => machineId));
    this.instances = [...announced.filter(({ machineId }) => !missing.has(machineId)), ...lost];
  }

  /** While the page is disconnected, this is the last known state. @param {Machine} machine @returns {State} */
  stateOf(machine) {
    if (!machine.isReachable) return "down";
    // In a large farm, the page can fall behind with its questions. That is no fault of a machine.
    if (machine.heardAt > 0 && machine.failures < 2) return "up";
    const now = this.machines.get(this.home)?.heardAt ?? Date.now();
    return now - machine.heardAt < 1.5 * this.intervalMsOf(machine) + 2500 ? "up" : "stale";
  }

  /** What the graph and the badges show. @param {Machine} machine @returns {State} */
  shownState(machine) {
    return this.problem === "" ? this.stateOf(machine) : "stale";
  }

  /** Machines whose statistics are fresh. */
  get answering() {
    return [...this.machines.values()].filter((machine) => this.stateOf(machine) === "up");
  }

  /** The names of the others. */
  get silent() {
    return this.sortedMachines.filter((machine) => this.stateOf(machine) !== "up").map(({ name }) => name);
  }

  /** @returns {Link[]} */
  links() {
    /** @type {Map<string, Link | undefined>} */
    const links = new Map();
    for (const machine of this.sortedMachines) {
      for (const { machineId } of machine.statistics?.links ?? []) {
        const peer = this.machines.get(machineId);
        const key = [machine.name, machineId].sort(byName).join(" ");
        if (peer !== undefined && !links.has(key)) links.set(key, this.link(machine, peer));
      }
    }
    return [...links.values()].flatMap((link) => link ?? []);
  }

  /**
   * The end that has answered last knows best. An end that doesn't dial lists a link only while it is there.
   * @param {Machine} one @param {Machine} other @returns {Link | undefined}
   */
  link(one, other) {
    const [a, b] = byName(one.name, other.name) <= 0 ? [one, other] : [other, one];
    if (a.linkTo(b.name) === undefined && b.linkTo(a.name) === undefined) return undefined;
    const ephemeral = [a, b].filter(({ pattern }) => pattern !== ""); // only this end lists the link
    const ends = ephemeral.length > 0 ? ephemeral : [a, b];
    const fresh = ends.filter((end) => this.stateOf(end) === "up").sort((x, y) => y.heardAt - x.heardAt);
    const heardAt = Math.max(a.heardAt, b.heardAt);
    if (fresh.length === 0) return { a, b, state: "stale", heardAt, bytesPerSecond: 0 };
    const peerOf = (/** @type {Machine} */ end) => (end === a ? b : a).name;
    const [end] = fresh;
    const report = end.linkTo(peerOf(end));
    if (report === undefined || report.state === "down") return { a, b, state: "down", heardAt, bytesPerSecond: 0 };
    const isSound = fresh.every((each) => (each.linkTo(peerOf(each))?.state ?? "up") === "up");
    return {
      a,
      b,
      state: isSound ? "up" : "suspect",
      heardAt,
      bytesPerSecond: end.linkRate(peerOf(end), "bytesIn") + end.linkRate(peerOf(end), "bytesOut"),
      roundTrip: report.roundTripMicroseconds?.smoothed,
    };
  }
}
