// The views of all services, and of one with its instances.

import { ask } from "./api.js";
import { h } from "./dom.js";
import * as format from "./format.js";
import { groupedRows } from "./groups.js";
import { href } from "./place.js";
import { poolSections, poolsSection } from "./pool_views.js";
import { Load, loadsOf, openBreakers } from "./service_load.js";
import * as ui from "./widgets.js";

/** @import { Context, View } from "./widgets.js" */

/** @param {Instance[]} instances */
function instancesBadge(instances) {
  const up = instances.filter(({ health, reachable }) => health === "up" && reachable).length;
  const standbys = instances.filter(({ health, reachable }) => health === "standby" && reachable).length;
  const text = `${up} of ${instances.length} up${standbys > 0 ? `, ${standbys} standby` : ""}`;
  return ui.badge(up === 0 ? "down" : up + standbys === instances.length ? "up" : "warning", text);
}

/** @param {Context} context @returns {View} */
export function servicesView(context) {
  const { mesh, place } = context;
  const filter = place.query.get("q") ?? "";
  /** @type {Map<string, Instance[]>} */
  const services = new Map();
  for (const instance of mesh.instances.filter(({ name }) => name.toLowerCase().includes(filter.toLowerCase()))) {
    services.set(instance.name, [...(services.get(instance.name) ?? []), instance]);
  }
  const [loads, breakers] = [loadsOf(mesh), openBreakers(mesh)];
  const rows = [...services].sort(([a], [b]) => format.byName(a, b));
  return {
    title: "Services",
    isWide: true,
    marks: { selected: filter === "" ? [] : rows.flatMap(([, instances]) => instances.map((one) => one.machineId)) },
    content: [
      h("h1", {}, "Services"),
      ui.form(ui.textField("Filter", "q", filter, { type: "search" })),
      ui.table(["Service", "Instances", "Versions", "Breakers", ...ui.LOAD_COLUMNS], rows, ([name, instances]) => {
        const open = breakers.filter(({ service }) => service === name).length;
        const reason = instances.find((instance) => instance.health !== "up" && instance.reason !== "")?.reason;
        return [
          ui.serviceLink(name),
          [instancesBadge(instances), reason && h("div", { class: "reason" }, reason)],
          [...new Set(instances.map(({ version }) => version).filter(Boolean))].sort(format.byName).join(", "),
          open > 0 && ui.badge("open", `${open} open`),
          ...ui.loadCells(loads.get(name)),
        ];
      }),
      poolsSection(context, filter),
    ],
  };
}

/** @param {Context} context @returns {View} */
export function serviceView(context) {
  const { mesh, place, live, pools } = context;
  const [name = ""] = place.names;
  const instances = mesh.instances.filter((instance) => instance.name === name);
  // A pool can have jobs without an instance: they wait for a worker, or a detached one finishes them.
  const pool = pools.byName(mesh).get(name);
  if (instances.length === 0 && pool === undefined) return ui.unknown(`service ${name}`);
  const load = loadsOf(mesh).get(name) ?? new Load();
  const [calls, errors, time] = ui.loadCells(load);
  const policy = live.get(`policy ${name}`, 5000, () => ask("policy", { service: name })).value?.services[0]?.policy;
  const breakers = openBreakers(mesh).filter(({ service }) => service === name);
  const machines = mesh.answering.filter((machine) => new Load().add(machine, name).calls > 0);
  const rows = groupedRows(mesh, instances, ({ machineId, health, reason, version, address }) =>
    [health, reason, version, address, breakers.some((open) => open.machineId === machineId) && machineId].join(" "),
  );
  const loaded = machines.map((machine) => ({ machine, machineId: machine.name }));
  return {
    title: name,
    isWide: true,
    marks: { selected: instances.map(({ machineId }) => machineId) },
    content: [
      h("h1", {}, name, instancesBadge(instances)),
      h("p", { class: "actions" }, h("a", { href: href(["path"], { to: name }) }, "Path to it")),
      ui.tiles([
        ["Calls/s", calls],
        ["Errors", errors],
        ["95 % within", time],
        ["Connections", load.openConnections],
        ["Traffic/s", format.bytes(load.bytes)],
      ]),
      instances.some(({ machineId }) => mesh.machines.get(machineId)?.statistics?.serviceMetrics === undefined) &&
        ui.note("Not all of its routers report their load."),
      ui.note("Policy: ", h("code", {}, policy ?? (pool ? "pool" : "…"))),
      h("div", {}, pool && poolSections(context, pool)),
      ui.section(
        "Instances",
        ui.table(["Machine", "Health", "Version", "Address", "Breaker"], rows, (instance) => {
          const callers = breakers
            .filter((open) => open.machineId === instance.machineId && open.instance === instance.instance)
            .map(({ caller }) => caller);
          return [
            ui.groupLink(instance),
            ui.healthCell(instance),
            instance.version,
            instance.address,
            callers.length > 0 && [ui.badge("open"), " at ", ui.list(callers, ui.machineLink)],
          ];
        }),
      ),
      ui.section(
        "Load by machine",
        ui.table(
          ["Delivered or refused at", ...ui.LOAD_COLUMNS],
          groupedRows(mesh, loaded, () => ""),
          (row) => [
            ui.groupLink(row),
            ...ui.loadCells(row.alike.reduce((sum, { machine }) => sum.add(machine, name), new Load())),
          ],
          "No calls in the last seconds.",
        ),
      ),
    ],
  };
}
