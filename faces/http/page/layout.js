// Where the machines are drawn. The same mesh always gets the same picture, and it stays still while links only
// change their state.

import { hopsFrom, neighboursOf } from "./failure.js";

const LINK_LENGTH = 40;
const TICKS = 300;

/** @typedef {{name: string, x: number, y: number}} Point */

/**
 * Projects the distances in hops onto two axes (FastMap). From there, the forces find a picture with few crossings.
 * @param {string[]} names @param {import("./failure.js").Neighbours} neighbours @returns {Point[]}
 */
function firstGuess(names, neighbours) {
  const points = names.map((name) => ({ name, x: 0, y: 0 }));
  for (const axis of /** @type {const} */ (["x", "y"])) {
    const squaresFrom = (/** @type {Point} */ pivot) => {
      const hops = hopsFrom(neighbours, pivot.name);
      return points.map((point) => Math.max(0, (hops.get(point.name) ?? 2) ** 2 - (point.x - pivot.x) ** 2));
    };
    const farthest = (/** @type {number[]} */ squares) => points[squares.indexOf(Math.max(...squares))];
    const start = points.find((point) => neighbours.has(point.name)) ?? points[0];
    const fromOne = squaresFrom(farthest(squaresFrom(start)));
    const fromOther = squaresFrom(farthest(fromOne));
    const length = Math.sqrt(Math.max(...fromOne)) || 1;
    for (const [i, point] of points.entries()) point[axis] = (fromOther[i] - fromOne[i]) / (2 * length);
  }
  // Points must not coincide, or D3 separates them at random.
  return points.map(({ name, x, y }, i) => ({
    name,
    x: LINK_LENGTH * (x + 0.2 * Math.cos(2.4 * i)),
    y: LINK_LENGTH * (y + 0.2 * Math.sin(2.4 * i)),
  }));
}

/** @param {string[]} names @param {import("./mesh.js").Link[]} links @returns {Point[]} */
export function layOut(names, links) {
  if (names.length === 0) return [];
  const points = firstGuess(names, neighboursOf(links));
  const pairs = links.map(({ a, b }) => ({ source: a.name, target: b.name }));
  const simulation = d3
    .forceSimulation(points)
    .force(
      "links",
      d3
        .forceLink(pairs)
        .id((point) => point.name)
        .distance(LINK_LENGTH)
        .iterations(2),
    )
    .force("repulsion", d3.forceManyBody().strength(-110))
    .force("collision", d3.forceCollide(LINK_LENGTH / 3))
    .force("x", d3.forceX().strength(0.04))
    .force("y", d3.forceY().strength(0.06))
    .stop();
  for (let i = 0; i < TICKS; i++) simulation.tick();
  return points;
}
