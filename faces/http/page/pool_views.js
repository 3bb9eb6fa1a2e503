// The parts of the services' views that show worker pools.

import { h } from "./dom.js";
import * as format from "./format.js";
import { groupedRows } from "./groups.js";
import * as ui from "./widgets.js";

/** @import { Pool } from "./pools.js" */
/** @import { Context } from "./widgets.js" */

/** A worker that has detached has no slots any more. @param {{busy: number, slots: number}} row */
const slotsText = ({ busy, slots }) => (slots === 0 ? String(busy) : `${busy} of ${slots}`);
/** @param {{waiting: number, oldestWaitingMs: number}} row */
const oldestWaiting = ({ waiting, oldestWaitingMs }) => (waiting > 0 ? format.age(oldestWaitingMs) : "–");

/** @param {Context} context */
function missingNotes({ mesh, pools }) {
  const { tooOld, silent } = pools.missing(mesh);
  const rows = silent.map((machineId) => ({ machineId }));
  const groups = new Map(groupedRows(mesh, rows, () => "").map((row) => [row.machineId, ui.groupLink(row)]));
  const silentLinks = ui.list([...groups.keys()], (name) => groups.get(name));
  return h(
    "div",
    {},
    silent.length > 0 && ui.note("Not counted, since no answer has come yet: ", silentLinks, "."),
    tooOld.length > 0 && ui.note("Not counted, since the router is too old: ", ui.list(tooOld, ui.machineLink), "."),
  );
}

/** The table of all pools whose name has `filter`. @param {Context} context @param {string} filter */
export function poolsSection(context, filter) {
  const rows = [...context.pools.byName(context.mesh)]
    .filter(([name]) => name.toLowerCase().includes(filter.toLowerCase()))
    .sort(([a], [b]) => format.byName(a, b));
  return (
    rows.length > 0 &&
    ui.section(
      "Worker pools",
      ui.table(["Pool", "#Waiting", "#Oldest", "#Busy slots", "#Workers"], rows, ([name, pool]) => [
        ui.serviceLink(name),
        h("span", { class: pool.waiting > 0 && pool.slots === 0 && "bad" }, pool.waiting),
        oldestWaiting(pool),
        slotsText(pool),
        pool.workers.length,
      ]),
      missingNotes(context),
    )
  );
}

/** The queue and the workers of one pool. @param {Context} context @param {Pool} pool */
export function poolSections(context, pool) {
  const workers = groupedRows(context.mesh, pool.workers, ({ state, version }) => `${state} ${version}`).map((row) => ({
    ...row,
    terminal: row.alike.length > 1 ? "" : row.terminal,
    slots: row.alike.reduce((sum, { slots }) => sum + slots, 0),
    busy: row.alike.reduce((sum, { busy }) => sum + busy, 0),
    oldestJobMs: Math.max(...row.alike.map(({ oldestJobMs }) => oldestJobMs)),
  }));
  return [
    ui.section(
      "Queue",
      ui.tiles([
        ["Jobs waiting", pool.waiting, pool.waiting > 0 && pool.slots === 0],
        ["Oldest waiting", oldestWaiting(pool)],
        ["Busy slots", slotsText(pool)],
      ]),
      missingNotes(context),
      pool.queues.length > 0 &&
        ui.table(["Waiting at", "#Jobs", "#Size", "#Oldest"], pool.queues, (queue) => [
          ui.machineLink(queue.machineId),
          queue.waiting,
          format.bytes(queue.waitingBytes),
          oldestWaiting(queue),
        ]),
    ),
    ui.section(
      "Workers",
      ui.table(["Worker", "State", "#Busy slots", "#Oldest job"], workers, (worker) => [
        [
          ui.groupLink(worker),
          h("div", { class: "reason" }, [worker.terminal, worker.version].filter(Boolean).join(", ")),
        ],
        ui.badge(worker.state),
        slotsText(worker),
        worker.busy > 0 ? format.age(worker.oldestJobMs) : "–",
      ]),
    ),
  ];
}
