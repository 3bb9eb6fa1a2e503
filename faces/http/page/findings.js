// The findings of `doctor`. The page has no list of problems of its own.

import { ask } from "./api.js";
import { h } from "./dom.js";
import * as format from "./format.js";
import { groupedRows } from "./groups.js";
import { loadsOf } from "./service_load.js";
import * as ui from "./widgets.js";

/** @import { Context } from "./widgets.js" */

/**
 * The doctor asks every router six questions, so it runs less often in a large mesh. It runs early when
 * the page sees a change.
 * @param {Context} context
 */
export function diagnosis({ mesh, links, live }) {
  const seen = [
    mesh.sortedMachines.map((machine) => mesh.stateOf(machine)),
    links.map(({ state }) => state),
    mesh.instances.map(({ health }) => health),
    [...loadsOf(mesh).values()].map((load) => [load.oldestWaitingMs >= 1000, load.errors > 0]),
  ];
  const intervalMs = Math.max(5000, 500 * mesh.machines.size);
  return live.get("doctor", intervalMs, () => ask("doctor", {}, 60_000), JSON.stringify(seen));
}

/** One entry for each finding, also if several machines have it. @param {Context} context @param {Finding[]} findings */
export function findingsList({ mesh }, findings) {
  /** @type {Map<string, Finding[]>} */
  const kinds = new Map();
  for (const one of findings)
    kinds.set(`${one.severity} ${one.kind}`, [...(kinds.get(`${one.severity} ${one.kind}`) ?? []), one]);
  const entry = (/** @type {Finding[]} */ alike) => {
    const rows = new Map(groupedRows(mesh, alike, () => "").map((row) => [row.machineId, ui.groupLink(row)]));
    const [{ severity, what, look }] = alike;
    return h(
      "li",
      {},
      h(
        "div",
        {},
        ui.badge(severity),
        " ",
        ui.list([...rows.keys()], (name) => rows.get(name)),
      ),
      h("div", { class: "prose" }, what),
      h("div", { class: "reason" }, h("code", {}, look)),
    );
  };
  return h("ul", { class: "problems" }, [...kinds.values()].slice(0, ui.ROWS_MAX).map(entry));
}

/** @param {Answers["doctor"]} answer @param {number} at */
export function askedText({ machines }, at) {
  const answered = machines.filter(({ reachable }) => reachable).length;
  const who = answered < machines.length ? `${answered} of ${machines.length} machines` : format.plural(answered, "machine");
  return `${who} answered, ${format.age(Date.now() - at)} ago.`;
}
