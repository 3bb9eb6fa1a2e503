const EVERY = 1000; // ms

/** Writes to the console, and at most one line of each kind a second. In Node, that is standard error. */
export class Log {
  #written = new Map<string, { at: number; missed: number }>();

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

  #write(kind: string, write: (count: string) => void): void {
    const now = performance.now();
    const last = this.#written.get(kind);
    if (last !== undefined && now < last.at + EVERY) {
      ++last.missed;
      return;
    }
    this.#written.set(kind, { at: now, missed: 0 });
    write(last?.missed ? ` (and ${last.missed} more like this)` : "");
  }
}
