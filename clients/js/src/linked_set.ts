/** The place of an item in a LinkedSet. A copy of the item has the same link, but is no member. */
export interface Link<T> {
  item: T | undefined; // until it is deleted
  readonly owner: object;
  previous: Link<T>;
  next: Link<T> | undefined;
}

/**
 * A set in the order of insertion. Each item keeps its own place under `key`, so it can be in only one set with that
 * key. A Set would hash each new object, and allocate a new table after every few items.
 */
export class LinkedSet<T extends { [name in K]?: Link<T> | undefined }, K extends string> {
  size = 0;
  readonly #key: K;
  readonly #head: Link<T> = { item: undefined, owner: this, previous: undefined as never, next: undefined };
  #last = this.#head;

  constructor(key: K) {
    this.#key = key;
  }

  has(item: T): boolean {
    const link = item[this.#key];
    return link?.item === item && link.owner === this;
  }

  add(item: T): void {
    if (!this.has(item)) {
      this.#last = this.#last.next = { item, owner: this, previous: this.#last, next: undefined };
      item[this.#key] = this.#last as T[K];
      ++this.size;
    }
  }

  delete(item: T): boolean {
    const link = item[this.#key];
    if (link?.item !== item || link.owner !== this) {
      return false;
    }
    link.previous.next = link.next;
    if (link.next === undefined) {
      this.#last = link.previous;
    } else {
      link.next.previous = link.previous;
    }
    link.item = link.next = undefined;
    item[this.#key] = undefined as T[K];
    --this.size;
    return true;
  }

  /** Items may be added and deleted meanwhile, as with a Set. */
  [Symbol.iterator](): Iterator<T> {
    let at = this.#head;
    return {
      next: () => {
        while (at.item === undefined && at !== this.#head) {
          at = at.previous;
        }
        const value = at.next?.item;
        at = at.next ?? at;
        return { value, done: value === undefined } as IteratorResult<T>;
      },
    };
  }
}
