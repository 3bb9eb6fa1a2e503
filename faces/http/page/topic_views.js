// The view of topics: each router's totals, and the publishers, subscribers and wants of one router.

import { ask } from "./api.js";
import { h } from "./dom.js";
import * as format from "./format.js";
import { href } from "./place.js";
import * as ui from "./widgets.js";

/** @import { Context, View } from "./widgets.js" */

/** @param {number} count */
const lost = (count) => h("span", { class: count > 0 && "bad" }, format.count(count));
/** @param {TopicQueue} queue */
const waitingCells = ({ waiting, oldestWaitingMs }) => [format.count(waiting), waiting > 0 ? format.age(oldestWaitingMs) : "–"];

/** @param {Context["mesh"]} mesh */
function routersTable(mesh) {
  const rows = mesh.sortedMachines.flatMap((machine) => {
    const totals = machine.statistics?.topics;
    const isInUse = totals !== undefined && totals.published + totals.received + totals.subscriptions > 0;
    return isInUse && machine.isReachable ? [{ machine, totals }] : [];
  });
  return ui.table(
    ["Router", "#Published/s", "#Sent/s", "#Dropped", "#Evicted", "#Waiting", "#Oldest", "#Memory"],
    rows,
    ({ machine, totals }) => [
      h("a", { href: href(["topics"], { at: machine.name }), title: machine.name }, format.short(machine.name)),
      format.count(machine.rate(({ topics }) => topics?.published ?? 0)),
      format.count(machine.rate(({ topics }) => topics?.sent ?? 0)),
      lost(totals.dropped),
      lost(totals.evicted),
      ...waitingCells(totals),
      format.bytes(totals.memoryBytes),
    ],
    "No router has carried a topic yet.",
  );
}

/** @param {Answers["topics"]} answer */
function details({ machineId, publishers, subscribers, wants, omitted }) {
  return [
    ui.section(
      "Publishers",
      ui.table(["Name", "Machine", "#Clients", "#Keys", "#Messages"], publishers, (row) => [
        row.name,
        ui.machineLink(row.machineId),
        ...[row.clients, row.keys, row.messages].map((count) => (count === undefined ? "–" : format.count(count))),
      ]),
    ),
    ui.section(
      `Subscribers at ${machineId}`,
      ui.table(["Filter", "Mode", "By", "#Sent", "#Replaced", "#Dropped", "#Waiting", "#Oldest"], subscribers, (row) => [
        h("div", { class: "prose" }, row.filter),
        row.mode,
        row.kind === "feed" ? ["feed to ", ui.machineLink(row.name)] : row.name,
        format.count(row.sent),
        format.count(row.replaced),
        lost(row.dropped),
        ...waitingCells(row),
      ]),
    ),
    ui.section(
      "Wanted from other machines",
      ui.table(["Filter", "Mode", "Source", "Via", "Problem"], wants, (row) => [
        h("div", { class: "prose" }, row.filter),
        row.mode,
        ui.machineLink(row.source),
        row.via === "" ? "–" : ui.machineLink(row.via),
        row.problem === "" ? "–" : h("div", { class: "prose bad" }, row.problem),
      ]),
    ),
    omitted > 0 && ui.note(`The router has left out ${format.plural(omitted, "row")}. Enter a name to see only its rows.`),
  ];
}

/** @param {Context} context @returns {View} */
export function topicsView({ mesh, place, live }) {
  const at = place.query.get("at") ?? mesh.home;
  const name = place.query.get("name") ?? "";
  const statistics = mesh.machines.get(at)?.statistics;
  const machines = mesh.sortedMachines.map((machine) => machine.name);
  const load = () => ask("topics", name === "" ? { at } : { at, name });
  return {
    title: "Topics",
    isWide: true,
    marks: { selected: [at] },
    content: [
      h("h1", {}, "Topics"),
      h("div", {}, routersTable(mesh)),
      ui.section("One router", ui.form([ui.choiceField("Machine", "at", at, machines), ui.textField("Name", "name", name)])),
      statistics !== undefined && statistics.topics === undefined
        ? ui.note(`The router of ${at} is too old for topics.`)
        : ui.loaded(live.get(`topics ${at} ${name}`, 1000, load), details),
    ],
  };
}
