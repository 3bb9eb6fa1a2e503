// The views of all topics, and of one name with its publishers, subscribers and keys.

import { ask } from "./api.js";
import { h } from "./dom.js";
import * as format from "./format.js";
import { href } from "./place.js";
import { KeyRates, matches, TopicLoad, topicLoadsOf } from "./topic_load.js";
import * as ui from "./widgets.js";

/** @import { Context, View } from "./widgets.js" */

const ASKED_MAX = 12; // routers, for one name

/** @param {number} count */
const lost = (count) => h("span", { class: count > 0 && "bad" }, format.count(count));
/** @param {TopicQueue} queue */
const waitingCells = ({ waiting, oldestWaitingMs }) => [
  format.count(waiting),
  waiting > 0 ? format.age(oldestWaitingMs) : "–",
];

/** @param {string} name */
const topicLink = (name) => h("a", { href: href(["topic", name]) }, name);
/** Each space gets a mark, so that keys with different spaces look different. @param {string} text */
const spaced = (text) => text.split(" ").map((word, i) => [i > 0 && h("span", { class: "space" }, " "), word]);
/** @param {{filter: string, hidden?: boolean, kind?: string}} row */
const filterCell = ({ filter, hidden, kind }) =>
  h("div", { class: "prose" }, spaced(filter), hidden && kind !== "feed" && h("small", {}, " (hidden)"));

/** @param {TopicSubscriber} row */
function subscriberCell({ kind, name, program, pid }) {
  if (kind === "feed") return ["feed to ", ui.machineLink(name)];
  return [h("div", { class: "prose", title: name }, program || name), pid ? h("small", {}, `pid ${pid}`) : ""];
}

/** @param {Context["mesh"]} mesh @param {string} filter */
function namesTable(mesh, filter) {
  const wanted = filter.split("/")[0].toLowerCase();
  const rows = [...topicLoadsOf(mesh)]
    .filter(([name]) => name.toLowerCase().includes(wanted))
    .sort(([a], [b]) => format.byName(a, b));
  const partial = mesh.answering.filter(({ statistics }) => (statistics?.topics?.omittedNames ?? 0) > 0);
  return [
    ui.table(
      ["Name", "Published at", "#Keys", "#Subscribers", "#Messages/s", "#Traffic/s"],
      rows,
      ([name, load]) => [
        [
          topicLink(name),
          filter.includes("/") && [" · ", h("a", { href: href(["topic", name], { q: filter }) }, "find the key")],
        ],
        load.publishing.length > 0 ? ui.list(load.publishing, ui.machineLink) : "–",
        format.count(load.keys),
        format.count(load.subscriptions),
        format.count(load.messages),
        format.bytes(load.bytes),
      ],
      filter === "" ? "No names are in use." : "No name matches. To find a key, begin with its name, as in name/key.",
    ),
    partial.length > 0 && ui.note(`Not all names of ${format.plural(partial.length, "router")} are listed here.`),
  ];
}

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
      h("a", { href: href(["topics"], { at: machine.name }) }, machine.name),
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
        topicLink(row.name),
        ui.machineLink(row.machineId),
        ...[row.clients, row.keys, row.messages].map((count) => (count === undefined ? "–" : format.count(count))),
      ]),
    ),
    ui.section(
      `Subscribers at ${machineId}`,
      ui.table(["Filter", "Mode", "By", "#Sent", "#Replaced", "#Dropped", "#Waiting", "#Oldest"], subscribers, (row) => [
        filterCell(row),
        row.mode,
        subscriberCell(row),
        format.count(row.sent),
        format.count(row.replaced),
        lost(row.dropped),
        ...waitingCells(row),
      ]),
    ),
    ui.section(
      "Wanted from other machines",
      ui.table(["Filter", "Mode", "Source", "Via", "Problem"], wants, (row) => [
        filterCell(row),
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
  const machines = mesh.sortedMachines.map((machine) => machine.name);
  const [only] = name.split("/");
  const load = () => ask("topics", topicLoadsOf(mesh).has(only) ? { at, name: only } : { at });
  return {
    title: "Topics",
    isWide: true,
    marks: { selected: [at] },
    content: [
      h("h1", {}, "Topics"),
      ui.form([
        ui.textField("Name or key", "name", name, { type: "search" }),
        ui.choiceField("Details of", "at", at, machines),
      ]),
      h("div", { "data-key": "Names" }, namesTable(mesh, name)),
      ui.silentNote("The figures leave out", mesh.silent),
      ui.section("Routers", routersTable(mesh)),
      ui.loaded(live.get(`topics ${at} ${name}`, 1000, load), details),
    ],
  };
}

const keyRates = new KeyRates();

/**
 * @typedef {NonNullable<Answers["topics"]["keys"]>[number] & {machineId: string, rate?: number, subscribers: number}} Key
 * @param {Answers["topics"][]} answers of the publishing machines @param {Key[]} rows @param {string} filter
 */
function keysTable(answers, rows, filter) {
  const shown = rows.slice(0, ui.ROWS_MAX);
  const omitted = answers.reduce((sum, { omittedKeys = 0 }) => sum + omittedKeys, rows.length - shown.length);
  const without = answers.filter(({ keys }) => keys === undefined);
  const hasSources = answers.length > 1;
  return [
    without.map(({ machineId }) =>
      ui.note(`The keys at ${machineId} are hidden: only those who may subscribe to this name can see them.`),
    ),
    omitted > 0 && ui.note(`Left out: ${format.plural(omitted, "more key")}. Use the filter to find a key.`),
    (without.length === 0 || rows.length > 0) &&
      ui.table(
        ["Topic", ...(hasSources ? ["Source"] : []), "#Size", "#Messages", "#Per second", "#Subscribers", "Value"],
        shown,
        (row) => [
          h("div", { class: "prose" }, spaced(row.topic)),
          ...(hasSources ? [ui.machineLink(row.machineId)] : []),
          format.bytes(row.bytes),
          format.count(row.messages),
          row.rate === undefined ? "–" : format.count(row.rate),
          row.subscribers,
          row.preview === null ? h("small", {}, "no preview") : h("code", { class: "prose" }, row.preview),
        ],
        filter === "" ? "None." : "No key matches.",
      ),
  ];
}

/** @param {Context} context @returns {View} */
export function topicView({ mesh, place, live }) {
  const [name = ""] = place.names;
  const filter = place.query.get("q") ?? "";
  const load = mesh.answering.reduce((sum, machine) => sum.add(machine, name), new TopicLoad());
  const listed = live.get(`topic ${name}`, 2000, () => ask("topics", { name })).value?.publishers ?? [];
  const publishing = [...new Set([...load.publishing, ...listed.map(({ machineId }) => machineId)])].sort(format.byName);
  // The statistics of these routers don't say whether they have subscribers of this name.
  const unsure = mesh.answering.filter(
    ({ statistics }) => (statistics?.topics?.subscriptions ?? 0) > 0 && statistics?.topics?.omittedNames !== 0,
  );
  const others = [...load.subscribing, ...unsure.map((machine) => machine.name)];
  const all = [...new Set([...publishing, ...others])];
  const asked = [...new Set([...publishing.slice(0, ASKED_MAX / 2), ...others, ...publishing])].slice(0, ASKED_MAX);
  const lives = asked.map((at) => ({ ...live.get(`topic ${name} ${at}`, 1000, () => ask("topics", { at, name })), at }));
  const keyLives = asked
    .filter((at) => publishing.includes(at))
    .map((at) =>
      live.get(`keys ${name} ${at} ${filter}`, 1000, async () =>
        keyRates.note(await ask("topics", { at, name, keys: "true", match: filter })),
      ),
    );
  const ofName = lives.flatMap(({ at, value }) =>
    (value?.subscribers ?? []).filter(({ kind }) => kind === "client").map((row) => ({ ...row, at })),
  );
  const subscribing = [...new Set([...load.subscribing, ...ofName.map(({ at }) => at)])];
  const keyAnswers = keyLives.flatMap(({ value, error }) =>
    error === undefined || mesh.problem !== "" ? (value ?? []) : [],
  );
  const gets = (/** @type {TopicSubscriber} */ row, /** @type {string} */ topic) =>
    !row.hidden && matches(row.filter, topic);
  /** @type {Key[]} */
  const keys = keyAnswers
    .flatMap(({ machineId, keys = [] }) =>
      keys.map((key) => ({
        ...key,
        machineId,
        rate: keyRates.of(machineId, key.topic),
        subscribers: ofName.filter((row) => gets(row, key.topic)).length,
      })),
    )
    .sort((a, b) => format.byName(a.topic, b.topic));
  const subscribers = filter === "" ? ofName : ofName.filter((row) => keys.some(({ topic }) => gets(row, topic)));
  const isPartial =
    keyAnswers.length < publishing.length || keyAnswers.some((one) => one.keys === undefined || one.omittedKeys);
  const hasRates = keyAnswers.length > 0 && keys.every(({ rate }) => rate !== undefined);
  const sum = (/** @type {(key: Key) => number} */ value) => keys.reduce((all, key) => all + value(key), 0);
  /** @type {[string, string][]} */
  const figures =
    filter === ""
      ? [
          ["Messages/s", format.count(load.messages)],
          ["Traffic/s", format.bytes(load.bytes)],
          ["Keys", format.count(load.keys)],
          ["Subscribers", format.count(Math.max(load.subscriptions, subscribers.length))],
        ]
      : [
          ["Messages/s", hasRates ? format.count(sum(({ rate = 0 }) => rate)) : "–"],
          ["Traffic/s", hasRates ? format.bytes(sum(({ rate = 0, bytes }) => rate * bytes)) : "–"],
          ["Keys", keyAnswers.length > 0 ? format.count(keys.length) : "–"],
          ["Subscribers", keyAnswers.length > 0 ? format.count(subscribers.length) : "–"],
        ];
  const noted = (/** @type {string[]} */ machines, /** @type {string} */ line) =>
    machines.map((machine) => /** @type {[string, string]} */ ([machine, line]));
  return {
    title: name,
    isWide: true,
    marks: {
      selected: [...publishing, ...subscribing],
      notes: [...noted(publishing, "publishes"), ...noted(subscribing, "subscribes")],
    },
    content: [
      h("h1", {}, name),
      ui.form(ui.textField("Filter its keys", "q", filter, { type: "search" })),
      ui.tiles(figures),
      h(
        "div",
        {},
        filter !== "" &&
          ui.note(`These figures are those of the keys that match${isPartial ? " and are listed below" : ""}.`),
        publishing.length > load.publishing.length && ui.note("Not all of its routers report their load."),
        all.length > asked.length &&
          ui.note(`The subscribers and keys are those of ${asked.length} of ${all.length} machines.`),
        lives.map(({ at, error }) => error !== undefined && h("p", { class: "problem" }, `No answer from ${at}: ${error}.`)),
      ),
      ui.silentNote("The figures leave out", mesh.silent),
      ui.section(
        filter === "" ? "Publishers" : "Publishers of the whole name",
        ui.table(
          ["Machine", "#Keys", "#Messages/s", "#Traffic/s"],
          publishing,
          (at) => {
            const machine = mesh.machines.get(at);
            const own = machine && load.publishing.includes(at) && new TopicLoad().add(machine, name);
            const cells = own
              ? [format.count(own.keys), format.count(own.messages), format.bytes(own.bytes)]
              : ["–", "–", "–"];
            return [ui.machineLink(at), ...cells];
          },
          "Nobody publishes this name.",
        ),
      ),
      ui.section(
        "Subscribers",
        ui.table(
          ["Program", "Machine", "Filter", "Mode", "#Sent", "#Dropped", "#Waiting", "#Oldest"],
          subscribers,
          (row) => [
            subscriberCell(row),
            ui.machineLink(row.at),
            filterCell(row),
            row.mode,
            format.count(row.sent),
            lost(row.dropped),
            ...waitingCells(row),
          ],
        ),
      ),
      ui.section(
        "Keys",
        keyAnswers.length === 0 && keyLives.length > 0
          ? ui.loaded(keyLives[0], () => "")
          : h("div", { class: "keys" }, keysTable(keyAnswers, keys, filter)),
      ),
    ],
  };
}
