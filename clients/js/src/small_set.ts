/** A set in the order of insertion that is fast while it has at most one item. A Set would hash each new object. */
export class SmallSet<T extends object> {
  #oldest: T | undefined;
  readonly #others = new Set<T>();

  get size(): number {
    return this.#others.size + (this.#oldest === undefined ? 0 : 1);
  }

  /** The item must be new. */
  add(item: T): void {
    if (this.size === 0) {
      this.#oldest = item;
    } else {
      this.#others.add(item);
    }
  }

  delete(item: T): boolean {
    if (item !== this.#oldest) {
      return this.#others.delete(item);
    }
    this.#oldest = undefined;
    return true;
  }

  clear(): void {
    this.#oldest = undefined;
    this.#others.clear();
  }

  *[Symbol.iterator](): Iterator<T> {
    if (this.#oldest !== undefined) {
      yield this.#oldest;
    }
    yield* this.#others;
  }
}
