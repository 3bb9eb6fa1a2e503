// Finds room for the labels of the graph. One that would cover something is left out until the user zooms in.

/** @typedef {{x: number, y: number, width: number, height: number, isText?: boolean}} Box x and y are its centre */

export const LINE_HEIGHT = 14;

export class LabelSpace {
  /** @type {Box[]} */
  #taken = [];

  /** @param {number} width @param {number} height */
  constructor(width, height) {
    this.width = width;
    this.height = height;
  }

  /** @param {Box} box */
  take(box) {
    this.#taken.push(box);
  }

  /** @param {Box} box @param {Box[]} obstacles */
  isFree({ x, y, width, height }, obstacles = this.#taken) {
    const isInside = x > width / 2 && x < this.width - width / 2 && y > height / 2 && y < this.height - height / 2;
    return (
      isInside &&
      !obstacles.some(
        (other) => 2 * Math.abs(other.x - x) < other.width + width && 2 * Math.abs(other.y - y) < other.height + height,
      )
    );
  }

  /**
   * Takes the first free place around a point, beginning in the direction of `angle`.
   * @param {string[]} lines @param {{x: number, y: number, distance: number, angle: number}} around
   * @param {boolean} isNeeded then it may cover a machine @returns {Box | undefined}
   */
  place(lines, { x, y, distance, angle }, isNeeded) {
    const width = 6 + Math.max(...lines.map((line, i) => line.length * (i === 0 ? 7 : 6)));
    const height = LINE_HEIGHT * lines.length + 2;
    const boxes = [0, 1, -1, 2, -2, 3, -3, 4].map((eighths) => {
      const [dx, dy] = [Math.cos(angle + (eighths * Math.PI) / 4), Math.sin(angle + (eighths * Math.PI) / 4)];
      const reach = Math.min((width / 2 + distance) / Math.abs(dx), (height / 2 + distance) / Math.abs(dy));
      return { x: x + dx * reach, y: y + dy * reach, width, height, isText: true };
    });
    const texts = () => this.#taken.filter(({ isText }) => isText);
    const box = boxes.find((one) => this.isFree(one)) ?? boxes.find((one) => isNeeded && this.isFree(one, texts()));
    if (box !== undefined) this.take(box);
    return box;
  }
}
