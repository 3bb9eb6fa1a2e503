// The views of the doctor's findings, and of events.

import { ask } from "./api.js";
import { h } from "./dom.js";
import * as format from "./format.js";
import { groupedRows } from "./groups.js";
import * as ui from "./widgets.js";

/** @import { Context, View } from "./widgets.js" */

const LEVELS = ["debug", "info", "warning", "error"];

/**
 * The doctor asks every router six questions, so it runs less often in a large mesh.
 * @param {Context} context @returns {View}
 */
export function doctorView({ mesh, live }) {
  const answer = live.get("doctor", Math.max(5000, 500 * mesh.machines.size), () => ask("doctor", {}, 60_000));
  const serious = answer.value?.findings.filter(({ severity }) => severity !== "note") ?? [];
  return {
    title: "Doctor",
    isWide: true,
    marks: { selected: serious.map(({ machineId }) => machineId) },
    content: [
      h("h1", {}, "Doctor"),
      ui.loaded(answer, ({ machines, findings }) => [
        ui.note(`${format.plural(machines.length, "machine")} asked, ${format.age(Date.now() - answer.at)} ago.`),
        ui.table(
          ["Severity", "Machine", "Finding"],
          groupedRows(mesh, findings, ({ severity, kind }) => `${severity} ${kind}`),
          ({ severity, what, look, ...row }) => [
            ui.badge(severity),
            ui.groupLink(row),
            [h("div", { class: "prose" }, what), h("div", { class: "reason" }, h("code", {}, look))],
          ],
          "Nothing is wrong.",
        ),
      ]),
    ],
  };
}

/** @param {Context} context @returns {View} */
export function eventsView({ mesh, place, events }) {
  const level = LEVELS.find((known) => known === place.query.get("level")) ?? "info";
  const at = place.query.get("at") ?? "";
  events.follow(level, at);
  return {
    title: "Events",
    isWide: true,
    marks: { selected: [at] },
    content: [
      h("h1", {}, "Events"),
      ui.form([
        ui.choiceField("Machine", "at", at, ["", ...mesh.sortedMachines.map(({ name }) => name)]),
        ui.choiceField("Lowest level", "level", level, LEVELS),
      ]),
      ui.table(
        ["Time", "Machine", "Event"],
        events.entries,
        (entry) => [
          h("time", {}, new Date(entry.at).toLocaleTimeString([], { hourCycle: "h23" })),
          ui.machineLink(entry.machine),
          [
            entry.level === "info" ? entry.event : ui.badge(entry.level, entry.event),
            h(
              "div",
              { class: "reason" },
              Object.entries(entry.fields)
                .map(([key, value]) => `${key}=${value}`)
                .join(" "),
            ),
          ],
        ],
        "None yet.",
      ),
    ],
  };
}
