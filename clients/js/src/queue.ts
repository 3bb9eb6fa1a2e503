/** First in, first out. A Set would search past all deleted items for its first one. */
export class Queue<T> {
  #items: (T | undefined)[] = [];
  #first = 0;

  get size(): number {
    return this.#items.length - this.#first;
  }

  get first(): T | undefined {
    return this.#items[this.#first];
  }

  add(item: T): void {
    this.#items.push(item);
  }

  shift(): T | undefined {
    const item = this.#items[this.#first];
    if (item !== undefined) {
      this.#items[this.#first++] = undefined;
      if (this.#first > 1000 && this.#first >= this.size) {
        this.#items = this.#items.slice(this.#first);
        this.#first = 0;
      }
    }
    return item;
  }

  delete(item: T): void {
    const at = this.#items.indexOf(item, this.#first);
    if (at >= 0) {
      this.#items.splice(at, 1);
    }
  }

  /** The queue must not change meanwhile. */
  *[Symbol.iterator](): Iterator<T> {
    for (let at = this.#first; at < this.#items.length; ++at) {
      yield this.#items[at] as T;
    }
  }
}
