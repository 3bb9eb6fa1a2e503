// The graph on the screen: fits the layout into its element, and handles zoom and the keyboard.

import { render } from "./dom.js";
import { Drawing } from "./drawing.js";
import { layOut } from "./layout.js";

/** @import { Mesh, Link } from "./mesh.js" */
/** @import { Point } from "./layout.js" */

const ARROWS = new Map([
  ["ArrowLeft", [-1, 0]],
  ["ArrowRight", [1, 0]],
  ["ArrowUp", [0, -1]],
  ["ArrowDown", [0, 1]],
]);
const STRETCH_MAX = 1.5; // of one axis against the other
const SCALE_MAX = 8;

export class Graph {
  #element;
  #zoom;
  /** @type {Point[]} */
  #layout = [];
  /** What the layout has room for. @type {Set<string>} */
  #laidOut = new Set();
  #layoutDue = 0;
  /** In pixels. @type {Map<string, Point>} */
  #points = new Map();
  #focused = "";
  #redraw = () => {};

  /** @param {HTMLElement} element */
  constructor(element) {
    this.#element = element;
    this.#zoom = d3
      .zoom()
      .scaleExtent([1, 12])
      .on("zoom", () => this.#redraw());
    d3.select(element).call(this.#zoom);
    new ResizeObserver(() => this.#redraw()).observe(element);
    element.addEventListener("keydown", (event) => this.#onKey(event));
  }

  /** @param {number} factor 0 shows the whole mesh */
  zoomBy(factor) {
    if (factor === 0) this.#zoom.transform(d3.select(this.#element), d3.zoomIdentity);
    else this.#zoom.scaleBy(d3.select(this.#element), factor);
  }

  /** @param {Mesh} mesh @param {Link[]} links @param {import("./drawing.js").Marks} marks */
  show(mesh, links, marks) {
    const names = mesh.sortedMachines.map(({ name }) => name);
    const parts = [...names, ...links.map(({ a, b }) => `${a.name} ${b.name}`)];
    const hasChanged = names.length !== this.#layout.length || parts.some((part) => !this.#laidOut.has(part));
    if (hasChanged && Date.now() >= this.#layoutDue) {
      const began = Date.now();
      this.#layout = layOut(names, links);
      this.#laidOut = new Set(parts);
      this.#layoutDue = Date.now() + 4 * (Date.now() - began);
    }
    this.#redraw = () => {
      const { width, height } = this.#element.getBoundingClientRect();
      const transform = d3.zoomTransform(this.#element);
      const points = this.#fit(width, height, transform);
      this.#points = points;
      if (!points.has(this.#focused)) this.#focused = mesh.home;
      const placed = links.filter(({ a, b }) => points.has(a.name) && points.has(b.name));
      const scene = { mesh, links: placed, marks, points, width, height, focused: this.#focused };
      render(this.#element, new Drawing(scene, transform.k).describe());
    };
    this.#redraw();
  }

  /** @param {number} width @param {number} height @param {d3.Transform} transform */
  #fit(width, height, { x, y, k }) {
    const isSparse = this.#layout.length < 40;
    const axis = (/** @type {number[]} */ values, /** @type {number} */ room) => {
      const [least, most] = [Math.min(...values), Math.max(...values)];
      return { middle: (least + most) / 2, scale: Math.min(SCALE_MAX, Math.max(1, room) / (most - least || 1)) };
    };
    const across = axis(
      this.#layout.map((point) => point.x),
      width - Math.min(isSparse ? 260 : 110, width / 3),
    );
    const down = axis(
      this.#layout.map((point) => point.y),
      height - Math.min(isSparse ? 220 : 120, height / 3),
    );
    const limit = (this.#layout.length < 6 ? 1 : STRETCH_MAX) * Math.min(across.scale, down.scale);
    return new Map(
      this.#layout.map((point) => [
        point.name,
        {
          name: point.name,
          x: x + k * (width / 2 + (point.x - across.middle) * Math.min(across.scale, limit)),
          y: y + k * (height / 2 - 12 + (point.y - down.middle) * Math.min(down.scale, limit)),
        },
      ]),
    );
  }

  /** An arrow key moves the focus to the nearest machine in its direction. @param {KeyboardEvent} event */
  #onKey(event) {
    const from = this.#points.get(document.activeElement?.getAttribute("data-machine") ?? "");
    const direction = ARROWS.get(event.key);
    if (from === undefined || direction === undefined || event.altKey) return;
    event.preventDefault();
    const [dx, dy] = direction;
    const ahead = (/** @type {Point} */ to) => (to.x - from.x) * dx + (to.y - from.y) * dy;
    const cost = (/** @type {Point} */ to) => ahead(to) + 2 * Math.abs((to.x - from.x) * dy + (to.y - from.y) * dx);
    const [to] = [...this.#points.values()].filter((point) => ahead(point) > 1).sort((a, b) => cost(a) - cost(b));
    if (to === undefined) return;
    this.#focused = to.name;
    const { width, height } = this.#element.getBoundingClientRect();
    if (to.x < 0 || to.x > width || to.y < 0 || to.y > height) {
      const { k } = d3.zoomTransform(this.#element);
      this.#zoom.translateBy(d3.select(this.#element), (width / 2 - to.x) / k, (height / 2 - to.y) / k);
    }
    this.#redraw();
    /** @type {SVGElement} */ (this.#element.querySelector('[tabindex="0"]')).focus({ preventScroll: true });
  }
}
