const EVERY = 1000; // ms

/** Writes to the console, and at most one line of each kind a second. In Node, that is standard error. */
export class Log {
  #written = new Map<string, { at: number; missed: number; write?: (count: string) => void }>();
  #timer: ReturnType<typeof setTimeout> | undefined;

  warn(kind: string, text: string): void {
    this.#write(kind, (count) => console.warn(`jetway: ${text}${count}`));
  }

  /** For lines whose number the caller limits. */
  warnAlways(text: string): void {
    console.warn(`jetway: ${text}`);
  }

  /** With the stack of the error. */
  error(kind: string, text: string, error: unknown): void {
    this.#write(kind, (count) => {
      try {
        console.error(`jetway: ${text}${count}:`, error);
      } catch {
        console.error(`jetway: ${text}${count}, with an error that can't be printed`);
      }
    });
  }

  /** Writes the latest line of each kind that was left out, with the number of the others. */
  flush(): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    for (const [kind, { missed, write }] of this.#written) {
      if (write !== undefined) {
        this.#written.set(kind, { at: performance.now(), missed: 0 });
        write(missed > 1 ? ` (and ${missed - 1} more like this)` : "");
      }
    }
  }

  #write(kind: string, write: (count: string) => void): void {
    const now = performance.now();
    const last = this.#written.get(kind);
    if (last !== undefined && now < last.at + EVERY) {
      ++last.missed;
      last.write = write;
      this.#timer ??= setTimeout(() => this.flush(), EVERY);
      this.#timer.unref?.();
      return;
    }
    this.#written.set(kind, { at: now, missed: 0 });
    write(last?.missed ? ` (and ${last.missed} more like this)` : "");
  }
}
