// The first view: the state of the whole mesh, and what needs attention.

import { h } from "./dom.js";
import { machineText } from "./drawing.js";
import { askedText, diagnosis, findingsList } from "./findings.js";
import * as format from "./format.js";
import { groupedLinks } from "./groups.js";
import { href } from "./place.js";
import { workSection } from "./pool_views.js";
import { loadsOf } from "./service_load.js";
import { topicTraffic } from "./topic_load.js";
import {
  badge,
  form,
  list,
  loaded,
  machineLink,
  note,
  section,
  serviceLink,
  silentNote,
  table,
  textField,
  tiles,
} from "./widgets.js";

/** @import { Machine } from "./machine.js" */
/** @import { Context, View } from "./widgets.js" */

const PROBLEMS_MAX = 12;

/** @param {Context} context */
function problemsSection(context) {
  const answer = diagnosis(context);
  return section(
    "Needs attention",
    loaded(answer, (value) => {
      const serious = value.findings.filter(({ severity }) => severity !== "note");
      const kinds = [...new Set(serious.map(({ kind }) => kind))].slice(0, PROBLEMS_MAX);
      const shown = serious.filter(({ kind }) => kinds.includes(kind));
      const more = new Set(value.findings.filter((one) => !shown.includes(one)).map(({ kind }) => kind)).size;
      return [
        shown.length === 0 ? note("Nothing.") : findingsList(context, shown),
        note(
          askedText(value, answer.at),
          more > 0 && [
            " ",
            h(
              "a",
              { href: href(["doctor"]) },
              `Doctor has ${format.plural(more, shown.length < serious.length ? "more finding" : "note")}.`,
            ),
          ],
        ),
      ];
    }),
  );
}

/** @param {Machine[]} machines @param {string} filter a part of a name, or `role:NAME` */
export function matching(machines, filter) {
  const has = (/** @type {string} */ text) => text.toLowerCase().includes(filter.toLowerCase());
  return machines.filter(({ name, roles }) => has(name) || roles.some((role) => `role:${role}` === filter));
}

/** @param {import("./mesh.js").Mesh} mesh @param {Machine[]} machines @param {string} filter */
export function machinesSection(mesh, machines, filter) {
  /** @param {Machine} machine @returns {number} */
  const messages = (machine) => machine.messageRate + machine.members.reduce((sum, one) => sum + messages(one), 0);
  const ends = mesh.links().flatMap(({ a, b, state }) => (state === "down" ? [] : [a, b]));
  const rolesOf = (/** @type {Machine} */ { roles }) =>
    roles.length > 0 && h("div", { class: "reason" }, roles.map((role) => `role:${role}`).join(", "));
  return section(
    "Machines",
    form(textField("Filter", "q", filter, { type: "search" })),
    table(["Machine", "State", "#Links", "#Messages/s"], machines, (machine) => [
      [machineLink(machine.name), rolesOf(machine)],
      badge(mesh.shownState(machine), machineText(mesh, machine) || "up"),
      machine.isReachable ? ends.filter((end) => [end.name, end.pattern].includes(machine.name)).length : "–",
      mesh.stateOf(machine) === "up" ? format.count(messages(machine)) : "–",
    ]),
  );
}

/** @param {Context} context @returns {View} */
export function overview(context) {
  const { mesh, grouped, place } = context;
  const links = groupedLinks(grouped, context.links);
  const machines = mesh.sortedMachines;
  const share = (/** @type {string} */ name, /** @type {number} */ good, /** @type {number} */ all) =>
    /** @type {[string, string, boolean]} */ ([name, `${good} / ${all}`, good < all]);
  const loads = loadsOf(mesh);
  const sum = (/** @type {"calls" | "errors" | "bytes"} */ key) =>
    [...loads.values()].reduce((all, load) => all + load[key], 0);
  const up = new Set(mesh.instances.filter((one) => one.health === "up" && one.reachable).map(({ name }) => name));
  const missed = [...loads]
    .filter(([, load]) => load.hasTrouble && load.waiting + load.total.missed > 0)
    .map(([name]) => name);
  const down = [...new Set([...mesh.instances.map(({ name }) => name), ...missed])].filter((name) => !up.has(name));
  const rate = (/** @type {string} */ text) => (mesh.answering.some((machine) => machine.hasRates) ? text : "–");
  const pools = context.pools.byName(mesh);
  const filter = place.query.get("q") ?? "";
  const found = filter === "" ? grouped.sortedMachines : matching(machines, filter);
  return {
    title: "Mesh",
    marks: { selected: filter === "" ? [] : found.map(({ name }) => name) },
    content: [
      h("h1", {}, "Mesh"),
      tiles([
        share("Machines up", machines.filter((machine) => machine.isReachable).length, machines.length),
        share("Links up", links.filter(({ state }) => state === "up").length, links.length),
        share("Services up", up.size, up.size + down.length),
        ["Calls/s", rate(format.count(sum("calls")))],
        ["Errors/s", rate(format.count(sum("errors"))), sum("errors") > 0],
        ["Traffic/s", rate(format.bytes(sum("bytes") + topicTraffic(mesh)))],
      ]),
      h(
        "div",
        { "data-key": "Down" },
        down.length > 0 && h("p", { class: "problem" }, "Not up: ", list(down.sort(format.byName), serviceLink)),
      ),
      silentNote("The rates leave out", mesh.silent),
      problemsSection(context),
      workSection(context, pools),
      machinesSection(mesh, found, filter),
    ],
  };
}
