// What the failure of a link or a machine would cut off.

import { byName } from "./format.js";

/**
 * @typedef {Map<string, string[]>} Neighbours
 * @typedef {{machines: string[], lostServices: string[]}} Part machines that still reach each other
 */

/** @param {import("./mesh.js").Link[]} links @returns {Neighbours} */
export function neighboursOf(links) {
  /** @type {Neighbours} */
  const neighbours = new Map();
  for (const { a, b } of links) {
    neighbours.set(a.name, [...(neighbours.get(a.name) ?? []), b.name]);
    neighbours.set(b.name, [...(neighbours.get(b.name) ?? []), a.name]);
  }
  return neighbours;
}

/**
 * The hops to every machine that `start` reaches.
 * @param {Neighbours} neighbours @param {string} start @param {string[]} failed a machine, or the two ends of a link
 * @param {string[]} leaves machines that relay nothing
 */
export function hopsFrom(neighbours, start, failed = [], leaves = []) {
  const hops = new Map([[start, 0]]);
  for (const [machine, count] of hops) {
    if (machine !== start && leaves.includes(machine)) continue;
    for (const next of neighbours.get(machine) ?? []) {
      const isCut = failed.includes(next) && (failed.length === 1 || failed.includes(machine));
      if (!isCut && !hops.has(next)) hops.set(next, count + 1);
    }
  }
  return hops;
}

/**
 * The parts that are left, the largest first.
 * @param {Neighbours} neighbours @param {Instance[]} instances @param {string[]} failed
 * @param {string[]} leaves machines that relay nothing; each can be in two parts
 * @returns {Part[]}
 */
export function partsAfter(neighbours, instances, failed, leaves = []) {
  const servicesAt = (/** @type {Map<string, number>} */ machines) =>
    new Set(instances.filter((one) => one.health === "up" && machines.has(one.machineId)).map((one) => one.name));
  const before = hopsFrom(neighbours, failed[0]);
  const offered = [...servicesAt(before)].sort(byName);
  const seen = new Set(failed.length === 1 ? failed : []);
  const parts = [];
  const isLeaf = (/** @type {string} */ name) => Number(leaves.includes(name));
  for (const start of [...before.keys()].sort((a, b) => isLeaf(a) - isLeaf(b) || byName(a, b))) {
    if (seen.has(start)) continue;
    const part = hopsFrom(neighbours, start, failed, leaves);
    const kept = servicesAt(part);
    for (const machine of part.keys()) seen.add(machine);
    parts.push({ machines: [...part.keys()].sort(byName), lostServices: offered.filter((name) => !kept.has(name)) });
  }
  return parts.sort((a, b) => b.machines.length - a.machines.length);
}
