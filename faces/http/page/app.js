// Puts the page together: shows the view that the URL names, and shows it again whenever the mesh has changed.

import { LiveAnswers } from "./api.js";
import { byId, h, render } from "./dom.js";
import { EventLog } from "./event_log.js";
import * as format from "./format.js";
import { Graph } from "./graph.js";
import { groupedLinks, groupedMarks, groupedMesh } from "./groups.js";
import { doctorView, eventsView } from "./health_views.js";
import { Mesh } from "./mesh.js";
import { overview } from "./overview.js";
import { linkView, machineView } from "./part_views.js";
import { currentPlace, href } from "./place.js";
import { Poller } from "./poller.js";
import { Pools } from "./pools.js";
import { pathView, routesView } from "./routing_views.js";
import { servicesView, serviceView } from "./service_views.js";
import { topicsView, topicView } from "./topic_views.js";
import { note, unknown } from "./widgets.js";

const VIEWS = new Map([
  ["", { show: overview, tab: "Mesh" }],
  ["machine", { show: machineView, tab: "Mesh" }],
  ["link", { show: linkView, tab: "Mesh" }],
  ["services", { show: servicesView, tab: "Services" }],
  ["service", { show: serviceView, tab: "Services" }],
  ["topics", { show: topicsView, tab: "Topics" }],
  ["topic", { show: topicView, tab: "Topics" }],
  ["routes", { show: routesView, tab: "Routes" }],
  ["path", { show: pathView, tab: "Path" }],
  ["doctor", { show: doctorView, tab: "Doctor" }],
  ["events", { show: eventsView, tab: "Events" }],
]);
const TABS = ["", "services", "topics", "routes", "path", "doctor", "events"];
const ZOOM_KEYS = new Map([
  ["+", 1.5],
  ["=", 1.5],
  ["-", 1 / 1.5],
  ["0", 0],
]);

const mesh = new Mesh();
const events = new EventLog();
const pools = new Pools();
const live = new LiveAnswers(showSoon);
const graph = new Graph(byId("graph"));
const panel = byId("panel");
let isShowPlanned = false;
let showDelayMs = 0;

/** @param {import("./drawing.js").Marks} marks */
function legend({ legs = [], cutOff = [] }) {
  const extra = [...["request", "answer"].slice(0, legs.length), ...(cutOff.length > 0 ? ["cut-off"] : [])];
  return ["up", "suspect", "down", "stale", ...extra].map((state) =>
    h("li", { class: state }, state === "cut-off" ? "would be cut off" : state),
  );
}

function connection() {
  const heardAt = mesh.machines.get(mesh.home)?.heardAt;
  if (mesh.problem === "") return mesh.home === "" ? "Connecting…" : `Live, through ${mesh.home}`;
  const age = heardAt === undefined ? "" : ` The data is ${format.age(Date.now() - heardAt)} old.`;
  return [`Disconnected: ${mesh.problem}.`, h("span", { "aria-hidden": "true" }, age)];
}

function show() {
  const began = performance.now();
  const place = currentPlace();
  const links = mesh.links();
  const grouped = groupedMesh(mesh);
  const known = VIEWS.get(place.view);
  if (place.view !== "events") events.follow("", "");
  pools.isFollowed = ["", "services", "service"].includes(place.view);
  if (mesh.problem === "") pools.sample(mesh);
  /** @type {import("./widgets.js").View} */
  const view =
    mesh.home === ""
      ? { title: "Connecting", content: note("Waiting for the router.") }
      : (known?.show({ mesh, grouped, links, place, live, events, pools }) ?? unknown("such view"));
  document.title = `${view.title} · Jetway`;
  document.body.classList.toggle("disconnected", mesh.problem !== "");
  panel.classList.toggle("wide", view.isWide === true);
  const tab = (/** @type {string} */ name) =>
    h("a", { href: href([name]), "aria-current": VIEWS.get(name)?.tab === known?.tab && "page" }, VIEWS.get(name)?.tab);
  render(byId("views"), TABS.map(tab));
  render(byId("connection"), connection());
  render(byId("legend"), legend(view.marks ?? {}));
  render(panel, h("div", { "data-key": [place.view, ...place.names].join("/") }, view.content));
  document.body.classList.toggle("text-first", !["", "path"].includes(place.view));
  const drawn = mesh.problem === "" ? links : links.map((link) => ({ ...link, state: /** @type {const} */ ("stale") }));
  graph.show(grouped, groupedLinks(grouped, drawn), groupedMarks(mesh, view.marks ?? {}));
  showDelayMs = Math.min(1000, 150 + 10 * (performance.now() - began));
}

function showSoon() {
  if (isShowPlanned) return;
  isShowPlanned = true;
  setTimeout(() => {
    isShowPlanned = false;
    show();
  }, showDelayMs);
}

/** @param {HTMLFormElement} form */
function hrefOf(form) {
  const { view, names } = currentPlace();
  return href([view, ...names], Object.fromEntries([...new FormData(form)].map(([name, value]) => [name, String(value)])));
}

panel.addEventListener("submit", (event) => {
  event.preventDefault();
  location.hash = hrefOf(/** @type {HTMLFormElement} */ (event.target));
});
panel.addEventListener("input", (event) => {
  const { form } = /** @type {HTMLInputElement} */ (event.target);
  if (form?.hasAttribute("data-instant")) {
    history.replaceState(null, "", hrefOf(form));
    show();
  }
});
window.addEventListener("hashchange", () => {
  const hadFocus = panel.contains(document.activeElement);
  show();
  panel.scrollTop = 0;
  panel.querySelector("form")?.reset(); // to the values of the URL
  if (hadFocus && !panel.contains(document.activeElement)) panel.focus();
});
byId("zoom").addEventListener("click", (event) => {
  const factor = /** @type {Element} */ (event.target).getAttribute("data-zoom");
  if (factor !== null) graph.zoomBy(Number(factor));
});
document.addEventListener("keydown", (event) => {
  const isTyping = event.target instanceof HTMLInputElement || event.target instanceof HTMLSelectElement;
  if (isTyping || event.ctrlKey || event.metaKey || event.altKey) return;
  const factor = ZOOM_KEYS.get(event.key);
  if (factor !== undefined) graph.zoomBy(factor);
  if (event.key === "Escape") location.hash = href([""]);
  if (event.key === "/") {
    event.preventDefault();
    panel.querySelector("input")?.focus();
  }
});

show();
new Poller(mesh, events, pools, showSoon).run();
