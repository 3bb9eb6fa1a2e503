// Ephemeral members whose names have the same pattern appear as one machine, so that a fleet stays readable.

import { Mesh } from "./mesh.js";

/** @import { Link } from "./mesh.js" */
/** @import { Marks } from "./drawing.js" */

/** @param {Mesh} mesh @param {string} name */
export const groupOf = (mesh, name) => mesh.machines.get(name)?.pattern || name;

/** A copy of the mesh with groups in place of their members. @param {Mesh} mesh */
export function groupedMesh(mesh) {
  const grouped = new Mesh();
  grouped.home = groupOf(mesh, mesh.home);
  grouped.problem = mesh.problem;
  grouped.instances = mesh.instances.map((one) => ({ ...one, machineId: groupOf(mesh, one.machineId) }));
  for (const machine of mesh.sortedMachines) {
    if (machine.pattern === "") {
      grouped.machines.set(machine.name, machine);
      continue;
    }
    const group = grouped.machine(machine.pattern);
    group.members.push(machine);
    group.roles = [...new Set([...group.roles, ...machine.roles])].sort();
    group.isReachable = true;
    group.heardAt = Date.now();
  }
  return grouped;
}

/** The link of a group is up if that of any member is. @param {Mesh} grouped @param {Link[]} links */
export function groupedLinks(grouped, links) {
  /** @type {Map<string, Link>} */
  const merged = new Map();
  for (const link of links) {
    const [a, b] = [link.a, link.b].map(({ name, pattern }) => grouped.machine(pattern || name));
    const key = [a.name, b.name].sort().join(" ");
    const known = merged.get(key);
    const bytesPerSecond = link.bytesPerSecond + (known?.bytesPerSecond ?? 0);
    merged.set(key, { ...(known?.state === "up" ? known : link), a, b, bytesPerSecond });
  }
  return [...merged.values()];
}

/** @param {Mesh} mesh @param {Marks} marks @returns {Marks} */
export function groupedMarks(mesh, { selected = [], link = [], cutOff = [], legs = [], notes = [] }) {
  const groups = (/** @type {string[]} */ names) => names.map((name) => groupOf(mesh, name));
  return {
    selected: groups(selected),
    link: groups(link),
    cutOff: groups(cutOff),
    legs: legs.map(groups),
    notes: notes.map(([name, line]) => [groupOf(mesh, name), line]),
  };
}

/**
 * Merges the rows of a group's members that are alike. A merged row has the pattern as its machine.
 * @template {{machineId: string}} Row
 * @param {Mesh} mesh @param {Row[]} rows @param {(row: Row) => string} kindOf
 * @returns {(Row & {alike: Row[]})[]}
 */
export function groupedRows(mesh, rows, kindOf) {
  /** @type {Map<string | Row, Row[]>} */
  const groups = new Map();
  for (const row of rows) {
    const pattern = mesh.machines.get(row.machineId)?.pattern;
    const key = pattern ? `${pattern} ${kindOf(row)}` : row;
    const alike = groups.get(key) ?? [];
    alike.push(row);
    groups.set(key, alike);
  }
  return [...groups.values()].map((alike) => {
    const [first] = alike;
    return { ...first, machineId: alike.length > 1 ? groupOf(mesh, first.machineId) : first.machineId, alike };
  });
}
