// The views of a machine's route table, and of a message's path.

import { ask } from "./api.js";
import { h } from "./dom.js";
import * as format from "./format.js";
import { followMessage } from "./path.js";
import * as ui from "./widgets.js";

/** @import { Context, View } from "./widgets.js" */

/** @param {Context} context @returns {View} */
export function routesView({ mesh, place, live }) {
  const at = place.query.get("at") ?? mesh.home;
  const filter = place.query.get("q") ?? "";
  const show = place.query.get("show") ?? "selected";
  if (!mesh.machines.has(at)) return ui.unknown(`machine ${at}`);
  const answer = live.get(`routes ${at} ${show}`, 1500, () => ask("routes", { at, all: String(show !== "selected") }));
  return {
    title: `Routes of ${at}`,
    isWide: true,
    marks: { selected: [at] },
    content: [
      h("h1", {}, `Routes of ${at}`),
      ui.form([
        ui.choiceField(
          "Machine",
          "at",
          at,
          mesh.sortedMachines.map(({ name }) => name),
        ),
        ui.choiceField("Routes", "show", show, ["selected", "with alternatives"]),
        ui.textField("Filter", "q", filter, { type: "search" }),
      ]),
      ui.loaded(answer, ({ routes }) =>
        ui.table(
          ["Service", "At", "Next hop", "#Hops", "#Cost", "Route", "Health"],
          routes.filter((route) => `${route.service} ${route.machineId}`.toLowerCase().includes(filter.toLowerCase())),
          (route) => [
            ui.serviceLink(route.service),
            ui.machineLink(route.machineId),
            route.via.split("→")[0],
            route.hops,
            route.cost,
            route.state,
            ui.badge(route.health),
          ],
        ),
      ),
    ],
  };
}

/** @param {Explanation} explanation @param {boolean} isFirst */
function decision({ machineId, outcome, boundTo, address, policy, access, endToEnd, candidates }, isFirst) {
  const what =
    outcome === "copied" ? " sends a copy to each machine" : isFirst && boundTo !== "" && ` chooses ${boundTo}`;
  // A hub has a route through each of its neighbours.
  const rank = (/** @type {Explanation["candidates"][0]} */ one) =>
    one.chosen ? 0 : one.reason === "unfeasible" ? 2 : 1;
  const shown = [...candidates].sort((a, b) => rank(a) - rank(b) || a.cost - b.cost).slice(0, isFirst ? 10 : 3);
  return h(
    "li",
    {},
    h(
      "div",
      {},
      ui.machineLink(machineId),
      what || (boundTo !== "" && " forwards it"),
      address !== "" && `, ${address}`,
    ),
    isFirst && policy !== "" && ui.note("Policy: ", h("code", {}, policy)),
    isFirst && endToEnd && ui.note("Encrypted from end to end", access && [": ", h("code", {}, access)]),
    candidates.length > 0 &&
      ui.table(["To", "Next hop", "#Cost", "Reason"], shown, (candidate) => [
        candidate.machineId,
        candidate.neighbour || "local",
        candidate.cost,
        candidate.chosen ? ui.badge("selected", `✓ ${candidate.reason}`) : candidate.reason,
      ]),
    candidates.length > shown.length &&
      ui.note(`And ${format.plural(candidates.length - shown.length, "other route")}.`),
  );
}

/** @param {import("./path.js").Leg} leg @param {number} number */
function legSection({ machines, explanations, problem }, number) {
  return ui.section(
    number === 0 ? "Request" : "Answer",
    h(
      "p",
      { class: number === 0 ? "leg request" : "leg answer" },
      `${machines.join(" → ")} `,
      h("small", {}, format.plural(machines.length - 1, "hop")),
    ),
    problem !== "" && h("p", { class: "problem" }, problem),
    h(
      "ol",
      { class: "decisions" },
      explanations.map((explanation, i) => decision(explanation, i === 0)),
    ),
  );
}

/** @param {Context} context @returns {View} */
export function pathView({ mesh, place, live }) {
  const field = (/** @type {string} */ name) => place.query.get(name)?.trim() ?? "";
  const message = {
    from: field("from") || mesh.home,
    to: field("to"),
    replyTo: field("replyTo"),
    header: field("header"),
  };
  if (!mesh.machines.has(message.from)) return ui.unknown(`machine ${message.from}`);
  const path = message.to === "" ? undefined : live.get(JSON.stringify(message), 1500, () => followMessage(message));
  const services = [...new Set(mesh.instances.map(({ name }) => name))].slice(0, 500);
  return {
    title: "Path",
    marks: { legs: path?.error === undefined ? path?.value?.legs.map(({ machines }) => machines) : [] },
    content: [
      h("h1", {}, "Path"),
      ui.form(
        [
          ui.textField("Destination", "to", message.to, { list: "services", placeholder: "service", required: true }),
          ui.choiceField(
            "From",
            "from",
            message.from,
            mesh.sortedMachines.map(({ name }) => name),
          ),
          ui.textField("Reply to", "replyTo", message.replyTo, { list: "services", placeholder: "the sender" }),
          ui.textField("Header", "header", message.header, { placeholder: "NAME=VALUE" }),
        ],
        "Show the path",
      ),
      h(
        "datalist",
        { id: "services" },
        services.map((value) => h("option", { value })),
      ),
      path === undefined
        ? ui.note("Type a service, service@machine or ?capability. No message is sent.")
        : ui.loaded(path, ({ legs }) => legs.map(legSection)),
    ],
  };
}
