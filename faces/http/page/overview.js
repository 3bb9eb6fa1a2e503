// The first view: the state of the whole mesh, and what needs attention.

import { h } from "./dom.js";
import { machineText } from "./drawing.js";
import * as format from "./format.js";
import { groupedLinks } from "./groups.js";
import { workSection } from "./pool_views.js";
import { loadsOf, openBreakers } from "./service_load.js";
import { topicTraffic } from "./topic_load.js";
import { badge, form, linkLink, machineLink, note, section, serviceLink, table, textField, tiles } from "./widgets.js";

/** @import { Machine } from "./machine.js" */
/** @import { Context, View } from "./widgets.js" */

const PROBLEMS_MAX = 12;

/** @param {Context} context */
function problemsOf({ mesh, links }) {
  return [
    ...links
      .filter(({ state }) => state === "down" || state === "suspect")
      .map(({ a, b, state }) => [badge(state), h("span", {}, "The link ", linkLink(a.name, b.name))]),
    ...mesh.sortedMachines
      .filter((machine) => mesh.stateOf(machine) === "down")
      .map(({ name }) => [badge("unreachable"), h("span", {}, "The machine ", machineLink(name))]),
    ...mesh.instances
      .filter(({ health }) => health === "unhealthy" || health === "down")
      .map(({ name, machineId, health, reason }) => [
        badge(health),
        h("span", {}, serviceLink(name), " at ", machineLink(machineId), h("div", { class: "reason" }, reason)),
      ]),
    ...openBreakers(mesh).map(({ service, machineId, caller }) => [
      badge("open"),
      h("span", {}, "The breaker of ", machineLink(caller), " for ", serviceLink(service), ` at ${machineId}`),
    ]),
    ...mesh.sortedMachines.flatMap(({ name, statistics }) => {
      const { dead = 0, problem = "", damage = "" } = statistics?.outbox ?? {};
      const reason = problem || damage || (dead > 0 && format.plural(dead, "dead letter"));
      const text = h("span", {}, "The outbox of ", machineLink(name), h("div", { class: "reason" }, reason));
      return reason ? [[badge("error", "outbox"), text]] : [];
    }),
  ];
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
      badge(mesh.stateOf(machine), machineText(mesh, machine) || "up"),
      ends.filter(({ name, pattern }) => name === machine.name || pattern === machine.name).length,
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
  const services = (/** @type {Instance[]} */ instances) => new Set(instances.map(({ name }) => name)).size;
  const loads = [...loadsOf(mesh).values()];
  const sum = (/** @type {"calls" | "errors" | "bytes"} */ key) => loads.reduce((all, load) => all + load[key], 0);
  const pools = context.pools.byName(mesh);
  const broken = [...pools.values()].flatMap(({ workers }) => workers.filter((one) => one.isBroken));
  const problems = [
    ...problemsOf({ ...context, links }),
    ...broken.map(({ service, machineId, host }) => [
      badge("error", "broken"),
      h("span", {}, "A worker of ", serviceLink(service), " at ", machineLink(machineId), h("div", { class: "reason" }, host)),
    ]),
  ];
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
        share(
          "Services up",
          services(mesh.instances.filter((one) => one.health === "up" && one.reachable)),
          services(mesh.instances),
        ),
        ["Calls/s", format.count(sum("calls"))],
        ["Errors/s", format.count(sum("errors")), sum("errors") > 0],
        ["Traffic/s", format.bytes(sum("bytes") + topicTraffic(mesh))],
      ]),
      section(
        "Needs attention",
        problems.length === 0
          ? note(mesh.problem === "" ? "No link is down, and no health check fails." : "Not known at the moment.")
          : h(
              "ul",
              { class: "problems" },
              problems.slice(0, PROBLEMS_MAX).map((problem) => h("li", {}, problem)),
            ),
        problems.length > PROBLEMS_MAX && note(`And ${problems.length - PROBLEMS_MAX} more.`),
      ),
      workSection(context, pools),
      machinesSection(mesh, found, filter),
    ],
  };
}
