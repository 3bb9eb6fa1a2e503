// Describes the graph as SVG: links, paths, machines, and their labels on top.

import { h } from "./dom.js";
import { neighboursOf } from "./failure.js";
import * as format from "./format.js";
import { LabelSpace, LINE_HEIGHT } from "./labels.js";
import { href } from "./place.js";

/** @import { Mesh, Link } from "./mesh.js" */
/** @import { Machine } from "./machine.js" */
/** @import { Point } from "./layout.js" */
/**
 * What a view marks in the graph.
 * @typedef {object} Marks
 * @property {string[]} [selected] machines
 * @property {string[]} [link] the two ends of a selected link
 * @property {string[]} [cutOff]
 * @property {[string, string][]} [notes] machines, each with a line that its label has in place of its services
 * @property {string[][]} [legs] the machines on a request's path, and on its answer's
 * @typedef {{mesh: Mesh, links: Link[], marks: Marks, points: Map<string, Point>, width: number, height: number,
 *   focused: string}} Scene
 */

const LABELS_NEEDED = 30;

/** @param {number} value */
const rounded = (value) => Math.round(10 * value) / 10;

/** @param {Link} link */
export function linkText({ state, bytesPerSecond, roundTrip, heardAt }) {
  if (state === "stale") return `${format.age(Date.now() - heardAt)} ago`;
  if (state !== "up") return state;
  return `${format.bytes(bytesPerSecond)}/s${roundTrip === undefined ? "" : ` · ${format.microseconds(roundTrip)}`}`;
}

/** Empty if all is well. @param {Mesh} mesh @param {Machine} machine */
export function machineText(mesh, machine) {
  const state = mesh.shownState(machine);
  if (machine.members.length > 0) return `${machine.members.length} ephemeral`;
  if (state === "up") return machine.statistics?.state === "running" ? "" : "draining";
  const age = machine.heardAt === 0 ? "" : `${format.age(Date.now() - machine.heardAt)} ago`;
  if (state === "down") return age === "" ? "unreachable" : `unreachable, seen ${age}`;
  return age === "" ? "no answer yet" : `seen ${age}`;
}

export class Drawing {
  /** @param {Scene} scene @param {number} zoom */
  constructor(scene, zoom) {
    this.scene = scene;
    this.neighbours = neighboursOf(scene.links);
    this.space = new LabelSpace(scene.width, scene.height);
    /** The pixels that a machine has for itself, along each axis. */
    this.room = zoom * Math.sqrt((scene.width * scene.height) / Math.max(1, scene.points.size));
    const { selected = [], link = [], legs = [] } = scene.marks;
    this.marked = new Set([...selected, ...link, ...legs.flat()]);
    /** @type {Map<string, Instance[]>} */
    this.instances = new Map([...scene.points.keys()].map((name) => [name, []]));
    for (const instance of scene.mesh.instances) this.instances.get(instance.machineId)?.push(instance);
  }

  /** @param {string} name */
  #point(name) {
    return /** @type {Point} */ (this.scene.points.get(name));
  }

  /** @param {string} name */
  #radius(name) {
    const degree = Math.min(12, this.neighbours.get(name)?.length ?? 0);
    return Math.max(2.5, Math.min(this.room / 14, 20)) * (0.85 + 0.06 * degree);
  }

  /** @param {Link} link */
  #isSelected({ a, b }) {
    return this.scene.marks.link?.includes(a.name) === true && this.scene.marks.link.includes(b.name);
  }

  /** @param {Link} link */
  #link(link) {
    const [a, b] = [this.#point(link.a.name), this.#point(link.b.name)];
    const ends = { x1: rounded(a.x), y1: rounded(a.y), x2: rounded(b.x), y2: rounded(b.y) };
    const width = Math.min(2, 0.4 + this.room / 110) * (1 + 0.4 * Math.max(0, Math.log10(link.bytesPerSecond) - 4.3));
    return h(
      "a",
      {
        class: `link ${link.state}${this.#isSelected(link) ? " selected" : ""}`,
        href: href(["link", a.name, b.name]),
        tabindex: -1,
        "data-link": `${a.name} ${b.name}`,
      },
      h("title", {}, `${a.name} – ${b.name}: ${linkText(link)}`),
      h("line", { class: "target", ...ends }),
      h("line", { class: "wire", "stroke-width": rounded(Math.max(width, link.state === "up" ? 0 : 2)), ...ends }),
    );
  }

  /** Each direct link once. They don't move the machines, because they come and go. @param {Machine} machine */
  #directLinks(machine) {
    const { mesh, points } = this.scene;
    const peers = mesh.shownState(machine) === "up" ? machine.directLinks.map(({ machineId }) => machineId) : [];
    return peers
      .filter((peer) => machine.name < peer && points.has(peer))
      .map((peer) => {
        const [a, b] = [this.#point(machine.name), this.#point(peer)];
        const ends = { x1: rounded(a.x), y1: rounded(a.y), x2: rounded(b.x), y2: rounded(b.y) };
        const title = h("title", {}, `${machine.name} – ${peer}: direct link`);
        return h("line", { class: "direct-link", "data-direct": `${machine.name} ${peer}`, ...ends }, title);
      });
  }

  /**
   * An arrow beside the link, so that both directions fit.
   * @param {Point} from @param {Point} to @param {number} leg
   */
  #hop(from, to, leg) {
    const length = Math.hypot(to.x - from.x, to.y - from.y) || 1;
    const [dx, dy] = [(to.x - from.x) / length, (to.y - from.y) / length];
    const size = Math.min(1, 0.45 + this.room / 300);
    const at = (/** @type {number} */ along, aside = 0) => {
      const offset = size * ((leg === 0 ? 6 : 9) + aside);
      return `${rounded(from.x + dx * along - dy * offset)} ${rounded(from.y + dy * along + dx * offset)}`;
    };
    const tip = length - this.#radius(to.name) - 4;
    return h(
      "g",
      { class: leg === 0 ? "hop request" : "hop answer", "data-hop": `${from.name} ${to.name}` },
      h("path", { class: "shaft", d: `M${at(this.#radius(from.name) + 3)}L${at(tip - 10 * size)}` }),
      h("path", { class: "tip", d: `M${at(tip)}L${at(tip - 13 * size, 6)}L${at(tip - 13 * size, -6)}z` }),
    );
  }

  /** @param {Machine} machine */
  #machine(machine) {
    const { mesh, marks, focused } = this.scene;
    const { name, x, y } = this.#point(machine.name);
    const radius = this.#radius(name);
    this.space.take({ x, y, width: 2 * radius, height: 2 * radius });
    const isUnhealthy = this.instances.get(name)?.some((instance) => instance.health === "unhealthy");
    const classes = [
      "machine",
      mesh.shownState(machine),
      name === mesh.home && "home",
      marks.selected?.includes(name) && "selected",
      marks.cutOff?.includes(name) && "cut-off",
    ];
    const description = `${name}: ${machineText(mesh, machine) || (isUnhealthy ? "an instance is unhealthy" : "up")}`;
    return h(
      "a",
      {
        class: classes.filter(Boolean).join(" "),
        href: href(["machine", name]),
        tabindex: name === focused ? 0 : -1,
        transform: `translate(${rounded(x)} ${rounded(y)})`,
        "aria-label": description,
        "data-machine": name,
        "data-key": name,
      },
      h("title", {}, description),
      h("circle", { class: "halo", r: rounded(1.25 * radius + 3.5) }),
      h("circle", { class: "body", r: rounded(radius) }),
      radius > 8 && h("circle", { class: "core", r: rounded(radius * 0.36) }),
      isUnhealthy &&
        h("circle", { class: "badge", cx: rounded(0.8 * radius), cy: rounded(-0.8 * radius), r: rounded(2 + radius / 5) }),
    );
  }

  /** The middle of the widest gap between a machine's links. @param {Point} point */
  #freeAngle({ name, x, y }) {
    const angles = (this.neighbours.get(name) ?? [])
      .map((peer) => Math.atan2(this.#point(peer).y - y, this.#point(peer).x - x))
      .sort((a, b) => a - b);
    const gaps = angles.map((angle, i) => (angles[i + 1] ?? angles[0] + 2 * Math.PI) - angle);
    const widest = gaps.indexOf(Math.max(...gaps));
    return angles.length === 0 ? Math.PI / 2 : angles[widest] + gaps[widest] / 2;
  }

  /** @param {Machine} machine @param {boolean} isNeeded */
  #machineLabel(machine, isNeeded) {
    const { mesh } = this.scene;
    const problem = this.room > 90 || mesh.problem === "" ? machineText(mesh, machine) : "";
    const { notes = [] } = this.scene.marks;
    const noted = [...new Set(notes.filter(([name]) => name === machine.name).map(([, line]) => line))];
    const published = machine.statistics?.topics?.names?.filter((row) => row.published) ?? [];
    const services = [
      ...new Set(this.instances.get(machine.name)?.map((instance) => instance.name)),
      ...published.map(({ name }) => `${name}/…`),
    ];
    const fitting = this.room > 330 ? 4 : Number(this.room > 150);
    const shown = noted.length > 0 ? noted : services.slice(0, fitting).map((name) => format.short(name, services));
    if (noted.length === 0 && fitting > 0 && services.length > fitting)
      shown[fitting - 1] += ` +${services.length - fitting}`;
    const lines = [format.short(machine.name, mesh.machines.keys()), ...(problem === "" ? shown : [problem])];
    const point = this.#point(machine.name);
    const around = { ...point, distance: this.#radius(machine.name) + 4, angle: this.#freeAngle(point) };
    const box = this.space.place(lines, around, isNeeded);
    if (box === undefined) return undefined;
    const top = box.y - (LINE_HEIGHT * (lines.length - 1)) / 2;
    return h(
      "g",
      { class: `label ${mesh.shownState(machine)}` },
      lines.map((line, i) =>
        h("text", { class: i === 0 ? "name" : "detail", x: rounded(box.x), y: rounded(top + i * LINE_HEIGHT) }, line),
      ),
    );
  }

  /** @param {Link} link */
  #linkLabel(link) {
    const [a, b] = [this.#point(link.a.name), this.#point(link.b.name)];
    const isNeeded = this.#isSelected(link) || link.state === "down" || link.state === "suspect";
    const isOnPath = this.scene.marks.legs?.some((leg) => leg.includes(a.name) && leg.includes(b.name));
    if (!isNeeded && (this.room < 150 || isOnPath)) return undefined;
    const lines = Math.abs(a.x - b.x) > 260 ? [linkText(link)] : linkText(link).split(" · ");
    const width = 10 + 5.8 * Math.max(...lines.map((line) => line.length));
    const box = { x: (a.x + b.x) / 2, y: (a.y + b.y) / 2, width, height: 4 + 12 * lines.length };
    if (!this.space.isFree(box) && !this.#isSelected(link)) return undefined;
    this.space.take(box);
    return h(
      "g",
      { class: `pill ${link.state}`, transform: `translate(${rounded(box.x)} ${rounded(box.y)})` },
      h("rect", { x: rounded(-width / 2), y: -box.height / 2, width: rounded(width), height: box.height, rx: 7 }),
      lines.map((line, i) => h("text", { y: 12 * i - 6 * (lines.length - 1) }, line)),
    );
  }

  describe() {
    const { mesh, links, marks, points, focused } = this.scene;
    const machines = mesh.sortedMachines.filter(({ name }) => points.has(name));
    const bodies = machines.map((machine) => this.#machine(machine));
    const degrees = machines.map(({ name }) => this.neighbours.get(name)?.length ?? 0).sort((a, b) => a - b);
    const hubDegree = 2 * degrees[degrees.length >> 1] + 2;
    // In a crowded picture, only the machines that matter have labels.
    const rank = (/** @type {Machine} */ machine) =>
      (machine.name === focused || this.marked.has(machine.name) ? 2000 : 0) +
      (mesh.shownState(machine) === "down" ? 1000 : 0) +
      (this.neighbours.get(machine.name)?.length ?? 0);
    const labels = machines
      .filter((machine) => this.room > 90 || rank(machine) >= hubDegree)
      .sort((a, b) => rank(b) - rank(a))
      .map((machine, i) => this.#machineLabel(machine, i < LABELS_NEEDED));
    const hops = (marks.legs ?? []).map((leg, number) =>
      leg.every((name) => points.has(name))
        ? leg.slice(1).map((name, i) => this.#hop(this.#point(leg[i]), this.#point(name), number))
        : [],
    );
    return [
      h(
        "g",
        { class: hops.length > 0 && "behind" },
        machines.map((machine) => this.#directLinks(machine)),
        links.map((link) => this.#link(link)),
      ),
      h("g", {}, hops),
      h("g", {}, bodies),
      h(
        "g",
        { class: "labels", "aria-hidden": "true" },
        links.map((link) => this.#linkLabel(link)),
        labels,
      ),
    ];
  }
}
